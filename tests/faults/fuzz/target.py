"""The server under test, and what must hold after each request."""

import re
import ssl
from typing import Final

import requests

from apis.garden.v1beta1.common.fields import is_protected
from apis.meta.encoding import codec
from apis.meta.values import Object
from tests.faults.fuzz.wire import Answer, Wire, request
from tests.helpers.clients.api import path_of
from tests.helpers.etcd.inspection import Fingerprint, fingerprint
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, an_object
from tests.helpers.server.process import GROUP_PATH, ServerProcess

SEED: Final[tuple[Object, ...]] = (
    a_profile(),
    a_quota(metrics={"cpu": "20", "memory": "1Ti"}, days=30),
    a_quota(name="share", scope="project", metrics={"shoots": "9"}),
    a_binding(quotas=["quota", "share"]),
    a_binding(kind="PrivateSecretBinding", name="own"),
    a_binding(kind="SecretBinding", name="either", quotas=["quota"]),
    an_object(
        "ShootLimitRange",
        name="limits",
        namespace="garden-dev",
        spec={"limits": [{"type": "Shoot", "max": {"cpu": "100"}}]},
    ),
    a_shoot(),
)

_REFUSALS: Final = (501, 505)
"""An unsupported transfer coding or version of HTTP."""

_UNAVAILABLE: Final = re.compile(r"Timeout: Too large resource version: .*")
"""The only allowed 504: no server has reached the requested version."""


class Target:
    def __init__(self, server: ServerProcess, etcd_url: str, context: ssl.SSLContext) -> None:
        self.server = server
        self.wire = Wire(server.port, context)
        self._etcd_url = etcd_url
        self._etcd = requests.Session()
        self._etcd.trust_env = False
        self._log_seen = 0

    def close(self) -> None:
        self.wire.close()
        self._etcd.close()

    def seed(self) -> None:
        """Create the objects that requests use, unless they exist."""
        self._finish_deletions()
        for obj in SEED:
            path = f"{GROUP_PATH}/{path_of(obj)}"
            body = codec.encode(obj)
            answer = self.wire.send(request("POST", path, JSON, body), method="POST")
            assert answer is not None
            assert answer.status in (201, 409, 403, 422), answer

    def _finish_deletions(self) -> None:
        """Deletes everything if something waits for its users, which the leader would remove later."""
        collections = dict.fromkeys(f"{GROUP_PATH}/{path_of(obj)}" for obj in reversed(SEED))
        lists = (self.wire.send(request("GET", path)) for path in collections)
        if any(is_protected(obj) for listing in lists if listing for obj in listing.value["items"]):
            for path in collections:
                self.wire.send(request("DELETE", path), method="DELETE")

    def fingerprint(self) -> Fingerprint:
        return fingerprint(self._etcd_url, self._etcd)

    def check(self, answer: Answer | None, before: Fingerprint, *, reads: bool, of_many: bool = False) -> None:
        """Checks that a request caused no server fault, and that it changed nothing if it failed.

        `reads` means that the request changes nothing even if it succeeds. `of_many` means that it deletes a
        collection. In that case, an object that can't be deleted doesn't bring back those before it.

        The caller must check a connection that is closed without a response.
        """
        if answer is not None:
            self._no_fault(answer)
        partly = of_many and not reads and answer is not None and answer.status == 409
        if not partly and (reads or answer is None or answer.status >= 400):
            assert self.fingerprint() == before, (answer, "the store moved")
        self.assert_quiet()

    def _no_fault(self, answer: Answer) -> None:
        """No request may cause a 500."""
        if answer.status < 500 or answer.status in _REFUSALS:
            return
        assert answer.status == 504, answer
        if answer.body:  # not a HEAD's
            message = str(answer.value.get("message", ""))
            assert _UNAVAILABLE.fullmatch(message), answer

    def assert_quiet(self) -> None:
        """Assert that the log has no errors."""
        log = self.server.log()
        new = log[self._log_seen :]
        self._log_seen = len(log)
        assert "Traceback" not in new, new
        assert not re.search(r"^\S+ \S+ [EC] ", new, re.MULTILINE), new

    def assert_alive(self) -> None:
        answer = self.wire.send(request("GET", "/readyz"))
        assert answer is not None
        assert answer.status == 200, answer


JSON: Final = (("Content-Type", "application/json"),)
