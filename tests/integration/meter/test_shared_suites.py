"""The everyday tests of the meter, against the fake kube-apiserver.

`tests/e2e/meter/test_shared_suites.py` repeats them against the real one.
"""

from tests.helpers.meter.billing_suite import TestBilling
from tests.helpers.meter.metering_suite import TestMetering

__all__ = ["TestBilling", "TestMetering"]
