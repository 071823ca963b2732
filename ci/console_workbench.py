"""The console's schema tree, highlighting, top queries and sessions, as an administrator and as an ordinary user. `console.py` runs this."""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone
from pathlib import Path

from console_pages import HTML, SIZES, log_in, open_page, run, until, views
from playwright.sync_api import Browser, Locator, Page, expect

# A cluster allows only lower-case letters, digits and underscores in the name of a database.
DATABASE, TABLE, COLUMN, USER = "a_shop", f"{HTML}\"t'", 'c "<i>`', "ada<b>"
# More than the tree shows at first.
VIEWS = 205
# It takes more than the 10 ms from which a profile is kept.
SLOW = f"""SELECT count(*) AS "{HTML}" FROM generate_series(1, 6000) x (a), generate_series(1, {{}}) y (b) WHERE a * 3 <> b * 7"""
# The browser's time zone, which has no daylight saving time.
ZONE, OFFSET = "Asia/Kathmandu", timezone(timedelta(hours=5, minutes=45))


def quoted(*names: str) -> str:
    """A qualified name in SQL."""
    return ".".join('"' + name.replace('"', '""') + '"' for name in names)


ODD = quoted(DATABASE, TABLE)


def send(page: Page, sql: str, tab: str = "") -> None:
    """Starts statements in a session of the page's user."""
    start = """([sql, tab]) => {
      const body = JSON.stringify({ sql, tab });
      const answer = fetch("/api/run", { method: "POST", headers: { "x-stoa": "console" }, body }).then((answer) => answer.json());
      window.errors = { ...window.errors, [tab]: answer.then(({ error }) => error?.message ?? error ?? "") };
    }"""
    page.evaluate(start, [sql, tab])


def error_of(page: Page, tab: str) -> str:
    """Waits for the statements of a session."""
    return str(page.evaluate("(tab) => window.errors[tab]", tab))


def execute(page: Page, sql: str, tab: str = "") -> None:
    """Runs statements that must succeed."""
    send(page, sql, tab)
    error = error_of(page, tab)
    assert not error, error


def node(page: Page, name: str) -> Locator:
    """A line of the schema tree."""
    return page.get_by_role("treeitem").filter(has=page.get_by_text(name, exact=True))


def shoot(page: Page, shots: Path | None, name: str) -> None:
    """Takes a picture, if pictures are wanted."""
    if shots:
        page.screenshot(path=shots / f"{name}.png")


def schema_tree(page: Page, shots: Path | None) -> None:
    """Names are loaded lazily, inserted with quotes, filtered, and follow DDL."""
    expect(node(page, DATABASE)).to_be_visible()
    expect(node(page, TABLE)).to_have_count(0)
    node(page, DATABASE).click()
    node(page, TABLE).locator(".twist").click()
    expect(node(page, COLUMN)).to_contain_text("DECIMAL(10,2)")
    page.fill("#sql", "")
    page.keyboard.type("SELECT")
    node(page, COLUMN).click()
    page.keyboard.type(" FROM ")
    node(page, TABLE).locator(".name").click()
    expect(page.locator("#sql")).to_have_value(f"SELECT {quoted(COLUMN)} FROM {ODD}")
    page.keyboard.press("Control+Z")
    assert TABLE[:4] not in page.input_value("#sql") and page.input_value("#sql").startswith("SELECT ")
    page.keyboard.press("Control+Shift+Z")
    page.keyboard.press("Control+Enter")
    page.wait_for_selector(".grid >> text=12.50")
    node(page, TABLE).hover()
    node(page, TABLE).get_by_text("Preview").click()
    page.wait_for_selector(".grid >> text=hidden")
    assert page.input_value("#sql").endswith(ODD)
    shoot(page, shots, "schema")
    for statement, count in (("CREATE TABLE {} (a INT)", 1), ("DROP TABLE {}", 0)):
        run(page, statement.format(quoted(DATABASE, "fresh")))
        expect(node(page, "fresh")).to_have_count(count)
    expect(node(page, f"v{VIEWS}")).to_have_count(0)
    page.get_by_role("treeitem").filter(has_text="more …").click()
    expect(node(page, f"v{VIEWS}")).to_contain_text("view")
    page.get_by_label("Filter tables").fill("no such table")
    expect(page.get_by_role("treeitem")).to_have_text(["No matching tables"])
    page.get_by_label("Filter tables").fill("V204")
    expect(page.locator(".schema .name")).to_have_text([DATABASE, "v204"])
    for key in ("Tab", "Tab", "Home", "ArrowRight", "ArrowRight"):
        page.keyboard.press(key)
    expect(node(page, "number")).to_be_visible()
    page.keyboard.press("Space")
    page.wait_for_selector(".grid >> text=204")
    page.fill("#sql", "")
    page.get_by_role("tree").press("ArrowDown")
    page.keyboard.press("Enter")
    expect(page.locator("#sql")).to_have_value('"number"')


