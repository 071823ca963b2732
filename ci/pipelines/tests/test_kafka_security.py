"""TLS, SASL and ACLs on Apache Kafka, and the allow-list for brokers."""

import shutil
import subprocess
import time

import pymysql
import pytest
from apache_kafka import running
from confluent_kafka import admin
from harness import HOST, eventually
from kafka_issuer import AUDIENCE, CLIENT, SCOPE, SECRET, Issuer
from loading import Pipeline, lines, literal, serving
from scripted import ScriptedBroker

USER, PASSWORD = "loader", "correct-horse"
SECURITY = "org.apache.kafka.common.security"
LISTENERS = {
    "SSL": "SSL",
    "MUTUAL": "SSL",
    "MISNAMED": "SSL",
    "SASL_SSL": "SASL_SSL",
    "SASL_PLAINTEXT": "SASL_PLAINTEXT",
}
LOGINS = {
    "PLAIN": f'plain.PlainLoginModule required user_{USER}="{PASSWORD}"',
    "SCRAM-SHA-256": "scram.ScramLoginModule required",
    "SCRAM-SHA-512": "scram.ScramLoginModule required",
    "OAUTHBEARER": "oauthbearer.OAuthBearerLoginModule required",
}
TLS = {"security.protocol": "SSL", "ssl.ca.location": "broker.pem"}
PLAIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": USER,
    "sasl.password": PASSWORD,
}


def bearer(properties):
    prefixed = {f"sasl.oauthbearer.{key}": value for key, value in properties.items()}
    return (
        TLS
        | {"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER"}
        | prefixed
    )


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    for name, subject in [("broker", f"IP:{HOST}"), ("client", "DNS:client.invalid")]:
        key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
        for command in [
            f"req -x509 {key} -subj /CN={name} -addext subjectAltName={subject} -out {name}.pem",
            f"pkcs12 -export -in {name}.pem -inkey {name}.key -passout pass:{PASSWORD} -out {name}.p12",
            f"pkey -in {name}.key -aes256 -passout pass:{PASSWORD} -out {name}.encrypted",
        ]:
            subprocess.run(
                ["openssl", *command.split()],
                cwd=folder,
                check=True,
                capture_output=True,
            )
    return folder


@pytest.fixture(scope="module")
def issuer():
    with Issuer() as server:
        yield server


