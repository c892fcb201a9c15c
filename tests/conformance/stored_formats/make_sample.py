"""Creates the sample store for the current format: `python -m tests.conformance.stored_formats.make_sample`.

Run it once for each new format, and never change the sample of a format that has been released. `story.py`
decides what the sample contains.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

import orjson

from quotaapi.__main__ import main
from storage.etcd.records import FORMAT
from tests.conformance.stored_formats.story import FLAGS, NAMESPACES, START, tell_story
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.etcd.samples import DIRECTORY, dump_store, read_answers
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import timed_installation

_DAYS = "from=2026-11-01&to=2026-12-02"
_THREE_DAYS_IN_SECONDS = 3 * 24 * 3600
PATHS = (
    "appliedquotas",
    "cloudprofiles",
    "corrections",
    "crosssecretbindings",
    "meteredclusters",
    "meters",
    "privatesecretbindings",
    "quotaclaims",
    "quotarequests",
    "quotas",
    "quotausages",
    "secretbindings",
    "shootlimitranges",
    "shoots",
    f"bills?{_DAYS}&interval=day",
    f"bills?{_DAYS}&groupBy=quota",
    f"bills?{_DAYS}&groupBy=item",
    f"bills?{_DAYS}&groupBy=cluster",
    f"bills?{_DAYS}&groupBy=label:team",
    f"bills?{_DAYS}&groupBy=workload&interval=day",
    f"bills?{_DAYS}&groupBy=object-label:app",
    f"bills?{_DAYS}&quota=garden-trial/vision",
    f"bills?{_DAYS}&quota=garden-trial/deleted",
    f"bills?{_DAYS}&quota=platform/research",
    f"namespaces/garden-trial/quotas/account/bill?{_DAYS}",
    f"refusals?{_DAYS}",
)


async def make_sample(folder: Path, directory: Path) -> None:
    clock = SetClock(directory / "clock", START)
    programs = [clock.program(), clock.program(_THREE_DAYS_IN_SECONDS)]
    with running_etcd(directory / "etcd") as etcd:
        async with timed_installation(directory, etcd.endpoint, programs, NAMESPACES, FLAGS) as installation:
            await tell_story(installation, clock)
            answers = await read_answers(installation.apis[0], PATHS)
        await asyncio.to_thread(folder.mkdir)
        (folder / "store.jsonl").write_bytes(await dump_store(etcd.endpoint))
        export = ["export", str(folder / "export.jsonl"), "--etcd-servers", etcd.endpoint]
        assert await asyncio.to_thread(main, export) == 0
    (folder / "answers.json").write_bytes(orjson.dumps(answers, option=orjson.OPT_INDENT_2))


if __name__ == "__main__":
    target = DIRECTORY / f"format-{FORMAT}"
    if target.exists():
        sys.exit(f"{target} exists. The sample of a released format must never change.")
    with tempfile.TemporaryDirectory() as temporary:
        asyncio.run(make_sample(target, Path(temporary)))
