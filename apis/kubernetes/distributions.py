"""Recognizes the distributions of Kubernetes that need other defaults."""

from apis.meta.unstructured import text_at
from apis.meta.values import Object


def is_gke(version: Object | None) -> bool:
    """Reports whether this response to `GET /version` comes from GKE, where every Google account is authenticated.

    The Helm chart makes the same check in `quotaapi.readers`, and also looks for GKE's own APIs.
    """
    return "-gke" in text_at(version, "gitVersion")
