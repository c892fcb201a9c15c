"""API machinery that is independent of any particular kind. This is the counterpart of k8s.io/apimachinery.

values.py            the type of JSON objects, GroupVersion, and the decorator for value types
unstructured.py      nested fields, owners and conditions of objects of any shape
backoff.py           delays between retries
clock.py             the wall clock
files.py             checks whether a file exists, without hiding errors
token_bucket.py      a rate limit that can be overdrawn
connections.py       detection of connections that have fallen silent
coalesced_reads.py   one request for many concurrent readers
resolver.py          DNS lookups that fall back to the last known addresses
metrics.py           Prometheus metrics with a stability level
encoding/            JSON and YAML
field_errors.py      validation errors, like field.Error
go_format.py         formatting values in messages as Go does
abridging.py         shortening the lists and long texts in messages
types/               quantities, times, names and selectors
schema/              structural schemas, with pruning, defaulting and validation
resource.py          the declaration of a kind
api_group.py         the declaration of an API group
errors.py            StatusError and metav1.Status
structured_merge/    field sets and merge types, like structured-merge-diff
fieldmanager/        server-side apply and managedFields
patch/               JSON patch, merge patch and strategic merge patch
storage/             the record and transaction types that storage and admission share
columns.py           table columns that many kinds share
table.py             Tables for `kubectl get`
trace.py             timings and audit annotations for the current request
request_cost.py      what the current request costs, for the request limits
user.py              the user who made a request
openapi/             OpenAPI v2 and v3
"""
