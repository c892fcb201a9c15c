"""Says whose bill a Bill is, and for which days. Its title, its file's name and some columns follow from that."""

import re
from dataclasses import dataclass
from datetime import datetime

from quotaapi.console.model.bill_values import Bill
from quotaapi.console.model.periods import DayRange


@dataclass(frozen=True, slots=True)
class BillDescription:
    """The filters of a bill, the period that was asked for, and the time at which it was read.

    `label` has the form `KEY=VALUE`. Without any filter, the bill covers all namespaces.
    """

    namespace: str
    label: str
    quota: str
    period: DayRange
    as_of: datetime

    @classmethod
    def of(cls, bill: Bill, period: DayRange | None = None) -> BillDescription:
        """Describes a bill. Pass the `period` that was asked for, because a Bill doesn't know that it is a month."""
        return cls(bill.namespace, bill.label, bill.quota, period or bill.period, bill.as_of)

    @property
    def is_complete(self) -> bool:
        """Whether the period has ended."""
        return self.period.last < self.as_of.date()

    @property
    def days(self) -> DayRange:
        """The days that the bill really covers, which end today at the latest."""
        last = min(self.period.last, self.as_of.date())
        return DayRange(self.period.first, max(self.period.first, last))

    @property
    def subject(self) -> str:
        """All filters, as in `team=blue, quota platform/research`, or "" if there are none."""
        parts = (self.namespace and f"namespace {self.namespace}", self.label, self.quota and f"quota {self.quota}")
        return ", ".join(filter(None, parts))

    @property
    def period_words(self) -> str:
        """The period in a sentence, such as `November 2026`."""
        return f"{self.period.first:%B %Y}" if self.period.kind == "month" else self.period.name

    @property
    def title(self) -> str:
        """A heading that names the narrowest filter, such as `Bill of team blue for November 2026`."""
        payer = self.namespace or self._label_words or self.quota
        return f"Bill{f' of {payer}' if payer else ''} for {self.period_words}"

    @property
    def other_filters(self) -> str:
        """The filters that the title leaves out, such as `under platform/research`."""
        under = self.quota if self.namespace or self.label else ""
        label = self._label_words if self.namespace else ""
        return " ".join(filter(None, (under and f"under {under}", label and f"with {label}")))

    def file_name(self, form: str) -> str:
        """Returns a name such as `bill-team-blue-2026-11-by-item.csv`. `form` tells the files of one bill apart."""
        until = "" if self.is_complete else f"until {self.days.last}"
        words = ("bill", self.quota, self._label_words, self.namespace, self.period.name, until, form)
        return re.sub("[ /:]", "-", " ".join(filter(None, words))) + ".csv"

    @property
    def _label_words(self) -> str:
        key, _, value = self.label.partition("=")
        return key and (f"{key} {value}" if value else f"no {key}")
