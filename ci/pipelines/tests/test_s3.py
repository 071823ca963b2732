"""S3 pipelines against SeaweedFS."""

import gzip
import io
import threading

import pyarrow
import pyarrow.parquet
import pytest
from harness import eventually
from s3_proxy import Handler
from seaweed import BUCKET, CREDENTIALS, KEY, SECRET, location


def create(stoa, source, clauses=""):
    stoa.sql("DROP PIPELINE IF EXISTS p")
    stoa.sql("CREATE OR REPLACE TABLE t (id BIGINT, note TEXT)")
    stoa.sql(f"CREATE PIPELINE p AS LOAD DATA {source} BATCH_INTERVAL 50 SKIP ALL ERRORS INTO TABLE t {clauses}")


def lines(numbers, note="x"):
    return "".join(f"{number}\t{note}\n" for number in numbers).encode()


def ids(stoa):
    return [number for (number,) in stoa.sql("SELECT id FROM t ORDER BY id")]


def load(stoa, source, clauses=""):
    create(stoa, source, clauses)
    stoa.sql("START PIPELINE p FOREGROUND")
    return ids(stoa)


def status(stoa, column):
    return stoa.value(f"SELECT {column} FROM information_schema.pipelines")


def test_prefixes_patterns_and_odd_keys(start, shape, s3, prefix):
    stoa = start(shape, [f"s3://{BUCKET}", s3.endpoint])
    keys = ["in/a.tsv", "in/ b+c%41#?&=é*~<.tsv", "in/day=1/c.tsv", "in/tab\t.txt", "inner/a.tsv", "in/_temporary/a.tsv", "in/a.tsv.tmp"]
    for number, key in enumerate(keys):
        s3.put(f"{prefix}/{key}", lines([number]))
    for key, body in [("in/marker/", b""), ("in/empty.tsv", b""), ("in/z.tsv.gz", gzip.compress(lines([9])))]:
        s3.put(f"{prefix}/{key}", body)
    cases = {"in/": [0, 1, 2, 3, 9], "in": [0, 1, 2, 3, 4, 9], "in/a.tsv": [0], "in/ b+": [1], "*/*.tsv": [0, 1, 4], "in/**/*.tsv": [0, 1, 2]}
    for path, expected in cases.items():
        assert load(stoa, location(f"{prefix}/{path}", s3.endpoint)) == expected, path
    assert load(stoa, location(f"s3://{prefix}/", s3.endpoint, suffixes=["txt", ".gz"], region="eu-west-1")) == [3, 9]
    parquet = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"id": range(5000), "note": ["x"] * 5000}), parquet, row_group_size=1000)
    s3.put(f"{prefix}/a.parquet", parquet.getvalue())
    assert load(stoa, location(f"{prefix}/*.parquet", s3.endpoint), "FORMAT PARQUET") == list(range(5000))
    assert status(stoa, "last_batch_reader") == ("leaves" if shape == "cluster" else "session")


def test_listing_has_several_pages(start, s3, prefix):
    stoa = start("serve", [f"s3://{BUCKET}", s3.endpoint])
    for number in range(1005):
        s3.put(f"{prefix}/a+ {number:04}", lines([number]) if number >= 995 else b"")
    assert load(stoa, location(f"{prefix}/", s3.endpoint)) == list(range(995, 1005))
    assert stoa.value("SELECT count(*) FROM information_schema.pipelines_files") == 1005


def disconnect(_):
    raise ConnectionError


def throttle_reads(request):
    return (503, {}, b"<Error><Code>SlowDown</Code></Error>") if "Range" in request.headers else request.forward()


def truncate_reads(request):
    code, headers, body = request.forward()
    return code, headers, body[:-2] if "Range" in request.headers else body


def test_outages_are_retried_and_never_skipped(start, shape, s3, proxy, prefix):
    stoa = start(shape, [f"s3://{BUCKET}", proxy.endpoint])
    create(stoa, location(f"{prefix}/", proxy.endpoint))
    stoa.sql("START PIPELINE p")
    for number, fault in enumerate([disconnect, throttle_reads, truncate_reads]):
        proxy.respond = fault
        s3.put(f"{prefix}/{9 - number}", lines([number]))
        eventually(lambda: status(stoa, "last_error") is not None)
        assert (status(stoa, "state"), ids(stoa)) == ("Running", list(range(number)))
        proxy.respond = Handler.forward
        eventually(lambda: (ids(stoa), status(stoa, "last_error")), (list(range(number + 1)), None))
    stoa.coordinators[0].restart()
    s3.put(f"{prefix}/0", lines([3]))
    eventually(lambda: ids(stoa), [0, 1, 2, 3])
    assert status(stoa, "rows_rejected") == 0