def odd_database(page: Page) -> None:
    """On a server, the name of a database can have quotes too."""
    database = "z'<b>\"db"
    run(page, f"CREATE DATABASE {quoted(database)}; CREATE VIEW {quoted(database, 'inside')} AS SELECT 'found' AS a")
    node(page, database).click()
    node(page, "inside").hover()
    node(page, "inside").get_by_text("Preview").click()
    page.wait_for_selector(".grid >> text=found")


def highlighting(page: Page) -> None:
    """The copy behind the editor has the tokens' colours, follows scrolling, and gives way to an input method."""
    sql = f"SELECT upper('it''s {HTML}'), E'\\' FROM', $x$ ' $x$, \"from\", 1.5::INT /* a /* b */ WHERE */ -- '\nAS x"
    page.fill("#sql", sql)
    assert page.text_content(".mirror") == sql
    for kind, texts in (("keyword", ["SELECT", "AS"]), ("function", ["upper"]), ("name", ['"from"']), ("constant", ["1.5"]), ("type", ["INT"])):
        assert page.locator(f".mirror .sql-{kind}").all_text_contents() == texts, kind
    assert "".join(page.locator(".mirror .sql-string").all_text_contents()) == f"'it''s {HTML}'E'\\' FROM'$x$ ' $x$"
    run(page, f"SELECT '{HTML}' AS x")
    expect(page.locator(".result .sql-string")).to_have_text(f"'{HTML}'")
    script = "/*\n" + "".join(f"SELECT {line};\n" for line in range(5000)) + "*/ SELECT 'last'"
    page.eval_on_selector("#sql", "(area, text) => { area.value = text; area.scrollTop = 1e9; area.dispatchEvent(new Event('input')); }", script)
    expect(page.locator(".mirror .sql-keyword")).to_have_text(["SELECT"])
    assert len(page.text_content(".mirror") or "") < 1000
    last = page.locator(".mirror .sql-string").bounding_box()
    assert last
    page.mouse.dblclick(last["x"] + last["width"] / 2, last["y"] + last["height"] / 2)
    assert page.eval_on_selector("#sql", "area => area.value.slice(area.selectionStart, area.selectionEnd)") == "last"
    page.eval_on_selector("#sql", "(area) => { area.setRangeText('', 0, 2); area.dispatchEvent(new Event('input')); }")
    expect(page.locator(".mirror .sql-comment")).to_have_count(0)
    page.fill("#sql", "SELECT '")
    browser = page.context.new_cdp_session(page)
    browser.send("Input.imeSetComposition", {"text": "にほ", "selectionStart": 2, "selectionEnd": 2})
    expect(page.locator("#sql")).not_to_have_css("color", "rgba(0, 0, 0, 0)")
    browser.send("Input.insertText", {"text": "日本"})
    expect(page.locator(".mirror .sql-string")).to_have_text("'日本")


