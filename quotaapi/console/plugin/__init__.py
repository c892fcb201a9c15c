"""The kubectl plugin `kubectl quota`, for team members and administrators.

Its command line is in `quotaapi.cli.kubectl_quota`. This package implements the commands:

    quotas/           show
    usage/            top, suggest
    why/              why
    refusals          refusals
    bill/             report, correct
    quota_requests/   request, requests, approve, deny
    expiry            expiring, extend

They all read through `session` and `scope`, and print through `output`. `completion` looks up names for the shell.
"""
