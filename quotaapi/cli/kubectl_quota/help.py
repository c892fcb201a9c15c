"""The summary and the examples at the top of each `kubectl quota` command's help."""

from typing import Final

COMMAND_GROUPS: Final = {
    "Quota Commands": {
        "show": "show the remaining quota, or the details of one quota",
        "top": "rank namespaces, workloads or objects by their usage",
        "suggest": "print a Quota for each team or namespace, based on its usage",
    },
    "Diagnostic Commands": {
        "why": "check whether a workload fits the quota, and explain why not",
        "refusals": "list the workloads that exceeded a limit or a budget",
    },
    "Billing Commands": {
        "report": "show the bill, by namespace, line item or workload",
        "correct": "credit or charge a namespace, or undo such a correction",
    },
    "Quota Request Commands": {
        "request": "request a higher limit or a larger budget",
        "requests": "list quota requests and their decisions",
        "approve": "grant a quota request, in full or in part, or change a grant",
        "deny": "deny a quota request, or revoke a grant",
    },
    "Expiration Commands": {
        "expiring": "list grants, claims and trial clusters that expire soon",
        "extend": "postpone the expiration of a claim or a trial cluster",
    },
    "Other Commands": {"options": "list the connection flags", "version": "print the plugin and server versions"},
}

COMMANDS: Final = {name: summary for group in COMMAND_GROUPS.values() for name, summary in group.items()}

EXAMPLES: Final = {
    "show": {
        "-n shop": "Show the remaining quota of a namespace (you can omit `show`)",
        "platform/research": "Show the limits, budgets, namespaces and requests of one quota",
        "-A -l department=research": "List the quotas with a label, with the fullest first",
    },
    "top": {
        "-n shop": "Show the most expensive objects in a namespace",
        "-A --sort-by gpu": "Rank all namespaces by their GPUs",
        "-A --by label:team": "Add up the namespaces by their label `team`",
        "-A --by workload --limit 10": "Show the ten most expensive workloads",
    },
    "why": {
        "-f app.yaml": "Check whether everything in a file fits, without creating anything",
        "job/train": "Find out why a Job has no pods",
    },
    "refusals": {
        "-n shop": "List a namespace's refusals in the last seven days",
        "--quota platform/research --days 30": "List a department's refusals in the last 30 days",
    },
    "report": {
        "-A --unused gpu": "Find the teams with the most unused GPU quota",
        "-A": "Show this month's spending so far",
        "--month last --by item": "Show the quantities and prices behind last month's cost",
        "--from 2026-11-09 --to 2026-11-09 --by workload": "Show what ran on an expensive day",
        "--by object-label:owner": "Add up the cost of pods by their label `owner`",
        "-A --quarter 2026-Q4 -o csv": "Export a quarter for a spreadsheet",
        "-A --month last --by label:cost-center": "Show last month's spending by cost center",
        "--quota platform/research": "Show the spending under one quota, even if it has been deleted",
        "-A --month 2026-11 -o focus": "Export a month in the FOCUS format, for FinOps tools",
    },
    "correct": {
        "-n vision --date 2026-11 --metric cost=-120 --reason 'Wrong price'": (
            "Credit a namespace with 120 of your currency"
        ),
        "-n vision --date 2026-11-09 --metric requests.nvidia.com/gpu=-8 --reason 'Broken node' --dry-run": (
            "Preview a credit of 8 GPU hours"
        ),
        "--undo broken-node --reason 'Wrong team'": "Reverse a correction",
    },
    "suggest": {
        "--by label:team -n quotas": "Suggest a quota for each team, to be kept in the namespace quotas",
        "--headroom 100 --metric requests.storage": "Suggest storage limits of twice the usage",
    },
    "request": {
        "more --metric requests.cpu=8 --reason 'Load test'": "Request 8 more CPUs",
        "funds --quota lab/ml --budget cost=500 --reason 'A paper'": (
            "Request a larger budget from a particular quota"
        ),
    },
    "requests": {"-A": "List all requests, with the pending ones first"},
    "approve": {
        "shop/more": "Grant a request in full",
        "shop/more --metric requests.cpu=4": "Grant only 4 CPUs, and everything else as requested",
        "shop/more --until 2027-03-31": "Change the end date of an existing grant, and keep its amounts",
    },
    "deny": {"shop/more --message 'Not before March'": "Deny a request, and explain why"},
    "expiring": {"-A --days 30": "List everything that expires within 30 days"},
    "extend": {
        "build-4711 --days 2": "Keep a claim for two more days",
        "demo": "Keep a trial cluster for as long as its quotas allow, including future grants",
    },
    "version": {"--client": "Print only the plugin's version"},
    "options": {"top --context production --request-timeout 30s": "Use another context, and wait longer for responses"},
}
"""For each command, the words that follow its name, and their purpose. `options` shows the use of another command."""

OVERVIEW: Final = "View quotas, budgets and their usage, and request more."

OVERVIEW_EXAMPLES: Final = {
    "-n shop": "Show the remaining quota of a namespace (the default command is `show`)",
    "why job/train": "Find out why a Job has no pods",
    "report --month last": "Show last month's bill",
}
