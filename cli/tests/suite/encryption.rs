//! TLS between all nodes and clients, and what happens where one side lacks it.

use std::fs;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::binary::stoa;
use crate::nodes::{Cluster, text};
use crate::operations::{page, pages, value};

fn sql(cluster: &Cluster, ca: Option<&PathBuf>) -> Output {
    let mut command = cluster.command(&["sql", "--format", "csv", "-c", "SELECT count(*) AS n FROM t"]);
    if let Some(ca) = ca {
        command.env("STOA_TLS_CA", ca);
    }
    command.output().unwrap()
}

#[test]
fn all_connections_are_encrypted() {
    let folder = tempfile::tempdir().unwrap();
    let start = ["cluster", "start", "--coordinators", "2", "--leaves", "2", "--threads", "1", "--tls", "--dir"];
    let output = stoa(&start).arg(folder.path()).env("STOA_METRICS", "127.0.0.1:0").output().unwrap();
    assert!(output.status.success() && text(&output).contains("export STOA_TLS_CA="), "{}", text(&output));
    let cluster = Cluster::of(folder);
    let ca = cluster.path().join("tls/ca.pem");
    let work = "CREATE TABLE t (k BIGINT, SHARD KEY (k)); INSERT INTO t VALUES (1), (2), (3); \
                SELECT count(*) FROM t AS x JOIN t AS y ON x.k = y.k + 1";
    let follower = cluster.command_at(&cluster.address(1), &["sql", "-c", work]).env("STOA_TLS_CA", &ca).output().unwrap();
    assert!(follower.status.success(), "{}", text(&follower));
    assert_eq!(text(&sql(&cluster, Some(&ca))), "n\n3\n");

    // Results of many TLS records, on channels.
    let large = "CREATE TABLE u AS SELECT i FROM generate_series(1, 20000) g(i); SELECT md5(CAST(i AS TEXT)) FROM u";
    let rows = cluster.command(&["sql", "--format", "csv", "-c", large]).env("STOA_TLS_CA", &ca).output().unwrap();
    assert_eq!(text(&rows).lines().filter(|line| line.len() == 32).count(), 20_000);

    let metrics = page(&pages(&cluster, "leaf1"), "GET /metrics").1;
    assert!(value(&metrics, "stoa_channels") > 0.0, "{metrics}");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
    assert!(value(&metrics, "stoa_certificate_expiry_timestamp_seconds") > now, "{metrics}");

    // A user logs in over TLS without the secret.
    let user = |password: &str| {
        let mut command = cluster.command(&["sql", "--user", "ada", "--format", "csv", "-c", "SELECT count(*) AS n FROM t"]);
        text(&command.env("STOA_TLS_CA", &ca).env("STOA_PASSWORD", password).env_remove("STOA_SECRET").output().unwrap())
    };
    assert!(user("").contains("connect with the cluster secret"), "{}", user(""));
    let make = ["sql", "-c", "CREATE USER ada IDENTIFIED BY 'of ada'"];
    assert!(cluster.command(&make).env("STOA_TLS_CA", &ca).output().unwrap().status.success());
    assert_eq!(user("of ada"), "n\n3\n");
    assert!(user("of eve").contains("password authentication failed"), "{}", user("of eve"));

    // Without TLS, and with another authority: an error with the way out.
    let plain = sql(&cluster, None);
    assert!(!plain.status.success() && text(&plain).contains("--tls-ca"), "{}", text(&plain));
    let other = tempfile::tempdir().unwrap();
    let another = stoa(&[&start[..], &[other.path().to_str().unwrap()]].concat()).output().unwrap();
    assert!(another.status.success(), "{}", text(&another));
    let another = Cluster::of(other);
    let refused = sql(&cluster, Some(&another.path().join("tls/ca.pem")));
    assert!(!refused.status.success() && text(&refused).contains("TLS handshake with"), "{}", text(&refused));
    let key = cluster.path().join("tls/key.pem");
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&key).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    drop(another);

    // TLS towards a node that does not use it.
    let unencrypted = Cluster::start(1);
    let eager = sql(&unencrypted, Some(&ca));
    assert!(!eager.status.success() && text(&eager).contains("check that the node uses TLS"), "{}", text(&eager));

    // Half of it, or files that are none.
    let data = cluster.path().join("data");
    let half = stoa(&["leaf", "--tls-cert", "cert.pem", "--data"]).arg(&data).output().unwrap();
    assert!(text(&half).contains("--tls-key"), "{}", text(&half));
    let swapped = stoa(&["leaf", "--data"]).arg(&data).arg("--tls-cert").arg(&key).arg("--tls-key").arg(&ca).output().unwrap();
    assert!(!swapped.status.success() && text(&swapped).contains("key.pem: it contains no certificate"), "{}", text(&swapped));
}

#[test]
fn a_port_that_others_reach_needs_tls_and_a_secret() {
    let folder = tempfile::tempdir().unwrap();
    let refused = |extra: &[&str]| {
        let data = folder.path().join("leaf");
        let output = stoa(&["leaf", "--listen", "0.0.0.0:0", "--data"]).arg(data).args(extra).env_remove("STOA_SECRET").output();
        let output = output.unwrap();
        assert!(!output.status.success());
        text(&output)
    };
    assert!(refused(&[]).contains("without a cluster secret and TLS"));
    assert!(refused(&["--secret", "s"]).contains("without TLS"));
}

#[test]
fn a_certificate_that_has_ended_is_an_error_of_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    (params.not_before, params.not_after) = (rcgen::date_time_ymd(2019, 1, 1), rcgen::date_time_ymd(2020, 1, 1));
    let [cert, key_file] = ["cert.pem", "key.pem"].map(|name| folder.path().join(name));
    fs::write(&cert, params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(&key_file, key.serialize_pem()).unwrap();
    let mut command = stoa(&["leaf", "--listen", "127.0.0.1:0", "--data"]);
    command.arg(folder.path().join("data")).arg("--tls-cert").arg(&cert).arg("--tls-key").arg(&key_file);
    let mut node = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    std::io::BufRead::read_line(&mut std::io::BufReader::new(node.stdout.take().unwrap()), &mut String::new()).unwrap();
    node.kill().unwrap();
    let reply = text(&node.wait_with_output().unwrap());
    assert!(reply.contains("ERROR the certificate of this node has expired"), "{reply}");
}
