//! Files over HTTP, from loopback servers that accept only GET.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use stoa::engine::{Engine, Setup};
use stoa_engine::Error;
use stoa_exec::{CancelToken, Progress};

use crate::binary::fails;
use crate::place::Place;

/// Starts a server that responds by target and range, and returns its URL.
fn serve(mut respond: impl FnMut(&str, Option<Range<usize>>) -> Vec<u8> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines: Vec<String> =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let target = lines[0].strip_prefix("GET ").unwrap().split(' ').next().unwrap();
            let range = lines.iter().find_map(|line| line.strip_prefix("range: bytes=")?.split_once('-'));
            let range = range.map(|(first, last)| first.parse().unwrap()..last.parse::<usize>().unwrap() + 1);
            drop(stream.write_all(&respond(target, range)));
        }
    });
    url
}

/// A response without Content-Length.
fn response(file: &[u8], range: Option<Range<usize>>, header: &str) -> Vec<u8> {
    let (status, body) = match range.map(|range| (range.start, range.end.min(file.len()))) {
        Some((start, end)) => {
            (format!("206 Partial\r\nContent-Range: bytes {start}-{}/{}", end - 1, file.len()), &file[start..end])
        }
        None => ("200 OK".to_owned(), file),
    };
    [format!("HTTP/1.1 {status}\r\nConnection: close\r\n{header}\r\n\r\n").as_bytes(), body].concat()
}

#[test]
fn urls_are_requested_as_given() {
    let url = serve(|target, _| response(format!("n,target\n1,{target}\n").as_bytes(), None, "Server: test"));
    for target in ["/x%2Fa.csv", "/export/", "/a.csv?select=*&path=/k=1/b.parquet"] {
        assert_eq!(Place::new().csv(&format!("SELECT * FROM read_csv('{url}{target}')")), format!("n,target\n1,{target}\n"));
    }
}

#[test]
fn a_replaced_file_never_mixes_versions() {
    for (header, is_validator) in [("ETag: ", true), ("ETag: W/", true), ("Last-Modified: ", true), ("Server: ", false)] {
        let mut next = 1;
        let url = serve(move |_, range| {
            let version = std::mem::replace(&mut next, 2);
            let file = format!("a,b\n{}", format!("{version},0\n").repeat(30_000));
            response(file.as_bytes(), range, &format!("{header}\"{version}\""))
        });
        let sql = format!("SELECT DISTINCT a FROM '{url}/a.csv'");
        if is_validator {
            fails(&Place::new().run(&sql), "changed while it was being read");
        } else {
            assert_eq!(Place::new().csv(&sql), "a\n2\n");
        }
    }
}

#[test]
fn only_the_needed_column_chunks_are_fetched() {
    let values: ArrayRef = Arc::new(Int64Array::from_iter_values(0..2000));
    let batch = RecordBatch::try_from_iter((0..20).map(|at| (format!("c{at}"), values.clone()))).unwrap();
    let mut writer = ArrowWriter::try_new(vec![], batch.schema(), None).unwrap();
    for _ in 0..5 {
        writer.write(&batch).unwrap();
        writer.flush().unwrap();
    }
    let (file, sent) = (writer.into_inner().unwrap(), Arc::new(AtomicUsize::new(0)));
    let (size, counter) = (file.len(), sent.clone());
    let url = serve(move |_, range| {
        let response = response(&file, range, "ETag: \"1\"");
        counter.fetch_add(response.len(), Ordering::Relaxed);
        response
    });
    assert_eq!(Place::new().csv(&format!("SELECT sum(c7) AS s FROM '{url}/a.parquet?signature=1'")), "s\n9995000\n");
    assert!(sent.load(Ordering::Relaxed) < size / 10, "{sent:?} of {size} bytes");
}

/// A file with three columns of 100,000 consecutive numbers.
fn numbers(first: i64, group_rows: usize) -> Vec<u8> {
    let values: ArrayRef = Arc::new(Int64Array::from_iter_values(first..first + 100_000));
    let batch = RecordBatch::try_from_iter(["a", "b", "c"].map(|name| (name, values.clone()))).unwrap();
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(group_rows))
        .set_data_page_row_count_limit(1024)
        .set_dictionary_enabled(false);
    let mut writer = ArrowWriter::try_new(vec![], batch.schema(), Some(properties.build())).unwrap();
    writer.write(&batch).unwrap();
    writer.into_inner().unwrap()
}

#[test]
fn nearby_ranges_share_a_request_and_pruned_pages_are_not_fetched() {
    // Two requests open the file and read its metadata. The size of the others depends on the number of cores.
    for (group_rows, filter, sum, most_requests, most_bytes) in
        [(5000, "", 9_999_900_000u64, 5, 2_600_000), (100_000, "WHERE a = 70000", 140_000, 4, 100_000)]
    {
        let (file, (sender, sizes)) = (numbers(0, group_rows), std::sync::mpsc::channel());
        let url = serve(move |_, range| {
            let response = response(&file, range, "ETag: \"1\"");
            sender.send(response.len()).unwrap();
            response
        });
        assert_eq!(Place::new().csv(&format!("SELECT sum(a + c) AS s FROM '{url}/a.parquet' {filter}")), format!("s\n{sum}\n"));
        let sizes: Vec<usize> = sizes.try_iter().collect();
        assert!(sizes.len() <= most_requests && sizes.iter().sum::<usize>() <= most_bytes, "{sizes:?}");
    }
}

#[test]
fn cached_footers_outlive_neither_content_nor_access() {
    let (files, mut opened) = ([numbers(0, 50_000), numbers(100_000, 50_000)], 0);
    let url = serve(move |target, range| {
        let is_opening = range.as_ref().is_some_and(|range| range.start == 0);
        opened += usize::from(is_opening);
        if target.ends_with("expired") && !is_opening {
            return b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\n".to_vec();
        }
        response(&files[usize::from(opened > 1)], range, "ETag: \"unchanged\"")
    });
    let count = format!("SELECT count(*) AS n FROM '{url}/a.parquet' WHERE a >= 150000;");
    let output = Place::new().run(&format!("{count} {count} SELECT count(*) FROM '{url}/a.parquet?expired'"));
    assert_eq!(String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>(), ["n", "0", "n", "50000"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("403 Forbidden"));
}

#[test]
fn cancellation_ends_the_wait_for_a_silent_server() {
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::with_setup(folder.path(), &Setup { threads: 2, ..Setup::from_env() }).unwrap();
    // The server stalls while the file is opened, or during the scan.
    for stall_at in [0, 2 << 20] {
        let cancel = CancelToken::default();
        let (token, file) = (cancel.clone(), format!("1,{}\n", "x".repeat(1000)).repeat(3000));
        let url = serve(move |_, range| {
            while range.as_ref().is_some_and(|range| range.start >= stall_at) {
                token.cancel();
                std::thread::park();
            }
            response(file.as_bytes(), range, "ETag: \"1\"")
        });
        let sql = format!("SELECT count(*) FROM '{url}/a.csv'");
        let error: Error = stoa_engine::Session::new(engine.store().clone())
            .run(&sql, &cancel, &Progress::default(), &mut |_| Ok(()))
            .unwrap_err();
        assert_eq!(error.kind(), stoa_error::FailureKind::Cancelled, "{error}");
    }
}
