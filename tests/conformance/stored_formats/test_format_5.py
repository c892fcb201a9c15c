"""Cases of the conversion from format 5 that its sample doesn't contain."""

from collections.abc import Iterator
from datetime import timedelta

from admission.enforcement.gaps import Gap
from admission.enforcement.heartbeats import overdue
from apis.garden.storage_keys import HEARTBEATS
from apis.meta.storage.record import Header, Record
from quotaapi.cli.transfer.format_5 import convert
from storage.etcd import wire
from tests.helpers.etcd.samples import DIRECTORY, NOW


def sample_with_clusters(**ready: str) -> Iterator[Record]:
    """Yields the sample's records. Its Meter lists the given clusters, each with the status of its condition."""
    _, *lines, _ = (DIRECTORY / "format-5" / "export.jsonl").read_bytes().splitlines()
    for fields in map(wire.decode, lines):
        if fields["key"].startswith("garden.sapcloud.io/meters/"):
            fields["value"]["status"]["clusters"] = [
                {"name": name, "conditions": [{"type": "Ready", "status": status}]} for name, status in ready.items()
            ]
        yield Record(fields["key"], 0, 0, wire.encode(fields["value"]), Header(**fields["header"]))


def test_the_time_since_the_export_is_a_gap_of_each_metered_cluster() -> None:
    records = convert(sample_with_clusters(east="True", west="False"))

    heartbeats = [record for record in records if record.key.startswith(HEARTBEATS)]
    later = NOW + timedelta(hours=1)
    (silent,) = overdue(heartbeats, later)
    assert silent.gaps(later) == [Gap("", "east", NOW, meters=("pods",))]
