"""Iceberg REST catalogs as databases."""

import json
from types import SimpleNamespace

import pymysql
import pytest
from assertions import assert_table
from catalogs import CLIENT, CLIENT_SECRET, TOKEN, MockCatalog, SeaweedCatalog, failure, variables
from clients import Session
from harness import eventually
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.types import StringType
from small_tables import SmallIceberg, batch, create_iceberg, ids

CONFIG = {"warehouse": "house", "namespace": "sales"}
OAUTH = {"credential": f"{CLIENT}:{CLIENT_SECRET}"}


def create(url, credentials=None, config=CONFIG):
    secrets = f" CREDENTIALS '{json.dumps(credentials)}'" if credentials else ""
    return f"CREATE DATABASE lake FROM ICEBERG '{url}' CONFIG '{json.dumps(config)}'{secrets}"


@pytest.fixture
def catalog(tmp_path):
    with MockCatalog() as server:
        server.tables["orders"] = SmallIceberg(tmp_path / "warehouse").append(range(3))
        yield server
        server.shutdown()


@pytest.fixture
def connect(start, catalog, root, tmp_path):
    return lambda shape="serve": Session(start(shape, env={"STOA_FILES": f"{tmp_path / 'warehouse'},{root},{catalog.url}"}))


@pytest.fixture
def lake(connect, shape, catalog):
    """A session that has created the database `lake`."""
    client = connect(shape)
    client.query(create(catalog.url, {"token": TOKEN}))
    return client


def first_error(client, statement):
    """The catalog may first be contacted by CREATE DATABASE or by a query."""
    try:
        client.query(statement)
    except pymysql.Error as error:
        return error.args[1]
    message = client.error("SELECT * FROM lake.orders")
    client.query("DROP DATABASE lake")
    return message


def test_pyiceberg_accepts_the_mock(catalog):
    catalog.tables |= dict.fromkeys("abcd", catalog.tables["orders"])
    client = RestCatalog("mock", uri=catalog.url, warehouse="house", **OAUTH, **{"oauth2-server-uri": catalog.url + catalog.token_path})
    assert len(client.list_tables("sales")) == 5
    assert len(client.load_table("sales.orders").scan().to_arrow()) == 3


def test_queries(lake, catalog, written):
    history = written("spark_iceberg_equality_v2")
    catalog.tables["changes"] = SimpleNamespace(metadata=history.table / history.steps[-1].metadata)
    assert_table(lake, history, "lake.changes")
    lake.query("CREATE TABLE own AS SELECT 1 AS id UNION ALL SELECT 3")
    lake.query("CREATE VIEW recent AS SELECT id FROM lake.orders WHERE id > 1")
    lake.query("PREPARE total AS SELECT sum(id) FROM lake.orders")
    assert lake.column("EXECUTE total") == ["3"]
    catalog.tables["orders"].append([3])
    assert lake.column("EXECUTE total") == ["6"]
    assert ids(lake, "recent") == [2, 3]
    assert ids(lake, "lake.orders JOIN own USING (id)") == [1, 3]
    assert "absent" in lake.error("SELECT * FROM lake.absent")
    lake.query("USE lake")
    assert ids(lake, "orders") == [0, 1, 2, 3]


def test_one_request_per_table_and_statement(lake, catalog):
    ids(lake, "lake.orders")
    catalog.requests.clear()
    assert ids(lake, "lake.orders a JOIN lake.orders b USING (id) WHERE id IN (SELECT id FROM lake.orders)") == [0, 1, 2]
    assert len([request for request in catalog.requests if "/tables/orders" in request]) == 1, catalog.requests


def test_listing(lake, catalog):
    catalog.tables |= dict.fromkeys(["a", "b", "c", "with space"], catalog.tables["orders"])
    assert "lake" in lake.column("SHOW DATABASES")
    assert lake.column("SHOW TABLES FROM lake") == sorted(catalog.tables)
    assert lake.column("SELECT table_name FROM information_schema.tables WHERE table_schema = 'lake' ORDER BY 1") == sorted(catalog.tables)
    columns = "SELECT column_name FROM information_schema.columns WHERE table_schema = 'lake' AND table_name = 'orders' ORDER BY ordinal_position"
    assert lake.column(columns) == lake.column("DESCRIBE lake.orders") == ["id", "part"]
    assert ids(lake, "lake.`with space`") == [0, 1, 2]
    with catalog.tables["orders"].table.update_schema() as schema:
        schema.add_column("note", StringType())
    assert lake.query("SELECT * FROM lake.orders")[0] == ["id", "part", "note"]


def test_writes_are_refused(lake, catalog):
    statements = ["INSERT INTO lake.orders VALUES (9, 0)", "UPDATE lake.orders SET id = 9", "DELETE FROM lake.orders", "TRUNCATE lake.orders"]
    statements += ["DROP TABLE lake.orders", "ALTER TABLE lake.orders ADD COLUMN x INT", "CREATE TABLE lake.t (id INT)"]
    for statement in [*statements, "CREATE TABLE lake.t AS SELECT 1 AS id", "CREATE VIEW lake.v AS SELECT 1 AS id"]:
        lake.error(statement)
    assert lake.column("SHOW TABLES FROM lake") == ["orders"]
    assert ids(lake, "lake.orders") == [0, 1, 2]


