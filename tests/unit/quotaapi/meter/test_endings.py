"""Which amounts the end of an object frees, and how long that is remembered."""

from quotaapi.kube.keys import Key
from quotaapi.meter.claims.rule import NOTHING, AdmittedRequest, Version, admit
from quotaapi.meter.inventory.endings import KEPT_SECONDS, Endings, releasable
from tests.helpers.objects.prices import nanos

SMALL = nanos({"pods": 1, "cpu": 1})
LARGE = nanos({"pods": 1, "cpu": 3})


def test_an_end_frees_what_no_other_object_of_that_name_needs() -> None:
    claim = admit(NOTHING, AdmittedRequest("1", Version("old", ""), LARGE))
    reused = admit(claim, AdmittedRequest("2", Version("new", ""), SMALL))

    assert releasable(claim, {"unrelated"}, {}) == {}
    assert releasable(claim, {"old"}, {}) == LARGE | nanos({"quotaclaims": 1})
    assert releasable(claim, {"old"}, SMALL) == releasable(reused, {"old"}, {}) == nanos({"cpu": 2})


def test_an_end_is_forgotten_even_if_its_claim_is_never_released() -> None:
    endings = Endings()
    for name, amounts, instant in (("again", SMALL, 0), ("stuck", SMALL, 0), ("again", {}, 1), ("again", LARGE, 2)):
        endings.update(Key("team", name), amounts, instant)

    (ending,) = endings.recent(KEPT_SECONDS + 1)
    assert (ending.key.name, ending.amounts, ending.released.is_set()) == ("again", LARGE, False)
    assert not endings.recent(KEPT_SECONDS + 3)
