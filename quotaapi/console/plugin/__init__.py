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

To add a command:

1. Add the command to `COMMAND_GROUPS` and `EXAMPLES` in `quotaapi/cli/kubectl_quota/help.py`, and its flags to
   `quotaapi/cli/kubectl_quota/flags.py`. Help and flag completion are generated from these. If it takes `-A` and
   `--quota`, also add it to `_LISTS` in the second file.
2. Implement it in this package, following the example of `quotaapi/console/plugin/usage/top.py`. You can pass its
   `Session` to the same readers that the web UI uses. Print through `View`, and raise `ConsoleError` to fail with a
   message.
3. Add a function to `_COMMANDS` in `quotaapi/cli/kubectl_quota/commands.py`, which also handles `-o`.
4. Test it with the built-in roles, as `tests/integration/web_ui/test_plugin_roles.py` does, and document it in
   docs/tasks/kubectl-quota.md.
"""
