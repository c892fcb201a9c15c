"""The web pages of `quotaapi ui`, which call the API as the person who looks at them.

A request passes `visitors`, which says who is asking. `application` hands it to one of the `views` as a `Visit`. The view
reads and writes through the visit and names a template, which `rendering` fills in. Errors of the API
reach a template through `console.faults`. Forms try a write first, and `confirming` decides whether it goes ahead.

Views read usage through `console.reader`, as the plugin does. They share the `readers` of charts and choices, and the
`models`, which compute what is shown without calling the API.

An open page requests its own address again as server-sent events. `live` then runs the same view whenever something
that it has read changes, and `static/page.js` puts the result in place. So views know nothing about updates.
"""