@pytest.fixture(scope="module")
def kafka(certificates, issuer, tmp_path_factory):
    settings = {
        "ssl.keystore.location": certificates / "broker.p12",
        "ssl.keystore.password": PASSWORD,
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": certificates / "client.pem",
        "listener.name.mutual.ssl.client.auth": "required",
        "listener.name.misnamed.ssl.keystore.location": certificates / "client.p12",
        "sasl.enabled.mechanisms": ",".join(LOGINS),
        "sasl.oauthbearer.jwks.endpoint.url": issuer.url,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.clock.skew.seconds": 0,
        # With any limit, a session also ends when its token expires.
        "connections.max.reauth.ms": 3_600_000,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
        "super.users": "User:ANONYMOUS",
    }
    for listener in ("listener.name.sasl_ssl", "listener.name.sasl_plaintext"):
        settings |= {
            f"{listener}.{name.lower()}.sasl.jaas.config": f"{SECURITY}.{login};"
            for name, login in LOGINS.items()
        }
        settings[f"{listener}.oauthbearer.sasl.server.callback.handler.class"] = (
            f"{SECURITY}.oauthbearer.OAuthBearerValidatorCallbackHandler"
        )
    options = [f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={issuer.url}"]
    with running(
        tmp_path_factory.mktemp("secured"), 1, settings, LISTENERS, options
    ) as cluster:
        for mechanism in (
            admin.ScramMechanism.SCRAM_SHA_256,
            admin.ScramMechanism.SCRAM_SHA_512,
        ):
            login = admin.UserScramCredentialUpsertion(
                USER, admin.ScramCredentialInfo(mechanism, 4096), PASSWORD.encode()
            )
            cluster.admin.alter_user_scram_credentials([login])[USER].result(30)
        cluster.allowed = [
            f"{issuer.url}/token",
            *(f"kafka://{cluster.brokers[1].addresses[name]}" for name in LISTENERS),
        ]
        yield cluster


@pytest.fixture(scope="module")
def stoa(kafka, certificates, issuer, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("security"), kafka.allowed) as server:
        shutil.copytree(certificates, server.files, dirs_exist_ok=True)
        yield server
        shown = [
            server.sql(f"SELECT * FROM information_schema.{table}")
            for table in ("pipelines", "pipelines_errors")
        ]
        shown += [
            server.sql(f"SHOW CREATE PIPELINE {row[0]}")
            for row in server.sql("SHOW PIPELINES")
        ]
    assert_no_secrets(issuer, f"{shown}{server.logs()}")


def assert_no_secrets(issuer, text):
    assert not [
        secret for secret in (PASSWORD, SECRET, *issuer.issued) if secret in text
    ]


@pytest.fixture
def topic(kafka, issuer):
    issuer.reset()
    name = kafka.new_topic()
    kafka.produce(name, ["1"])
    return name


@pytest.fixture
def load(stoa, kafka, topic):
    """Creates and runs a pipeline. Stoa moves the secrets of CONFIG to CREDENTIALS."""

    def load(config, listener=None, stoa=stoa):
        address = kafka.brokers[1].addresses[
            listener or config["security.protocol"].upper()
        ]
        return Pipeline(
            stoa,
            f"KAFKA '{address}/{topic}' CONFIG {literal(config)} BATCH_INTERVAL 50",
        ).run()

    return load


@pytest.fixture
def refusal(load, issuer):
    def refusal(*arguments):
        with pytest.raises(pymysql.Error) as error:
            load(*arguments)
        assert_no_secrets(issuer, error.value.args[1])
        return error.value.args[1]

    return refusal


@pytest.fixture
def oidc(issuer):
    return bearer(
        {
            "method": "OIDC",
            "token.endpoint.url": f"{issuer.url}/token",
            "client.id": CLIENT,
            "client.secret": SECRET,
            "scope": SCOPE,
        }
    )


@pytest.mark.parametrize(
    ("mechanism", "protocol"),
    [
        ("PLAIN", "SASL_SSL"),
        ("SCRAM-SHA-256", "SASL_PLAINTEXT"),
        ("SCRAM-SHA-512", "sasl_ssl"),
    ],
)
def test_passwords(load, refusal, mechanism, protocol):
    config = (
        PLAIN
        | ({} if protocol == "SASL_PLAINTEXT" else TLS)
        | {"security.protocol": protocol, "sasl.mechanism": mechanism}
    )
    assert load(config).ids() == [1]
    assert "authentication failed" in refusal(
        config | {"sasl.password": PASSWORD + "-wrong"}
    )


def test_the_certificate_of_the_broker_is_verified(load, refusal):
    assert load(TLS).ids() == [1]
    other = TLS | {"ssl.ca.location": "client.pem"}
    for listener in ("SSL", "MISNAMED"):
        assert "certificate is not trusted" in refusal(other, listener)
    assert load(
        other | {"ssl.endpoint.identification.algorithm": "none"}, "MISNAMED"
    ).ids() == [1]


def test_client_certificates(load, refusal, certificates):
    pems = {
        "ssl.ca.pem": "broker.pem",
        "ssl.certificate.pem": "client.pem",
        "ssl.key.pem": "client.key",
    }
    for config in [
        {"security.protocol": "SSL"}
        | {key: (certificates / name).read_text() for key, name in pems.items()},
        TLS
        | {
            "ssl.certificate.location": "client.pem",
            "ssl.key.location": "client.encrypted",
            "ssl.key.password": PASSWORD,
        },
        TLS
        | {"ssl.keystore.location": "client.p12", "ssl.keystore.password": PASSWORD},
    ]:
        assert load(config, "MUTUAL").ids() == [1]
    for config in [
        TLS,
        TLS
        | {"ssl.certificate.location": "broker.pem", "ssl.key.location": "broker.key"},
    ]:
        assert "TLS client authentication failed" in refusal(config, "MUTUAL")


def test_oidc(load, refusal, issuer, oidc):
    pipeline = load(
        oidc | bearer({"extensions": "logicalCluster=lkc-1,identityPoolId=pool-2"})
    )
    assert (pipeline.ids(), issuer.requests) == ([1], ["/token"])
    pipeline.sql(
        f"ALTER PIPELINE {pipeline.name} SET CREDENTIALS {literal({'sasl.oauthbearer.client.secret': SECRET})}"
    )
    assert issuer.url in str(
        pipeline.run().sql(f"SHOW CREATE PIPELINE {pipeline.name}")
    )
    assert "invalid_client" in refusal(
        oidc | bearer({"client.secret": SECRET + "-wrong"})
    )
    assert "--pipeline-sources" in refusal(
        oidc | bearer({"token.endpoint.url": f"{issuer.url}/unlisted"})
    )
    issuer.status = 307
    assert "redirects are not followed" in refusal(oidc)
    assert set(issuer.requests) == {"/token"}
    issuer.status, issuer.audience = 200, "another"
    assert "authentication failed" in refusal(oidc)
    issuer.reset()
    assert load(oidc).ids() == [1]


def test_tokens_are_renewed_before_they_expire(
    start, shape, kafka, topic, load, issuer, oidc
):
    stoa, issuer.lifetime = start(shape, kafka.allowed), 8
    del oidc["ssl.ca.location"]
    with load(oidc | {"security.protocol": "SASL_PLAINTEXT"}, stoa=stoa) as pipeline:
        for number in range(2, 14):
            time.sleep(1)
            kafka.produce(topic, lines([number]))
        eventually(pipeline.ids, list(range(1, 14)))
        assert "authentication" not in stoa.logs()
        issuer.status = 503
        pipeline.wait_for_error("HTTP status 503", "Running")
        issuer.status = 200
        kafka.produce(topic, ["14"])
        eventually(pipeline.ids, list(range(1, 15)))


def test_a_fixed_token(load, refusal, issuer):
    assert load(bearer({"token": issuer.token()})).ids() == [1]
    for token in (issuer.token(lifetime=-60), issuer.token()[:-8] + "A" * 8):
        assert "authentication failed" in refusal(bearer({"token": token}))


def test_a_token_file_is_read_again(stoa, kafka, topic, load, issuer):
    (stoa.files / "token").write_text(issuer.token(lifetime=6) + "\n")
    with load(bearer({"token.location": "token"})) as pipeline:
        pipeline.wait_for_error("authentication failed", "Running")
        (stoa.files / "token").unlink()
        pipeline.wait_for_error("could not read token file", "Running")
        (stoa.files / "token").write_text(issuer.token())
        kafka.produce(topic, ["2"])
        eventually(pipeline.ids, [1, 2])


@pytest.mark.parametrize("operation", ["READ", "DESCRIBE"])
def test_a_brief_refusal_by_an_acl(kafka, topic, load, operation):
    subject = ("TOPIC", topic, "LITERAL", f"User:{USER}", "*")

    def apply(change, rule):
        change([rule])[rule].result(30)

    apply(kafka.admin.create_acls, admin.AclBinding(*subject, "READ", "ALLOW"))
    with load(PLAIN) as pipeline:
        apply(kafka.admin.create_acls, admin.AclBinding(*subject, operation, "DENY"))
        rule = admin.AclBindingFilter(*subject, operation, "DENY")
        eventually(lambda: len(kafka.admin.describe_acls(rule).result(30)), 1)
        kafka.produce(topic, ["2"])
        pipeline.wait_for_error("authorization failed", "Running")
        eventually(lambda: pipeline.status("retries") > 6, timeout=30)
        apply(kafka.admin.delete_acls, rule)
        eventually(pipeline.ids, [1, 2])


def test_secrets_that_a_broker_quotes_are_removed(start):
    token = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.token.location": "token",
    }
    with ScriptedBroker() as broker:
        stoa = start(sources=broker.allowed)
        (stoa.files / "token").write_text(PASSWORD)
        for config, quoted in [
            (PLAIN, rf"{USER} \*\*\*"),
            (token | {"sasl.oauthbearer.extensions": "a=b"}, r"Bearer \*\*\*.*=b"),
        ]:
            with pytest.raises(pymysql.Error, match=quoted):
                Pipeline(
                    stoa, f"KAFKA '{broker.address}/t' CONFIG {literal(config)}"
                ).run()
    assert PASSWORD not in stoa.logs()


