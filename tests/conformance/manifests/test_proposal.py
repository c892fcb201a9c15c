"""The Quota from Gardener's proposal is shown as enforced, although the AWS profile lacks its class `basic`."""

from pathlib import Path

import yaml

from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_quota
from tests.helpers.objects.gardener_manifests import MANIFESTS
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

NAME = "trial-aws-secret-quota"


def enforced_column(site: Installation) -> dict[str, str]:
    """Returns each quota's cell in the column ENFORCED of the table that kubectl prints."""
    server = site.cluster.server
    headers = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    authority = str(server.authorities.serving.path)
    table = fetch("GET", f"{server.url}{GROUP_PATH}/quotas", ADMIN, headers=headers, verify=authority).json()
    index = [column["name"] for column in table["columnDefinitions"]].index("Enforced")
    return {row["cells"][0]: row["cells"][index] for row in table["rows"]}


def test_the_quota_is_enforced_with_the_aws_profile(tmp_path: Path, capsys) -> None:
    quota = yaml.safe_load((MANIFESTS / "60-quota-trial-aws-secret.yaml").read_text())
    with installed(tmp_path) as site:
        site.cluster.add_namespace("garden-trial")
        site.have(yaml.safe_load((MANIFESTS / "30-cloudprofile-aws.yaml").read_text()))
        created = site.api("POST", path_of(quota), quota)
        # The leader checks quotas in alphabetical order, so this one's condition shows that it has checked both.
        typo = a_quota(name="with-typo", metrics=quota["spec"]["metrics"] | {"disk.basci": "1Gi"})
        site.have(a_binding(quotas=[NAME]), typo, a_binding(namespace="other", quotas=["with-typo"], secret="other"))
        wait_until(lambda: enforced_column(site)["with-typo"] == "Unknown")

        assert mentions(created.headers["Warning"], "spec.metrics[disk.basic]")
        assert enforced_column(site)[NAME] == "True"
        assert site.plugin(ADMIN, "show", f"garden-trial/{NAME}") == 0
        assert "Enforced True" in " ".join(capsys.readouterr().out.split())
        for name, is_doubted in ((NAME, False), ("with-typo", True)):
            assert ("not be enforced" in Reader(site.url, ADMIN, f"/quotas/garden-trial/{name}").text()) == is_doubted
