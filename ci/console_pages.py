"""What the browser tests of the console share: pages, logins and statements."""

from __future__ import annotations

import re
from pathlib import Path

from playwright.sync_api import Browser, Dialog, Page

HTML = "<img src=x onerror=alert(1)>"
# Width and height of a phone, of a laptop and of a screen of 4K.
SIZES = ((390, 844), (1280, 800), (3840, 2160))

TROUBLES: list[str] = []


def open_page(browser: Browser, url: str, size: tuple[int, int] = SIZES[1], dark: bool = False, zone: str | None = None) -> Page:
    """A page that takes note of errors of its scripts, of policy violations, and of dialogs, which only a text taken for HTML would open."""
    page = browser.new_page(viewport={"width": size[0], "height": size[1]}, color_scheme="dark" if dark else "light", timezone_id=zone)

    def dismiss(dialog: Dialog) -> None:
        TROUBLES.append(dialog.message)
        dialog.dismiss()

    page.on("pageerror", lambda error: TROUBLES.append(str(error)))
    page.on("dialog", dismiss)
    page.on("console", lambda message: TROUBLES.append(message.text) if "Content Security Policy" in message.text else None)
    page.goto(url)
    return page


def run(page: Page, sql: str) -> None:
    """Runs statements by keyboard alone."""
    page.fill("#sql", sql)
    page.keyboard.press("Control+Enter")
    page.wait_for_selector("#results .result, #results .bad")


def until(page: Page, expression: str) -> object:
    """The value of an expression once it is neither false nor zero. The page allows no text to be run as a script, so it is asked from here."""
    for _ in range(600):
        if value := page.evaluate(expression):
            return value
        page.wait_for_timeout(50)
    raise AssertionError(f"{expression} stays false on {page.url}")


def log_in(page: Page, user: str, password: str) -> None:
    """Fills in the login dialog."""
    page.wait_for_selector("dialog[open]")
    page.fill("input[name=user]", user)
    page.fill("input[name=password]", password)
    page.keyboard.press("Enter")
    page.wait_for_selector("#login", state="hidden")
    page.wait_for_selector("#sql")


def views(browser: Browser, url: str, names: list[str], shots: Path | None, password: str = "") -> None:
    """Every view in every size, light and dark: nothing is wider than the screen."""
    for size in SIZES:
        for dark in (False, True):
            page = open_page(browser, url, size, dark)
            if password:
                log_in(page, "root", password)
            for name in names:
                page.goto(f"{url}#/{name}")
                if name.startswith("profile/"):
                    page.press("#query", "Control+Enter")
                # What is asked for is there.
                until(page, "!/^…$|^Running …$/m.test(document.getElementById('main').innerText)")
                assert page.evaluate("document.documentElement.scrollWidth") <= size[0], name
                assert page.evaluate("document.getElementById('main').scrollWidth") <= size[0], name
                if shots:
                    kind = "dark" if dark else "light"
                    page.screenshot(path=shots / f"{re.sub('[^a-z]+', '-', name)[:24]}-{size[0]}-{kind}.png")
            page.close()
