name: Bug report
description: Something doesn't work as documented.
labels: [bug]
body:
- type: markdown
  attributes:
    value: >
      Please don't report vulnerabilities here, including ways to exceed a quota or to avoid being billed.
      SECURITY.md explains how to report them privately.
- type: textarea
  id: problem
  attributes:
    label: What happened, and what did you expect?
  validations:
    required: true
- type: textarea
  id: steps
  attributes:
    label: How can we reproduce it?
    description: Include the Quotas and Meters involved. If you can reproduce it with `hack/serve --demo`, that helps a lot.
  validations:
    required: true
- type: textarea
  id: environment
  attributes:
    label: Versions
    description: The output of `quotaapi version` and `kubectl version`, your platform, and how you installed quotaapi.
  validations:
    required: true
- type: textarea
  id: logs
  attributes:
    label: Diagnostics and logs
    description: The output of `quotaapi doctor`, and any relevant logs. Remove tokens and confidential names first.
    render: text
