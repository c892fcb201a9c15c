"""A user who lacks the team roles, or isn't in a reader group, is told what to ask for."""

from uuid import uuid4

import pytest

from tests.helpers.facts import mentions
from tests.helpers.ui.installation import Installation, fetch

pytestmark = pytest.mark.integration

ROLES = ("quotaapi:view", "quotaapi:edit")
REQUEST = "request more --metric=pods=1 --reason=More."


@pytest.mark.parametrize(
    "command", ["", "-o json", "top", "expiring", "refusals", "report", "requests", REQUEST, f"{REQUEST} --quota=a/b"]
)
def test_the_plugin_names_the_team_roles(site: Installation, capsys: pytest.CaptureFixture[str], command: str) -> None:
    assert site.plugin(site.user("view@elsewhere"), *command.split(), "--namespace=lab") == 1
    assert mentions(capsys.readouterr().err, *ROLES)


@pytest.mark.parametrize("path", ["/?namespace=lab", "/namespaces/lab", "/namespaces/lab/fit"])
def test_the_web_ui_names_the_team_roles(site: Installation, path: str) -> None:
    assert mentions(fetch("GET", site.url + path, site.user("view@elsewhere")).text, *ROLES)


def test_the_form_for_a_cluster_names_the_reader_groups(site: Installation, monkeypatch: pytest.MonkeyPatch) -> None:
    namespace = f"t{uuid4().hex[:6]}"
    may = site.cluster.may
    monkeypatch.setattr(site.cluster, "may", lambda spec: "cloudprofiles" not in str(spec) and may(spec))

    page = fetch("GET", f"{site.url}/namespaces/{namespace}/fit", site.user(f"edit@{namespace}"))

    assert mentions(page.text, "cloudprofiles", "readerGroups")
