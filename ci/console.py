"""Uses the console in a real browser: a data directory and a cluster, by keyboard and mouse, with texts that look like HTML.

Needs Chromium on the path, and playwright from PyPI. With --shots DIR it leaves a picture of every view there: wide and narrow, light and dark.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from console_pages import HTML, TROUBLES, open_page, run, until, views
from console_workbench import workbench
from playwright.sync_api import Browser, Page, Response, expect, sync_playwright

SETUP = f"""CREATE TABLE sales (day DATE, region TEXT, price BIGINT, SORT KEY (day));
INSERT INTO sales SELECT DATE '2024-01-01' + (i / 100)::INT, 'region ' || (i % 7), i FROM generate_series(1, 20000) t (i);
OPTIMIZE TABLE sales FLUSH; CREATE TABLE "<b>odd</b>" (a TEXT); INSERT INTO "<b>odd</b>" VALUES ('{HTML}');
CREATE TABLE wide ({", ".join(f"column{i} INT" for i in range(500))}); INSERT INTO wide (column0, column499) VALUES (1, 2)"""
GROUPS = "SELECT region, count(*) AS n FROM sales GROUP BY region ORDER BY region"
ENDLESS = "SELECT count(*) AS endless FROM sales x, sales y, sales z WHERE x.price * 3 <> y.price * 7 + z.price"
# Takes more than the 10 ms from which a profile is kept, on any machine.
SLOW = "SELECT count(*) AS slow FROM sales x, sales y WHERE y.price <= 5000 AND x.price * 3 <> y.price * 7"
MOST_BYTES = 200_000
MOST_MILLISECONDS = 200


def first_paint(page: Page, url: str) -> float:
    """Milliseconds until the browser shows something of an address."""
    page.goto("about:blank")
    page.goto(url)
    return float(str(until(page, "performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? 0")))


def is_quick_and_small(browser: Browser, url: str) -> None:
    """The page paints soon, and little is loaded for it."""
    page, sizes = browser.new_page(), []

    def weigh(response: Response) -> None:
        if response.request.method == "GET":
            sizes.append(len(response.body()))

    page.on("response", weigh)
    page.goto(url)
    page.wait_for_selector("#sql")
    assert 10_000 < sum(sizes) < MOST_BYTES, sizes
    page.remove_listener("response", weigh)
    # A busy machine delays both: the console, and a page that is nothing but a short text.
    paints, least = [], []
    for _ in range(8):
        least.append(first_paint(page, f"{url}nothing"))
        paints.append(first_paint(page, url))
    print(f"the page: {sum(sizes)} bytes, first paint after {min(paints):.0f} ms, that of a short text after {min(least):.0f} ms")
    assert min(paints) < MOST_MILLISECONDS + min(least), (paints, least)
    page.close()


def by_keyboard(page: Page) -> None:
    """From the address to the rows of a table and on to the storage of another, without a mouse."""
    page.focus("#sql")
    page.keyboard.press("Control+A")
    page.keyboard.type("SELECT * FROM sal")
    # The names of the tables may arrive after the last letter.
    for _ in range(600):
        if page.locator("#hints li").count():
            break
        page.wait_for_timeout(50)
        page.keyboard.press("Control+Space")
    page.wait_for_selector("#hints li")
    page.keyboard.press("Tab")
    page.keyboard.press("Escape")
    page.keyboard.press("Control+Enter")
    page.wait_for_selector("#results .grid")
    assert page.input_value("#sql").endswith("FROM sales"), page.input_value("#sql")
    for _ in range(60):
        page.keyboard.press("Shift+Tab")
        if page.evaluate("document.activeElement.textContent") == "Storage":
            break
    page.keyboard.press("Enter")
    page.wait_for_selector("a >> text=sales")
    for _ in range(60):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.textContent") == "sales":
            break
    page.keyboard.press("Enter")
    page.wait_for_selector("[aria-label=Columns] >> text=region")


def editor(page: Page) -> None:
    """Several statements, texts that are no HTML, charts, 500 columns, errors with their place."""
    run(page, f'{GROUPS}; SELECT * FROM "<b>odd</b>"')
    page.wait_for_selector(f"text={HTML}")
    page.click("text=Chart")
    assert page.locator("svg.chart rect").count() == 7
    with page.expect_download() as saved:
        page.click("text=Save as CSV >> nth=0")
    assert saved.value.path().read_bytes().startswith(b"region,n\r\nregion 0,")
    run(page, "SELECT * FROM wide")
    page.eval_on_selector(".grid", "grid => grid.scrollTo(1e6, 0)")
    page.wait_for_selector(".grid .head >> text=column499")
    assert page.locator(".grid span").count() < 200, "cells that nobody sees exist"
    run(page, "SELECT 1;\nSELECT nothing FROM sales")
    page.wait_for_selector("#results .bad >> text=/nothing/")
    assert "nothing" in page.url


def storage(page: Page) -> None:
    """From the tables down to a column of a segment, and the statement of a panel into the editor."""
    page.click("nav >> text=Storage")
    page.click("a >> text=<b>odd</b>")
    page.wait_for_selector(".path >> text=<b>odd</b>")
    page.click(".path >> text=Storage")
    page.click("a >> text=sales")
    page.wait_for_selector("[aria-label=Columns] >> text=by it, first")
    page.click("[aria-label=Segments] td a >> nth=0")
    page.wait_for_selector("table >> text=region 0")
    page.click(".panel .statement a")
    assert "COLUMNAR_SEGMENTS" in page.input_value("#sql")
    page.keyboard.press("Control+Enter")
    page.wait_for_selector("#results .grid")


def statements(browser: Browser, page: Page, url: str) -> None:
    """One that runs is seen with its progress and ended; what has ended has a profile."""
    other = open_page(browser, url)
    run(other, SLOW)
    other.fill("#sql", ENDLESS)
    other.keyboard.press("Control+Enter")
    page.click("nav a:text-is('Queries')")
    line = page.locator("[aria-label='Running statements'] tr", has_text="AS endless")
    expect(line).to_contain_text("%", timeout=30_000)
    line.locator("text=Kill").click()
    other.wait_for_selector("#results >> text=/cancelled/")
    other.close()
    page.click("th a >> text=Read")
    # The address changes before the view does.
    page.wait_for_selector("th a[aria-current=true] >> text=Read")
    assert page.url.endswith("bytes_read")
    page.click("[aria-label='Ended statements'] summary >> text=/AS slow FROM sales/ >> nth=0")
    page.wait_for_selector(".tree >> text=/Scan sales/")
    page.click("text=Profile it again")
    page.wait_for_selector("#profile .tree >> text=/Scan sales/")


def links(browser: Browser, url: str) -> None:
    """SQL in a link is shown and not run, and Profile refuses a second statement."""
    page = open_page(browser, url)
    sent: list[str] = []
    page.on("request", lambda request: sent.append(request.post_data or ""))
    for view, field in (("sql", "#sql"), ("profile", "#query")):
        page.goto(f"{url}#/{view}/SELECT%201%3B%20DROP%20TABLE%20sales")
        page.reload()
        assert page.input_value(field) == "SELECT 1; DROP TABLE sales"
    assert not [body for body in sent if "DROP" in body], sent
    page.click("main button.main")
    page.wait_for_selector("#profile >> text=/expected one query/")


def other_origins(browser: Browser, url: str) -> None:
    """A page of another origin sends a request in the name of the user, who has a session: nothing comes of it."""
    context = browser.new_context()
    mine = context.new_page()
    mine.goto(url)
    mine.wait_for_selector("#sql")
    port = int(url.rstrip("/").rsplit(":", 1)[1])
    page = context.new_page()
    page.route("http://elsewhere.test/", lambda route: route.fulfill(body="<title>x</title>", content_type="text/html"))
    page.goto("http://elsewhere.test/")
    steal = """async ([url, headers]) => {
      const body = JSON.stringify({ sql: "CREATE TABLE stolen (a INT)" });
      return fetch(url + "api/run", { method: "POST", body, headers, credentials: "include", mode: headers["x-stoa"] ? "cors" : "no-cors" }).then(
        (answer) => answer.type, () => "refused");
    }"""
    assert page.evaluate(steal, [f"http://127.0.0.1:{port}/", {"x-stoa": "console"}]) == "refused"
    page.evaluate(steal, [f"http://127.0.0.1:{port}/", {}])
    run(mine, "SHOW TABLES")
    assert "stolen" not in mine.inner_text("#results")
    context.close()


def directory(browser: Browser, url: str, shots: Path | None) -> None:
    """The views of a data directory."""
    is_quick_and_small(browser, url)
    page = open_page(browser, url)
    by_keyboard(page)
    page.click("nav >> text=SQL")
    editor(page)
    storage(page)
    statements(browser, page, url)
    links(browser, url)
    other_origins(browser, url)
    page.click("nav >> text=Metrics")
    page.wait_for_selector("[aria-label='Memory of the process'] svg", timeout=30_000)
    profile = f"profile/{GROUPS.replace(' ', '%20')}"
    views(browser, url, ["sql", profile, "queries/microseconds", "storage", "storage/stoa/sales", "metrics"], shots)
    workbench(browser, url, "", shots)


def cluster(browser: Browser, url: str, secret: str, leaf: int, shots: Path | None) -> None:
    """A login, and a leaf that dies while the page shows it."""
    page = open_page(browser, url)
    page.wait_for_selector("dialog[open]")
    for password, outcome in (("wrong", "text=/Access denied/"), (secret, "#sql")):
        page.fill("input[name=password]", password)
        page.keyboard.press("Enter")
        page.wait_for_selector(outcome)
    run(page, "CREATE TABLE t (a BIGINT); INSERT INTO t SELECT i FROM generate_series(1, 5000) g (i); OPTIMIZE TABLE t FLUSH")
    views(browser, url, ["cluster", "cluster/stoa", "storage/stoa/t", "metrics"], shots, secret)
    run(page, "CREATE DATABASE my_db PARTITIONS 2")
    page.click("nav >> text=Cluster")
    page.click(".leaf .tiles a:text-is('my_db') >> nth=0")
    page.wait_for_selector(".path >> text=my_db")
    expect(page.locator(".leaf .tiles > a").first).to_have_text("my_db")
    expect(page.locator(".leaf .tiles > a", has_text="stoa")).to_have_count(0)
    workbench(browser, url, secret, shots)
    # The first user has ended the login with the secret.
    page.reload()
    page.fill("input[name=password]", secret)
    page.keyboard.press("Enter")
    page.click("nav >> text=Cluster")
    page.click("[aria-label=Databases] >> text=stoa")
    page.click("text=Change to redundancy 1")
    page.wait_for_selector("[aria-label='Plan for redundancy 1'] >> text=DROP PARTITION")
    page.click("text=Split into")
    page.wait_for_selector("button >> text=Split the partitions")
    page.click("nav >> text=Cluster")
    page.wait_for_selector(".leaf .part")
    os.kill(leaf, signal.SIGKILL)
    page.wait_for_selector(".leaf.away")
    if shots:
        page.screenshot(path=shots / "cluster-lost-leaf.png")
    page.context.clear_cookies()
    page.click("nav >> text=Storage")
    page.wait_for_selector("dialog[open] >> text=/session has expired/")
    page.fill("input[name=password]", secret)
    page.keyboard.press("Enter")
    page.wait_for_selector("[aria-label=Tables] >> text=stoa")


def pipelines(browser: Browser, url: str, query: str, shots: Path | None) -> None:
    """Events reach a query that refreshes itself, and the Pipelines view shows and controls their pipeline."""
    page = open_page(browser, query)
    page.check("text=Auto-refresh")
    page.click("button:text-is('Run')")
    page.wait_for_selector("#results >> text=checkout")
    expect(page.locator(".grid")).not_to_have_text(page.text_content(".grid") or "", timeout=30_000)
    page.uncheck("text=Auto-refresh")
    expect(page.locator("button:text-is('Run')")).to_be_enabled()
    run(page, """CREATE PIPELINE s AS LOAD DATA S3 'b' CREDENTIALS '{"aws_secret_access_key": "hush"}' INTO TABLE missing""")
    assert "hush" not in page.url + page.evaluate("JSON.stringify(localStorage)")
    page.click("nav >> text=Pipelines")
    page.click("text=stoa.clicks")
    page.wait_for_selector("[aria-label='Latest errors'] >> text=00000000.json, line 1")
    page.wait_for_selector("[aria-label='Latest files'] td:text-is('Loaded')")
    for button, state in (("Stop", "Stopped"), ("Start", "Running")):
        page.click(f"button:text-is('{button}')")
        page.wait_for_selector(f".tag:text-is('{state}')")
    page.close()
    views(browser, url, ["pipelines/stoa/clicks"], shots)


def materialized_views(browser: Browser, url: str, query: str, shots: Path | None) -> None:
    """The demo's query reads the states of its view, which the console counts as a hit."""
    page = open_page(browser, query)
    run(page, f"OPTIMIZE TABLE events FLUSH; {page.input_value('#sql')}")
    page.wait_for_selector("#results >> text=checkout")
    page.click("nav >> text=Views")
    expect(page.locator("tr", has_text="stoa.traffic").locator("td").last).to_have_text(re.compile("^[1-9]"), timeout=30_000)
    page.close()
    views(browser, url, ["views"], shots)


