# The sponsor's namespace, and the Secret and the two quotas in it.
account:
  namespace: garden-trial
  secret: trial-account
  total: trial-total
  share: trial-project
  binding: trial   # the name of the binding in each project, which must differ between accounts

# Each project has a `namespace`, and the `group` of its members. It can also have a `share` other than the account's.
projects: []
