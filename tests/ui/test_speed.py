"""The numbers of docs/performance.md, "The web page": `pytest -s -m bench tests/ui`."""

import asyncio
import time
from collections.abc import Iterator
from itertools import count
from statistics import median

import pytest

from tests.builders import a_binding, a_profile, a_quota, a_shoot
from tests.harness.api import Api
from tests.harness.server import ServerProcess
from tests.ui.browser import Browser
from tests.ui.installation import running_ui

pytestmark = [pytest.mark.bench, pytest.mark.timeout(900)]

QUOTAS, PROJECTS, SHOOTS, ROUNDS, CLIENTS = 500, 4, 20_000, 5, 50
LIMITS = count(60_000)

FIRST_PAINT = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime"
# `changed` becomes the time of the first frame after the next change.
OBSERVE = """
    window.changed = new Promise((done) => new MutationObserver(() => requestAnimationFrame(() => done(Date.now())))
        .observe(document.querySelector("main"), {subtree: true, childList: true}));
"""
INTERACTIONS = {
    "next page": "document.querySelector('.pages a:last-child').click()",
    "search": "const field = document.querySelector('[type=search]'); field.value = '12';"
    "field.dispatchEvent(new Event('input', {bubbles: true}))",
}


async def fill(server: ServerProcess) -> None:
    metrics = {"cpu": "50000", "memory": "200Ti", "shoots": "30000"}
    shoots = [a_shoot(name=f"s{n}", namespace=f"p{n % PROJECTS}") for n in range(SHOOTS)]
    async with server.client() as session:
        api = Api(session)
        await api.have(*(a_quota(name=f"q{n}", metrics=metrics, days=9) for n in range(QUOTAS)))
        await api.have(
            a_profile(), *(a_binding(namespace=f"p{n}", quotas=["q0"]) for n in range(PROJECTS))
        )
        await asyncio.gather(*(api.have(*shoots[n::CLIENTS]) for n in range(CLIENTS)))


def one_round(server: ServerProcess, browser: Browser, url: str) -> Iterator[tuple[str, float]]:
    """Milliseconds."""
    browser.open(url)
    yield "first paint", browser.until(lambda: browser.run(FIRST_PAINT), "paint")
    browser.is_live()
    browser.run(OBSERVE)
    patch = {"spec": {"metrics": {"cpu": str(next(LIMITS))}}}
    headers = {"Content-Type": "application/merge-patch+json"}
    sent = time.time_ns() / 1e6
    server.request("PATCH", "namespaces/garden-trial/quotas/q0", patch, headers=headers)
    yield "write until shown", browser.run("return changed") - sent
    for name, action in INTERACTIONS.items():
        timed = f"{OBSERVE} const start = Date.now(); {action}; return changed.then((end) => end - start)"
        yield name, browser.run(timed)


def test_large_pages(tmp_path, browser) -> None:
    with ServerProcess(tmp_path / "data") as server:
        asyncio.run(fill(server))
        with running_ui(f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}") as address:
            browser.open(address)
            for path in ("/", "/projects/p0", "/quotas/garden-trial/q0"):
                url = address.partition("/?")[0] + path
                rounds = [dict(one_round(server, browser, url)) for _ in range(ROUNDS)]
                medians = {name: round(median(each[name] for each in rounds)) for name in rounds[0]}
                # Paging takes the same way to the screen, but waits for no watch or poll.
                ratio = medians["write until shown"] / medians["next page"]
                print(f"\n{path}: {medians} ms; write / next page: {ratio:.1f}")  # noqa: T201 -- the result
