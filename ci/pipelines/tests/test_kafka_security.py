"""TLS, SASL and the allow-lists of Kafka pipelines, against the scripted broker."""

import ssl
import subprocess
import uuid

import pymysql
import pytest
from loading import Pipeline, literal, serving
from scripted import PASSWORD, USER, ScriptedBroker


@pytest.fixture(scope="module")
def broker():
    with ScriptedBroker() as server:
        yield server


@pytest.fixture(scope="module")
def stoa(broker, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("security"), broker.allowed) as server:
        for name, subject in [("broker", "IP:127.0.0.1"), ("client", "DNS:client.invalid")]:
            command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -addext subjectAltName={subject}"
            subprocess.run([*command.split(), "-keyout", f"{name}.key", "-out", f"{name}.pem"], cwd=server.files, check=True, capture_output=True)
        yield server
    assert PASSWORD not in server.logs()


@pytest.fixture
def load(stoa, broker):
    broker.reset()
    broker.logs[0].append([b"1"])

    def load(config, credentials=None):
        return Pipeline(stoa, f"KAFKA '{broker.address}/{uuid.uuid4()}' CONFIG {literal(config)} CREDENTIALS {literal(credentials or {})}").run()

    return load


def tls(stoa, name):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(stoa.files / f"{name}.pem", stoa.files / f"{name}.key")
    return context


@pytest.mark.parametrize(("mechanism", "protocol"), [("PLAIN", "SASL_SSL"), ("SCRAM-SHA-256", "SASL_PLAINTEXT"), ("SCRAM-SHA-512", "sasl_ssl")])
def test_sasl(stoa, broker, load, mechanism, protocol):
    broker.mechanism = mechanism
    config = {"security.protocol": protocol, "sasl.mechanism": mechanism, "sasl.username": USER}
    if protocol != "SASL_PLAINTEXT":
        broker.tls, config["ssl.ca.location"] = tls(stoa, "broker"), "broker.pem"
    pipeline = load(config, {"sasl.password": PASSWORD})
    assert pipeline.ids() == [1]
    with pytest.raises(pymysql.Error, match="authentication failed") as refusal:
        load(config, {"sasl.password": PASSWORD + "-wrong"})
    assert PASSWORD not in str([refusal.value, stoa.sql(f"SHOW CREATE PIPELINE {pipeline.name}"), pipeline.view("pipelines", "*")])


@pytest.mark.parametrize("served", ["broker", "client"], ids=["unknown issuer", "wrong host"])
def test_the_certificate_of_the_broker_is_verified(stoa, broker, load, served):
    broker.tls = tls(stoa, served)
    with pytest.raises(pymysql.Error, match="certificate is not trusted"):
        load({"security.protocol": "SSL", "ssl.ca.location": "client.pem"})


def test_a_client_certificate(stoa, broker, load):
    broker.tls = tls(stoa, "broker")
    broker.tls.verify_mode = ssl.CERT_REQUIRED
    broker.tls.load_verify_locations(stoa.files / "client.pem")
    config = {"security.protocol": "SSL", "ssl.ca.pem": (stoa.files / "broker.pem").read_text(), "ssl.certificate.location": "client.pem"}
    assert load(config, {"ssl.key.pem": (stoa.files / "client.key").read_text()}).ids() == [1]


def test_an_unlisted_broker_is_never_contacted(stoa, broker, load):
    with ScriptedBroker() as unlisted:
        with pytest.raises(pymysql.Error, match="--pipeline-sources"):
            Pipeline(stoa, f"KAFKA '{broker.address},{unlisted.address}/t'")
        broker.advertised_port = unlisted.port
        with pytest.raises(pymysql.Error, match=f"advertises broker {unlisted.address}.*--pipeline-sources"):
            load({})
        assert unlisted.connections == 0


def test_refused_properties(load, tmp_path):
    for config, reason in [
        ({"plugin.library.paths": str(tmp_path / "absent")}, "not supported"),
        ({"isolation.level": "read_uncommitted"}, "not supported"),
        ({"schema.registry.username": USER}, "requires FORMAT AVRO"),
        ({"group.id": "g"}, "SET OFFSETS"),
        ({"security.protocol": "SSL", "ssl.ca.location": str(tmp_path / "ca.pem")}, "--files"),
        ({"security.protocol": "SASL_SSL", "sasl.mechanism": "GSSAPI"}, "must be one of"),
        ({"sasl.username": USER}, "requires 'security.protocol'"),
        ({"security.protocol": "none"}, "invalid value"),
        ({"operation.timeout.ms": "0"}, "must be between"),
    ]:
        with pytest.raises(pymysql.Error, match=reason):
            load(config)