def archive(browser: Browser, url: str, query: str, shots: Path | None) -> None:
    """The Archive view shows the lag and the restorable times."""
    page = open_page(browser, query)
    run(page, "ALTER DATABASE SET ARCHIVE TO 'archive' KEEP 2 DAYS")
    page.click("nav >> text=Archive")
    expect(page.locator("tr", has_text="2 days")).to_contain_text(re.compile(r"current.* s\d{4}-"), timeout=30_000)
    page.close()
    views(browser, url, ["archive"], shots)


def demo(browser: Browser, stoa: str, shots: Path | None) -> None:
    """`stoa demo` prints working links, and leaves no files."""
    with tempfile.TemporaryDirectory() as folder:
        server = subprocess.Popen([stoa, "demo", "--http", "127.0.0.1:0"], stdout=subprocess.PIPE, text=True, env=os.environ | {"TMPDIR": folder})
        try:
            query = next(line.strip() for line in server.stdout or () if "#/sql/" in line)
            for check in (pipelines, materialized_views, archive):
                check(browser, query.partition("#")[0], query, shots)
        finally:
            server.terminate()
            server.wait(30)
        assert server.returncode == 0 and not os.listdir(folder)


def main() -> None:
    """Starts the servers and uses them."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--stoa", required=True, type=Path)
    parser.add_argument("--shots", type=Path)
    arguments = parser.parse_args()
    stoa, shots = str(arguments.stoa.resolve()), arguments.shots
    chromium = shutil.which("chromium")
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium)
        data = f"{folder}/data"
        subprocess.run([stoa, "sql", "--data", data, "-c", SETUP], check=True, stdout=subprocess.DEVNULL)
        command = [stoa, "serve", "--data", data, "--mysql-listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]
        server = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        try:
            assert server.stdout is not None
            line = next(line for line in server.stdout if line.startswith("console: "))
            directory(browser, line.split()[1], shots)
        finally:
            server.terminate()
            server.wait(30)
        demo(browser, stoa, shots)
        started = subprocess.run([stoa, "cluster", "start", "--dir", f"{folder}/c"], check=True, capture_output=True, text=True).stdout
        try:
            record = json.loads(Path(f"{folder}/c/cluster.json").read_text())
            leaf = next(node["pid"] for node in record["nodes"] if node["name"] == "leaf2")
            url = re.search(r"http://\S+", started)
            assert url is not None, started
            cluster(browser, url[0], record["secret"], leaf, shots)
        finally:
            subprocess.run([stoa, "cluster", "stop", "--dir", f"{folder}/c"], check=True, stdout=subprocess.DEVNULL)
        browser.close()
    assert not TROUBLES, TROUBLES
    print("the console works")


if __name__ == "__main__":
    main()
