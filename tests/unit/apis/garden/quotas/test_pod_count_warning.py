"""The author of a limit on `count/pods` learns that finished pods don't count."""

from apis.garden.v1beta1.quotas.quota_warnings import quota_warnings
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota


def test_only_a_new_limit_gets_the_warning() -> None:
    without = a_quota(metrics={"pods": "5"})
    limited = a_quota(metrics={"pods": "5", "count/pods": "10"})
    raised = a_quota(metrics={"pods": "5", "count/pods": "20"})

    for old in (None, without):
        (warning,) = quota_warnings(limited, old)
        assert mentions(warning, "spec.metrics[count/pods]", "finished", "ResourceQuota")
    assert quota_warnings(without, None) == quota_warnings(raised, limited) == []
