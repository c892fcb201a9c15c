"""What the helps of `kubectl quota` begin with: a line about the command, and examples."""

from typing import Final

COMMANDS: Final = {
    "show": "show what is left here, or one quota in full",
    "top": "rank objects, workloads or namespaces by what they use",
    "why": "say whether an object fits, and if not, why",
    "refusals": "list the workloads that exceeded a limit or a budget",
    "report": "show the bill, by namespace, label or quota",
    "correct": "add to or subtract from a namespace's spending on one day",
    "request": "ask for more of a quota",
    "requests": "list requests and decisions",
    "approve": "grant a request, or less than it asks for",
    "deny": "refuse a request, or take a grant back",
    "expiring": "list the grants, claims and trial clusters that end soon",
    "extend": "keep a claim or a trial cluster longer",
    "version": "print the versions of plugin and server",
    "options": "list the flags for connecting",
}

_EXAMPLES: Final = {
    "show": {
        "show -n shop": "What is left in a namespace; `show` may be left out",
        "show platform/research": "Limits, budgets, namespaces and requests of one quota",
        "show -A -l department=research": "How full the quotas with a label are",
    },
    "top": {
        "top -n shop": "The largest objects of a namespace",
        "top -A --sort-by gpu": "The namespaces with the most GPUs",
        "top --by workload --quota platform/research": "The largest workloads under a quota",
    },
    "why": {"why -f deployment.yaml": "Whether all replicas fit; nothing is created"},
    "refusals": {
        "refusals -n shop": "The last seven days in one namespace",
        "refusals --quota platform/research --days 30": "A quota and its child quotas, for 30 days",
    },
    "report": {
        "report -A": "This month until now",
        "report -A --quarter 2026-Q4 -o csv": "A quarter, for a spreadsheet",
        "report -A --by label:cost-center": "The spending of each cost center",
        "report --quota platform/research": "One quota, even if it has been deleted",
        "report -A --month 2026-11 -o focus": "A month in the FOCUS format, for FinOps tools",
    },
    "correct": {
        "correct -n vision --date 2026-11-09 --metric cost=-120 --reason 'Wrong price'": "Credit 120",
        "correct -n vision --date 2026-11-09 --metric gpu=-8 --reason 'Broken node' --dry-run": "Preview a credit of 8 GPU hours",
    },
    "request": {
        "request more --quota lab/ml --metric requests.cpu=8 --reason 'A test'": "A higher limit",
        "request funds --quota lab/ml --budget cost=500 --reason 'A paper'": "A larger budget",
    },
    "requests": {"requests -A": "All requests, those to decide first"},
    "approve": {
        "approve shop/more": "Grant all of it",
        "approve shop/more --metric requests.cpu=4": "Grant less of one metric (0: none), and the rest as requested",
    },
    "deny": {"deny shop/more --message 'Not before March'": "Refuse, and say why"},
    "expiring": {"expiring -A --days 30": "What ends within 30 days"},
    "extend": {
        "extend build-4711 --days 2": "Two more days",
        "extend demo": "A trial cluster, for as long as its quotas allow",
    },
    "version": {"version --client": "Only that of the plugin"},
    "options": {"top --context production --request-timeout 30s": "Another cluster, and more time"},
}


def _with_examples(about: str, examples: dict[str, str]) -> str:
    lines = (f"  # {what}\n  kubectl quota {words}" for words, what in examples.items())
    return f"{about[0].upper()}{about[1:]}.\n\nexamples:\n" + "\n\n".join(lines)


def description(command: str) -> str:
    return _with_examples(COMMANDS[command], _EXAMPLES[command])


OVERVIEW: Final = _with_examples(
    "see what is left of quotas and budgets and who uses them, and ask for more",
    {"-n shop": "What is left in a namespace"} | _EXAMPLES["top"] | _EXAMPLES["why"],
)
