"""Names the policies and webhooks that block quotaapi. `admission_probes` explains how they are found."""

from collections.abc import Iterator

from apis.garden.v1beta1.common.fields import some_names
from quotaapi.cli.doctor.admission_probes import Outcome
from quotaapi.cli.doctor.dependencies import intercepts
from quotaapi.cli.doctor.findings import EXEMPTION_GUIDE, Finding, error, skipped, warning
from quotaapi.cli.doctor.state import ClusterState


def check_access_reviews(state: ClusterState) -> Iterator[Finding]:
    result = state.access_review
    if result.outcome is Outcome.UNKNOWN:
        yield skipped(f"They can't be tested: {result.message}")
    elif result.is_blocked:
        problem = f"The servers can't check any permissions, because their reviews are refused: {result.message}"
        installer = state.advice(helm="helm upgrade", manual="quotaapi register")
        remedy = f"If the servers lack a permission, restore their roles with `{installer}`."
        # If a webhook makes a review invalid by adding a label, the message doesn't name that webhook.
        if names := _webhooks_for_reviews(state):
            exempt = f"Exempt quotaapi from the webhooks whose rules match access reviews: {some_names(names)}."
            remedy = f"{exempt}\nSee {EXEMPTION_GUIDE}.\n{remedy}"
        yield error("ReviewsRefused", problem, remedy)


def _webhooks_for_reviews(state: ClusterState) -> set[str]:
    return {
        webhook["name"]
        for webhook in state.other_webhooks
        if intercepts(webhook, "authorization.k8s.io", "subjectaccessreviews")
    }


def check_quota_changes(state: ClusterState) -> Iterator[Finding]:
    result = state.quota_update
    if result.outcome is Outcome.UNKNOWN:
        yield skipped(f"They can't be tested: {result.message}")
    elif result.outcome is Outcome.FAILED:
        remedy = (
            "Repair that policy or webhook, or limit its rules to the API groups that it is meant for.\n"
            "For the access that the servers need, see docs/reference/admission.md."
        )
        yield error("AdmissionFails", f"A dry run failed for the unchanged Quota {result.message}", remedy)
    elif result.outcome is Outcome.DENIED:
        remedy = "Unless that is intended, change the Quota, or limit the rule to the API groups that it is meant for."
        yield warning("QuotaDenied", f"A dry run was denied for the unchanged Quota {result.message}", remedy)
