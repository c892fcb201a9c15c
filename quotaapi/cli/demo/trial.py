"""The demo's trial clusters, which three projects have created in one shared cloud account."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from apis.meta.values import Object
from quotaapi.cli.demo import story_requests
from quotaapi.cli.demo.company import ADMINISTRATOR
from quotaapi.cli.demo.story_requests import StoryRequest, create

SPONSOR: Final = "garden-trial"
PROJECTS: Final = ("garden-blue", "garden-green", "garden-red")


def trial_story(now: datetime) -> Iterator[StoryRequest]:
    """Yields the API requests for the projects' bindings, one exception and three Shoots."""
    blue, green, red = PROJECTS
    for project in PROJECTS:
        yield create(now - timedelta(days=20), ADMINISTRATOR, _binding(project))

    # Clusters expire after 14 days, so this one has less than a day left.
    yield create(now - timedelta(days=13, hours=4), "rosa", _shoot(red, "course", machines=2))

    reason = "The shop's database is too slow on standard disks."
    metrics = {"storage.premium": "100Gi"}
    exception = story_requests.request(green, "database", f"{SPONSOR}/trial-project", reason, metrics=metrics)
    yield create(now - timedelta(days=6), "gustav", exception)
    yield story_requests.decide(now - timedelta(days=5), ADMINISTRATOR, exception, "Grant", "For this project only.")
    yield create(now - timedelta(days=4), "gustav", _shoot(green, "shop", machines=1, volume_type="fast-disk"))

    yield create(now - timedelta(days=2), "bao", _shoot(blue, "first", machines=4))


def _binding(project: str) -> Object:
    return {
        "kind": "CrossSecretBinding",
        "metadata": {"namespace": project, "name": "trial"},
        "secretRef": {"namespace": SPONSOR, "name": "trial-account"},
        "quotas": [{"namespace": SPONSOR, "name": name} for name in ("trial-total", "trial-project")],
    }


def _shoot(project: str, name: str, *, machines: int, volume_type: str = "disk") -> Object:
    worker = {
        "name": "pool",
        "machineType": "small",
        "volumeType": volume_type,
        "volumeSize": "20Gi",
        "autoScalerMin": 1,
        "autoScalerMax": machines,
    }
    cloud = {
        "profile": "sky",
        "region": "eu-west-1",
        "secretBindingRef": {"kind": "CrossSecretBinding", "name": "trial"},
        "aws": {"workers": [worker], "zones": ["eu-west-1a"]},
    }
    spec = {"cloud": cloud, "kubernetes": {"version": "1.14.0"}}
    return {"kind": "Shoot", "metadata": {"namespace": project, "name": name}, "spec": spec}
