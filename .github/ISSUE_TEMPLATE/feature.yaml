name: Feature request
description: Suggest an improvement.
labels: [enhancement]
body:
- type: textarea
  id: goal
  attributes:
    label: What are you trying to do?
    description: Describe your situation, including roughly how many teams and clusters you have.
  validations:
    required: true
- type: textarea
  id: workaround
  attributes:
    label: How do you do it today?
- type: textarea
  id: proposal
  attributes:
    label: What would you like quotaapi to do?
