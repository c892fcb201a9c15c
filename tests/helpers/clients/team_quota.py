"""Helpers for the tests that change the quota of the fixture `team` with kubectl."""

import copy

from apis.meta.values import Object
from tests.helpers.clients.kubectl import Kubectl

TEAM = "quota.garden.sapcloud.io/team"


def with_cpu(quota: Object, cpu: str | None) -> Object:
    changed = copy.deepcopy(quota)
    changed["spec"]["metrics"]["cpu"] = cpu
    return changed


def cpu_of(kubectl: Kubectl) -> str:
    return kubectl.output("get", "squota", "team", "-o", "jsonpath={.spec.metrics.cpu}")
