//! Torn writes, damage and failed writes of log files.

use super::*;
use crate::disk::LocalDisk;

fn write(records: &[(u64, u64, &[u8])]) -> (tempfile::TempDir, Vec<u8>) {
    let folder = tempfile::tempdir().expect("folder");
    let log = LogWriter::create(&LocalDisk, folder.path(), 1, false).expect("created");
    for (lsn, synced, body) in records {
        log.append(*lsn, 1, *synced, body).expect("appended");
    }
    let bytes = std::fs::read(file_path(folder.path(), 1)).expect("read");
    assert_eq!(bytes.len() as u64, log.length());
    (folder, bytes)
}

fn read(bytes: &[u8]) -> Result<(Vec<u64>, ReadResult)> {
    let mut lsns = Vec::new();
    let read = read_file(Path::new("x.log"), bytes, 5, &mut |record| {
        lsns.push(record.lsn);
        Ok(())
    })?;
    Ok((lsns, read))
}

#[test]
fn a_torn_tail_is_cut_and_damage_before_it_is_an_error() {
    let (_folder, bytes) = write(&[(5, 4, b"one"), (6, 4, b"two"), (7, 6, b"three")]);
    let (lsns, whole) = read(&bytes).expect("whole");
    assert_eq!((lsns, whole.whole, whole.torn.is_none()), (vec![5, 6, 7], bytes.len() as u64, true));
    for end in 0..bytes.len() {
        let (lsns, cut) = read(&bytes[..end]).expect("a torn tail");
        assert!(lsns.len() < 3 && cut.whole <= end as u64 && cut.torn.is_some() == (cut.whole < end as u64));
    }
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 4;
        let first_two = at < 2 * HEADER + 6;
        match read(&damaged) {
            Err(Error::Corrupt { .. }) => assert!(first_two, "byte {at} is of what was not synced"),
            Ok((lsns, _)) => assert!(!first_two && lsns == [5, 6], "byte {at} is of what was synced"),
            Err(other) => panic!("{other}"),
        }
    }
}

#[test]
fn streaming_verification_finds_any_damage() {
    let verify = |bytes: &[u8]| verify::verify(Path::new("x.log"), bytes, 5).ok();
    let (_folder, bytes) = write(&[(5, 4, b"one"), (6, 4, &vec![7; 200_000])]);
    let padded = [bytes.clone(), vec![0; 100_000]].concat();
    assert_eq!([verify(&[]), verify(&bytes), verify(&padded)], [Some(5), Some(7), Some(7)]);
    for wrong in [&bytes[..9], &bytes[..bytes.len() - 1], &bytes[HEADER + 3..]] {
        assert_eq!(verify(wrong), None);
    }
    for at in (0..3 * HEADER).chain([bytes.len() - 1, bytes.len(), padded.len() - 1]) {
        let mut damaged = padded.clone();
        damaged[at] ^= 4;
        assert_eq!(verify(&damaged), None, "byte {at}");
    }
}

/// A file on a full disk.
struct Full {
    truncates: bool,
}

impl DiskFile for Full {
    fn append(&self, _: &[u8]) -> io::Result<()> {
        Err(io::Error::new(io::ErrorKind::StorageFull, "no space"))
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        if self.truncates { Ok(()) } else { Err(io::ErrorKind::Other.into()) }
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn records_behind_a_failed_write_fail_with_its_cause() {
    let is_full = |error: Error| {
        matches!(&error, Error::Io { source, .. } if source.kind() == io::ErrorKind::StorageFull)
            && error.to_string().contains("no space")
    };
    for (queues, truncates) in [(true, true), (true, false), (false, false), (false, true)] {
        let log = LogWriter::of_empty_file("x.log".into(), Arc::new(Full { truncates }), false);
        let first =
            if queues { log.queue(5, 1, 4, b"one").and_then(|_| log.write()) } else { log.append(5, 1, 4, b"one").map(drop) };
        assert!(first.is_err_and(is_full));
        assert_eq!(log.is_broken(), queues || !truncates);
        assert_eq!(log.write().is_err_and(is_full), queues);
        assert_eq!(log.queue(6, 1, 4, b"two").is_err_and(is_full), log.is_broken());
        assert!(log.append(6, 1, 4, b"two").is_err_and(is_full));
    }
}

#[test]
fn unsynced_records_may_be_lost_in_any_order() {
    let (_folder, mut bytes) = write(&[(5, 4, b"one"), (6, 4, b"two"), (7, 4, b"three")]);
    bytes[HEADER + 3 + 10] ^= 1;
    let (lsns, cut) = read(&bytes).expect("a torn tail");
    assert_eq!((lsns, cut.whole), (vec![5], HEADER as u64 + 3));
}
