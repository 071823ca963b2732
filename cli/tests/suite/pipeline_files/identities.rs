//! Files that are renamed, appended to, rotated and replaced between runs.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use super::{START, error, load};
use crate::place::Place;

/// A pipeline of integers, and its folder.
struct Inbox {
    place: Place,
    folder: PathBuf,
}

impl Inbox {
    fn new(pattern: &str, clauses: &str) -> Inbox {
        let place = Place::new();
        let folder = place.folder.path().join("in");
        fs::create_dir_all(folder.join("done")).unwrap();
        place.csv(&format!("CREATE TABLE t (id INT); CREATE PIPELINE p AS LOAD DATA FS 'in/{pattern}' {clauses} INTO TABLE t"));
        Inbox { place, folder }
    }

    fn append(&self, name: &str, text: &str) -> File {
        let mut file = File::options().append(true).create(true).open(self.folder.join(name)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    fn deliver(&self, name: &str, text: &str) {
        self.append("draft.tmp", text);
        self.rename("draft.tmp", name);
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.folder.join(from), self.folder.join(to)).unwrap();
    }

    fn copy_and_truncate(&self, from: &str, to: &str) {
        fs::copy(self.folder.join(from), self.folder.join(to)).unwrap();
        File::create(self.folder.join(from)).unwrap();
    }

    fn gzip(&self, arguments: &[&str]) {
        assert!(Command::new("gzip").args(arguments).current_dir(&self.folder).status().unwrap().success());
    }

    /// Runs the pipeline, and returns all rows.
    fn load(&self) -> String {
        Vec::from_iter(load(&self.place).lines().skip(1)).join(" ")
    }

    fn errors(&self) -> Vec<String> {
        let errors = self.place.csv("SELECT error_message FROM information_schema.pipelines_errors");
        errors.lines().skip(1).map(str::to_owned).collect()
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_partial_record_waits_for_its_writer() {
    let inbox = Inbox::new("", "");
    let mut file = inbox.append("a", "id\n1\n12");
    assert_eq!(inbox.load(), "1");
    file.write_all(b"345").unwrap();
    drop(file);
    assert_eq!(inbox.load(), "1 12345");
    inbox.append("a", "\n2\n3");
    assert_eq!(inbox.load(), "1 2 12345");
    inbox.append("a", "4\n");
    assert_eq!(inbox.load(), "1 2 34 12345");
}

#[test]
fn a_rotated_log_is_followed_even_to_a_name_that_is_not_selected() {
    for pattern in ["", "*.log", "app.log"] {
        for rotate in [Inbox::rename, Inbox::copy_and_truncate] {
            let inbox = Inbox::new(pattern, "");
            inbox.append("app.log", "1\n");
            assert_eq!(inbox.load(), "1");
            inbox.append("app.log", "2\n");
            rotate(&inbox, "app.log", "app.log.1");
            inbox.append("app.log", "3\n");
            assert_eq!(inbox.load(), "1 2 3", "{pattern}");
            inbox.append("app.log.1", "4\n");
            inbox.rename("app.log.1", "app.log.2");
            rotate(&inbox, "app.log", "app.log.1");
            inbox.append("app.log", "5\n");
            assert_eq!((inbox.load().as_str(), inbox.errors()), ("1 2 3 4 5", vec![]), "{pattern}");
            for (name, next) in [("app.log.3", "6\n"), ("app.log.4", "7\n")] {
                rotate(&inbox, "app.log", name);
                inbox.append("app.log", next);
            }
            assert_eq!(inbox.load(), "1 2 3 4 5 6 7", "{pattern}");
        }
    }
}

#[test]
fn unselected_files_of_other_logs_are_not_followed() {
    for (pattern, rotated, other) in [("web-1.log", "web-1.log.1", "web-2.log.1"), ("*.log", "web-1.done", "web-2.done")] {
        let inbox = Inbox::new(pattern, "");
        inbox.append("web-1.log", "1\n");
        inbox.load();
        inbox.rename("web-1.log", rotated);
        inbox.append(other, "9\n");
        inbox.append("web-1.log", "2\n");
        assert_eq!(inbox.load(), "1 2", "{pattern}");
    }
}

#[test]
fn a_file_that_is_renamed_and_compressed_is_known() {
    let inbox = Inbox::new("", "");
    inbox.deliver("a.csv", "1\n");
    inbox.load();
    inbox.rename("a.csv", "done/0104.csv");
    inbox.gzip(&["done/0104.csv"]);
    inbox.deliver("a.csv", "2\n");
    assert_eq!((inbox.load().as_str(), inbox.errors()), ("1 2", vec![]));
}

#[test]
fn a_compressed_copy_of_a_followed_file_is_no_generation() {
    let inbox = Inbox::new("*.log", "");
    inbox.deliver("app.log", "1\n");
    inbox.load();
    inbox.rename("app.log", "app.log.1");
    inbox.gzip(&["-k", "app.log.1"]);
    assert_eq!(inbox.load(), "1");
}

#[test]
fn a_file_that_has_grown_is_shown_as_unloaded() {
    let inbox = Inbox::new("", "");
    inbox.append("a", "1\n");
    inbox.load();
    inbox.append("a", "2\n");
    let query = "TEST PIPELINE p; SELECT file_state FROM information_schema.pipelines_files";
    assert!(inbox.place.csv(query).ends_with("\nUnloaded\n"));
}

#[test]
#[cfg(target_os = "linux")]
fn neither_half_of_a_line_that_a_truncation_cuts_is_loaded() {
    let inbox = Inbox::new("", "SKIP ALL ERRORS");
    let mut log = inbox.append("app.log", "1\n12");
    assert_eq!(inbox.load(), "1");
    inbox.copy_and_truncate("app.log", "app.log.1");
    log.write_all(b"345\n2\n").unwrap();
    assert_eq!((inbox.load().as_str(), inbox.errors().len()), ("1 2", 1));
}

#[test]
fn moved_files_are_known_but_equal_deliveries_are_not() {
    let inbox = Inbox::new("", "");
    inbox.deliver("a", "1\n");
    inbox.deliver("b", "1\n");
    assert_eq!(inbox.load(), "1 1");
    inbox.rename("a", "done/other");
    inbox.place.csv("ALTER PIPELINE p DROP ORPHAN FILES");
    fs::remove_file(inbox.folder.join("b")).unwrap();
    inbox.deliver("c", "1\n");
    std::os::unix::fs::symlink("c", inbox.folder.join("latest")).unwrap();
    assert_eq!((inbox.load().as_str(), inbox.errors()), ("1 1 1", vec![]));
}

#[test]
fn replaced_files_follow_their_policy() {
    for (policy, rows, errors) in [("ignore", "1", 3), ("load", "1 2 2 3", 0)] {
        let inbox = Inbox::new("", &format!(r#"CONFIG '{{"replaced_files": "{policy}"}}'"#));
        for text in ["1\n", "2\n", "2\n", "3\n"] {
            inbox.deliver("export", text);
            inbox.load();
        }
        assert_eq!((inbox.load().as_str(), inbox.errors().len()), (rows, errors));
    }
    let inbox = Inbox::new("", r#"CONFIG '{"replaced_files": "stop"}'"#);
    inbox.deliver("export", "1\n");
    inbox.load();
    for (text, remedy, rows) in [("2\n", "SKIP", "1"), ("3\n", "DROP", "1 3")] {
        inbox.deliver("export", text);
        assert!(error(&inbox.place, START).contains("changed after it was processed"));
        inbox.place.csv(&format!("ALTER PIPELINE p {remedy} FILE 'export'"));
        assert_eq!(inbox.load(), rows);
    }
}

#[test]
fn an_edit_in_the_middle_is_not_an_append() {
    let (inbox, filler) = (Inbox::new("", ""), "0\n".repeat(5000));
    for (middle, end) in [(1, ""), (2, "3\n")] {
        fs::write(inbox.folder.join("a"), format!("{filler}{middle}\n{filler}{end}")).unwrap();
        assert!(inbox.load().ends_with("0 1"));
    }
    assert_eq!(inbox.errors().len(), 1);
}

#[test]
fn skip_file_passes_over_the_present_bytes() {
    let inbox = Inbox::new("", "");
    inbox.deliver("a", "1\nx\n");
    inbox.deliver("b", "2\n");
    assert!(error(&inbox.place, START).contains("line 2"));
    assert!(error(&inbox.place, "ALTER PIPELINE p SKIP FILE 'c'").contains("has no file"));
    inbox.place.csv("ALTER PIPELINE p SKIP FILE 'a'");
    inbox.append("a", "3\n");
    assert_eq!(inbox.load(), "2 3");
}

#[test]
fn braces_that_match_nothing_are_refused() {
    let create = "CREATE PIPELINE q AS LOAD DATA FS 'in/{a,b}/*' INTO TABLE t";
    assert!(error(&Inbox::new("", "").place, create).contains("braces"));
}

#[test]
#[cfg(target_os = "linux")]
fn an_upload_may_begin_again_or_fill_its_file_in_any_order() {
    use std::os::unix::fs::FileExt;

    let inbox = Inbox::new("", "");
    let (_interrupted, parallel) = (inbox.append("a", "1\n2"), File::create(inbox.folder.join("b")).unwrap());
    parallel.write_all_at(b"5\n", 1 << 16).unwrap();
    assert_eq!(inbox.load(), "1");
    fs::remove_file(inbox.folder.join("a")).unwrap();
    inbox.load();
    inbox.deliver("a", "1\n23\n");
    parallel.write_all_at("0\n".repeat(1 << 15).as_bytes(), 0).unwrap();
    drop(parallel);
    assert!(inbox.load().ends_with(" 0 1 5 23"));
}

#[test]
fn backups_and_swapped_contents_are_not_rotations() {
    let inbox = Inbox::new("*.csv", r#"CONFIG '{"replaced_files": "load"}'"#);
    for (a, b) in [("1\n", "2\n"), ("2\n", "1\n")] {
        fs::write(inbox.folder.join("a.csv"), a).unwrap();
        fs::write(inbox.folder.join("b.csv"), b).unwrap();
        inbox.load();
    }
    inbox.deliver("a.csv.20270103", "2\n");
    inbox.deliver("a.csv", "2\n3\n");
    assert_eq!(inbox.load(), "1 1 2 2 3");
}

#[test]
fn a_truncated_file_needs_a_header_that_reordered_its_columns() {
    for (header, rest, is_loaded) in [("n,id", "20,2\n", false), ("n,id", "n,id\n20,2\n", true), ("id,n", "2,20\n", true)] {
        let inbox = Inbox::new("", "");
        inbox.place.csv("ALTER TABLE t ADD COLUMN n INT; CREATE OR REPLACE PIPELINE p AS LOAD DATA FS 'in' INTO TABLE t");
        inbox.append("a.csv", &format!("{header}\n1,1\n"));
        inbox.load();
        inbox.copy_and_truncate("a.csv", "a.csv.1");
        inbox.load();
        inbox.append("a.csv", rest);
        if is_loaded {
            assert_eq!(inbox.load(), "1,1 2,20");
        } else {
            assert!(error(&inbox.place, START).contains("lost a header"));
        }
    }
}
