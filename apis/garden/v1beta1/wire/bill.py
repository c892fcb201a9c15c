"""Static types for the JSON form of a Bill."""

from typing import TypedDict

from apis.garden.v1beta1.wire.common import RawAmounts, RawObject


class RawRowCorrection(TypedDict, total=False):
    name: str
    namespace: str
    date: str
    reason: str
    createdBy: str


class RawBillRow(TypedDict, total=False):
    name: str
    date: str
    spent: RawAmounts
    roundedCost: str
    net: RawAmounts
    labels: dict[str, str]
    correction: RawRowCorrection


class RawBillTotal(TypedDict, total=False):
    spent: RawAmounts
    roundedCost: str


class RawBillDay(TypedDict, total=False):
    date: str
    spent: RawAmounts


class RawInUseRow(TypedDict, total=False):
    name: str
    charged: RawAmounts
    running: RawAmounts
    pending: RawAmounts
    quotas: list[str]
    labels: dict[str, str]


class RawInUseTotal(TypedDict, total=False):
    charged: RawAmounts
    running: RawAmounts
    pending: RawAmounts


class RawGroup(TypedDict, total=False):
    name: str
    count: int
    runningCount: int
    pendingCount: int
    charged: RawAmounts
    running: RawAmounts
    pending: RawAmounts


class RawSumOfGroups(TypedDict, total=False):
    groupCount: int
    count: int
    runningCount: int
    pendingCount: int
    charged: RawAmounts
    running: RawAmounts
    pending: RawAmounts


class RawPriceChange(TypedDict, total=False):
    objects: int
    before: str
    after: str
    warnings: list[str]


class RawInUse(TypedDict, total=False):
    rows: list[RawInUseRow]
    total: RawInUseTotal
    groups: list[RawGroup]
    groupsTotal: RawSumOfGroups
    groupsRemainder: RawSumOfGroups
    priceChange: RawPriceChange


class RawTeamLimit(TypedDict, total=False):
    quota: str
    metric: str
    hard: str
    state: str


class RawTeamBudget(TypedDict, total=False):
    quota: str
    metric: str
    period: str
    state: str
    hard: str
    spent: str
    overdrawn: str
    running: str
    exhaustionTime: str


class RawTeam(TypedDict, total=False):
    name: str
    namespaces: list[str]
    quota: str
    action: str
    limits: dict[str, RawTeamLimit]
    budget: RawTeamBudget


class RawOutlookRow(TypedDict, total=False):
    name: str
    spent: str
    forecast: str


class RawDailyCost(TypedDict, total=False):
    date: str
    cost: str


class RawPreviousMonth(TypedDict, total=False):
    total: str
    days: list[RawDailyCost]


class RawOutlook(TypedDict, total=False):
    forecast: str
    rows: list[RawOutlookRow]
    days: list[RawDailyCost]
    previous: RawPreviousMonth


# The class syntax cannot declare a field whose name is a Python keyword.
_Keywords = TypedDict("_Keywords", {"from": str}, total=False)


class RawBill(RawObject, _Keywords, total=False):
    to: str
    observedTime: str
    currency: str
    groupBy: str
    billingLabels: list[str]
    units: dict[str, str]
    restricted: list[str]
    warnings: list[str]
    rows: list[RawBillRow]
    total: RawBillTotal
    days: list[RawBillDay]
    inUse: RawInUse
    teams: list[RawTeam]
    outlook: RawOutlook
