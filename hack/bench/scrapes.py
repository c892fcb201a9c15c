"""What a scrape of /metrics takes, and what it costs other requests: python -m hack.bench.scrapes"""

import multiprocessing
import os
import random
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import cache
from statistics import median
from typing import Final

from hack.bench import fixtures, wrk
from hack.bench.http_client import Address, Connection, head
from hack.bench.installation import installation
from hack.bench.open_loop import percentile

_PROJECTS: Final = 1_000
"""Each has two quotas."""
_SHOOTS: Final = 20_000
_ROUNDS: Final = 60
_GETS_PER_SECOND: Final = 100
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


def _compare(address: Address) -> None:
    """Seconds with and without a scrape alternate. The scraper is a process, so that it does not delay this client."""
    alone: list[float] = []
    beside: list[float] = []
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(1, mp_context=context) as scraper, Connection(address) as connection:
        scraper.submit(os.nice, 10)  # Prometheus would have its own machine
        scraper.submit(_scrape_soon, address).result()
        for _ in range(_ROUNDS):
            alone += _gets_of_a_second(connection)
            scraping = scraper.submit(_scrape_soon, address)
            beside += _gets_of_a_second(connection)
            scraping.result()
    before, after = percentile(alone, 0.99), percentile(beside, 0.99)
    print(f"p99 of {len(alone)} GETs: {before:.2f} ms; beside scrapes: times {after / before:.2f}")


def _gets_of_a_second(connection: Connection) -> Iterator[float]:
    """An open loop: milliseconds since each was due."""
    began = time.perf_counter()
    for number in range(_GETS_PER_SECOND):
        due = began + number / _GETS_PER_SECOND
        time.sleep(max(0.0, due - time.perf_counter()))
        connection.get(_BINDING).expect(200)
        yield (time.perf_counter() - due) * 1e3


_connection = cache(Connection)


def _scrape_soon(address: Address) -> None:
    time.sleep(random.uniform(0.1, 0.8))  # noqa: S311 -- keeps no secret
    _connection(address).exchange(_SCRAPE).expect(200)


if __name__ == "__main__":
    main()
