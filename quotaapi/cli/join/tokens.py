"""Issues and revokes a member's tokens.

Each token is a numbered Secret of the type `kubernetes.io/service-account-token`. Such a token doesn't expire, and
deleting its Secret revokes it without affecting the account's other tokens. So the old and the new token are both
valid while the meter's pods are replaced.

A member whose credential stops working refuses its pods. The alternatives have these drawbacks:

* Client certificates can't be revoked, and EKS doesn't sign them.
* Tokens from the TokenRequest API expire, and platforms cap their lifetime. A member that was cut off or shut down
  for longer couldn't return by itself.
* A meter that renews its own token needs permission to issue tokens, so a thief could outlast every rotation.

Administrators who need short-lived credentials supply their own kubeconfig, with the Helm value
`hub.kubeconfigSecret`.
"""

from typing import Final, NamedTuple

from apis.meta.values import Object
from quotaapi.cli.join.member import LABEL, JoinFailed, Member
from quotaapi.cli.register.account_access import token_secret, wait_for_token
from quotaapi.cli.register.objects import describe, path_of
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.objects import remove

_SECRET: Final = {"apiVersion": "v1", "kind": "Secret"}
_LAST_USED: Final = "kubernetes.io/legacy-token-last-used"
"""The label that kube-apiserver puts on a token's Secret when it first accepts the token."""


class IssuedToken(NamedTuple):
    """A new token, the hub's CAs in PEM format, and the number of the member's earlier tokens that are still valid."""

    token: str
    cluster_ca: bytes
    earlier: int


async def issue(client: KubeClient, member: Member) -> IssuedToken:
    """Creates a token for the member's account. Raises ClusterAccessError or KubeError."""
    earlier = await _secrets(client, member)
    metadata = {
        "name": f"{_prefix(member)}{max(earlier, default=0) + 1}",
        "namespace": member.home,
        "labels": {LABEL: member.name},
    }
    secret = token_secret(member.account, metadata)
    await client.request("POST", _collection(member), secret)
    token, cluster_ca = await wait_for_token(client, secret)
    return IssuedToken(token, cluster_ca, len(earlier))


async def revoke_old(client: KubeClient, member: Member) -> list[str]:
    """Deletes all of the member's tokens but the newest, and returns a line about each of them.

    Raises JoinFailed if the newest has never been used, because the member would be locked out.
    """
    secrets = await _secrets(client, member)
    if not secrets:
        raise JoinFailed(f"{member.name} has no tokens: check the name with `kubectl get meteredclusters`")
    newest = secrets.pop(max(secrets))
    if secrets and _LAST_USED not in newest["metadata"]["labels"]:
        raise JoinFailed(
            f"nothing was revoked, because {member.name} has not used its newest token yet ({describe(newest)}). "
            "Install that token in the member first. To revoke all tokens at once, run "
            f"`kubectl delete serviceaccount -n {member.home} {member.account}`"
        )
    for secret in secrets.values():
        await remove(client, path_of(secret))
    return [*(f"{describe(secret)} deleted" for secret in secrets.values()), f"{describe(newest)} kept"]


async def _secrets(client: KubeClient, member: Member) -> dict[int, Object]:
    """Returns the Secrets of the member's tokens by their numbers."""
    listed = (await client.request("GET", _collection(member), query=member.selection)).body["items"]
    suffixes = {secret["metadata"]["name"].removeprefix(_prefix(member)): secret for secret in listed}
    return {int(suffix): _SECRET | secret for suffix, secret in suffixes.items() if suffix.isdecimal()}


def _prefix(member: Member) -> str:
    return f"{member.account}-token-"


def _collection(member: Member) -> str:
    return f"/api/v1/namespaces/{member.home}/secrets"
