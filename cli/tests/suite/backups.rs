//! The backups in a place: listed, checked, chosen, dropped. In a data directory; clusters are in `backup.rs`.

use std::fs;
use std::path::{Path, PathBuf};

use stoa::engine::{Engine, Outcome, Setup};
use stoa_exec::{CancelToken, Settings};

use crate::backup_location::in_bucket;
use crate::binary::stoa;

/// A data directory with a place for its backups.
struct Fixture {
    engine: Engine,
    place: String,
    folder: tempfile::TempDir,
}

fn open(folder: &Path) -> Engine {
    let storage = stoa_columnstore::Options { default_partitions: 1, ..Default::default() };
    Engine::with_setup(folder, &Setup { memory_limit: 1 << 30, threads: 2, settings: Settings::default(), storage }).unwrap()
}

/// What statements give: a line a row, its values behind spaces; the words for people.
fn run(engine: &Engine, sql: &str) -> Result<String, String> {
    let mut reply = String::new();
    let ran = engine.run(sql, &CancelToken::default(), &mut |outcome| {
        match outcome {
            Outcome::Rows { batches, .. } | Outcome::More(batches) => {
                for batch in batches {
                    let value = |row| {
                        move |column: &arrow::array::ArrayRef| arrow::util::display::array_value_to_string(column, row).unwrap()
                    };
                    let lines =
                        (0..batch.num_rows()).map(|row| batch.columns().iter().map(value(row)).collect::<Vec<_>>().join("|"));
                    lines.for_each(|line| reply.push_str(&format!("{line}\n")));
                }
            }
            Outcome::Done(text) | Outcome::Plan(text) => reply.push_str(&text),
        }
        Ok(())
    });
    ran.map(|()| reply).map_err(|e| e.to_string())
}

impl Fixture {
    fn new() -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let (engine, place) = (open(&folder.path().join("data")), folder.path().join("place").display().to_string());
        let fixture = Fixture { engine, place, folder };
        fixture.ok("CREATE TABLE t (a BIGINT, b TEXT)");
        fixture
    }

    fn ok(&self, sql: &str) -> String {
        run(&self.engine, &sql.replace("PLACE", &self.place)).unwrap_or_else(|e| panic!("{sql}: {e}"))
    }

    fn fails(&self, sql: &str, reply: &[&str]) {
        let error = run(&self.engine, &sql.replace("PLACE", &self.place)).expect_err(sql);
        assert!(reply.iter().all(|reply| error.contains(reply)), "{sql}: {error}");
    }

    /// Adds a segment, and makes a backup that has it; its message, and its name.
    fn backup(&self, row: usize) -> (String, String) {
        let rows = (0..100).map(|i| format!("({row}, 'row {i}')")).collect::<Vec<_>>().join(", ");
        self.ok(&format!("INSERT INTO t VALUES {rows}; OPTIMIZE TABLE t FLUSH"));
        self.again()
    }

    fn again(&self) -> (String, String) {
        let reply = self.ok("BACKUP DATABASE WITH DIFFERENTIAL TO 'PLACE'");
        let name = reply.strip_prefix("backup ").and_then(|reply| reply.split(':').next()).unwrap().to_owned();
        (reply, name)
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(Path::new(&self.place).join(folder)).into_iter().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    /// The rows of a backup, restored to a directory of its own.
    fn restored(&self, from: &str) -> Result<String, String> {
        let folder = tempfile::tempdir_in(self.folder.path()).unwrap();
        let engine = open(&folder.path().join("data"));
        run(&engine, &format!("RESTORE DATABASE FROM {}", from.replace("PLACE", &self.place)))?;
        run(&engine, "SELECT a, count(*) FROM t GROUP BY a ORDER BY a")
    }
}

