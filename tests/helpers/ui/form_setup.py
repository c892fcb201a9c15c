"""The namespaces, quotas and users with which the tests of forms begin."""

from uuid import uuid4

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, a_request, a_shoot, a_worker
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader


def a_home(site: Installation) -> str:
    """An administrator's namespace with an account."""
    name = f"s{uuid4().hex[:6]}"
    site.cluster.add_namespace(name)
    site.cluster.secrets.add((name, "account"))
    return name


def a_namespace(site: Installation, home: str) -> str:
    """A namespace that uses 8 CPUs of its `share` of 20. Its 4 GPUs exceed the quota `total`."""
    name = f"p{home}"
    total = a_quota(name="total", namespace=home, metrics={"cpu": "100", "gpu": "1"}, days=14)
    total["spec"]["contact"] = "the help desk"
    site.have(
        total,
        a_quota(name="share", namespace=home, scope="project", metrics={"cpu": "20", "gpu": "4"}, days=28),
        a_binding(namespace=name, quotas=["share", "total"], quota_namespace=home),
        a_shoot(namespace=name, workers=[a_worker(maximum=4)]),
    )
    return name


@pytest.fixture
def home(site: Installation) -> str:
    return a_home(site)


@pytest.fixture
def namespace(site: Installation, home: str) -> str:
    return a_namespace(site, home)


@pytest.fixture(scope="module")
def unchanged(site: Installation) -> tuple[str, str]:
    """An administrator's namespace and a team's namespace with a pending request, for tests that store nothing."""
    home = a_home(site)
    namespace = a_namespace(site, home)
    # The form for a new quota asks for a parent only if there is a quota that can be divided.
    site.have(a_quota(name="divisible", namespace=home, scope="shared", selects={"team": home}))
    ask(site, namespace, home, metrics={"cpu": "8"})
    return home, namespace


@pytest.fixture
def team(site: Installation, home: str) -> str:
    """A namespace with 3 pods of its 5, without a binding."""
    name = f"t{home}"
    site.cluster.add_namespace(name, labels={"team": name})
    site.have(
        a_quota(name="each", namespace=home, scope="project", metrics={"pods": "5"}, selects={"team": name}),
        a_claim("web", {"pods": "3"}, namespace=name, binding=None),
    )
    return name


def admin(site: Installation, home: str, user: str = ADMIN) -> Reader:
    return Reader(site.url, site.user(user), f"/?namespace={home}")


def user_view(site: Installation, namespace: str) -> Reader:
    """Opens the namespace from the start page, which takes one click."""
    page = Reader(site.url, site.user(f"edit@{namespace}"))
    page.fill({"Namespace": namespace})
    page.press("Open")
    return page


def items(site: Installation, namespace: str, plural: str) -> list[Object]:
    found: list[Object] = site.api("GET", f"namespaces/{namespace}/{plural}").json()["items"]
    return found


def ask(site: Installation, namespace: str, home: str, **terms: object) -> None:
    request = a_request(name="more", namespace=namespace)
    request["spec"] |= {"quotaRef": {"namespace": home, "name": "share"}, **terms}
    site.have(request)
