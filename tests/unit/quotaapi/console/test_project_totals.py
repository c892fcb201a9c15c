"""What a project uses under several quotas is summed once."""

from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.console.project_totals import project_totals


def report(name: str, scope: str, bindings: str, **charged: str) -> Object:
    """Returns a report on one project. Each letter of `bindings` is one; without any, the quota has a selector."""
    amounts = {metric.replace("_", "."): amount for metric, amount in charged.items()}
    entry = {"name": "blue", "charged": amounts, "spent": amounts}
    return {
        "quotaRef": {"namespace": "lab", "name": name},
        "scope": scope,
        "spec": {"scope": scope},
        "selectsNamespaces": not bindings,
        "asOf": "2026-11-02T00:00:00Z",
        "projects": [entry | {"applied": {"bindings": list(bindings)}}],
    }


def cpus(*reports: Object) -> tuple[int, int, bool]:
    (total,) = project_totals(reports)
    return total.charged["cpu"] // NANOS, total.spent["cpu"] // NANOS, total.exact


def test_a_share_and_a_total_count_once_and_a_second_account_is_added() -> None:
    share, total = report("share", "project", "a", cpu="8"), report("aws", "secret", "a", cpu="8")

    assert cpus(share, total, share) == (8, 8, True)
    assert cpus(share, total, report("gcp", "secret", "b", cpu="2")) == (10, 10, True)
    assert cpus(total, report("other", "project", "b", cpu="2")) == (10, 10, True)


def test_a_quota_with_a_selector_has_everything() -> None:
    team, total = report("team", "shared", "", cpu="11"), report("aws", "secret", "a", cpu="8")

    assert cpus(team, total) == (11, 11, True)


def test_quotas_that_overlap_in_part_give_a_lower_bound() -> None:
    share, total = report("share", "project", "ab", cpu="5"), report("aws", "secret", "bc", cpu="7")

    assert cpus(share, total) == (7, 7, False)


def test_spending_is_exact_only_if_one_choice_of_quotas_has_all_of_it() -> None:
    def is_exact(cost_of_team: str) -> bool:
        team = report("team", "shared", "", cost=cost_of_team, requests_cpu="5")
        (total,) = project_totals([team, report("aws", "secret", "a", cost="3000")])
        return total.spent_is_exact

    assert is_exact("3500")
    assert is_exact("2999.99")  # It was read a moment before the other.
    assert not is_exact("1500")  # It has the pods, but it was created late in the month.


def test_pods_inside_a_cluster_are_not_added_to_its_machines() -> None:
    inside = report("aws", "secret", "a", shoots="1", cpu="8", requests_cpu="3")
    team = report("team", "shared", "", shoots="1", cpu="8", requests_cpu="5")

    (total,) = project_totals([inside, team])

    assert total.charged["requests.cpu"] == 2 * NANOS
