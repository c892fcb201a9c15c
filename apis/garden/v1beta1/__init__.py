"""The kinds in API version v1beta1.

Each kind has a module with a `Resource`, which declares its schema, defaults, validation, columns and
indexes. Discovery, OpenAPI, RBAC roles, storage, tables, patches and managedFields are all derived from it.

Each part only imports the parts below it:

    register   lists all kinds
    reports    UsageReport, Bill, Refusal and Correction
    metering   Meter, MeteredCluster and QuotaClaim
    quotas     Quota and its budget, and the kinds that show, check and raise quotas
    gardener   Shoot, CloudProfile, ShootLimitRange and the bindings
    common     metric names, amounts, and the fields that several kinds share
    wire       static types for the kinds' JSON
"""
