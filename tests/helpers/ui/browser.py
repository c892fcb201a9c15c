"""A headless Chromium that is operated as a person would: by the texts of links, buttons and labels."""

import os
import shutil
import subprocess
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any, Literal, NoReturn

import pytest
from selenium.common.exceptions import TimeoutException, WebDriverException
from selenium.webdriver.chrome.options import Options
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.chrome.webdriver import WebDriver
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.wait import WebDriverWait

from tests.helpers.facts import mentions

WAIT_SECONDS = 50
MAX_TABS = 200
FLAGS = (
    "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking "
    "--disable-component-update --disable-sync --disable-dev-shm-usage --no-proxy-server --hide-scrollbars"
)
RECORD_INCIDENTS = """
    window.incidents = [];
    addEventListener("securitypolicyviolation", (event) => incidents.push(event.violatedDirective));
    addEventListener("error", (event) => incidents.push(event.message));
    window.alert = window.confirm = window.prompt = () => incidents.push("dialog");
"""
# The page's long timer only fires when a test says so. Other scripts, such as axe-core, keep their timers.
HOLD_TIMER = """{
    const {setTimeout: set, clearTimeout: clear} = window;
    window.setTimeout = (action, milliseconds, ...rest) => {
        const isHeld = milliseconds >= 1000 && new Error().stack.includes("/static/ui.js");
        return isHeld ? (window.heldTimer = {action, milliseconds}) : set(action, milliseconds, ...rest);
    };
    window.clearTimeout = (timer) => (timer === window.heldTimer ? (window.heldTimer = null) : clear(timer));
}"""
# Aims and clicks in one step, so that no update can move the control in between.
CLICK = """
    arguments[0].scrollIntoView({block: "center"});
    const box = arguments[0].getClientRects()[0];
    document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2).click();
"""
FIND_CONTROL = """
    return [...document.querySelectorAll("a, button, summary, input, select, textarea")].find((each) =>
        [each.ariaLabel, (each.labels?.[0] ?? each).textContent.trim(), each.labels?.[0]?.firstElementChild?.title]
            .includes(arguments[0]));
"""


def missing_tool(reason: str) -> NoReturn:
    """Skips the test, or fails it in CI."""
    if os.environ.get("CI"):
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


@cache
def axe_source() -> str:
    if shutil.which("npm"):
        root = subprocess.check_output(["npm", "root", "--global"], text=True, timeout=WAIT_SECONDS)
        if (path := Path(root.strip(), "axe-core", "axe.min.js")).exists():
            return path.read_text()
    missing_tool("axe-core is missing: npm install --global axe-core")


@contextmanager
def chromium(*flags: str) -> Iterator[Browser]:
    binary = shutil.which("chromium")
    driver = shutil.which("chromedriver")
    if not (binary and driver):
        missing_tool("chromium or chromedriver is missing: apt-get install chromium chromium-driver")
    options = Options()
    options.binary_location = binary
    options.arguments.extend([*FLAGS.split(), *flags])
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")  # it does not start as root otherwise
    with WebDriver(options, Service(driver)) as running:
        yield Browser(running)


