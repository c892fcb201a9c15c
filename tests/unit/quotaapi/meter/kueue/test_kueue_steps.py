"""What the meter may do to a Workload, in every combination of its states."""

from dataclasses import replace
from itertools import product
from typing import Any

from quotaapi.meter.kueue.workloads import Step, next_step, parse_workload

FLAGS = ("is_active", "is_reserved", "is_finished", "is_ending", "has_other_pods", "is_labelled")


def test_no_step_stops_a_pod_overrides_somebody_else_or_strands_a_workload() -> None:
    new = parse_workload({"metadata": {}})
    for lacks_budget, *values in product((False, True), repeat=len(FLAGS) + 1):
        flags: dict[str, Any] = dict(zip(FLAGS, values, strict=True))
        workload = replace(new, **flags)

        step = next_step(workload, lacks_budget=lacks_budget)

        if workload.is_active and (workload.is_reserved or workload.has_other_pods):
            assert step not in (Step.DEACTIVATE, Step.KEEP_WAITING), workload
        if not workload.is_labelled and not (workload.is_active and lacks_budget):
            assert step is None, workload
        if workload.is_labelled and not (lacks_budget or workload.is_reserved):
            assert step is Step.REACTIVATE, workload