def test_an_unlisted_broker_is_never_contacted(start):
    with ScriptedBroker() as broker, ScriptedBroker() as unlisted:
        stoa = start(sources=broker.allowed)
        with pytest.raises(pymysql.Error, match="--pipeline-sources"):
            Pipeline(stoa, f"KAFKA '{broker.address},{unlisted.address}/t'")
        broker.advertised_port = unlisted.port
        with pytest.raises(
            pymysql.Error,
            match=f"advertises broker {unlisted.address}.*--pipeline-sources",
        ):
            Pipeline(stoa, f"KAFKA '{broker.address}/t'").run()
        assert unlisted.connections == 0


def test_a_wildcard_covers_advertised_brokers(start, tmp_path):
    hosts = tmp_path / "hosts"
    hosts.write_text(
        f"{HOST} localhost bootstrap.kafka.test b-7.eu.kafka.test notkafka.test\n"
    )
    mount = [
        "unshare",
        "--mount",
        "--propagation",
        "private",
        "sh",
        "-c",
        'mount --bind "$0" /etc/hosts && exec "$@"',
        str(hosts),
    ]
    if subprocess.run(
        ["env", *mount, "true"], capture_output=True, check=False
    ).returncode:
        pytest.skip("private host names need root and unshare(1)")
    with ScriptedBroker() as broker:
        stoa = start(sources=[f"kafka://*.kafka.test:{broker.port}"])
        stoa.nodes[0].command[:0] = mount
        stoa.nodes[0].restart()
        broker.logs[0].append([b"1"])
        broker.advertised_host = "b-7.eu.kafka.test"
        pipeline = Pipeline(stoa, f"KAFKA 'bootstrap.kafka.test:{broker.port}/t'").run()
        assert pipeline.ids() == [1]
        broker.advertised_host = "notkafka.test"
        assert "advertises broker notkafka.test" in pipeline.failure()


