"""One installation for each module, and one browser for each pytest worker."""

from collections.abc import Iterator

import pytest

from tests.helpers.objects.builders import a_profile
from tests.helpers.ui.browser import Browser, chromium
from tests.helpers.ui.installation import Installation, installed


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui")) as installation:
        installation.have(a_profile())
        yield installation


@pytest.fixture(scope="session")
def the_browser() -> Iterator[Browser]:
    with chromium() as browser:
        yield browser


@pytest.fixture
def browser(the_browser: Browser) -> Iterator[Browser]:
    the_browser.keyboard = False
    the_browser.emulate()
    the_browser.forget_visitor()
    yield the_browser
    the_browser.open("about:blank")
