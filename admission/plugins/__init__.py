"""The admission plugins. Each implements one rule.

Quota admission (`admission.quota`) runs after the plugins. It checks the limits and stores the object.

Each part only imports the parts below it:

    rights                check who may make a change
    bounds                limit the number and size of objects
    warnings              warn about a change that is probably a mistake
    gardener              set defaults on Shoots and bindings, and validate them
    metering              validate Meters, MeteredClusters and claims
    budget_period         keeps a budget's period while it has grants
    ineffective_settings  refuses settings that could never have their effect
    created_by            records who created an object
    namespace_lifecycle   refuses requests in a missing or terminating namespace
    lookups               the interfaces through which plugins read stored objects
"""
