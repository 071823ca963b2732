//! The allow-list and the FS source. S3 is tested against a real store in `ci/pipelines`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use super::*;
use crate::{Error, Properties};

fn folder_with(names: &[&str]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for path in names.iter().map(|name| folder.path().join(name)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "1\n").unwrap();
    }
    folder
}

fn open(allowed: &Path, location: &str) -> Result<FileSource> {
    let (config, credentials) = (Properties::default(), Properties::default());
    let spec = SourceSpec { kind: SourceKind::Fs, location: location.into(), config, credentials };
    FileSource::folder(&spec, &SourceAccess::only([allowed.to_owned()].into(), Arc::default()))
}

fn names(allowed: &Path, location: &str) -> Result<String> {
    let files = open(allowed, location)?.list(&Cancel::default())?;
    Ok(files.iter().map(|listed| &listed.file.name[allowed.as_os_str().len() + 1..]).collect::<Vec<_>>().join(" "))
}

#[test]
fn entries_cover_whole_path_components() {
    let entries = ["kafka://Broker/events", "kafka://[::1]:1", "s3://bucket/open/", "https://registry/api"];
    let entries = entries.map(|entry| entry.parse::<AllowedSource>().unwrap());
    assert!(entries.iter().all(|entry| entry.to_string().parse::<AllowedSource>().as_ref() == Ok(entry)));
    let access = SourceAccess::only(Arc::default(), entries.into());
    access.check_broker("broker:9092", "events").unwrap();
    access.check_broker("[::1]:1", "any").unwrap();
    access.check_object("bucket", "open/a").unwrap();
    access.check_url("https://REGISTRY:443/api/v1").unwrap();
    for (broker, topic) in [("broker", "events2"), ("broker:9093", "events"), ("broker/,other", "events")] {
        assert!(access.check_broker(broker, topic).is_err(), "{broker}/{topic}");
    }
    for (bucket, key) in [("bucket", ""), ("bucket", "opened/a"), ("bucket2", "open/a")] {
        assert!(access.check_object(bucket, key).is_err(), "{bucket}/{key}");
    }
    for url in ["http://registry/api", "https://registry/api/../x", "https://registry/api/..%2Fx", "s3://bucket/open"] {
        assert!(access.check_url(url).is_err(), "{url}");
    }
    for entry in ["broker:9092", "s3://", "s3://bucket/*", "ftp://host", "https://user:password@host"] {
        assert!(entry.parse::<AllowedSource>().is_err(), "{entry}");
    }
}

#[test]
fn locations_select_finished_regular_files() {
    let folder = folder_with(&["a.csv", "b.csv.tmp", ".c", "_SUCCESS", "_temporary/a.csv", "d[1]/_k=1/e.csv", "d[1]/f[2].json"]);
    let root = folder.path();
    fs::write(root.join("empty.csv"), "").unwrap();
    fs::create_dir(root.join("lost+found")).unwrap();
    fs::write(root.join("lost+found/a.csv"), "1\n").unwrap();
    assert!(std::process::Command::new("mkfifo").arg(root.join("fifo.csv")).status().unwrap().success());
    for (link, target) in [("cycle", "."), ("dangling.csv", "nothing"), ("loop.csv", "loop.csv")] {
        symlink(target, root.join(link)).unwrap();
    }
    for (location, expected) in [
        (".", "a.csv d[1]/_k=1/e.csv d[1]/f[2].json"),
        ("*", "a.csv"),
        ("./a.csv", "a.csv"),
        ("**/*.csv", "a.csv d[1]/_k=1/e.csv"),
        ("d*/", "d[1]/_k=1/e.csv d[1]/f[2].json"),
        ("d[1]/f[2].json", "d[1]/f[2].json"),
        ("*.tmp", "b.csv.tmp"),
        (".*", ".c"),
        ("_temporary", "_temporary/a.csv"),
        ("*.parquet", ""),
    ] {
        assert_eq!(names(root, location).unwrap(), expected, "{location}");
    }
    assert!(matches!(names(root, "fifo.csv"), Err(Error::Invalid(_))));
    assert!(matches!(names(root, "missing/*"), Err(Error::Unavailable(_))));
}

#[test]
fn links_cannot_leave_the_allowed_folders() {
    let folder = folder_with(&["open/a.csv", "closed/a.csv"]);
    let (allowed, closed) = (folder.path().join("open"), folder.path().join("closed"));
    let source = open(&allowed, "*.csv").unwrap();
    let listed = source.list(&Cancel::default()).unwrap().remove(0);
    fs::remove_file(allowed.join("a.csv")).unwrap();
    symlink(closed.join("a.csv"), allowed.join("a.csv")).unwrap();
    symlink(&closed, allowed.join("link")).unwrap();
    assert!(matches!(source.read(&listed.file, &Cancel::default(), |_| Ok(())), Err(Error::Denied(_))));
    for location in ["*.csv", "link", "link/*", "*/a.csv", "../closed", closed.to_str().unwrap()] {
        assert!(matches!(names(&allowed, location), Err(Error::Denied(_))), "{location}");
    }
}

#[test]
fn a_change_replaces_the_result_of_the_reader() {
    let changes: [fn(&str); 4] = [
        |name| fs::write(name, "1\n2\n").unwrap(),
        |name| fs::write(name, "").unwrap(),
        |name| fs::remove_file(name).unwrap(),
        |name| fs::File::open(name).unwrap().set_modified(UNIX_EPOCH).unwrap(),
    ];
    for change in changes {
        for outcome in [Ok(()), Err(Error::Invalid("parse error".into()))] {
            let (folder, cancel) = (folder_with(&["a"]), Cancel::default());
            let source = open(folder.path(), "a").unwrap();
            let file = source.list(&cancel).unwrap().remove(0).file;
            let result = source.read(&file, &cancel, |input| {
                assert_eq!(input.read(0, 100).unwrap(), b"1\n");
                change(&file.name);
                outcome
            });
            assert!(matches!(result, Err(Error::Changed(_))), "{result:?}");
            assert!(matches!(source.read(&file, &cancel, |_| Ok(())), Err(Error::Changed(_))));
        }
    }
}
