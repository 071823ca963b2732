"""The privileges of a pipeline's definer and of other users."""

import pymysql
import pytest
from feeds import Feed
from harness import eventually
from seaweed import BUCKET, SECRET, location


def add_user(stoa, name, *grants):
    """Returns a function that runs statements in a session of the new user."""
    stoa.sql(f"CREATE USER {name} IDENTIFIED WITH mysql_native_password BY 'password'")
    for grant in grants:
        stoa.sql(f"GRANT {grant} TO {name}")
    cursor = stoa.server.connect("stoa", user=name, password="password").cursor()

    def sql(text, _database=None):
        cursor.execute(text)
        return list(cursor.fetchall())

    return sql


def denied(user, sql, reason):
    with pytest.raises(pymysql.Error, match=f"permission denied.*{reason}"):
        user(sql)


def test_batches_use_the_current_privileges_of_the_definer(start):
    stoa = start("cluster")
    feed = Feed(stoa)
    stoa.sql = add_user(stoa, "root")
    grants = ["FILE ON *.*", "CREATE ON stoa.*", "INSERT ON stoa.t"]
    ada = add_user(stoa, "ada", *grants)
    denied(ada, f"CREATE OR REPLACE PIPELINE p {feed.source} INTO TABLE t", "DROP")
    stoa.sql("DROP PIPELINE p")
    denied(ada, f"CREATE PIPELINE p {feed.source} REPLACE INTO TABLE t", "DELETE")
    ada(f"CREATE PIPELINE p {feed.source} SKIP ALL ERRORS INTO TABLE t")
    denied(ada, "TEST PIPELINE p", "SELECT")
    ada("START PIPELINE p")
    feed.write("confidential\t1\n")
    feed.add()
    feed.check()
    errors = "SELECT * FROM information_schema.pipelines_errors"
    assert "confidential" in str(stoa.sql(errors))
    assert "confidential" not in str(ada(errors))

    for grant in ["INSERT ON stoa.t", "FILE ON *.*"]:
        stoa.sql(f"REVOKE {grant} FROM ada")
        assert grant in feed.failure()
        denied(stoa.sql, "START PIPELINE p", "ada")
        stoa.sql(f"GRANT {grant} TO ada")
        ada("START PIPELINE p")
    stoa.sql("DROP USER ada")
    namesake = add_user(stoa, "ada", *grants)
    assert "definer 'ada' no longer exists" in feed.failure()
    denied(namesake, "START PIPELINE p", "ALTER")
    stoa.sql("START PIPELINE p")
    assert stoa.value("SELECT definer FROM information_schema.pipelines") == "root"
    feed.add()
    feed.check()


def test_other_users_cannot_see_or_redirect_credentials(start, s3, proxy, prefix):
    stoa = start("cluster", [f"s3://{BUCKET}", s3.endpoint, proxy.endpoint])
    stoa.sql = add_user(stoa, "root")
    for table in ["t", "unrelated"]:
        stoa.sql(f"CREATE TABLE {table} (a INT)")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA {location(prefix, s3.endpoint)} INTO TABLE t")
    bob = add_user(stoa, "bob", "SELECT ON stoa.unrelated")
    assert bob("SHOW PIPELINES") == []
    denied(bob, "SHOW CREATE PIPELINE p", "")
    stoa.sql("GRANT ALTER, INSERT, FILE ON *.* TO bob")
    bob("ALTER PIPELINE p SET BATCH_INTERVAL 50")
    denied(bob, f"""ALTER PIPELINE p SET CONFIG '{{"endpoint_url": "{proxy.endpoint}"}}'""", "CREDENTIALS")
    assert not proxy.requests
    assert SECRET not in str(bob("SHOW CREATE PIPELINE p") + bob("SELECT * FROM information_schema.pipelines")) + stoa.logs()


def test_metrics_and_skip_file_need_privileges(start):
    stoa = start("cluster")
    Feed(stoa)
    stoa.sql("CREATE TABLE other (id INT)")
    stoa.sql = add_user(stoa, "root")
    guest, reader = add_user(stoa, "guest", "SELECT ON stoa.other"), add_user(stoa, "reader", "SELECT ON stoa.t")
    labels = "SELECT DISTINCT labels FROM information_schema.metrics WHERE metric = 'stoa_pipeline_running'"
    eventually(lambda: reader(labels), [('database="stoa",pipeline="p"',)])
    assert guest(labels) == []
    denied(reader, "ALTER PIPELINE p SKIP FILE 'a'", "ALTER")
