//! A file that is read while it grows gives the records and line numbers of one whole read.

use std::io::Write;
use std::sync::Arc;

use super::{Decoder, File, RecordFormat, Seen, csv, decoder_with};
use crate::FileVersion;
use crate::internal::FileSlice;
use crate::position::{FilePosition, Resume};

#[derive(Default)]
pub(super) struct Reading {
    position: FilePosition,
    pub seen: Seen,
}

impl Reading {
    pub fn whole(decoder: &Decoder, bytes: &[u8]) -> Vec<(u64, String)> {
        Reading::default().finish(decoder, bytes)
    }

    fn after(bytes: usize, resume: Resume) -> Reading {
        let mut reading = Reading::default();
        (reading.position.prefix.bytes, reading.position.resume) = (bytes as u64, resume);
        reading
    }

    /// As in a pipeline, a file whose bytes are all consumed is not read.
    pub fn read(&mut self, decoder: &Decoder, bytes: &[u8], is_complete: bool) {
        let file = FileVersion { name: "f".into(), size: bytes.len() as u64, version: String::new() };
        let slice = FileSlice { start: self.position, is_complete, ..FileSlice::whole(file) };
        let input = Arc::new(File { text: bytes.into(), failure: None });
        if slice.bytes() > 0
            && let Some(stop) = decoder.read_slice(input, &slice, 1, &mut self.seen).unwrap()
        {
            (self.position.prefix.bytes, self.position.resume) = (stop.bytes, Resume::At(stop.next));
        }
    }

    fn finish(mut self, decoder: &Decoder, bytes: &[u8]) -> Vec<(u64, String)> {
        self.read(decoder, bytes, true);
        self.seen.0
    }
}

type Clauses = &'static [(&'static str, &'static str)];

/// Clauses, a text, and its records with their lines.
const CSV: &[(Clauses, &str, &str)] = &[
    (&[], "1,a\n22,é\nx,b\n\n3,12345", "1:1|a 2:22|é 3:!x,b 5:3|12345"),
    (&[], "\r\ns,id\r\n\"a\r\n9,\"\"b\",1\r\n7,2\r\n", "3:1|a\r\n9,\"b 5:2|7"),
    (&[], "1,\"a\ns,id\n\"\n2,\"open\n3,c\n", "1:1|a\ns,id\n 4:!2,\"open 5:3|c"),
    (&[], "1,\"a;b\n8;c\n9;d\"\n2,e\n", "1:1|a;b\n8;c\n9;d 4:2|e"),
    (&[], "1\ta,b\n2\tc\\\nd\n3\t\\N\n", "1:1|a,b 2:2|c\nd 4:3|"),
    (&[], "1;a,b\n2;c\nbad\n3;d\n", "1:1|a,b 2:2|c 3:!bad 4:3|d"),
    (&[], "Report\n\ns;id;more\n5;1;x\n6;2;y\n", "4:1|5 5:2|6"),
    (&[], "sep=|\n1|a\n2|b\n", "2:1|a 3:2|b"),
    (&[], "s\na;b\nc\n", "2:|a;b 3:|c"),
    (&[], "id, s\n1, \"a, b\"\nbad\n2, c\n3,d\n", "2:1|a, b 3:!bad 4:2|c 5:3|d"),
    (&[], "1, a\n2, b\n", "1:1|a 2:2|b"),
    (&[], "1, a\n2, b\n3,c\n", "1:1| a 2:2| b 3:3|c"),
    (&[], "1,a\n,\n2,\n,\n,\n", "1:1|a 2:| 3:2|"),
    (&[], "id,s\r1,a\r2,b\r", "2:1|a 3:2|b"),
    (&[("skip", "2")], "x\ns,id\n1,a\n2,b\n", "3:1|a 4:2|b"),
    (&[("null_padding", "true")], "1\n2,b\n3\n", "1:1| 2:2|b 3:3|"),
    (&[("delimiter", ","), ("terminator", "\r\n")], "1,a\nb\r\n2,c\rd\r\n", "1:1|a\nb 3:2|c\rd"),
    (&[("delimiter", ","), ("terminator", "\r\n")], ",s\rb\r\n2,c\r\n", "1:|s\rb 2:2|c"),
    (&[("delimiter", "|"), ("terminator", "|\n")], "1|a|\n2||\n", "1:1|a 2:2|"),
    (&[("delimiter", ","), ("prefix", ">>")], "x>>1,a\r\nnoise\n>>2,b", "1:1|a 3:2|b"),
    (
        &[("delimiter", "||"), ("terminator", "<>"), ("quote", "'")],
        "s||id<>'<>''x'||1<>|<\\<>||2<>c||3",
        "2:1|<>'x 4:2||<<> 6:3|c",
    ),
];