class Browser:
    """A browser window. If `keyboard` is set, it reaches controls with Tab and uses them with Enter."""

    def __init__(self, driver: WebDriver) -> None:
        self.driver = driver
        self.keyboard = False
        driver.set_script_timeout(WAIT_SECONDS)
        self._prepare_window()

    @contextmanager
    def another_window(self, kind: Literal["window", "tab"] = "window") -> Iterator[None]:
        """Works in a new window during the `with` block. A new tab hides the current one."""
        first = self.driver.current_window_handle
        self.driver.switch_to.new_window(kind)
        try:
            self._prepare_window()
            yield
        finally:
            self.driver.close()
            self.driver.switch_to.window(first)

    def _prepare_window(self) -> None:
        self.devtools("Network.enable")
        self.devtools("Page.addScriptToEvaluateOnNewDocument", source=RECORD_INCIDENTS + HOLD_TIMER)
        self.emulate()

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.driver.execute_cdp_cmd(command, parameters)

    def run(self, script: str, *arguments: object) -> Any:
        return self.driver.execute_script(script, *arguments)

    def emulate(self, scheme: str = "light", width: int = 1100, height: int = 700) -> None:
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.devtools("Emulation.setEmulatedMedia", features=features)
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.devtools("Emulation.setDeviceMetricsOverride", **size)

    def forget_visitor(self) -> None:
        """Drops the token, and the cookie that remembers a namespace."""
        self.devtools("Network.setExtraHTTPHeaders", headers={})
        self.devtools("Network.clearBrowserCookies")

    def open(self, url: str, token: str = "") -> None:
        """Goes to an address. A token is sent from now on, as an authenticating proxy would."""
        if token:
            self.devtools("Network.setExtraHTTPHeaders", headers={"Authorization": f"Bearer {token}"})
        self.driver.get(url)

    def text(self, selector: str = "main") -> str:
        return str(self.run("return document.querySelector(arguments[0]).innerText", selector))

    def until[T](self, found: Callable[[], T], what: str) -> T:
        # Scripts fail while one page replaces another.
        wait = WebDriverWait(self.driver, WAIT_SECONDS, 0.05, [WebDriverException])
        try:
            return wait.until(lambda _: found())
        except TimeoutException:
            pytest.fail(f"no {what} at {self.driver.current_url}:\n{self.text('body')}")

    def sees(self, text: str, selector: str = "main") -> None:
        self.until(lambda: text in self.text(selector), repr(text))

    def texts(self, selector: str) -> list[str]:
        script = "return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText)"
        return [" ".join(text.split()) for text in self.run(script, selector)]

    def shows(self, selector: str, *facts: object) -> None:
        """Waits until one of the selected elements mentions all the facts."""
        self.until(lambda: any(mentions(text, *facts) for text in self.texts(selector)), f"{selector} with {facts}")

    def is_live(self) -> None:
        self.until(lambda: self.text("#updated") and not self.text("#update-failure"), "successful update")

    def update(self) -> None:
        """Skips to the page's next update, and waits until that has succeeded or failed."""
        self.run("return heldTimer.action()")

    def updates_to(self, text: str, selector: str = "main") -> None:
        """Lets the page update itself until it shows a text."""

        def is_shown() -> bool:
            self.update()
            return text in self.text(selector)

        self.until(is_shown, repr(text))

    def control(self, name: str) -> WebElement:
        found: WebElement = self.until(lambda: self.run(FIND_CONTROL, name), f"control {name!r}")
        return found

    def offers(self, name: str) -> bool:
        return self.run(FIND_CONTROL, name) is not None

    def press(self, name: str, *, navigates: bool = True) -> None:
        control = self.control(name)
        self.run("window.leaving = arguments[0]", navigates)
        if self.keyboard:
            self._tab_to(control)
            self._keys().send_keys(Keys.ENTER).perform()
        else:
            self.run(CLICK, control)
        loaded = "return !window.leaving && document.readyState == 'complete'"
        self.until(lambda: self.run(loaded), f"page after {name!r}")
        # Browsers apply `autofocus` with the next frame.
        self.run("return new Promise(requestAnimationFrame)")

    def fill(self, fields: Mapping[str, str]) -> None:
        for label, text in fields.items():
            control = self.control(label)
            if self.keyboard:
                self._tab_to(control)  # which selects the text of an input
                self._keys().send_keys(text).perform()
            else:
                self.run("arguments[0].value = arguments[1]", control, text)

    def violations(self) -> list[str]:
        """Returns the violations of axe-core's rules: WCAG and best practices."""
        if not self.run("return 'axe' in window"):
            self.devtools("Runtime.evaluate", expression=axe_source())
        found = self.run("return axe.run({preload: false}).then((result) => result.violations)")
        return [f"{rule['id']}: {node['html']}" for rule in found for node in rule["nodes"]]

    def overflows(self) -> bool:
        return bool(self.run("return document.documentElement.scrollWidth > innerWidth"))

    def screenshot(self, path: Path) -> None:
        """Saves the whole page as a PNG."""
        width, height = self.run("return [innerWidth, document.documentElement.scrollHeight]")
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        picture = self.devtools("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)
        path.write_bytes(b64decode(picture["data"]))

    def _keys(self) -> ActionChains:
        return ActionChains(self.driver)

    def _tab_to(self, control: WebElement) -> None:
        for _ in range(MAX_TABS):
            if self.run("return document.activeElement == arguments[0]", control):
                return
            self._keys().send_keys(Keys.TAB).perform()
        pytest.fail(f"Tab does not reach {control.accessible_name}")
