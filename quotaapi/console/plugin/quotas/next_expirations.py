"""Names the clusters of a namespace that will be deleted next."""

from typing import Final

from apis.garden.v1beta1.reports.groupings import BY_OBJECT
from apis.meta.types.times import parse_rfc3339
from quotaapi.console.client.calls import if_readable
from quotaapi.console.model.charged import CLUSTER, of_usage_row
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.output.words import counted, time_left
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage
from quotaapi.console.text.display import time_words

_MAX_NAMED: Final = 3


async def print_next_expirations(session: Session, view: View) -> None:
    """Prints the earliest expirations of clusters in the session's namespace, if there are any. Raises KubeError."""
    query = UsageQuery(BY_OBJECT, namespace=session.namespace, field_selector="expirationTime!=")
    usage = await if_readable(read_usage(session, query))
    objects = map(of_usage_row, usage.rows if usage else ())
    clusters = sorted((obj.expires, obj.name) for obj in objects if obj.kind == CLUSTER and not obj.terminating)
    now = session.clock()
    for text, name in clusters[:_MAX_NAMED]:
        expires = parse_rfc3339(text)
        when = f"will be deleted {time_left(expires, now)}" if expires > now else "is due to be deleted"
        view.remark(f"The cluster {name} {when} ({time_words(expires)}).")
    if later := clusters[_MAX_NAMED:]:
        days = max((parse_rfc3339(later[-1][0]) - now).days, 0) + 1
        command = f"kubectl quota expiring -n {session.namespace} --days {days}"
        view.remark(f"To see {counted(len(later), 'later expiration')}, run `{command}`.")
