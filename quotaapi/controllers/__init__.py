"""The server's controllers, which run only in the replica that is currently the leader.

Each part only imports the parts below it:

    manager    lists the controllers, and runs them
    shoots     reprice Shoots, and delete those that have expired
    quotas     keep quotas, their usage and their requests up to date
    billing    move spending to the history, and prune it
    metering   notice silent meters, and retire Meters and clusters
    events     create Kubernetes Events
    orphans    handle objects whose owner or namespace is gone
    runtime    leader election, and what every controller is built from

To add a controller:

1. Write a function that returns a `Controller`, in the subpackage of `quotaapi/controllers/` that fits its subject.
2. Write its reconcile function. The function receives one key, reads the current state from the watch cache, and
   writes through the `ControllerContext`, which adds the fencing token. It returns when it should run again: after
   a number of seconds, at a time of day, or `None`. Let exceptions propagate, because the loop logs, counts and
   retries them. If each key names an object of one kind, use `object_controller`, which reads the object for you.
   See `quotaapi/controllers/quotas/claim_expiration.py`.
3. Use `Watch` to map events to keys, instead of polling. Claims and ledgers can change thousands of times per
   second, so select them by an index, or filter the events with `indexes_changed`.
4. Add the controller to `quotaapi/controllers/manager.py`. If it writes objects, add its `controller_user` to
   docs/reference/admission.md, "Controllers".
5. Test it with `tests/helpers/in_process/controllers.py`. Use `reconcile_all` to test its logic, and `start` to
   test its watches.
"""
