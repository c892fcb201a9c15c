"""The API group and version that quotaapi serves. This is the only place where the group's name is defined."""

from typing import Final

from apis.meta.values import GroupVersion

GROUP: Final = "garden.sapcloud.io"
VERSION: Final = "v1beta1"
GARDEN_V1BETA1: Final = GroupVersion(GROUP, VERSION)
