"""The kinds that are charged against quotas. `admission.quota.charged_kind` explains how to implement one.

To add one:

1. Add the kind as `apis/garden/v1beta1/register.py` describes, with a `binding` index like the one that Shoot has.
2. Implement `ChargedKind`. It tells the engine which bindings an object uses, which keys its charge depends on, and
   how large the charge is. `admission/shoots/kind.py` is an example. The engine refuses any update that changes an
   object's bindings.
3. Add it to the list in this module.
4. Add a status field to AppliedQuota for the number of these objects. Name it after the kind's plural.
5. Add its `count_metric` to `METRICS` in `apis/garden/v1beta1/common/metric_names.py`. Otherwise, no quota can
   limit it, and `kubectl quota top` fails. Because Shoots aren't charged for that metric, also add it to
   `UNCHARGED` in `admission/shoots/prices/metric_evaluators.py`.

Batching, refusals, warnings, audit annotations, resync and `quotaapi verify` then work for the new kind. To test it
without a server, see `tests/unit/admission/quota/test_charged_kind.py`.
"""

from typing import Final

from admission.claims import CLAIM_KIND
from admission.quota.charged_kind import ChargedKinds
from admission.shoots.kind import SHOOT_KIND

CHARGED_KINDS: Final[ChargedKinds] = {kind.resource.plural: kind for kind in (SHOOT_KIND, CLAIM_KIND)}
