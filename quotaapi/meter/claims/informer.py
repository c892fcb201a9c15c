"""Watches one Meter's claims, and finds them by the keys of their objects."""

from collections.abc import Callable, Iterable, Sequence

from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import Informer
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.claim_format import Claim, parse_claim
from quotaapi.meter.claims.client import ClaimStore


class ClaimInformer(Informer[Claim]):
    """An informer whose `values` map the key of an object to its claim.

    While a claim moves to another namespace, the object has several claims (see `claim_moves`). `values` then
    has the one that most needs to follow the object, and `of` returns them all. `changed` is called for any of them.
    """

    def __init__(
        self,
        server: KubeClient,
        store: ClaimStore,
        changed: Callable[[Key, Claim | None], None],
        listed: Callable[[], None],
    ) -> None:
        super().__init__(
            server, store.collection, parse_claim, changed, listed=listed, selector=store.selector, key=self._listed_key
        )
        self._object_key = store.object_key
        self._touch = changed
        self._several: dict[Key, list[Claim]] = {}

    def of(self, key: Key) -> Sequence[Claim]:
        """Returns all claims of an object."""
        return self._several.get(key) or ([self.values[key]] if key in self.values else [])

    def stored_in(self, namespace: str, key: Key) -> Claim | None:
        """Returns an object's claim in one of the hub's namespaces."""
        return next((claim for claim in self.of(key) if claim.namespace == namespace), None)

    def put(self, obj: Object) -> None:
        self._update(obj, [parse_claim(obj)])

    def remove(self, obj: Object) -> None:
        self._update(obj, [])

    def replace(self, values: dict[Key, Claim]) -> None:
        before = self._several
        self._several = {}
        main: dict[Key, Claim] = {}
        for listed, claim in values.items():
            key = Key(listed.namespace.partition("/")[2], listed.name)
            if key in main:
                self._several.setdefault(key, [main[key]]).append(claim)
            main[key] = _main(self._several.get(key, [claim]))
        super().replace(main)
        for key in before.keys() | self._several.keys():
            self._touch(key, self.values.get(key))

    def _listed_key(self, claim: Object) -> Key | None:
        """Returns a key that also has the claim's namespace, so that `replace` receives all claims of an object."""
        key = self._object_key(claim)
        return key and Key(f"{own_namespace(claim)}/{key.namespace}", key.name)

    def _update(self, obj: Object, new: Sequence[Claim]) -> None:
        if (key := self._object_key(obj)) is None:
            return
        before = self.values.get(key)
        claims = [*new, *(claim for claim in self.of(key) if claim.namespace != own_namespace(obj))]
        if len(claims) > 1:
            self._several[key] = claims
        else:
            self._several.pop(key, None)
        if claims:
            self.values[key] = _main(claims)
        else:
            self.values.pop(key, None)
        self._touch(key, before)


def _main(claims: Iterable[Claim]) -> Claim:
    """Prefers a claim that is spending, so that all spending stops with the object even if a move can't finish."""
    return max(claims, key=lambda claim: (not claim.is_released, bool(claim.state.running), claim.namespace))