def test_restart_and_drop(lake, catalog):
    def restart():
        lake.stoa.coordinators[0].restart()
        eventually(is_serving)
        return Session(lake.stoa)

    def is_serving():
        try:
            return lake.stoa.value("SELECT 1") == 1
        except pymysql.Error:
            return False

    client = restart()
    assert ids(client, "lake.orders") == [0, 1, 2]
    client.query("DROP DATABASE lake")
    client.error("SELECT * FROM lake.orders")
    assert "lake" not in restart().column("SHOW DATABASES")
    assert len(catalog.tables["orders"].table.scan().to_arrow()) == 3


def test_secrets_are_masked(lake, catalog):
    ids(lake, "lake.orders")
    texts = [lake.error(create(catalog.url, OAUTH)), lake.error(create(catalog.url, OAUTH) + " nonsense"), lake.query("SHOW CREATE DATABASE lake")]
    assert catalog.url in str(texts[-1])
    texts += [lake.query("EXPLAIN SELECT * FROM lake.orders"), lake.query("SHOW PROCESSLIST")]
    texts += [lake.query(f"SELECT * FROM information_schema.`{name}`") for name in lake.column("SHOW TABLES FROM information_schema")]
    catalog.tokens.clear()
    texts += [lake.error("SELECT * FROM lake.orders"), lake.stoa.logs()]
    assert not [text for text in map(str, texts) if TOKEN in text or CLIENT_SECRET in text]


def test_privileges(lake, catalog):
    if lake.stoa.leaves:
        lake.query("CREATE USER root")
    root = Session(lake.stoa)
    root.query("CREATE USER ann IDENTIFIED WITH mysql_native_password BY 'password'")
    root.query("GRANT SELECT ON stoa.* TO ann")
    ann = Session(lake.stoa, user="ann", password="password")
    for statement in ("SELECT * FROM lake.orders", "DROP DATABASE lake", create(catalog.url, OAUTH).replace(" lake ", " other ")):
        assert "denied" in ann.error(statement)
    assert ann.column("SELECT table_name FROM information_schema.tables WHERE table_schema = 'lake'") == []
    root.query("GRANT SELECT ON lake.* TO ann")
    assert ids(ann, "lake.orders") == [0, 1, 2]
    assert "denied" in ann.error(f"SELECT * FROM {catalog.tables['orders'].scan}")
    root.query("REVOKE SELECT ON lake.* FROM ann")
    assert "denied" in ann.error("SELECT * FROM lake.orders")


@pytest.mark.parametrize("path", [None, "/issuer/token"])
def test_oauth(connect, catalog, path):
    client = connect()
    catalog.token_path = path or catalog.token_path
    client.query(create(catalog.url, OAUTH, CONFIG | ({"oauth2-server-uri": catalog.url + path} if path else {})))
    assert ids(client, "lake.orders") == [0, 1, 2]
    issued = catalog.issued
    assert ids(client, "lake.orders") == [0, 1, 2]
    assert catalog.issued == issued
    catalog.tokens.clear()
    assert ids(client, "lake.orders") == [0, 1, 2]


def test_wrong_credentials(connect, catalog):
    client = connect()
    for credentials in (None, {"token": "wrong-secret"}, {"credential": f"{CLIENT}:wrong-secret"}):
        message = first_error(client, create(catalog.url, credentials))
        assert "wrong-secret" not in message and any(word in message for word in ("401", "authorized", "invalid_client")), message


def test_failing_catalog(connect, catalog):
    client, respond = connect(), catalog.respond
    client.query(create(catalog.url, {"token": TOKEN}))
    for reply in (failure(403, "ForbiddenException", "Forbidden"), (200, b"<html>"), (200, {})):
        catalog.respond = lambda *_, reply=reply: reply
        client.error("SELECT * FROM lake.orders")
    catalog.respond = respond
    assert ids(client, "lake.orders") == [0, 1, 2]


def test_urls_and_paths_must_be_allowed(connect, catalog, tmp_path):
    client = connect()
    with MockCatalog() as other:
        assert str(other.server_port) in first_error(client, create(other.url, {"token": TOKEN}))
        assert str(other.server_port) in first_error(client, create(catalog.url, OAUTH, CONFIG | {"oauth2-server-uri": other.url + other.token_path}))
        other.shutdown()
    assert not other.requests
    catalog.tables["orders"] = SmallIceberg(tmp_path / "forbidden").append([0])
    assert "forbidden" in first_error(client, create(catalog.url, {"token": TOKEN}))


@pytest.fixture(scope="module")
def signed(tmp_path_factory):
    store = SeaweedCatalog(tmp_path_factory.mktemp("catalog"))
    try:
        store.start()
        yield store, store.create_warehouse()
    finally:
        store.kill()


def test_signed_requests(signed, start, shape):
    store, writer = signed
    table = create_iceberg(writer, shape)
    table.append(batch(range(25)))
    client = Session(start(shape, env=variables(store, store.endpoint) | {"STOA_FILES": f"s3://house,{store.url}"}))
    client.query(create(store.url, config=store.config | {"namespace": "sales"}))
    assert shape in client.column("SHOW TABLES FROM lake")
    assert ids(client, f"lake.`{shape}`") == list(range(25))
    table.delete("id < 12")
    assert ids(client, f"lake.`{shape}`") == list(range(12, 25))
