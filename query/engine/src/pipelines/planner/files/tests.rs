//! Polls of a real folder, for what a statement cannot arrange: limits in bytes, wrong clocks, and the rows of an earlier release.

use std::fs::{self, File};
use std::time::UNIX_EPOCH;

use stoa_ingest::SourceSpec;
use stoa_ingest::internal::Resume;
use stoa_ingest::source::{Source, SourceAccess};
use stoa_plan::pipeline::SourceKind;

use super::*;

struct Folder {
    path: tempfile::TempDir,
    source: FileSource,
    state: State,
    backlog: FileBacklog,
}

impl Folder {
    fn new(mode: Mode) -> Folder {
        let (path, (config, credentials)) = (tempfile::tempdir().unwrap(), Default::default());
        let spec = SourceSpec { kind: SourceKind::Fs, location: path.path().to_str().unwrap().into(), config, credentials };
        let Ok(Source::Files(source)) = Source::open(&spec, &SourceAccess::all()) else { panic!("not a folder") };
        Folder { path, source, state: State::default(), backlog: FileBacklog::new(mode) }
    }

    fn write(&self, name: &str, size: usize, modified: SystemTime) {
        let path = self.path.path().join(name);
        fs::write(&path, "\n".repeat(size)).unwrap();
        File::open(path).unwrap().set_modified(modified).unwrap();
    }

    /// Stores the findings of a poll, and returns its slices.
    fn plan(&mut self) -> Vec<Slice> {
        let (source, state, cancel) = (&self.source, &self.state, &Cancel::default());
        self.backlog.invalidate();
        self.backlog.poll(Context { source, state, cancel, framing: Framing::Lines, after: "", selection: 0 }).unwrap();
        let mut batch = Batch { slices: vec![], change: state.change() };
        self.backlog.plan(Limits { bytes: 100, readers: 1, slices: 10, offsets: 1 }, &mut batch).unwrap();
        self.state.apply(batch.change);
        batch.slices
    }
}

#[test]
fn batches_are_bounded_but_take_a_large_file() {
    for (sizes, count) in [([500, 1, 1], 1), ([50, 50, 1], 2), ([1, 500, 1], 1)] {
        let mut folder = Folder::new(Mode::Background);
        ["a", "b", "c"].into_iter().zip(sizes).for_each(|(name, size)| folder.write(name, size, UNIX_EPOCH));
        assert_eq!(folder.plan().len(), count);
    }
}

#[test]
fn files_settle_whatever_the_clock_of_their_writer() {
    let mut folder = Folder::new(Mode::Background);
    folder.write("a", 1, SystemTime::now() + Duration::from_hours(1));
    assert!(folder.plan().is_empty());
    folder.backlog.pending.values_mut().for_each(|pending| pending.settles_at = Instant::now());
    assert!(matches!(&folder.plan()[..], [Slice::File(slice)] if slice.is_complete));
    folder.write("a", 2, UNIX_EPOCH);
    assert!(!matches!(&folder.plan()[..], [Slice::File(slice)] if slice.is_complete));
}

#[test]
fn files_that_an_earlier_release_loaded_gain_identities() {
    let mut folder = Folder::new(Mode::Inspect);
    folder.write("a", 2, UNIX_EPOCH);
    folder.write("b.log", 3, UNIX_EPOCH);
    for found in folder.source.find("", &Cancel::default()).unwrap() {
        folder
            .state
            .files
            .insert(found.file.name.clone(), KnownFile { rows: 1, batch: 1, track: None, ..KnownFile::new(&found) });
    }
    for (from, to) in [("b.log", "b.log.1"), ("a", "c")] {
        fs::rename(folder.path.path().join(from), folder.path.path().join(to)).unwrap();
        assert!(folder.plan().is_empty());
    }
    folder.write("c", 7, UNIX_EPOCH);
    assert!(
        matches!(&folder.plan()[..], [Slice::File(slice)] if slice.bytes() == 5 && slice.start.resume == Resume::AfterLoaded)
    );
    assert_eq!(folder.state.totals.errors, 0);
}
