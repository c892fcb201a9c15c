"""Metrics follow Prometheus' conventions, and are spelled as in kube-apiserver."""

import pytest
from prometheus_client import REGISTRY

from apis.meta import metrics
from apis.meta.metrics import exposition
from hack.site.metrics import declarations


def test_a_name_cannot_be_declared_twice() -> None:
    with pytest.raises(ValueError, match="declared twice"):
        metrics.sampled(declarations()[0].name, "Again.")


def test_of_our_own_metrics_only_counters_end_in_total() -> None:
    for metric in declarations():
        if metric.name.startswith("quotaapi_"):
            assert metric.name.endswith("_total") == (metric.type == "counter"), metric.name


def test_series_are_spelled_as_in_kube_apiserver() -> None:
    declarations()

    text = exposition(REGISTRY.collect()).decode()

    assert "# TYPE authentication_attempts counter\n" in text
    for bound in ("1e-08", "9.999999999999999e-06", "0.1", "1", "10", "+Inf"):
        assert f'workqueue_queue_duration_seconds_bucket{{le="{bound}",' in text
    assert "_created" not in text
