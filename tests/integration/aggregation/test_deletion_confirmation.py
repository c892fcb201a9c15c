"""An annotation of a namespace requires that deletions of its Shoots are confirmed, except for cascading ones."""

import pytest

from admission.plugins.gardener.deletion_confirmation import CONFIRMS_DELETION
from apis.garden.v1beta1.gardener.shoot import CONFIRMATION
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

pytestmark = pytest.mark.integration


async def test_users_must_confirm_deletions_and_controllers_of_the_cluster_need_not(
    server, cluster, authorities, namespace
) -> None:
    admin = authorities.users.client("root", "system:masters")
    cluster.secrets.add((namespace, "account"))
    binding = a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace)
    shoots = f"namespaces/{namespace}/shoots"
    for path, obj in (
        ("cloudprofiles", a_profile(name=f"of-{namespace}")),
        (f"namespaces/{namespace}/quotas", a_quota(namespace=namespace)),
        (f"namespaces/{namespace}/crosssecretbindings", binding),
        *(
            (shoots, a_shoot(name=name, namespace=namespace, profile=f"of-{namespace}"))
            for name in ("open", "kept", "confirmed", "collected")
        ),
    ):
        status, answer = await server.ask(path, pair=admin, method="POST", body=obj)
        assert status == 201, answer
    _, confirmed = await server.ask(f"{shoots}/confirmed", pair=admin)
    confirmed["metadata"].setdefault("annotations", {})[CONFIRMATION] = "true"
    await server.ask(f"{shoots}/confirmed", pair=admin, method="PUT", body=confirmed)

    async def delete(path: str, user: str) -> int:
        pair = authorities.users.client(user, "system:authenticated")
        status, answer = await server.ask(path, pair=pair, method="DELETE")
        assert status == 200 or mentions(answer["message"], CONFIRMATION, "true")
        return int(status)

    assert await delete(f"{shoots}/open", "developer") == 200
    cluster.add_namespace(namespace, annotations={CONFIRMS_DELETION: "true"})
    # Dry runs show when the watch has delivered the annotation.
    while await delete(f"{shoots}/kept?dryRun=All", "developer") == 200:
        pass

    assert await delete(f"{shoots}/kept", "developer") == 403
    assert await delete(f"{shoots}/confirmed", "developer") == 200
    collector = "system:serviceaccount:kube-system:generic-garbage-collector"
    assert await delete(f"{shoots}/collected", collector) == 200
    assert await delete(shoots, "developer") == 403
    assert await delete(shoots, "system:serviceaccount:kube-system:namespace-controller") == 200
    _, left = await server.ask(shoots, pair=admin)
    assert left["items"] == []
