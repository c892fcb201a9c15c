"""Implements the API verbs, such as create and list, for any kind, like apiserver's pkg/registry/generic.

These terms are used throughout the package:

* A `Store` implements the verbs for one kind. A parameter named `store` is usually that kind's
  `StoreOptions`, which holds the dependencies of the `Store`.
* A *record* is one stored version of an object. It is *stale* if etcd has a newer version.
* The *attributes* describe a request to the admission plugins: the user, the object and the options.
* The *final admission* runs after all plugins. It checks the quotas, and stores the object if it is allowed.
"""
