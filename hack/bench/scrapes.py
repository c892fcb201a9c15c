"""What a scrape of /metrics takes, and what it costs other requests: python -m hack.bench.scrapes"""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from statistics import median
from typing import Final

from hack.bench import fixtures, open_loop, wrk
from hack.bench.compare import ratio
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import installation

_PROJECTS: Final = 1_000
"""Each has two quotas."""
_SHOOTS: Final = 20_000
_ROUNDS: Final = 10
_SCRAPE: Final = head("GET", "/metrics", headers="Accept-Encoding: gzip\r\n")
_BINDING: Final = f"namespaces/{fixtures.project(0)}/crosssecretbindings/{fixtures.BINDING}"


def main() -> None:
    with installation() as made:
        made.prepare()
        made.with_api(lambda api: fixtures.prepare_projects(api, _PROJECTS))
        projects = tuple(map(fixtures.project, range(_PROJECTS)))
        wrk.create(
            made.server, run="s", connections=100, seconds=600, limit=_SHOOTS, namespaces=projects
        )
        made.settle()
        address = Address.of(made.server)
        with Connection(address) as connection:
            first, *later = (connection.exchange(_SCRAPE).last * 1e3 for _ in range(21))
        print(f"the first scrape: {first:.0f} ms; later ones: {median(later):.0f} ms")
        _compare(address)


def _p99_ms(address: Address) -> float:
    pace = open_loop.Pace(per_second=200, seconds=3, connections=4)
    done = open_loop.run(address, pace, lambda connection, *_: connection.get(_BINDING))
    return open_loop.percentile(done.ms, 0.99)


def _compare(address: Address) -> None:
    alone, beside = [], []
    for _ in range(_ROUNDS):
        alone.append(_p99_ms(address))
        with _scraped_every_second(address):
            beside.append(_p99_ms(address))
    print(f"p99 of GETs: {median(alone):.1f} ms; beside scrapes: times {ratio(beside, alone)}")


@contextmanager
def _scraped_every_second(address: Address) -> Iterator[None]:
    stopped = threading.Event()

    def scrape() -> None:
        while not stopped.wait(1.0):
            connection.exchange(_SCRAPE)

    with Connection(address) as connection, ThreadPoolExecutor(1) as threads:
        scraping = threads.submit(scrape)
        try:
            yield
        finally:
            stopped.set()
        scraping.result()


if __name__ == "__main__":
    main()
