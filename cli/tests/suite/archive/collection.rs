//! Retention, garbage collection and checks.

use std::fs;

use stoa_testing::{satisfies, wait_until};

use super::{Site, now_and};
use crate::faults::flip_bit;

const SUM: &str = "SELECT sum(v) FROM t";

fn filled() -> Site {
    let site = Site::new().with("STOA_PARTITIONS", "1");
    site.ok("data", "CREATE TABLE t (v INT); INSERT INTO t SELECT 1 FROM generate_series(1, 100); OPTIMIZE TABLE t FLUSH");
    site
}

fn rewrite(site: &Site, value: u32) {
    site.ok("data", &format!("UPDATE t SET v = {value}; OPTIMIZE TABLE t FULL; CREATE MILESTONE 'x'; DROP MILESTONE 'x'"));
}

#[test]
fn old_times_expire_and_milestones_and_backups_stay() {
    let site = filled();
    let _server = site.serve("data", &[]);
    site.ok("data", "BACKUP DATABASE TO 'bucket'; ALTER DATABASE SET ARCHIVE TO 'bucket' KEEP 1 SECOND");
    rewrite(&site, 2);
    site.ok("data", "CREATE MILESTONE 'two'");
    let kept = site.objects("segments/");
    rewrite(&site, 3);
    let (third, expiring) = (now_and(0), site.objects("segments/").into_iter().find(|name| !kept.contains(name)).unwrap());
    wait_until("the third state expires", || {
        rewrite(&site, 4);
        satisfies(site.objects("segments/"), |segments| !segments.contains(&expiring))
    });
    assert!(site.restored(&format!("TIME '{third}'"), SUM).unwrap_err().contains("window"));
    assert_eq!([site.restored("MILESTONE 'two'", SUM), site.restored("LATEST", SUM)], [Ok("200".into()), Ok("400".into())]);
    assert_eq!(site.ok("other", &format!("RESTORE DATABASE FROM 'bucket'; {SUM}")), "100");
    assert_eq!(site.ok("data", "CHECK BACKUPS IN 'bucket'").matches(",whole,").count(), 2);

    let name = site.ok("data", "SHOW ARCHIVE").split(',').nth(2).unwrap().to_owned();
    site.fails("data", &format!("DROP ARCHIVE '{name}' IN 'bucket' FORCE"), "in use");
    site.fails("other", &format!("DROP ARCHIVE '{name}' IN 'bucket'"), "was not turned off");
    site.ok("data", &format!("ALTER DATABASE SET ARCHIVE OFF; DROP ARCHIVE '{name}' IN 'bucket'"));
    assert_eq!((site.objects("segments/").len(), site.objects(&name)), (1, vec![]));
}

#[test]
fn a_damaged_object_is_reported_and_an_unreadable_root_stops_all_deletion() {
    let site = filled();
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'; INSERT INTO t VALUES (1); CREATE MILESTONE 'm'");
    fs::write(site.path("bucket/segments/9-0000000000000000-1.segment"), "x").unwrap();
    for (part, is_root) in [("/head/", true), ("/base/", true), ("pins/", true), ("/log/", false), ("segments/", false)] {
        let path = site.path("bucket").join(&site.objects(part)[0]);
        let (all, healthy) = (site.objects(""), fs::read(&path).unwrap());
        flip_bit(&path, |length| length / 2);
        let found = site.ok("other", "CHECK BACKUPS IN 'bucket'");
        assert!(found.contains(",damaged,") && found.contains(path.file_name().unwrap().to_str().unwrap()), "{part}: {found}");
        if is_root {
            site.fails("other", "DROP BACKUPS IN 'bucket' KEEP 1", "damaged");
            assert_eq!(site.objects(""), all);
        } else {
            assert!(site.restored("LATEST", SUM).unwrap_err().contains("damaged"));
        }
        fs::write(path, healthy).unwrap();
    }
    site.ok("other", "DROP BACKUPS IN 'bucket' KEEP 1");
    assert_eq!((site.objects("segments/").len(), site.restored("LATEST", SUM)), (1, Ok("101".into())));
}

#[test]
fn damage_and_interrupted_collections_do_not_block_the_rest() {
    let site = filled();
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'; CREATE MILESTONE 'm'; INSERT INTO t VALUES (1)");
    flip_bit(&site.path("bucket").join(&site.objects("segments/")[0]), |length| length / 2);
    assert!(site.ok("data", "CHECK BACKUPS IN 'bucket'").contains(",damaged,"));
    assert!(site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'; CHECK BACKUPS IN 'bucket'").contains(",whole,"));

    fs::write(site.path("bucket").join(site.objects("/head/").last().unwrap()), "x").unwrap();
    crate::place::write(&site.path("bucket"), "removing/1", "");
    assert_eq!(site.restored("MILESTONE 'm'", SUM).unwrap(), "100");
    assert!(site.restored("LATEST", SUM).unwrap_err().contains("use FROM '"));
    assert!(site.ok("other", "SHOW ARCHIVE IN 'bucket'").contains(",damaged,window,"));
    fs::remove_dir_all(site.path("bucket/removing")).unwrap();
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'");
    assert_eq!(site.restored("LATEST", SUM).unwrap(), "101");
}

#[test]
fn an_archive_does_not_wait_for_a_dead_collection_of_other_segments() {
    let site = filled();
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'; ALTER DATABASE SET ARCHIVE OFF");
    let doomed = zstd::encode_all(&br#"["9-0000000000000000-1.segment"]"#[..], 0).unwrap();
    fs::create_dir_all(site.path("bucket/removing")).and_then(|()| fs::write(site.path("bucket/removing/1"), doomed)).unwrap();
    let began = std::time::Instant::now();
    site.ok("data", "ALTER DATABASE SET ARCHIVE TO 'bucket'; INSERT INTO t VALUES (1); CREATE MILESTONE 'm'");
    assert!(began.elapsed().as_secs() < 300, "the lock of a collection lasts 600 seconds");
    assert_eq!(site.restored("MILESTONE 'm'", SUM).unwrap(), "101");
}
