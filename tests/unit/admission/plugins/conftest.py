"""Fixtures for the tests of the admission plugins."""

import pytest

from tests.helpers.objects.admission_examples import FakeLookups


@pytest.fixture
def lookups() -> FakeLookups:
    return FakeLookups()
