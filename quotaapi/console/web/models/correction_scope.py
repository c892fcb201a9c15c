"""Keeps a Correction on the bill from which it was started. This module does no I/O.

A Correction's spec has no scope, only a namespace and quotas. So the form picks the quotas from the choices that a dry
run lists, and refuses the Correction if the next dry run says that a part of it would go to another bill.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.client.corrections import NO_QUOTAS, Change, Effects, QuotaChoice

ACCOUNT: Final = "more.account"
"""The form's field in which the user picks a `QuotaChoice`, by its key."""


@dataclass(frozen=True, slots=True)
class CorrectionScope:
    """The filters of a bill: a `quota` as `namespace/name`, and a `label` as `KEY=VALUE`. Both can be empty."""

    quota: str = ""
    label: str = ""

    def __bool__(self) -> bool:
        return bool(self.quota or self.label)

    def __str__(self) -> str:
        return " and ".join(f"the {name} {value}" for name, value in self.parameters.items())

    @property
    def parameters(self) -> dict[str, str]:
        return {name: value for name, value in (("quota", self.quota), ("label", self.label)) if value}

    def is_account(self, choices: Sequence[QuotaChoice]) -> bool:
        """Reports whether the bill is that of a cloud account's total or share."""
        return any(self.quota in choice.remaining for choice in choices)

    def fitting(self, choices: Sequence[QuotaChoice]) -> list[QuotaChoice]:
        """Returns the choices that can be on the bill."""
        return [choice for choice in choices if self.quota in choice.remaining] or list(choices)

    def require(self, effects: Effects) -> None:
        """Raises ConsoleError unless the bill would get the whole Correction. `effects` must be exact."""
        for whole in effects.spending:
            if not (missed := self._missed(whole, effects)):
                continue
            advice = "Correct the single days that are on that bill instead."
            if self.quota in missed and self.is_account(effects.choices):
                advice = "Leave Quotas empty, or enter a smaller amount."
            raise ConsoleError.at(
                "spec.namespace",
                f"A part of the correction for {effects.subject} would go outside the bill of {self}. {advice}",
            )

    def _missed(self, whole: Change, effects: Effects) -> list[str]:
        """Returns the filters whose own bills wouldn't get all of a change."""
        changes = {bill.name: bill.change for bill in effects.bills if bill.metric == whole.metric}
        key, _, value = self.label.partition("=")
        if not value and not any(name.startswith(f"{key}=") for name in changes):
            changes[self.label] = whole.change  # The namespace never had this label.
        return [name for name in self.parameters.values() if changes.get(name) != whole.change]


class SeveralAccounts(Exception):
    """Raised when only the user can say which cloud account or share a Correction is for."""


@dataclass(frozen=True, slots=True)
class Target:
    """The spending that a Correction is for. `place` reads like ` under a/b`, unless it is the whole namespace's.

    `quotas` is None if the form's own field or the server's default applies.
    """

    largest_credit: int
    quotas: Sequence[str] | None = None
    place: str = ""


def target_of(
    form: Mapping[str, str],
    typed: Sequence[str] | None,
    found: Effects,
    scope: CorrectionScope,
    *,
    is_running_refund: bool,
) -> Target:
    """Returns what a submitted form means, given the quotas that were `typed` into it and the namespace's survey.

    Raises SeveralAccounts and ConsoleError.
    """
    (spending,) = found.spending
    direction = form.get("more.direction")
    fitting = scope.fitting(found.choices)
    if chosen := next((choice for choice in fitting if choice.key == form.get(ACCOUNT)), None):
        return _chosen_target(chosen, spending, is_typed=typed is not None, is_refund=direction == "refund")
    if not scope.is_account(fitting):
        named = [choice for choice in fitting if choice.remaining and choice.remaining.keys() <= set(typed or ())]
        if direction == "refund" and len(named) == 1:
            return _chosen_target(named[0], spending, is_typed=True, is_refund=True)
        if (
            is_running_refund
            and typed is None
            and sum(choice.can_be_credited(spending.metric) for choice in fitting) > 1
        ):
            raise SeveralAccounts
        return Target(spending.before)
    most = fitting[0].remaining[scope.quota].get(spending.metric, 0)
    if typed is not None or (direction != "charge" and not most):
        return Target(most, None, f" under {scope.quota}")
    if direction != "charge":
        fitting = [choice for choice in fitting if choice.can_be_credited(spending.metric)] or fitting
    # Once nothing grows any more, one full refund gives each of the shares exactly what it has spent.
    takes_all = direction == "refund" and not is_running_refund and all(choice.is_certain for choice in fitting)
    if len(fitting) > 1 and not takes_all:
        raise SeveralAccounts
    return Target(most, [quota for choice in fitting for quota in choice.quotas], f" under {scope.quota}")


def _chosen_target(choice: QuotaChoice, spending: Change, *, is_typed: bool, is_refund: bool) -> Target:
    quotas = None if is_typed else choice.quotas or [NO_QUOTAS]
    if choice.remaining:
        return Target(choice.largest_credit(spending.metric), quotas, f" under {choice.title}")
    if is_refund:
        raise ConsoleError.at("more.direction", "Choose Credit, and enter what ran outside the cloud accounts.")
    return Target(spending.before, quotas)


def question(subject: str, choices: Sequence[QuotaChoice], *, is_running_refund: bool) -> str:
    """Asks which of several cloud accounts or shares a Correction is for."""
    names = "; ".join(choice.title for choice in choices if choice.remaining)
    advice = "That time hasn't ended, so refund each account separately. " if is_running_refund else ""
    return f"The spending of {subject} wasn't all under the same quotas ({names}). {advice}"