/// Changes bytes in the middle of a file; its length and its time stay, as when a disk fails, or only its length.
fn damage(file: &Path, keep_time: bool) {
    let time = fs::metadata(file).unwrap().modified().unwrap();
    let mut bytes = fs::read(file).unwrap();
    // As long as what may be between two blobs.
    let middle = bytes.len() / 3;
    bytes[middle..middle + 64].iter_mut().for_each(|byte| *byte ^= 0x55);
    fs::write(file, bytes).unwrap();
    let later = time + std::time::Duration::from_millis(3);
    fs::File::options().write(true).open(file).unwrap().set_modified(if keep_time { time } else { later }).unwrap();
}

#[test]
fn an_older_backup_can_be_chosen() {
    let mut fixture = Fixture::new();
    fixture.place = in_bucket(&fixture.folder).unwrap_or(fixture.place);
    let url = if fixture.place.starts_with("s3:") { "PLACE" } else { "file://PLACE" };
    let ((_, first), (_, second)) = (fixture.backup(1), fixture.backup(2));
    assert_eq!(fixture.restored("'PLACE'").unwrap(), "1|100\n2|100\n");
    assert_eq!(fixture.restored(&format!("'{first}' IN 'PLACE'")).unwrap(), "1|100\n");
    assert_eq!(fixture.restored(&format!("'{second}' IN '{url}'")).unwrap(), "1|100\n2|100\n");
    let missing = fixture.restored("'1-2' IN 'PLACE'").unwrap_err();
    assert!(missing.contains("backup '1-2' does not exist") && missing.contains("SHOW BACKUPS"), "{missing}");
    let listed = fixture.ok("SHOW BACKUPS IN 'PLACE'");
    let lines: Vec<Vec<&str>> = listed.lines().map(|line| line.split('|').collect()).collect();
    assert_eq!(lines.iter().map(|line| line[0]).collect::<Vec<_>>(), [second.as_str(), first.as_str()]);
    let bytes = |line: &[&str]| line[4].parse::<u64>().unwrap();
    assert!(lines.iter().all(|line| line[3] == "whole" && line[2].len() == 19), "{listed}");
    assert!(bytes(&lines[0]) > bytes(&lines[1]) && bytes(&lines[1]) > 0, "{listed}");
}

#[test]
fn damage_is_named_by_the_file_in_the_place() {
    let fixture = Fixture::new();
    let (_, name) = fixture.backup(1);
    let segment = fixture.files("segments").remove(0);
    let file = format!("segments/{}", segment.file_name().unwrap().to_str().unwrap());
    assert_eq!(fixture.ok("CHECK BACKUPS IN 'PLACE'"), format!("{name}||whole||\n"));
    let whole = fs::read(&segment).unwrap();
    damage(&segment, true);
    let error = fixture.restored("'PLACE'").unwrap_err();
    assert!(error.contains(&format!("backup location '{}': {file} is damaged", fixture.place)), "{error}");
    let checked = fixture.ok("CHECK BACKUPS IN 'PLACE'");
    assert!(checked.starts_with(&format!("{name}||damaged|{file}|")) && checked.contains("checksum"), "{checked}");
    let output = stoa(&["check", "--data", &fixture.place]).output().unwrap();
    let reply = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && reply.contains(&file), "{reply}");
    for (bytes, reply) in [(Some(&whole[..100]), "has 100 bytes"), (None, "is missing")] {
        match bytes {
            Some(bytes) => fs::write(&segment, bytes).unwrap(),
            None => fs::remove_file(&segment).unwrap(),
        }
        let error = fixture.restored("'PLACE'").unwrap_err();
        assert!(error.contains(&file), "{error}");
        assert!(fixture.ok(&format!("CHECK BACKUP '{name}' IN 'PLACE'")).contains(reply));
    }
    fs::write(&segment, whole).unwrap();
    fixture.restored("'PLACE'").unwrap();
    let manifest = Path::new(&fixture.place).join("backups").join(&name).join("manifest");
    fs::write(manifest, "x").unwrap();
    let (error, file) = (fixture.restored("'PLACE'").unwrap_err(), format!("backups/{name}/manifest"));
    assert!(error.contains(&format!("{file} is damaged")), "{error}");
    assert!(fixture.ok("CHECK BACKUPS IN 'PLACE'").starts_with(&format!("{name}||damaged|{file}|")));
}