@pytest.mark.parametrize(("shape", "honours_if_match"), [("serve", False), ("cluster", True)])
def test_overwritten_and_deleted_objects(start, shape, honours_if_match, s3, proxy, prefix):
    stoa = start(shape, [f"s3://{BUCKET}", proxy.endpoint])
    old, new, overwritten = range(1000, 2000), range(2000, 3000), threading.Lock()
    s3.put(f"{prefix}/large", lines(old, "x" * 10_000))
    s3.put(f"{prefix}/vanishes", lines([1]))

    def interfere(request):
        if request.path.endswith("/vanishes"):
            s3.delete(f"{prefix}/vanishes")
        if not request.headers.get("Range", "bytes=0-").startswith("bytes=0-") and overwritten.acquire(blocking=False):
            s3.put(f"{prefix}/large", lines(new, "y" * 10_000))
        if not honours_if_match:
            del request.headers["If-Match"]
        return request.forward()

    proxy.respond = interfere
    create(stoa, location(f"{prefix}/", proxy.endpoint))
    stoa.sql("START PIPELINE p")
    eventually(lambda: ids(stoa), list(new))
    assert status(stoa, "rows_rejected") == 0
    s3.put(f"{prefix}/large", lines([2]))
    eventually(lambda: stoa.sql("SELECT file_state FROM information_schema.pipelines_files"), [("Changed",)])
    assert ids(stoa) == list(new)


def test_server_credentials_stay_with_the_server_endpoint(start, s3, proxy, prefix):
    stoa = start("serve", [f"s3://{BUCKET}", proxy.endpoint], s3.variables)
    s3.put(f"{prefix}/a", lines([1]))
    assert load(stoa, f"S3 '{prefix}/'") == [1]
    assert "access denied" in stoa.error(f"CREATE PIPELINE q AS LOAD DATA {location(prefix, proxy.endpoint, {})} INTO TABLE t")
    assert proxy.requests and not any("Authorization" in request.headers for request in proxy.requests)


def test_errors_name_the_setting_but_no_credentials(start, s3, proxy, prefix):
    stoa = start("serve", [f"s3://{BUCKET}", "s3://missing", s3.endpoint, proxy.endpoint])
    create(stoa, location(prefix, proxy.endpoint))
    proxy.respond = lambda request: (307, {"Location": s3.endpoint + request.path}, b"")
    shown = []
    for source, expected in [
        (location("missing", s3.endpoint), "bucket does not exist"),
        (location(prefix, proxy.endpoint), "redirects are not followed"),
        (location(prefix, s3.endpoint, regoin="x"), "'regoin' is not supported"),
        (location(prefix, s3.endpoint, region="a/b"), "invalid region"),
        (location(prefix, s3.endpoint, suffixes="csv"), "array of strings"),
        (location(prefix, s3.endpoint, {"role_arn": SECRET}), "'role_arn' is not supported"),
        (location(prefix, s3.endpoint, {"aws_access_key_id": KEY}), "must have both"),
        (location(prefix, s3.endpoint, CREDENTIALS | {"aws_session_token": "a b"}), "invalid character"),
        (location(prefix, s3.endpoint, CREDENTIALS | {"aws_secret_access_key": SECRET + "x"}), "SignatureDoesNotMatch"),
    ]:
        shown.append(stoa.error(f"CREATE PIPELINE q AS LOAD DATA {source} INTO TABLE t"))
        assert expected in shown[-1]
    proxy.respond = lambda _: (403, {}, f"<Error><Code>InvalidAccessKeyId</Code><AWSAccessKeyId>{KEY}</AWSAccessKeyId></Error>".encode())
    stoa.sql("START PIPELINE p")
    eventually(lambda: status(stoa, "state"), "Error")
    assert "InvalidAccessKeyId" in status(stoa, "last_error")
    shown += [stoa.logs(), stoa.sql("SHOW CREATE PIPELINE p"), stoa.sql("SELECT * FROM information_schema.pipelines")]
    assert SECRET not in str(shown) and KEY not in str(shown)


def refusal(code, status=403):
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


