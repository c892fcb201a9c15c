"""`hack/release` builds files that agree on one version, and the workflows are valid."""

import re
import sys
import tarfile
from pathlib import Path
from subprocess import TimeoutExpired
from unittest.mock import patch
from zipfile import ZipFile

import pytest
import yaml

from apis.meta.encoding.codec import decode_json
from hack.release_files import CHART, ROOT, ReleaseError, build_release, released_readme, version_problems
from quotaapi import __version__
from tests.helpers.server.chart import by_name, run

IMAGE = "registry.example.com/team/quotaapi"
RELEASED = f"# Changelog\n\n## {__version__} (2030-01-01)\n"
VERSIONS = {"version": __version__, "appVersion": __version__}


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    run("helm", "version")
    output = tmp_path_factory.mktemp("dist")
    # The tests must not install Sphinx.
    site = tmp_path_factory.mktemp("site")
    (site / "index.html").touch()
    with patch("hack.release_files.build_site", return_value=site):
        build_release(output, IMAGE)
    return output


def test_the_repository_has_one_version() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())

    assert list(version_problems(chart, (ROOT / "CHANGELOG.md").read_text(), "")) == []


@pytest.mark.parametrize(
    ("chart", "changelog", "tag", "count"),
    [
        (VERSIONS, RELEASED, f"v{__version__}", 0),
        (VERSIONS, RELEASED, "v0.0.1", 1),
        (VERSIONS | {"appVersion": "0.0.1"}, RELEASED, "", 1),
        (VERSIONS, "## 0.0.1 (2020-01-01)\n", "", 1),
        (VERSIONS, f"## {__version__} (unreleased)\n", f"v{__version__}", 1),
    ],
)
def test_a_disagreement_about_the_version_is_found(chart: dict[str, str], changelog: str, tag: str, count: int) -> None:
    assert len(list(version_problems(chart, changelog, tag))) == count


def test_the_links_in_the_charts_readme_lead_to_the_repository() -> None:
    original = (CHART / "README.md").read_text()
    source = "https://git.example.com/quotaapi/blob/v1/"

    targets = re.findall(r"\]\(([^)#]+)", released_readme(original, IMAGE, source))

    assert len(targets) == original.count("](")
    assert [url for url in targets if not (ROOT / url.removeprefix(source)).is_file()] == []


def test_nothing_is_built_for_the_wrong_tag(tmp_path: Path) -> None:
    with pytest.raises(ReleaseError, match=r"v0\.0\.1"):
        build_release(tmp_path / "dist", IMAGE, "v0.0.1")

    assert list(tmp_path.iterdir()) == []


def test_a_command_that_hangs_is_named(tmp_path: Path) -> None:
    with (
        patch("subprocess.run", side_effect=TimeoutExpired("helm", 1)),
        pytest.raises(ReleaseError, match="helm package"),
    ):
        build_release(tmp_path / "dist", IMAGE)


@pytest.mark.slow
def test_the_checksums_cover_the_documented_files(release: Path) -> None:
    checked = run("sh", "-ec", f"cd {release}; sha256sum --check SHA256SUMS")
    guide = (ROOT / "RELEASING.md").read_text()

    assert checked.returncode == 0
    assert len(checked.stdout.splitlines()) == len(list(release.iterdir())) - 1
    for file in release.iterdir():
        name = re.sub(r"^meters-[a-z-]+", "meters-NAME", file.name.replace(__version__, "VERSION"))
        assert f"`{name}`" in guide


@pytest.mark.slow
def test_the_release_needs_no_clone(release: Path) -> None:
    chart = str(release / f"quotaapi-{__version__}.tgz")
    objects = by_name(run("helm", "template", chart).stdout)

    (container,) = objects["Deployment", "quotaapi"]["spec"]["template"]["spec"]["containers"]
    assert container["image"] == f"{IMAGE}:{__version__}"
    readme = run("helm", "show", "readme", chart).stdout
    assert "`image.digest`" in readme
    assert f'Default: `"{IMAGE}"`' in readme
    assert "](../" not in readme
    assert "usage:" in run("sh", str(release / "restore-etcd")).stderr
    assert ("Meter", "pods") in by_name((release / "meters-kubernetes.yaml").read_text())
    with tarfile.open(release / f"quotaapi-{__version__}-docs.tar.gz") as docs:
        assert f"quotaapi-{__version__}-docs/index.html" in docs.getnames()


