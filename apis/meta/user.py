"""The identity of the user who made an API request, like `user.Info` in k8s.io/apiserver."""

from collections.abc import Mapping
from dataclasses import field

from apis.meta.values import valueclass


@valueclass
class UserInfo:
    """The authenticated user."""

    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, tuple[str, ...]] = field(default_factory=dict)


ANONYMOUS = UserInfo("system:anonymous", ("system:unauthenticated",))
