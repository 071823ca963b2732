//! `stoa certificates`, and certificates that are renewed while nodes run.

use std::fs;
use std::io::Read;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use stoa_testing::wait_until;

use crate::binary::{fails, files, stoa};
use crate::nodes::{Cluster, text};

/// Makes certificates and returns the messages.
fn make(dir: &Path, more: &[&str]) -> String {
    let output = stoa(&["certificates", "--dir"]).arg(dir).args(more).output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

#[test]
fn an_authority_signs_and_renews_and_keeps_keys() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("certs");
    let reply = make(&dir, &["db1.example.com,10.0.0.5", "10.0.0.6"]);
    assert!(
        reply.contains("ca-key.pem") && reply.contains("for db1.example.com, 10.0.0.5 with a new key, valid for 365 days"),
        "{reply}"
    );
    let all = files(&dir, "pem");
    assert_eq!(all.len(), 8, "{all:?}");
    for file in &all {
        assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600, "{}", file.display());
    }
    let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
    let names = ["ca.pem", "ca-key.pem", "db1.example.com/key.pem", "db1.example.com/cert.pem"];
    let [ca, ca_key, key, cert] = names.map(read);
    assert_eq!(read("10.0.0.6/ca.pem"), ca);

    // Again: a new certificate of the same authority and the same key.
    let reply = make(&dir, &["db1.example.com,10.0.0.5", "--days", "30"]);
    assert!(reply.contains("with the existing key, valid for 30 days"), "{reply}");
    assert_eq!(names[..3].iter().map(|name| read(name)).collect::<Vec<_>>(), [&*ca, &*ca_key, &*key]);
    // These Base64 digits are bytes 15 to 20 of the certificate, which lie within its serial number.
    let serial = |pem: &str| pem.lines().nth(1).unwrap()[20..28].to_owned();
    assert_ne!(serial(&read(names[3])), serial(&cert));
    make(&dir, &["db1.example.com", "--new-keys"]);
    assert_eq!([read(names[0]), read(names[1])], [ca, ca_key]);
    assert_ne!(read(names[2]), key);

    for host in ["db1:7000", "../db2", "", "db1,", "[::1]"] {
        let output = stoa(&["certificates", "--dir"]).arg(&dir).arg(host).output().unwrap();
        fails(&output, "is neither a host name nor an IP address");
    }
    // An authority without its key cannot sign, and is not replaced.
    fs::remove_file(dir.join("ca-key.pem")).unwrap();
    let output = stoa(&["certificates", "--dir"]).arg(&dir).arg("db2").output().unwrap();
    fails(&output, "ca-key.pem");
    assert!(!dir.join("db2").exists() && dir.join("ca.pem").exists());
}

/// Waits until the log of every node has a message so often.
fn all_log(cluster: &Cluster, what: &str, times: usize) {
    for name in ["coordinator1", "leaf1", "leaf2"] {
        let log = cluster.path().join(name).with_extension("log");
        wait_until(&format!("{name} logs '{what}'"), || fs::read_to_string(&log).unwrap().matches(what).count() >= times);
    }
}

#[test]
fn certificates_are_renewed_without_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let started = stoa(&["cluster", "start", "--leaves", "2", "--threads", "1", "--tls", "--dir"]).arg(folder.path()).output();
    assert!(started.as_ref().unwrap().status.success(), "{}", text(&started.unwrap()));
    let cluster = Cluster::of(folder);
    let (tls, new) = (cluster.path().join("tls"), cluster.path().join("new"));
    let old_ca = fs::read_to_string(tls.join("ca.pem")).unwrap();
    make(&new, &["127.0.0.1,localhost"]);
    let new_ca = fs::read_to_string(new.join("ca.pem")).unwrap();
    let clients = cluster.path().join("clients.pem");
    let sql = |ca: &str, sql: &str| {
        fs::write(&clients, ca).unwrap();
        cluster.command(&["sql", "--format", "csv", "-c", sql]).env("STOA_TLS_CA", &clients).output().unwrap()
    };
    let ok = |ca: &str, statement: &str| {
        let output = sql(ca, statement);
        assert!(output.status.success(), "{statement}: {}", text(&output));
        text(&output)
    };
    ok(&old_ca, "CREATE TABLE t (k BIGINT, SHARD KEY (k)); INSERT INTO t VALUES (1), (2), (3)");

    // First all trust both authorities, then they show the new certificate: no time without a connection.
    let hangup = || cluster.signal_all(&[0, 1, 2], "HUP");
    fs::write(tls.join("ca.pem"), format!("{old_ca}{new_ca}")).unwrap();
    hangup();
    all_log(&cluster, "certificates reloaded", 1);
    assert_eq!(ok(&old_ca, "SELECT count(*) AS n FROM t"), "n\n3\n");
    for file in ["cert.pem", "key.pem"] {
        fs::copy(new.join("127.0.0.1").join(file), tls.join(file)).unwrap();
    }
    hangup();
    all_log(&cluster, "certificates reloaded", 2);
    assert!(text(&sql(&old_ca, "SELECT 1")).contains("TLS handshake with"));
    assert_eq!(ok(&new_ca, "SELECT count(*) AS n FROM t"), "n\n3\n");

    // What cannot be read changes nothing.
    fs::write(tls.join("cert.pem"), "no certificate").unwrap();
    hangup();
    all_log(&cluster, "the previous ones stay in use", 1);
    all_log(&cluster, "cert.pem: it contains no certificate", 1);
    assert_eq!(ok(&new_ca, "SELECT count(*) AS n FROM t"), "n\n3\n");
    fs::copy(new.join("127.0.0.1/cert.pem"), tls.join("cert.pem")).unwrap();

    // Nodes that connect again, to one that runs and has read them again, use them too.
    fs::write(tls.join("ca.pem"), &new_ca).unwrap();
    cluster.signal(1, "KILL");
    cluster.signal_all(&[0, 2], "HUP");
    cluster.start_again();
    let joined = "SELECT count(*) AS n FROM t AS x JOIN t AS y ON x.k = y.k + 1";
    assert_eq!(ok(&new_ca, joined), "n\n2\n");
}

#[test]
fn a_client_goes_on_when_a_handshake_breaks() {
    let folder = tempfile::tempdir().unwrap();
    let started = stoa(&["cluster", "start", "--leaves", "1", "--threads", "1", "--tls", "--dir"]).arg(folder.path()).output();
    assert!(started.as_ref().unwrap().status.success(), "{}", text(&started.unwrap()));
    let cluster = Cluster::of(folder);
    let ca = cluster.path().join("tls/ca.pem");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let dying = listener.local_addr().unwrap().to_string();
    // A reset at once, and an orderly end after the client has spoken.
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().flatten().enumerate() {
            if number % 2 == 1 {
                let _ = (&stream).read(&mut [0; 4096]);
            }
        }
    });
    for _ in 0..4 {
        let addresses = format!("{dying},{}", cluster.address(0));
        let output = cluster.command_at(&addresses, &["sql", "-c", "SELECT 1"]).env("STOA_TLS_CA", &ca).output().unwrap();
        assert!(output.status.success(), "{}", text(&output));
    }
    // Alone it is an error with the possible reason.
    let output = cluster.command_at(&dying, &["sql", "-c", "SELECT 1"]).env("STOA_TLS_CA", &ca).output().unwrap();
    fails(&output, &format!("TLS handshake with {dying} failed"));
}
