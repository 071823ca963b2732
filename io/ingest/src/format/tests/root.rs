//! The records at a root path.

use super::growth::Reading;
use super::{Decoder, Messages, RecordFormat, Seen, check_shifted, decoder_with};

const DOCUMENT: &str = r#"{"a":{"b":[{"id":1,"s":"x"}]}}"#;

fn decoder() -> Decoder {
    decoder_with(RecordFormat::Json, false, &["a".into(), "b".into()], 256 << 10)
}

#[test]
fn only_the_array_at_the_path_has_records() {
    let text = r#"{"b":[{"id":9,"s":9}],"n":-1.5e+3,"q":"\\\"}{","a" : {"a":{"b":[{"id":9,"s":"}"}]},
 "\u0062"
 : [
  {"id":1,"s":"]}"},
  {"id":?},
  [7],
  {"id":2,
   "s":[]}], "t":true}, "z":[
  {"id":9,"s":9},
  {"id":9,"s":9}
]}{"a":{"b":[]}}
{"a":{"b":[{"id":3,"s":null},4]},"z":null}"#;
    let expected = [(4, "1|]}"), (5, r#"!{"id":?}"#), (6, "![7]"), (7, "2|[]"), (12, "!4"), (12, "3|")];
    check_shifted(&decoder(), "\n", text, &expected);
}

#[test]
fn a_bad_document_is_one_error() {
    let decoder = decoder();
    let missing = ["{}", r#"{"a":{"b":null}}"#, r#"{"a":{"b":{"id":9,"s":9}}}"#, r#"{"a":[{"b":[]}]}"#, r#"[{"id":9,"s":9}]"#];
    for bad in missing.into_iter().chain(["junk", r#"{"a" 1}"#, r#"{"x":"cut"#, r#"{"x":1,"#, r#"{"a":{"b":[{"id":9,"s":"cut"#]) {
        for shift in 0..64 {
            let seen = Reading::whole(&decoder, format!("{}{DOCUMENT}\n{bad}\n{DOCUMENT}", " ".repeat(shift)).as_bytes());
            assert_eq!((seen.len(), seen.iter().filter(|(_, text)| text == "1|x").count()), (3, 2), "{bad}: {seen:?}");
        }
    }
}

#[test]
fn a_truncated_message_is_an_error() {
    for cut in 1..=DOCUMENT.len() {
        let (messages, mut seen) =
            (Messages { partition: 0, bytes: DOCUMENT.into(), entries: vec![(0, 0..cut)] }, Seen::default());
        decoder().read_messages(&messages, &mut seen).unwrap();
        assert_eq!(seen.0.iter().filter(|(_, text)| text != "1|x").count(), usize::from(cut < DOCUMENT.len()), "{cut}");
    }
}

#[test]
fn large_documents_stream_and_appended_ones_resume() {
    let (decoder, mut reading, long) = (decoder(), Reading::default(), "x".repeat(100_000));
    let elements = vec![format!(r#"{{"id":1,"s":"{}"}}"#, &long[..1000]); 100].join(",");
    let first = format!(r#"{{"before":"{long}","a":{{"b":[{elements}]}},"after":[{elements}]}}"#);
    let text = format!("{first}\n{DOCUMENT}");
    for (size, is_complete, records) in
        [(150_000, false, 0), (first.len(), true, 100), (text.len() - 1, false, 100), (text.len(), true, 101)]
    {
        reading.read(&decoder, &text.as_bytes()[..size], is_complete);
        assert_eq!(reading.seen.0.len(), records);
    }
    assert_eq!(reading.seen.0[100], (2, "1|x".to_owned()));
}