const JSON: &[(&str, &str)] = &[
    ("{\"id\":1,\"s\":\"é\"}\r\n{\"id\":\n{\"id\":2,\"s\":-1.5e+3}{\"id\":3}\n12", "1:1|é 2:!{\"id\": 3:2|-1.5e+3 3:3| 4:!12"),
    ("[{\"id\":1},{\"id\":?},{\"id\":2}]\n[]\n[{\"id\":3}]", "1:!{\"id\":?} 1:1| 1:2| 3:3|"),
    ("[{\"id\":?},\n {\"id\":1}]", "1:!{\"id\":?} 2:1|"),
    ("[\n {\n  \"id\": 1,\n  \"s\":\n  {\"id\": 9}\n },\n {\n  ?\n },\n {\"id\": 2}\n]\n", "2:1|{\"id\":9} 7:!{\n  ?\n } 10:2|"),
    ("[\n{\"id\":1},\n", "2:1| 3:!"),
];

/// Calls `check` with each text in each encoding.
fn for_each_file(check: impl Fn(&Decoder, &[u8], &str)) {
    let delimited = CSV.iter().map(|(clauses, text, records)| (csv(clauses), *text, *records));
    for (format, text, records) in delimited.chain(JSON.iter().map(|(text, records)| (RecordFormat::Json, *text, *records))) {
        let (decoder, marked) = (decoder_with(format.clone(), true, &[], usize::MAX), format!("\u{feff}{text}"));
        check(&decoder, text.as_bytes(), records);
        check(&decoder, marked.as_bytes(), records);
        check(&decoder, &Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes)), records);
        if let RecordFormat::Csv(mut clauses) = format {
            clauses.push(("encoding".into(), "latin1".into()));
            let bytes = Vec::from_iter(text.chars().map(|letter| letter as u8));
            check(&decoder_with(RecordFormat::Csv(clauses), true, &[], usize::MAX), &bytes, records);
        }
    }
}

fn shown(records: &[(u64, String)]) -> String {
    Vec::from_iter(records.iter().map(|(line, text)| format!("{line}:{text}"))).join(" ")
}

#[test]
fn a_file_may_be_cut_at_any_byte() {
    for_each_file(|decoder, bytes, records| {
        let mut bytewise = Reading::default();
        for cut in 0..=bytes.len() {
            let mut once = Reading::default();
            once.read(decoder, &bytes[..cut], false);
            assert_eq!(shown(&once.finish(decoder, bytes)), records, "after {}", bytes[..cut].escape_ascii());
            bytewise.read(decoder, &bytes[..cut], false);
        }
        assert_eq!(shown(&bytewise.finish(decoder, bytes)), records);
    });
}

#[test]
fn skipping_a_prefix_leaves_whole_records() {
    for_each_file(|decoder, bytes, _| {
        let all = Reading::whole(decoder, bytes);
        for cut in 0..bytes.len() {
            let (rest, mut before) = (Reading::after(cut, Resume::AfterSkipped).finish(decoder, bytes), Reading::default());
            before.read(decoder, &bytes[..cut], false);
            let is_new = |record| all.contains(record) && !before.seen.0.contains(record);
            let is_whole = before.seen.0.is_empty() || before.seen.0.len() + rest.len() == all.len();
            assert!(rest.iter().all(is_new) && is_whole, "{rest:?} after {}", bytes[..cut].escape_ascii());
        }
    });
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(vec![], flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn a_complete_file_resumes_after_appends() {
    let custom = csv(&[("delimiter", ","), ("terminator", ";")]);
    for (format, pieces, records) in [
        (csv(&[]), &["\n", "s,id", "\n", "7,1\n", "8,2", "\n9,3\n"][..], "3:1|7 4:2|8 5:3|9"),
        (csv(&[]), &["1,a\r\n2,b\r", "\n3,12", "34", "5\r\n4,c\r\n"], "1:1|a 2:2|b 3:!34 3:!5 3:3|12 4:4|c"),
        (csv(&[]), &["1,a\r\n,\r\n", "2,b\r\n"], "1:1|a 2:| 3:2|b"),
        (csv(&[("skip", "2")]), &["ti", "tle\nhea", "der\n1,a\n", "2,b\n"], "3:1|a 4:2|b"),
        (custom, &["1,a", ";2,b;", "3,c"], "1:1|a 2:2|b 3:3|c"),
        (RecordFormat::Json, &["{\"id\":1}", "\n[{\"id\":2}]\n", "{\"id\":3}"], "1:1| 2:2| 3:3|"),
    ] {
        let decoder = decoder_with(format, true, &[], usize::MAX);
        for (is_compressed, is_upgraded) in [(false, false), (false, true), (true, false), (true, true)] {
            let (mut bytes, mut reading) = (vec![], Reading::default());
            for piece in pieces.iter().map(|piece| piece.as_bytes()) {
                let from = bytes.len();
                bytes.extend(if is_compressed { gzip(piece) } else { piece.to_vec() });
                (from..bytes.len()).for_each(|cut| reading.read(&decoder, &bytes[..cut], false));
                reading.read(&decoder, &bytes, true);
                if is_upgraded {
                    reading.position.resume = Resume::AfterLoaded;
                }
            }
            assert_eq!(shown(&reading.seen.0), records, "compressed: {is_compressed}, upgraded: {is_upgraded}");
        }
    }
}
