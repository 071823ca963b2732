//! Encrypted archives and backups.

use std::fs;

use super::Site;
use crate::faults::flip_bit;

const SECRET: &str = "a-value-that-no-object-may-show";

fn use_key(site: &mut Site, key: Option<&str>) {
    site.variables.retain(|(name, _)| *name != "STOA_BACKUP_KEY_FILE");
    if let Some(key) = key {
        fs::write(site.path("key"), key).unwrap();
        site.variables.push(("STOA_BACKUP_KEY_FILE", site.path("key").display().to_string()));
    }
}

#[test]
fn objects_need_their_key_and_cannot_be_altered() {
    let (mut site, key) = (Site::new().with("STOA_PARTITIONS", "1"), "k".repeat(32));
    use_key(&mut site, Some(&key));
    let fill = format!(
        "CREATE TABLE t AS SELECT x, md5(x::TEXT) AS s FROM generate_series(1, 20000) g(x); INSERT INTO t VALUES (0, '{SECRET}')"
    );
    site.ok(
        "data",
        &format!("{fill}; OPTIMIZE TABLE t FULL; BACKUP DATABASE TO 'bucket'; ALTER DATABASE SET ARCHIVE TO 'bucket'"),
    );
    site.ok("data", &format!("INSERT INTO t VALUES (-1, '{SECRET}')"));
    for name in site.objects("") {
        let bytes = fs::read(site.path("bucket").join(&name)).unwrap();
        assert!(!bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes()), "{name}");
    }
    let query = format!("SELECT count(*), count(*) FILTER (WHERE s = '{SECRET}') FROM t");
    for (other, what) in [(None, "STOA_BACKUP_KEY_FILE"), (Some(&*"o".repeat(32)), "key"), (Some("short"), "fewer than 32 bytes")]
    {
        use_key(&mut site, other);
        site.fails("other", "RESTORE DATABASE FROM 'bucket' AT LATEST", what);
        site.fails("other", "RESTORE DATABASE FROM 'bucket'", what);
        site.fails("other", "DROP BACKUPS IN 'bucket' KEEP 1", what);
    }
    use_key(&mut site, Some(&format!("\u{feff}{key}\r\n")));
    assert_eq!(site.restored("LATEST", &query).unwrap(), "20002,2");
    assert_eq!(site.ok("other", &format!("RESTORE DATABASE FROM 'bucket'; {query}")), "20001,1");
    for part in ["/head/", "/base/", "/log/", "segments/"] {
        let path = site.path("bucket").join(site.objects(part).last().unwrap());
        let healthy = fs::read(&path).unwrap();
        flip_bit(&path, |length| length / 2);
        let error = site.restored("LATEST", &query).unwrap_err();
        assert!(error.contains("was altered"), "{part}: {error}");
        assert!(site.ok("other", "CHECK BACKUPS IN 'bucket'").contains("was altered"));
        fs::write(path, healthy).unwrap();
    }
}

#[test]
fn a_key_is_never_ignored_when_writing() {
    let mut site = Site::new();
    site.ok("data", "CREATE TABLE t AS SELECT 1 AS v; BACKUP DATABASE TO 'bucket'; ALTER DATABASE SET ARCHIVE TO 'bucket'");
    use_key(&mut site, Some(&"k".repeat(32)));
    site.fails("data", "BACKUP DATABASE TO 'bucket'", "not encrypted");
    site.fails("data", "CREATE MILESTONE 'm'", "not encrypted");
    site.fails("third", "ALTER DATABASE SET ARCHIVE TO 'bucket'", "not encrypted");
    assert_eq!(site.ok("other", "RESTORE DATABASE FROM 'bucket'; SELECT v FROM t"), "1");
}
