"""The stand-in for Kueue behaves like Kueue 0.19.2 in recorded watch events. The recordings aren't distributed."""

import pytest

from apis.meta.encoding.codec import decode_leniently
from apis.meta.values import Object
from tests.helpers.fakes.kueue import conditions_of, suspends_job, transitions
from tests.helpers.server.process import ROOT

RECORDINGS = ROOT.parent / "shared" / "notes" / "kueue"


@pytest.mark.skipif(not RECORDINGS.is_dir(), reason=f"there are no recordings in {RECORDINGS}")
@pytest.mark.parametrize("name", ["1-created-inactive", "2-hold-then-deactivate"])
def test_the_stand_in_makes_the_recorded_changes_and_rests_where_kueue_did(name: str) -> None:
    # The stand-in doesn't say why a Workload is pending.
    text = (RECORDINGS / f"{name}.jsonl").read_text().replace('"Inadmissible"', '"Pending"')
    job: Object = {}
    workload: Object = {}
    for event in map(decode_leniently, text.encode().splitlines()):
        obj = event.get("object", {})
        if obj.get("kind") == "Job":
            job = obj
            assert job["spec"]["suspend"] == suspends_job(workload), event["t"]
        elif obj.get("kind") == "Workload":
            if workload:
                possible = list(transitions(workload, job))
                change = dict(conditions_of(obj).items() - conditions_of(workload).items())
                assert not change or change in possible, event["t"]
                if obj["spec"]["active"] != workload["spec"]["active"]:
                    assert not possible, event["t"]
            workload = obj | {"spec": workload.get("spec", {}) | obj["spec"]}

    assert conditions_of(workload)["Finished"] == "True/Succeeded"