def test_a_source_that_has_worked_is_retried_with_renewed_credentials(start, shape, s3, proxy, prefix, tmp_path):
    def issue(key):
        (tmp_path / "credentials").write_text(f"[default]\naws_access_key_id={key}\naws_secret_access_key={SECRET}\n")

    issue(KEY)
    env = {"AWS_ENDPOINT_URL": proxy.endpoint, "AWS_REGION": "us-east-1", "AWS_SHARED_CREDENTIALS_FILE": str(tmp_path / "credentials")}
    stoa = start(shape, [f"s3://{BUCKET}"], env | {"AWS_ALLOW_HTTP": "true"})
    s3.put(f"{prefix}/0", lines([0]))
    assert load(stoa, f"S3 '{prefix}/'") == [0]
    stoa.sql("START PIPELINE p")
    for number, code in enumerate(["Throttling", "ExpiredToken"], 1):
        proxy.respond = lambda _, code=code: refusal(code, 400)
        issue("expired")
        eventually(lambda: status(stoa, "retries") > 6)
        s3.put(f"{prefix}/{number}", lines([number]))
        issue(KEY)
        proxy.respond = Handler.forward
        eventually(lambda: (len(ids(stoa)), status(stoa, "state"), status(stoa, "retries")), (number + 1, "Running", 0), timeout=30)


def test_unreadable_objects_wait_while_the_others_load(start, shape, s3, proxy, prefix):
    stoa, archived = start(shape, [f"s3://{BUCKET}", proxy.endpoint]), {"/1", "/2"}
    proxy.respond = lambda request: refusal("InvalidObjectState") if request.path[-2:] in archived else request.forward()
    for number in range(4):
        s3.put(f"{prefix}/{number}", lines([number]))
    create(stoa, location(f"{prefix}/", proxy.endpoint))
    stoa.sql("START PIPELINE p")
    eventually(lambda: (ids(stoa), status(stoa, "lag"), "InvalidObjectState" in str(status(stoa, "last_error"))), ([0, 3], 2, True))
    stoa.sql(f"ALTER PIPELINE p SKIP FILE '{prefix.partition('/')[2]}/1'")
    archived.clear()
    eventually(lambda: (ids(stoa), status(stoa, "lag"), status(stoa, "last_error")), ([0, 2, 3], 0, None))
    assert stoa.value("SELECT count(*) FROM information_schema.pipelines_errors") == 2


def test_moved_extended_and_equal_objects(start, shape, s3, prefix):
    stoa = start(shape, [f"s3://{BUCKET}", s3.endpoint])
    for name, number in [("moved", 1), ("log", 2), ("day1/same", 5)]:
        s3.put(f"{prefix}/{name}", lines([number]))
    assert load(stoa, location(f"{prefix}/", s3.endpoint)) == [1, 2, 5]
    stoa.sql("START PIPELINE p")
    s3.put(f"{prefix}/done/moved", lines([1]))
    eventually(lambda: status(stoa, "lag"), 1)
    s3.delete(f"{prefix}/moved")
    s3.put(f"{prefix}/day2/same", lines([5]))
    s3.delete(f"{prefix}/day1/same")
    for end in (4, 5):
        s3.put(f"{prefix}/log", lines(range(2, end)))
        eventually(lambda: (ids(stoa), status(stoa, "lag")), ([*range(1, end), 5, 5], 0))


def test_an_ordered_listing_starts_after_the_loaded_keys(start, s3, proxy, prefix):
    stoa = start("serve", [f"s3://{BUCKET}", proxy.endpoint])
    for number in range(250):
        s3.put(f"{prefix}/{number:04}", b"")
    load(stoa, location(f"{prefix}/", proxy.endpoint, listing="ordered"))
    stoa.sql("START PIPELINE p")
    eventually(lambda: proxy.requests[-1].path.endswith("0149"))
    stoa.nodes[0].kill()
    proxy.requests.clear()
    stoa.nodes[0].start()
    s3.put(f"{prefix}/0250", lines([1]))
    eventually(lambda: ids(stoa), [1])
    assert all("start-after" in request.path for request in proxy.requests if "list-type" in request.path)


def test_the_files_of_a_delta_table_are_refused(start, s3, prefix):
    stoa = start("serve", [f"s3://{BUCKET}", s3.endpoint])
    (stoa.files / "_delta_log").mkdir()
    for name in ("_delta_log/0.json", "a.parquet"):
        s3.put(f"{prefix}/{name}", b"{}")
        (stoa.files / name).write_text("{}")
    for source in (location(f"{prefix}/", s3.endpoint), f"FS '{stoa.files}'"):
        create(stoa, source, "FORMAT PARQUET")
        assert "Delta Lake" in stoa.error("START PIPELINE p FOREGROUND")
