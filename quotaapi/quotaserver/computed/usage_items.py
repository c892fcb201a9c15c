"""Builds the items in the lists of a UsageReport (`apis.garden.v1beta1.usagereport`).

A sponsor reads them without any right in the projects. So each item names the fields that it reveals.
"""

from apis.garden.v1beta1.usagereport import revealed
from apis.meta.storage.record import Record
from apis.meta.values import Object


def request_item(record: Record) -> Object:
    return revealed(record.object(), "spec", "status")


def binding_item(record: Record) -> Object:
    return revealed(record.object(), "kind", "secretRef", "quotas")