def top_queries(page: Page, shots: Path | None) -> str:
    """Calls are summed by digest, whatever the zones of server and browser, and lead to a profile. Returns the address of the digest."""
    began = datetime.now(OFFSET)
    execute(page, "SET GLOBAL time_zone = 'America/Los_Angeles'; " + "; ".join(SLOW.format(6000 + call) for call in range(3)))
    page.click("nav >> text=Top queries")
    table = page.get_by_role("table", name="Top queries by digest")
    line = table.locator("tr", has_text=HTML).filter(has_text="generate_series")
    expect(line.locator("[data-title=Calls]")).to_have_text("3")
    expect(table).not_to_contain_text("information_schema")
    shoot(page, shots, "top")
    page.check("text=Include monitoring queries")
    expect(table).to_contain_text("information_schema")
    page.click("text=7 days")
    page.wait_for_selector("text=Total time per 3 h")
    page.click("th >> text=Calls")
    page.wait_for_selector("text=Calls per 3 h")
    calls = [int(text.replace(",", "")) for text in table.locator("[data-title=Calls]").all_text_contents()]
    assert calls == sorted(calls, reverse=True) and calls[0] >= VIEWS, calls
    page.click("th >> text=Total time")
    page.wait_for_selector("text=Total time per 3 h")
    line.locator("a").click()
    executions = page.get_by_role("table", name="Executions")
    expect(executions.locator("summary")).to_have_count(3)
    minutes = range(int((datetime.now(OFFSET) - began).total_seconds()) // 60 + 2)
    expect(executions.locator("time").first).to_contain_text(re.compile("|".join(f"{began + timedelta(minutes=n):%I:%M}:" for n in minutes)))
    page.locator(".bars a").last.click()
    page.wait_for_selector("text=Total time per 5 minutes")
    executions.locator("summary").first.click()
    page.wait_for_selector(".ended .tree")
    shoot(page, shots, "top-digest")
    address: str = page.url.partition("#/")[2]
    page.goto(page.url.partition("#")[0] + "#/top/600-1200")
    page.wait_for_selector("text=No statements ended in this time range")
    execute(page, "SET GLOBAL time_zone = DEFAULT")
    return address


def ordinary_user(page: Page) -> None:
    """It sees the granted columns, and its own statements."""
    node(page, DATABASE).click()
    node(page, TABLE).locator(".twist").click()
    expect(node(page, COLUMN)).to_be_visible()
    expect(node(page, "secret")).to_have_count(0)
    expect(node(page, "v1")).to_have_count(0)
    page.get_by_role("tree").press("Space")
    page.wait_for_selector(".grid >> text=12.50")
    expect(page.locator(".grid")).not_to_contain_text("hidden")
    page.click("nav >> text=Top queries")
    expect(page.get_by_role("table")).to_contain_text("LIMIT ?")
    expect(page.get_by_role("table")).not_to_contain_text("generate_series")


def sessions(admin: Page, user: Page, shots: Path | None) -> None:
    """A blocked update is shown with its blocker, can be cancelled, and goes on when the blocker is ended."""
    update = f"UPDATE {ODD} SET {quoted(COLUMN)} = 1 WHERE id = 1"
    execute(admin, f"USE {DATABASE}; BEGIN; SELECT * FROM {ODD} WHERE id = 1 FOR UPDATE", "holder")
    execute(user, "SET innodb_lock_wait_timeout = 120", "waiter")
    send(user, update, "waiter")
    for page in (admin, user):
        page.click("nav >> text=Sessions")
        expect(page.get_by_role("table", name="Waits")).to_contain_text(f"rows of {DATABASE}.{TABLE}")
    expect(user.get_by_role("table", name="Waits")).to_contain_text("of another user")
    expect(user.get_by_role("table", name="Waits").get_by_role("button")).to_have_count(0)
    expect(user.get_by_role("table", name="Open sessions")).not_to_contain_text("root")
    rows = admin.get_by_role("table", name="Open sessions").locator("tbody tr")
    expect(rows.first).to_contain_text(re.compile("root.*idle in transaction.*blocks 1 session.*write intent on"))
    expect(rows.nth(1)).to_contain_text(re.compile(f"{USER}.*waits for {rows.first.locator('td').first.inner_text()}"))
    for width, height in SIZES[:2]:
        admin.set_viewport_size({"width": width, "height": height})
        assert admin.evaluate("document.getElementById('main').scrollWidth") <= width
        shoot(admin, shots, f"blocked-{width}")
    admin.get_by_label("Filter sessions").fill("UPDATE")
    expect(rows).to_have_count(1)
    rows.get_by_text("Cancel query").click()
    assert "cancelled" in error_of(user, "waiter")
    admin.wait_for_selector("text=No session waits for a lock")
    send(user, update, "waiter")
    admin.get_by_role("table", name="Waits").get_by_text("End session").click()
    admin.click("dialog >> text=Run it")
    assert error_of(user, "waiter") == ""
    send(admin, "COMMIT", "holder")
    assert "was ended" in error_of(admin, "holder")


def workbench(browser: Browser, url: str, secret: str, shots: Path | None) -> None:
    """All of it, on a server without a password or on a cluster without users."""
    expect.set_options(timeout=30_000)
    admin = open_page(browser, url, zone=ZONE)
    if secret:
        log_in(admin, "root", secret)
        execute(admin, f"CREATE USER root IDENTIFIED BY '{secret}'")
        admin.reload()
        log_in(admin, "root", secret)
    until(admin, "Boolean(document.getElementById('sql'))")
    execute(
        admin,
        f"""CREATE DATABASE {quoted(DATABASE)}; CREATE TABLE {ODD} (id INT PRIMARY KEY, {quoted(COLUMN)} DECIMAL(10,2), secret TEXT);
        INSERT INTO {ODD} VALUES (1, 12.5, 'hidden'); CREATE USER '{USER}' IDENTIFIED BY 'password';
        GRANT SELECT (id, {quoted(COLUMN)}), UPDATE ({quoted(COLUMN)}) ON {ODD} TO '{USER}'""",
    )
    execute(admin, "; ".join(f"CREATE VIEW {quoted(DATABASE, f'v{n}')} AS SELECT {n} AS number" for n in range(1, VIEWS + 1)))
    execute(admin, "; ".join(f"SELECT {n}" for n in range(VIEWS)))
    admin.click("text=Refresh >> nth=0")
    if not secret:
        odd_database(admin)
    schema_tree(admin, shots)
    highlighting(admin)
    digest = top_queries(admin, shots)
    user = open_page(browser, url)
    if not secret:
        user.click("text=Log out")
    log_in(user, USER, "password")
    ordinary_user(user)
    sessions(admin, user, shots)
    execute(admin, f"ALTER USER '{USER}' IDENTIFIED BY 'another'")
    user.wait_for_selector("dialog[open] >> text=log in again")
    for page in (admin, user):
        page.close()
    views(browser, url, ["top", digest, "sessions"], shots, secret)
