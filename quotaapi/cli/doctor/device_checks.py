"""Checks that teams can't use GPUs or other devices without limit and for free."""

from collections.abc import Iterator

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.cluster_reports import uncontrolled_devices
from quotaapi.cli.doctor.findings import Finding, skipped, warning
from quotaapi.cli.doctor.serving_checks import is_meter_down
from quotaapi.cli.doctor.state import ClusterState


def check_devices(state: ClusterState) -> Iterator[Finding]:
    """Yields a warning for each Meter whose running objects use devices that have neither a limit nor a price."""
    if is_meter_down(state):
        yield skipped("The meter is down.")
        return
    for meter, metrics in uncontrolled_devices(state.meters, state.clusters).items():
        problem = f"The Meter {meter} counts running devices that have no limit and no price: {some_names(metrics)}."
        remedy = (
            "Add each metric to a quota, or give it a price, which can be 0.\n"
            'To count a device as a GPU instead, see docs/reference/built-in-meters.md, "GPUs".'
        )
        yield warning("UncontrolledDevices", problem, remedy)
