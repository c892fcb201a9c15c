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
"""
