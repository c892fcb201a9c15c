"""API machinery that is independent of any kind: the counterpart of k8s.io/apimachinery.

values.py            the JSON object, GroupVersion, and the decorator for value types
unstructured.py      nested fields of objects of any shape
backoff.py           delays between attempts
clock.py             the wall clock
encoding/            JSON and YAML
field_errors.py      field.Error
go_format.py         values as Go prints them in messages
types/               quantities, times, names, selectors
schema/              structural schemas: pruning, defaulting, validation
resource.py          the declaration of a kind
errors.py            StatusError and metav1.Status
structured_merge/    field sets and types of structured-merge-diff
fieldmanager/        server-side apply and managedFields
patch/               JSON patch, merge patch, strategic merge patch
storage/             the records and transactions that storage and admission share
columns.py           columns that many kinds have
table.py             Tables for `kubectl get`
trace.py             timings and audit annotations of the current request
user.py              the user of a request
openapi/             OpenAPI v2 and v3
"""
