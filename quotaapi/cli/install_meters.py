"""The command `quotaapi install-meters`, with which the Helm chart creates and updates the built-in Meters.

Meters can't be ordinary objects of the chart, because their API only exists once the chart's servers are
running. Administrators also edit Meters directly, for example to change a price in the web UI. An upgrade
must not undo those edits.

So the command records the settings from Helm in an annotation on each Meter. The next run compares its
settings with the annotation, and only writes those that differ. As a result, the most recent change wins,
whether it came from Helm or from an administrator.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from typing import Final

from apis.garden.v1beta1.meter import group_and_resource
from apis.garden.v1beta1.price_confirmation import PRICE_CONFIRMATION
from apis.group import GARDEN_V1BETA1, GROUP
from apis.meta.encoding import codec
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.cli.connection_flags import add_connection_flags, kubeconfig_of, overrides_of
from quotaapi.cli.parser import CommandParser
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.discovery import discover_group, versions_of
from quotaapi.kube.errors import Invalid, KubeError, KubeUnavailable, NotFound
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.kube.objects import find

LAST_SETTINGS: Final = f"quota.{GROUP}/installed-settings"
"""The annotation in which this command records the settings from its previous run, as JSON."""

_METERS: Final = f"/apis/{GARDEN_V1BETA1}/meters"
_DEFAULTS: Final[Object] = {
    "version": "v1",
    "action": "Deny",
    "failurePolicy": "Fail",
    "prices": None,
}
_WAIT_SECONDS: Final = 600
_RETRY_SECONDS: Final = 2
_DESCRIPTION: Final = (
    f"Create or update Meters for the namespaces with the label quota.{GROUP}/metered=true. The Helm chart runs this "
    "after each installation and upgrade. A setting is only written if it differs from the previous run, so changes "
    "made in the web UI or with kubectl are kept. Waits up to ten minutes for the API. "
    "Exit codes: 0, done; 1, the server rejected the settings; 2, any other failure."
)


def run(arguments: Sequence[str]) -> int:
    """Runs the command, and returns its exit code."""
    try:
        asyncio.run(_install_all(_parse(arguments)))
    except Invalid as error:
        print(f"quotaapi install-meters: {error.message}", file=sys.stderr)
        print(
            "With Helm, correct meter.prices, or put the entries that confirm an increase in meter.confirmPrices.",
            file=sys.stderr,
        )
        return 1
    except (ClusterAccessError, KubeError) as error:
        print(f"quotaapi install-meters: {error}", file=sys.stderr)
        return 2
    return 0


def _parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = CommandParser("quotaapi install-meters", description=_DESCRIPTION)
    add = parser.add_argument
    add("names", nargs="+", metavar="RESOURCE", help="the name of a built-in Meter, such as pods")
    add("--action", default=_DEFAULTS["action"], help="Observe, Warn or Deny (default Deny)")
    add("--failure-policy", default=_DEFAULTS["failurePolicy"], help="Fail (default) or Ignore")
    add(
        "--prices", type=_prices, default={}, metavar="JSON",
        help="an object that maps each resource to the spec.prices of its Meter",
    )  # fmt: skip
    add(
        "--confirm-prices", default="", metavar="ENTRIES",
        help="confirms prices that rise more than tenfold, such as requests.cpu=0.5",
    )  # fmt: skip
    add_connection_flags(parser)
    return parser.parse_args(arguments)


def _prices(text: str) -> Object:
    if (prices := _json_object(text)) is None:
        raise argparse.ArgumentTypeError('must be a JSON object, such as {"pods": []}')
    return prices


def _json_object(text: str) -> Object | None:
    try:
        value = codec.decode_leniently(text.encode())
    except codec.DecodeError:
        return None
    return value if isinstance(value, dict) else None


async def _install_all(options: argparse.Namespace) -> None:
    client = await KubeClient.connect(
        kubeconfig_of(options), time.monotonic, overrides=overrides_of(options)
    )
    deadline = time.monotonic() + _WAIT_SECONDS
    remaining = list(options.names)
    try:
        while remaining:
            try:
                outcome = await _install(client, remaining[0], options)
            except (KubeUnavailable, NotFound) as error:
                if time.monotonic() > deadline:
                    raise
                print(f"waiting for the API: {error}", flush=True)
                await asyncio.sleep(_RETRY_SECONDS)
            else:
                print(f"Meter {remaining.pop(0)} {outcome}", flush=True)
    finally:
        await client.close()


async def _install(client: KubeClient, name: str, options: argparse.Namespace) -> str:
    """Creates or updates one Meter, and returns a kubectl-style result such as "created" or "unchanged"."""
    settings = {
        "version": await _version(client, name),
        "action": options.action,
        "failurePolicy": options.failure_policy,
        "prices": options.prices.get(name) or None,
    }
    annotations = {LAST_SETTINGS: codec.encode(settings).decode()}
    path = f"{_METERS}/{name}"
    meter = await find(client, path)
    if meter is None:
        await client.request("POST", _METERS, _new_meter(name, settings, annotations))
        return "created"
    # In a Meter that someone else created, only the settings that aren't defaults are written.
    last = _json_object(text_at(meter, "metadata", "annotations", LAST_SETTINGS)) or _DEFAULTS
    changes = {field: value for field, value in settings.items() if value != last.get(field)}
    if not changes:
        return "unchanged"
    if "prices" in changes and options.confirm_prices:
        # A confirmation only counts in the request that adds it.
        removal = {"metadata": {"annotations": {PRICE_CONFIRMATION: None}}}
        await client.request("PATCH", path, removal, content_type=MERGE_PATCH)
        annotations[PRICE_CONFIRMATION] = options.confirm_prices
    patch = {"metadata": {"annotations": annotations}, "spec": changes}
    await client.request("PATCH", path, patch, content_type=MERGE_PATCH)
    return f"configured: {', '.join(changes)}"


async def _version(client: KubeClient, name: str) -> str:
    """Returns the cluster's preferred version of a resource, or `v1` if the cluster doesn't have it yet."""
    group, plural = group_and_resource(name)
    served = versions_of(plural, await discover_group(client, group)) if group else {}
    return next(iter(served), "v1")


def _new_meter(name: str, settings: Object, annotations: dict[str, str]) -> Object:
    spec = {
        "namespaceSelector": {"matchLabels": {f"quota.{GROUP}/metered": "true"}},
        **{field: value for field, value in settings.items() if value is not None},
    }
    metadata = {"name": name, "annotations": annotations}
    return {"apiVersion": str(GARDEN_V1BETA1), "kind": "Meter", "metadata": metadata, "spec": spec}
