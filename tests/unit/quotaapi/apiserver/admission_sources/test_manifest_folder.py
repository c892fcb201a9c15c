"""The folder is followed, and only complete and valid states of it apply."""

import shutil
import subprocess
from pathlib import Path

import pytest

from admission.policy.registration.configuration_source import POLICIES, ParamKind, Params
from apis.garden.v1beta1.register import RESOURCES
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from quotaapi.apiserver.admission_sources.manifest_folder import FolderContent, ManifestFolder, ManifestSource
from quotaapi.apiserver.admission_sources.manifests import CONFIG_MAP
from tests.helpers.facts import mentions
from tests.helpers.objects.admission_configurations import a_config_map, a_policy, an_object


def write(folder: Path, **files) -> None:
    folder.mkdir(exist_ok=True)
    for name, obj in files.items():
        (folder / f"{name}.json").write_bytes(codec.encode(obj))


class Followed:
    """`seen`: the names of the policies in each call of a follower."""

    def __init__(self, path: Path) -> None:
        self.source = ManifestSource()
        self.folder = ManifestFolder(path, self.source, RESOURCES)
        self.seen: list[list[str]] = []
        self.source.follow(POLICIES, lambda found: self.seen.append([o["metadata"]["name"] for o in found]))

    async def settle(self) -> None:
        for _ in range(3):
            await self.folder.poll()


async def test_followers_get_each_change_of_their_kind_in_the_order_of_names(tmp_path) -> None:
    write(tmp_path, a=a_policy("z"))
    followed = Followed(tmp_path)

    for obj in (a_config_map("other", "dev"), a_policy("y")):
        write(tmp_path, b=obj)
        await followed.settle()
    (tmp_path / "a.json").unlink()
    await followed.settle()

    assert followed.seen == [["z"], ["y", "z"], ["y"]]


async def test_a_file_that_is_being_written_is_not_loaded(tmp_path) -> None:
    write(tmp_path, a=a_policy("old"))
    followed = Followed(tmp_path)

    (tmp_path / "a.json").write_text("")
    await followed.folder.poll()
    write(tmp_path, a=a_policy("new"))
    await followed.settle()

    assert followed.seen == [["old"], ["new"]]


async def test_the_volume_of_a_config_map_changes_with_its_data_link(tmp_path) -> None:
    write(tmp_path / "..1", a=a_policy("old"))
    (tmp_path / "..data").symlink_to("..1")
    (tmp_path / "a.json").symlink_to("..data/a.json")
    followed = Followed(tmp_path)

    write(tmp_path / "..2", b=a_policy("new"))
    (tmp_path / "..data_tmp").symlink_to("..2")
    (tmp_path / "..data_tmp").replace(tmp_path / "..data")
    await followed.settle()

    assert followed.seen == [["old"], ["new"]]


@pytest.mark.parametrize("damage", [shutil.rmtree, lambda path: write(path, a="text")])
async def test_the_last_good_state_stays_and_one_error_is_logged(tmp_path, caplog, damage) -> None:
    write(tmp_path, a=a_policy("old"))
    followed = Followed(tmp_path)

    damage(tmp_path)
    await followed.settle()
    write(tmp_path, a=a_policy("new"))
    await followed.settle()

    assert followed.seen == [["old"], ["new"]]
    [error] = [record.message for record in caplog.records if record.levelname == "ERROR"]
    assert mentions(error, tmp_path)


def test_a_file_with_another_suffix_is_reported(tmp_path, caplog) -> None:
    (tmp_path / "policy.yalm").touch()

    assert Followed(tmp_path).seen == [[]]
    [warning] = [record.message for record in caplog.records if record.levelname == "WARNING"]
    assert mentions(warning, "policy.yalm")


@pytest.mark.skipif(not shutil.which("sha256sum"), reason="needs sha256sum")
def test_operators_can_compute_the_hash(tmp_path) -> None:
    write(tmp_path, b=1, a=2)

    printed = subprocess.check_output(["/bin/sh", "-c", "sha256sum * | sha256sum"], cwd=tmp_path)

    assert printed.decode().split()[0] == FolderContent.read(tmp_path).digest()


async def test_params_are_found_by_kind_and_namespace(tmp_path) -> None:
    limit = an_object("a.io/v1", "Limit", "limit")
    config_map = a_config_map("map", "dev")
    policy = a_policy(paramKind={"apiVersion": "a.io/v1", "kind": "Limit"})
    write(tmp_path, a=limit, b=config_map, c=policy)
    params = Followed(tmp_path).source.params

    assert await params(CONFIG_MAP, "dev") == Params((config_map,), namespaced=True)
    assert await params(CONFIG_MAP, "other") == Params((), namespaced=True)
    assert await params(ParamKind("a.io/v1", "Limit"), "dev") == Params((limit,), namespaced=False)
    with pytest.raises(StatusError, match="paramKind: '/v1, Kind=Limit'"):
        await params(ParamKind("v1", "Limit"), "dev")


async def test_every_namespace_has_its_name_as_a_label(tmp_path) -> None:
    metadata = {"name": "dev", "labels": {"a": "b"}}
    write(tmp_path, a=an_object("v1", "Namespace", "dev", metadata=metadata))
    source = Followed(tmp_path).source

    dev = await source.namespace("dev")
    other = await source.namespace("other")

    assert dev["metadata"]["labels"] == {"a": "b", "kubernetes.io/metadata.name": "dev"}
    assert other["metadata"]["labels"] == {"kubernetes.io/metadata.name": "other"}