#[test]
fn a_differential_backup_mends_the_place() {
    let fixture = Fixture::new();
    fixture.backup(1);
    let (reply, _) = fixture.backup(2);
    assert!(reply.contains(": 1 segment copied") && reply.ends_with("1 already there"), "{reply}");
    // A file that was written to shows that by itself.
    damage(&fixture.files("segments")[0], false);
    assert!(fixture.again().0.contains(": 1 segment copied"));
    fixture.restored("'PLACE'").unwrap();
    // One that a disk damaged does not: it is found by reading it.
    damage(&fixture.files("segments")[0], true);
    assert!(fixture.again().0.contains(": 0 segments copied"));
    assert!(fixture.ok("CHECK BACKUPS IN 'PLACE'").contains("damaged"));
    assert!(fixture.again().0.contains(": 1 segment copied"));
    assert!(!fixture.ok("CHECK BACKUPS IN 'PLACE'").contains("damaged"));
    assert_eq!(fixture.restored("'PLACE'").unwrap(), "1|100\n2|100\n");
}

#[test]
fn dropped_backups_take_only_their_own_segments() {
    let fixture = Fixture::new();
    let names: Vec<String> = (1..=3).map(|row| fixture.backup(row).1).collect();
    fixture.ok("DELETE FROM t WHERE a < 3; OPTIMIZE TABLE t FULL");
    let (_, last) = fixture.again();
    assert_eq!(fixture.files("segments").len(), 4);
    fixture.fails("DROP BACKUPS IN 'PLACE'", &["expected KEEP"]);
    fixture.fails("DROP BACKUPS IN 'PLACE' KEEP 0", &["use DROP BACKUP to drop one"]);
    fixture.fails("DROP BACKUP '1-2' IN 'PLACE'", &["backup 1-2 does not exist"]);
    // All are of today.
    assert!(fixture.ok("DROP BACKUPS IN 'PLACE' KEEP 1 DAY").starts_with("0 backups dropped, 0 segments"));
    assert!(fixture.ok(&format!("DROP BACKUP '{}' IN 'PLACE'", names[2])).starts_with("1 backup dropped, 1 segment"));
    assert_eq!(fixture.restored(&format!("'{}' IN 'PLACE'", names[1])).unwrap(), "1|100\n2|100\n");
    // One that was begun, by a cluster for example, may need segments that are there.
    let begun = Path::new(&fixture.place).join("backups/000000000000001-1");
    fs::create_dir(&begun).unwrap();
    fs::write(begun.join("begun"), "d").unwrap();
    let kept = fixture.ok("DROP BACKUPS IN 'PLACE' KEEP 2");
    assert!(kept.starts_with("1 backup dropped; all segments stay, as backup 000000000000001-1 is being made"), "{kept}");
    assert_eq!(fixture.files("segments").len(), 3);
    fixture.fails("DROP BACKUP '000000000000001-1' IN 'PLACE'", &["FORCE"]);
    // One that was cut off goes by itself.
    let long_ago = std::time::SystemTime::now() - std::time::Duration::from_secs(25 * 3600);
    fs::File::options().write(true).open(begun.join("begun")).unwrap().set_modified(long_ago).unwrap();
    assert!(fixture.ok("DROP BACKUPS IN 'PLACE' KEEP 1").starts_with("2 backups dropped, 2 segments"));
    assert_eq!((fixture.files("segments").len(), fixture.files("backups").len()), (1, 1));
    assert_eq!(fixture.restored(&format!("'{last}' IN 'PLACE'")).unwrap(), "3|100\n");
    assert!(!fixture.ok("CHECK BACKUPS IN 'PLACE'").contains("damaged"));
    assert!(fixture.again().0.contains(": 0 segments copied"));
}

#[test]
fn what_keeps_nothing_is_no_place() {
    let fixture = Fixture::new();
    for place in ["memory:///x", "gs://bucket/x", "s3:/bucket"] {
        fixture.fails(&format!("BACKUP DATABASE TO '{place}'"), &[&format!("backup location '{place}': ")]);
    }
}
