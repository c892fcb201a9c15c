"""Times page and plugin with many pods: `python -m tests.helpers.ui.many_pods [PODS]`. The default is 20,000.

A workload has 100 pods of 1 CPU. Those of the largest workload have 2, and the last pod by name has 96.
"""

import base64
import contextlib
import io
import os
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from apis.garden.storage_keys import object_key
from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

SHOP = "shop"
QUOTA = "platform/team"
LARGEST_POD = "zeppelin"
LARGEST_WORKLOAD = "Deployment/w0001"
_PER_WORKLOAD = 100


def _claim(name: str, cpu: int, workload: str) -> Object:
    ref = {"cluster": "east", "resource": "pods", "namespace": SHOP, "name": name}
    metrics = {"requests.cpu": str(cpu), "requests.memory": "1Gi", "pods": "1", "count/pods": "1"}
    described = {"workload": workload, "labels": {"pod": name}}
    return a_claim(name, metrics, namespace=SHOP, binding=None, objectRef=ref | described)


def fill(site: Installation, pods: int) -> None:
    """Stores the claims of the pods. Most are copied within etcd, so the quota's `used` lacks them."""
    site.cluster.add_namespace(SHOP, labels={"team": SHOP})
    limits = {"requests.cpu": "1M"}
    labels = {"team": SHOP}
    site.have(a_quota(name="team", namespace="platform", scope="shared", metrics=limits, selects=labels))
    models = [_claim(f"pod-{n:04}-00", n + 1, f"Deployment/w{n:04}") for n in (0, 1)]
    site.have(*models, _claim(LARGEST_POD, 96, "Job/render"))
    etcd = f"{site.cluster.server.etcd_servers}/v3/kv"
    for number in range(pods // _PER_WORKLOAD):
        model = 1 if number == 1 else 0
        name = f"pod-{model:04}-00"
        key = f"/registry/{object_key('quotaclaims', SHOP, name).lstrip('/')}"
        (stored,) = fetch("POST", f"{etcd}/range", json={"key": _base64(key)}).json()["kvs"]
        value = base64.b64decode(stored["value"]).decode().replace(f"/w{model:04}", f"/w{number:04}")
        puts = list[Object]()
        for copy in (f"pod-{number:04}-{index:02}" for index in range(_PER_WORKLOAD)):
            text = value.replace(name, copy).replace('"uid":"', f'"uid":"{copy}')
            text = text.replace('"p":"000"', f'"p":"{len(puts):03}"', 1)
            if copy != name:
                puts.append({"request_put": {"key": _base64(key.replace(name, copy)), "value": _base64(text)}})
        fetch("POST", f"{etcd}/txn", json={"success": puts}).raise_for_status()
    name = f"pod-{pods // _PER_WORKLOAD - 1:04}-{_PER_WORKLOAD - 1}"
    last = f"namespaces/platform/quotas/team/usage?groupBy=object&objectFieldSelector=metadata.name={name}"
    wait_until(lambda: site.api("GET", last).json()["items"][0]["rows"])


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def first_in_the_web_ui(site: Installation, user: str, path: str) -> str:
    """Returns the first row of the first table that names pods."""
    rows = (" ".join("".join(row.itertext()).split()) for row in Reader(site.url, user, path).page.iter("tr"))
    return next(row for row in rows if "pod of" in row)


def first_in_the_plugin(site: Installation, user: str, arguments: str) -> str:
    """Returns the first row of `kubectl quota top`."""
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        assert site.plugin(user, "top", *arguments.split()) == 0
    lines = printed.getvalue().splitlines()
    heading = next(number for number, line in enumerate(lines) if line.isupper())
    return " ".join(lines[heading + 1].split())


def _cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _time(site: Installation, title: str, read: Callable[[], str]) -> None:
    children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    server = site.cluster.server.pid

    def clocks() -> tuple[float, ...]:
        everything = time.process_time() + sum(_cpu_seconds(int(pid)) for pid in children)
        return time.monotonic(), everything, _cpu_seconds(server)

    before = clocks()
    row = read()
    seconds = (f"{end - start:6.2f}" for start, end in zip(before, clocks(), strict=True))
    print(*seconds, f" {title}\n{'':24}{row[:70]}", flush=True)


def main(pods: int) -> None:
    with tempfile.TemporaryDirectory() as directory, installed(Path(directory)) as site:
        fill(site, pods)
        viewer = site.user(f"view@{SHOP}")
        print(f"Seconds with {pods:,} pods, without the start of the plugin:\n  wall    CPU server")
        for user, arguments in (
            (ADMIN, f"--quota {QUOTA} --by workload"),
            (ADMIN, f"--quota {QUOTA} --by object"),
            (viewer, f"-n {SHOP} --by workload"),
            (viewer, f"-n {SHOP} --sort-by cpu"),
        ):
            _time(site, f"top {arguments}", partial(first_in_the_plugin, site, user, arguments))
        for user, path in (
            (ADMIN, "/usage?by=object&objects-sort=-pending:cpu"),
            (ADMIN, f"/quotas/{QUOTA}?objects-sort=-pending:cpu"),
            (viewer, f"/namespaces/{SHOP}?claims-sort=-pending:cpu"),
        ):
            _time(site, path, partial(first_in_the_web_ui, site, user, path))


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 20_000)