@pytest.mark.slow
def test_the_chart_has_the_policies_that_the_security_page_applies(release: Path) -> None:
    policies = re.findall(r"kubectl apply -f (hack/\S+)", (ROOT / "docs/reference/security.md").read_text())

    assert policies
    with tarfile.open(release / f"quotaapi-{__version__}.tgz") as chart:
        assert {path.replace("hack/helm-chart", "quotaapi") for path in policies} <= set(chart.getnames())


@pytest.mark.slow
def test_the_sbom_names_the_release_and_its_dependencies(release: Path) -> None:
    sbom = decode_json((release / f"quotaapi-{__version__}.cdx.json").read_bytes()).value

    assert sbom["metadata"]["component"]["version"] == __version__
    assert {"aiohttp", "python"} <= {entry["name"] for entry in sbom["components"]}


@pytest.mark.slow
def test_the_wheel_has_every_file_and_provides_the_plugin(release: Path, tmp_path: Path) -> None:
    (wheel,) = release.glob("*.whl")
    sources = {
        str(path.relative_to(ROOT))
        for package in ("quotaapi", "admission", "storage", "apis")
        for path in (ROOT / package).rglob("*.*")
        if path.suffix != ".pyc"
    }
    with ZipFile(wheel) as archive:
        assert sources <= set(archive.namelist())

    install = ("-m", "pip", "install", "--no-user", "--no-deps", "--no-index", f"--target={tmp_path}", str(wheel))
    assert run(sys.executable, *install).returncode == 0
    plugin = run("env", f"PYTHONPATH={tmp_path}", str(tmp_path / "bin/kubectl-quota"), "--version")
    assert __version__ in plugin.stdout


def test_the_release_notes_leave_out_the_steps_for_earlier_commits() -> None:
    (program,) = re.findall(r"awk '(.*)' CHANGELOG.md", (ROOT / ".github/workflows/release.yaml").read_text())

    notes = run("awk", program, str(ROOT / "CHANGELOG.md")).stdout

    assert notes.strip()
    assert "git diff COMMIT" not in notes
    assert "git diff COMMIT" in (ROOT / "CHANGELOG.md").read_text()


def test_the_workflows_pass_actionlint() -> None:
    checked = run("actionlint", *map(str, (ROOT / ".github/workflows").iterdir()))

    assert (checked.returncode, checked.stdout) == (0, "")


def test_actions_are_pinned_by_commit_and_name_their_version() -> None:
    # A YAML parser would drop the comments.
    text = "\n".join(path.read_text() for path in (ROOT / ".github").rglob("*.y*ml"))
    actions = [action for action in re.findall(r"\buses:\s+(.+)", text) if not action.startswith("./")]

    assert actions
    assert [action for action in actions if not re.fullmatch(r"\S+@[0-9a-f]{40} # v\d+\.\d+\.\d+", action)] == []


def test_dependabot_renews_all_actions() -> None:
    updates = yaml.safe_load((ROOT / ".github/dependabot.yml").read_text())["updates"]
    (actions,) = (update for update in updates if update["package-ecosystem"] == "github-actions")
    # "/" covers the workflows, but not the folders of composite actions.
    composite = {f"/{path.parent.relative_to(ROOT)}" for path in (ROOT / ".github").rglob("action.y*ml")}

    assert set(actions["directories"]) == {"/", *composite}
    assert not actions.keys() & {"allow", "ignore"}


def test_the_scheduled_workflow_runs_every_exhaustive_part_that_needs_no_node() -> None:
    workflow = yaml.safe_load((ROOT / ".github/workflows/exhaustive.yaml").read_text())

    refused = run(str(ROOT / ".ci/run"), "--without-node", "--exhaustive", "unknown")

    assert refused.returncode == 2
    assert refused.stderr.endswith(f": {' '.join(workflow['jobs']['part']['strategy']['matrix']['part'])}\n")
