"""Reads a TracingConfiguration file, in the same format that kube-apiserver uses."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, String, Struct
from quotaapi.apiserver.options.config_file import read_config_file

_DEFAULT_ENDPOINT: Final = "localhost:4317"
_MILLION: Final = 1_000_000
_API_VERSIONS: Final = tuple(f"apiserver.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
_SCHEMA: Final = Schema(
    Struct(fields={"endpoint": String(min_length=1), "samplingRatePerMillion": Integer(minimum=0, maximum=_MILLION)})
)


@dataclass(frozen=True, slots=True)
class TracingConfiguration:
    """The address of the OpenTelemetry collector, and the sampling rate.

    `endpoint` is the host and port of a collector that accepts OTLP over gRPC without TLS. `ratio` is the
    fraction of requests to trace. Requests that are already part of a client's trace are traced regardless of
    the ratio.
    """

    endpoint: str
    ratio: float


def read_configuration(path: Path) -> TracingConfiguration:
    """Reads a tracing configuration file. Raises ConfigFileError if it is invalid, or OSError if it is unreadable."""
    found = read_config_file(path, "TracingConfiguration", _API_VERSIONS, _SCHEMA)
    return TracingConfiguration(
        found.get("endpoint", _DEFAULT_ENDPOINT), found.get("samplingRatePerMillion", 0) / _MILLION
    )
