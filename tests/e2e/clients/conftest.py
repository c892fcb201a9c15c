"""A Gardener project for each module that asks for one."""

from collections.abc import Iterator
from dataclasses import replace
from uuid import uuid4

import pytest

from tests.helpers.kubernetes.environment import Environment
from tests.helpers.kubernetes.project import Project, a_project


@pytest.fixture(scope="module")
def shared_project(environment: Environment, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    with a_project(environment.cluster, tmp_path_factory.mktemp("project")) as created:
        yield created


@pytest.fixture
def project(shared_project: Project) -> Project:
    """The module's project, with a new name for the test's Shoot. It may have an earlier test's limit range."""
    return replace(shared_project, shoot_name=f"shoot-{uuid4().hex[:8]}")
