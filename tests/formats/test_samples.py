"""The current code reads the data of every release (docs/reference/compatibility.md)."""

import asyncio
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import orjson
import pytest

from quotaapi.__main__ import main
from tests.builders import a_claim
from tests.formats.samples import (
    NOW,
    fill_store,
    read_answers,
    sample_folders,
)
from tests.formats.story import GPU, NAMESPACES
from tests.harness.etcd import assert_exact, current_revision, running_etcd
from tests.harness.set_clock import SetClock
from tests.harness.timed_installation import timed_installation


def differences(old: object, new: object, path: str = "") -> Iterator[str]:
    """Yields the paths at which `new` has lost or changed a value. A later release may add fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            yield from differences(value, new.get(name), f"{path}/{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, value in enumerate(old):
            yield from differences(value, new[index], f"{path}/{index}")
    elif old != new:
        yield f"{path}: {old!r} is now {new!r}"


@pytest.mark.integration
@pytest.mark.parametrize("source", ["store", "export"])
@pytest.mark.parametrize("folder", sample_folders(), ids=lambda folder: folder.name)
async def test_a_sample_gives_the_same_answers_and_can_be_changed(
    folder: Path, source: str, tmp_path: Path
) -> None:
    expected = orjson.loads((folder / "answers.json").read_bytes())
    clock = SetClock(tmp_path / "clock", NOW)
    with running_etcd(tmp_path / "etcd") as etcd:
        if source == "store":
            await fill_store(etcd.endpoint, folder)
        else:
            command = ["import", str(folder / "export.jsonl"), "--etcd-servers", etcd.endpoint]
            assert await asyncio.to_thread(main, command) == 0
        loaded = current_revision(etcd.endpoint)

        programs = [clock.program()]
        async with timed_installation(
            tmp_path, etcd.endpoint, programs, NAMESPACES
        ) as installation:
            api = installation.apis[0]
            assert list(differences(expected, await read_answers(api, expected))) == []

            # The team's department is using 4 of its 8 GPUs.
            clock.set(NOW + timedelta(days=1))
            for gpus, status in (("5", 403), ("4", 201)):
                claim = a_claim("more", {GPU: gpus}, namespace="vision", binding=None)
                assert (await api.create(claim)).status == status
            assert (await api.delete("QuotaClaim", "vision", "train")).status == 200

        assert_exact(etcd.endpoint, "--history", "--from-revision", str(loaded))
