//! The Kafka and S3 offsets that release e199dac3 stored in a directory, a backup, and a cluster with three copies of everything.

use std::fs;

use stoa_testing::wait_until;

use super::{COORDINATOR, Fixture, Target};
use crate::s3::serve_objects;

/// A fixture, and the statement that points its S3 pipeline to a bucket with the loaded object and a new one.
fn with_bucket() -> (Fixture, String) {
    let endpoint = serve_objects(&[("/fixture/events/1.csv", "10\n11\n"), ("/fixture/events/2.csv", "12\n")]);
    let mut fixture = Fixture::unpack("e199dac3");
    fixture.sources += &format!(",{endpoint}");
    let config = format!(r#"CONFIG '{{"endpoint_url": "{endpoint}", "region": "test"}}'"#);
    let credentials = r#"CREDENTIALS '{"aws_access_key_id": "test", "aws_secret_access_key": "test"}'"#;
    (fixture, format!("ALTER PIPELINE from_s3 SET {config}, {credentials}"))
}

/// The offsets are as the release reported them, and only the new object is loaded.
fn check_offsets(fixture: &Fixture, target: Target<'_>, redirect: &str) {
    let read = |name: &str| fs::read_to_string(fixture.folder.path().join(name)).unwrap();
    fixture.wait_for(target, &read("offsets.sql"), &read("offsets.csv"));
    let load = format!("{redirect}; START PIPELINE from_s3 FOREGROUND; SELECT id FROM events ORDER BY id");
    assert_eq!(fixture.output(target, "csv", &load), "id\n1\n2\n3\n10\n11\n12\n");
    let states = "SELECT file_state AS s FROM information_schema.pipelines_files";
    assert_eq!(fixture.output(target, "csv", states), "s\nLoaded\nLoaded\n");
}

#[test]
fn a_directory_and_its_backup_keep_their_offsets() {
    let (fixture, redirect) = with_bucket();
    fixture.output(["--data", "restored"], "csv", "RESTORE DATABASE FROM 'remote-backup'");
    for name in ["remote", "restored"] {
        check_offsets(&fixture, ["--data", name], &redirect);
    }
}

#[test]
#[ignore = "full tier"]
fn a_cluster_with_three_copies_keeps_its_offsets() {
    let (mut fixture, redirect) = with_bucket();
    fixture.start_nodes("replicated", 3, 3);
    let count =
        |sql: &str, word: &str| String::from_utf8_lossy(&fixture.run(COORDINATOR, "csv", sql).stdout).matches(word).count();
    wait_until("all coordinators are online", || count("SHOW AGGREGATORS", ",online,") == 3);
    wait_until("each partition has two replicas", || count("SHOW PARTITIONS ON stoa", ",Slave,") == 6);
    check_offsets(&fixture, COORDINATOR, &redirect);
}
