//! Round trips, and messages that must be refused.

use stoa_plan::pipeline::{RecordFormat, SourceKind};

use super::{decode_outcome, decode_task, encode_outcome, encode_task};
use crate::{
    CheckSpec, Error, FieldSpec, FileVersion, FormatSpec, OffsetRange, Origin, Properties, RejectKind, Rejected, Report,
    SkipErrors, Slice, SliceProgress, SourceSpec, Task, TransformSpec,
};

fn offsets(start: i64, end: i64) -> Slice {
    Slice::Offsets(OffsetRange { partition: 3, offsets: start..end, max_bytes: 99 })
}

fn file() -> Slice {
    Slice::File(FileVersion { name: "a/b.csv".into(), size: 7, version: "etag".into() })
}

fn task(kind: SourceKind, format: RecordFormat, slice: Slice) -> Task {
    let properties = |name: &str| Properties([(name.to_owned(), "value".to_owned())].into());
    let field = |column, default| FieldSpec { name: "a".into(), column, path: vec!["b".into(), String::new()], default };
    let fields = vec![field(None, None), field(Some(0), Some(None)), field(Some(1), Some(Some(String::new())))];
    let checks = vec![CheckSpec { slot: 2, condition: "a > 0".into() }];
    Task {
        source: SourceSpec { kind, location: "x/y".into(), config: properties("region"), credentials: properties("password") },
        format: FormatSpec { format, fields, implicit: true, zone: "Asia/Tokyo".into() },
        transform: TransformSpec { filter: Some(0), columns: vec![1, 2], checks, ..TransformSpec::default() },
        skip: SkipErrors { parser: true, constraint: false, duplicate_key: true },
        slices: vec![slice],
        batch_id: 12,
    }
}

fn report() -> Report {
    let rejected = |origin, kind, column| Rejected { origin, kind, column, reason: "bad".into(), bytes: vec![0, 255] };
    Report {
        slices: vec![SliceProgress { next_offset: 8, bytes: 1, rows: 2, filtered: 3, tombstones: 4 }],
        rejected: vec![
            rejected(Origin::Message { partition: 3, offset: 6 }, RejectKind::Constraint, Some("a".into())),
            rejected(Origin::File { name: "f".into(), line: Some(1) }, RejectKind::DuplicateKey, None),
            rejected(Origin::File { name: "f".into(), line: None }, RejectKind::Parser, None),
        ],
    }
}

#[test]
fn tasks_round_trip() {
    for task in [
        task(SourceKind::Fs, RecordFormat::Csv(vec![("quote".into(), String::new())]), file()),
        task(SourceKind::S3, RecordFormat::Parquet, file()),
        task(SourceKind::Kafka, RecordFormat::Json, offsets(5, 9)),
        task(SourceKind::Kafka, RecordFormat::Avro { registry: Some("r".into()), schema: None }, offsets(0, 0)),
        task(SourceKind::Fs, RecordFormat::Avro { registry: None, schema: Some("s".into()) }, file()),
    ] {
        assert_eq!(decode_task(&encode_task(&task, &task.slices).unwrap()).unwrap(), task);
    }
}

#[test]
fn outcomes_round_trip() {
    let classes = [Error::Unavailable, Error::Changed, Error::Denied, Error::Invalid, Error::Memory];
    let others = [Ok(report()), Err(Error::Record(Box::new(report().rejected.remove(0)))), Err(Error::Cancelled)];
    for outcome in classes.into_iter().map(|class| Err(class("reason".into()))).chain(others) {
        assert_eq!(format!("{:?}", decode_outcome(&encode_outcome(&outcome), &[offsets(5, 9)])), format!("{outcome:?}"));
    }
}

#[test]
fn slices_and_reports_must_match() {
    for slice in [file(), offsets(-2, 5), offsets(9, 5)] {
        let task = task(SourceKind::Kafka, RecordFormat::Json, slice);
        assert!(matches!(decode_task(&encode_task(&task, &task.slices).unwrap()), Err(Error::Invalid(_))));
    }
    for slices in [vec![], vec![offsets(0, 7)], vec![offsets(9, 10)], vec![offsets(5, 9); 2]] {
        assert!(matches!(decode_outcome(&encode_outcome(&Ok(report())), &slices), Err(Error::Invalid(_))));
    }
}

#[test]
fn damaged_messages_do_not_panic() {
    let task = task(SourceKind::Kafka, RecordFormat::Json, offsets(5, 9));
    let decodes = |bytes: &[u8]| decode_task(bytes).is_ok() || decode_outcome(bytes, &task.slices).is_ok();
    for bytes in [encode_task(&task, &task.slices).unwrap(), encode_outcome(&Ok(report()))] {
        for at in 0..bytes.len() {
            assert!(!decodes(&bytes[..at]));
            for mask in [1, 0x80, 0xff] {
                let mut damaged = bytes.clone();
                damaged[at] ^= mask;
                decodes(&damaged);
            }
        }
    }
}
