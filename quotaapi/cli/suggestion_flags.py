"""The flags for suggesting quotas, which `kubectl quota suggest` and `quotaapi observe` share."""

import argparse

from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE, Groupings
from quotaapi.cli.parser import StoreOnce, non_negative
from quotaapi.console.text.names import metric_named


def add_suggestion_flags(parser: argparse.ArgumentParser) -> None:
    """Adds `--by`, `--headroom` and `--metric`."""
    parser.add_argument(
        "--by",
        action=StoreOnce,
        type=_grouping,
        default=BY_NAMESPACE,
        metavar="TEAMS",
        help=f"suggest one quota for each {Groupings.TEAMS.text}; defaults to %(default)s",
    )
    parser.add_argument(
        "--headroom",
        type=_percent,
        default=50,
        metavar="PERCENT",
        help="how much the suggested limits exceed the current usage; defaults to %(default)s",
    )
    parser.add_argument(
        "--metric",
        action="append",
        default=[],
        type=_metric,
        metavar="METRIC",
        help="a metric to limit; can be repeated; defaults to requests.cpu, requests.memory and GPUs",
    )


def _grouping(text: str) -> str:
    if not Groupings.TEAMS.has(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not {Groupings.TEAMS.text}")
    return text


def _percent(text: str) -> int:
    return non_negative(text.removesuffix("%"))


def _metric(text: str) -> str:
    if (metric := canonical_metric(metric_named(text))) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a metric, such as requests.storage")
    return metric