def test_refused_properties(refusal, oidc, tmp_path):
    for config, reason in [
        ({"plugin.library.paths": str(tmp_path / "absent")}, "not supported"),
        ({"isolation.level": "read_uncommitted"}, "not supported"),
        ({"schema.registry.username": USER}, "requires FORMAT AVRO"),
        ({"group.id": "g"}, "SET OFFSETS"),
        (
            {"security.protocol": "SSL", "ssl.ca.location": str(tmp_path / "ca.pem")},
            "--files",
        ),
        (
            {"security.protocol": "SASL_SSL", "sasl.mechanism": "GSSAPI"},
            "must be one of",
        ),
        ({"sasl.username": USER}, "requires 'security.protocol'"),
        ({"security.protocol": "none"}, "invalid value"),
        ({"operation.timeout.ms": "0"}, "must be between"),
        (PLAIN | {"sasl.oauthbearer.scope": "s"}, "requires 'sasl.mechanism'"),
        (bearer({}), "must be oidc unless"),
        (bearer({"method": "oidc"}), "required for OIDC"),
        (bearer({"config": "principal=a"}), "not supported"),
        (bearer({"token": f"Bearer {SECRET}"}), "not a bearer token"),
        (bearer({"token.location": str(tmp_path / "token")}), "--files"),
        (bearer({"token.location": "."}), "not a regular file"),
        (bearer({"token.location": "client.key"}), "does not contain a bearer token"),
        (oidc | bearer({"token": SECRET}), "cannot be combined"),
        (oidc | bearer({"extensions": "auth=x"}), "name=value"),
        (
            oidc
            | bearer(
                {
                    "token.endpoint.url": f"{oidc['sasl.oauthbearer.token.endpoint.url']}?{SECRET}"
                }
            ),
            "query string",
        ),
    ]:
        assert reason in refusal(config, "SASL_SSL")
