"""The summary and the examples at the top of each `kubectl quota` command's help."""

from typing import Final

COMMANDS: Final = {
    "show": "show the remaining quota, or the details of one quota",
    "top": "rank namespaces, workloads or objects by their usage",
    "why": "check whether a workload fits the quota, and explain why not",
    "refusals": "list the workloads that exceeded a limit or a budget",
    "report": "show the bill, by namespace, line item or workload",
    "correct": "credit or charge a namespace, or undo such a correction",
    "suggest": "print a Quota for each team or namespace, based on its usage",
    "request": "request a higher limit or a larger budget",
    "requests": "list quota requests and their decisions",
    "approve": "grant a quota request, in full or in part",
    "deny": "deny a quota request, or revoke a grant",
    "expiring": "list grants, claims and trial clusters that expire soon",
    "extend": "postpone the expiration of a claim or a trial cluster",
    "version": "print the plugin and server versions",
    "options": "list the connection flags",
}

_EXAMPLES: Final = {
    "show": {
        "show -n shop": "Show the remaining quota of a namespace (you can omit `show`)",
        "show platform/research": "Show the limits, budgets, namespaces and requests of one quota",
        "show -A -l department=research": "List the quotas with a label, with the fullest first",
    },
    "top": {
        "top -n shop": "Show the most expensive objects in a namespace",
        "top -A --sort-by gpu": "Rank all namespaces by their GPUs",
        "top -A --by label:team": "Add up the namespaces by their label `team`",
        "top -A --by workload --limit 10": "Show the ten most expensive workloads",
    },
    "why": {
        "why -f app.yaml": "Check whether everything in a file fits, without creating anything",
        "why job/train": "Find out why a Job has no pods",
    },
    "refusals": {
        "refusals -n shop": "List a namespace's refusals in the last seven days",
        "refusals --quota platform/research --days 30": (
            "List the refusals by a quota and its children in the last 30 days"
        ),
    },
    "report": {
        "report -A --unused gpu": "Find the teams with the most unused GPU quota",
        "report -A": "Show this month's spending so far",
        "report --month last --by item": "Show the quantities and prices behind last month's cost",
        "report --from 2026-11-09 --to 2026-11-09 --by workload": "Show what ran on an expensive day",
        "report --by object-label:owner": "Add up the cost of pods by their label `owner`",
        "report -A --quarter 2026-Q4 -o csv": "Export a quarter for a spreadsheet",
        "report -A --month last --by label:cost-center": "Show last month's spending by cost center",
        "report --quota platform/research": "Show the spending under one quota, even if it has been deleted",
        "report -A --month 2026-11 -o focus": "Export a month in the FOCUS format, for FinOps tools",
    },
    "correct": {
        "correct -n vision --date 2026-11 --metric cost=-120 --reason 'Wrong price'": (
            "Credit a namespace with 120 of your currency"
        ),
        "correct -n vision --date 2026-11-09 --metric gpu=-8 --reason 'Broken node' --dry-run": (
            "Preview a credit of 8 GPU hours"
        ),
        "correct --undo broken-node --reason 'Wrong team'": "Reverse a correction",
    },
    "suggest": {
        "suggest --by label:team -n quotas": "Suggest a quota for each team, to be kept in the namespace quotas",
        "suggest --headroom 100 --metric requests.storage": "Suggest storage limits of twice the usage",
    },
    "request": {
        "request more --metric requests.cpu=8 --reason 'Load test'": "Request 8 more CPUs",
        "request funds --quota lab/ml --budget cost=500 --reason 'A paper'": (
            "Request a larger budget from a particular quota"
        ),
    },
    "requests": {"requests -A": "List all requests, with the pending ones first"},
    "approve": {
        "approve shop/more": "Grant a request in full",
        "approve shop/more --metric requests.cpu=4": "Grant only 4 CPUs, and everything else as requested",
    },
    "deny": {"deny shop/more --message 'Not before March'": "Deny a request, and explain why"},
    "expiring": {"expiring -A --days 30": "List everything that expires within 30 days"},
    "extend": {
        "extend build-4711 --days 2": "Keep a claim for two more days",
        "extend demo": "Keep a trial cluster for as long as its quotas allow",
    },
    "version": {"version --client": "Print only the plugin's version"},
    "options": {"top --context production --request-timeout 30s": "Use another context, and wait longer for responses"},
}


def _with_examples(about: str, examples: dict[str, str]) -> str:
    lines = (f"  # {what}\n  kubectl quota {words}" for words, what in examples.items())
    return f"{about[0].upper()}{about[1:]}.\n\nexamples:\n" + "\n\n".join(lines)


def description(command: str) -> str:
    return _with_examples(COMMANDS[command], _EXAMPLES[command])


OVERVIEW: Final = _with_examples(
    "view quotas, budgets and their usage, and request more",
    {"-n shop": "Show the remaining quota of a namespace", "-A": "List all quotas, with the fullest first"}
    | _EXAMPLES["top"]
    | _EXAMPLES["why"],
)
