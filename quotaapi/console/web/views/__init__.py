"""The views of the web UI, with one function for each route.

A form is posted to the view that displays it, which then redirects.

To add a view:

1. Write `async def name(visit: Visit) -> Screen` in this package, following the example of
   `quotaapi/console/web/views/usage.py`. Read quotas with `quotaapi/console/readers/quota_reader.py`, and the
   reports with the other readers in that folder. They work for both team members and administrators. Take the time
   from `visit.clock`.
2. If the view has a form, make the change inside `visit.attempt()`, and then redirect.
3. Add a template to `quotaapi/console/web/templates/`. Take numbers from `quotaapi/console/model/`, which the
   plugin also uses, and format them with `apis/garden/v1beta1/common/amounts.py`. Keep running and pending amounts
   in separate columns.
4. If a table has a total, pass the server's total to `summed_column` in `quotaapi/console/web/models/tables.py`. It
   rounds the rows so that they add up, and the template adds one row for everything that isn't shown.
5. Add the view's path to `LIVE_VIEWS` or `FORM_VIEWS` in `quotaapi/console/web/application.py`, and link to it. The
   browser fetches a live view again every 30 seconds.
6. Add it to `VIEWS` in `tests/integration/web_ui/test_views.py`, which checks that it is linked and accessible.
   `tests/integration/web_ui/test_totals.py` finds it by following links, and checks that its totals add up. To test
   its content without a browser, use `tests/helpers/ui/reader.py`.
"""
