"""A sponsor and two projects set up a trial account as docs/gardener/accounts.md describes it."""

import re
from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.people import person, refusal, wait_allowed
from tests.helpers.kubernetes.sessions import follow

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PAGE = "docs/gardener/accounts.md"


def own(text: str) -> str:
    """Renames the namespaces and the CloudProfile, which other tests use too."""
    return re.sub(r"\b(garden-(?:trial|blue|green)|sky)\b", r"\1-guide", text)


def block(name: str) -> str:
    return own(example(PAGE, name))


@pytest.fixture
def _cleaned_up(cluster: RealCluster) -> Iterator[None]:
    yield
    cluster.kubectl(
        "delete",
        "namespace",
        *own("garden-trial garden-blue garden-green").split(),
        "--wait=false",
        "--ignore-not-found",
    )
    cluster.kubectl("delete", "clusterrolebinding/sponsors", own("cloudprofile/sky"), "--ignore-not-found")


@pytest.mark.usefixtures("_cleaned_up")
def test_only_the_project_with_the_exception_gets_a_gpu(cluster: RealCluster) -> None:
    def apply(who: Path, text: str, *, check: bool = True) -> CompletedProcess[bytes]:
        return cluster.kubectl("apply", "-f", "-", config=who, stdin=text.encode(), check=check)

    cluster.shell(block("preparation"))
    sponsor = person(cluster, "guide-sponsor", "sponsors")
    blue = person(cluster, "guide-blue", "blue")
    green = person(cluster, "guide-green", "green")
    wait_allowed(cluster, green, "create", "shoots", "-n", own("garden-green"))

    for name in ("cloud-profile", "quotas", "trial-bindings"):
        apply(sponsor, block(name))
    apply(blue, block("first-shoot"))
    follow(cluster, block("first-result"), blue)
    before = refusal(apply(blue, block("gpu-shoot"), check=False))

    apply(blue, block("gpu-request"))
    follow(cluster, block("approval"), sponsor)
    apply(blue, block("gpu-shoot"))
    elsewhere = refusal(apply(green, block("gpu-shoot").replace("garden-blue", "garden-green"), check=False))

    for error in (before, elsewhere):
        assert example(PAGE, "gpu-refusal").strip("… \n") in error
        assert not mentions(error, "trial-total")
    assert cluster.get("squota/trial-total", "-n", own("garden-trial"))["status"]["used"]["gpu"] == "1"
    secret = ("get", "secret/trial-account", "-n", own("garden-trial"))
    assert mentions(refusal(cluster.kubectl(*secret, config=blue, check=False)), "Forbidden")
