//! The bytes of a file: what it is by its first ones, and its text without compression, in UTF-8.

use std::fs::File;
use std::io::{self, Cursor, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use parquet::file::reader::Length;

use crate::remote::Bytes;
use crate::{Cancel, Error, Format, Options, Result, arrow_file, delimited, pasted, workbook};

/// Bytes by which a format is known.
const MAGIC: usize = 64 * 1024;
const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
/// Bytes of text that are looked at before any row is read.
const HEAD: usize = 1 << 20;
/// Places behind the head at which a large file is looked at too.
const SAMPLES: u64 = 16;
/// Bytes at each of them.
const SAMPLE: usize = 32 * 1024;
/// Nested layers of compression. A file can decompress to itself.
const MAX_LAYERS: usize = 4;

/// Takes the number of bytes that were read of a file.
pub type Progress = Arc<dyn Fn(u64) + Send + Sync>;

/// What a file is by its first bytes.
pub(crate) enum Input {
    /// It is read by its name.
    Parquet,
    /// Arrow IPC, without what a file has in front of its stream.
    Arrow(Box<dyn Read + Send>),
    Json(Text),
    Text(Text),
}

/// Text in UTF-8.
pub(crate) struct Text {
    /// What it begins with.
    pub head: Vec<u8>,
    /// What follows that.
    pub rest: Box<dyn Read + Send>,
    /// Nothing does.
    pub whole: bool,
    /// How it is written in the file if not in UTF-8.
    pub encoding: Option<&'static Encoding>,
    /// The file begins with the byte order mark of UTF-8.
    pub has_bom: bool,
    /// Lines from places all over a large file, the first and the last of each place perhaps not whole.
    pub samples: Vec<Vec<u8>>,
    /// The sheet of a workbook whose cells it has, with commas between them and texts in quotes.
    pub sheet: Option<String>,
    /// The file, if it stores the text without compression or another encoding.
    pub seekable: Option<Seekable>,
}

/// A text file that can be read from any offset.
pub(crate) struct Seekable {
    bytes: Bytes,
    pub size: u64,
    cancel: Cancel,
}

impl Seekable {
    /// A reader of a range. It invalidates earlier readers, including [`Text::rest`].
    pub fn range(&self, range: Range<u64>) -> io::Result<Box<dyn Read + Send>> {
        let input = self.bytes.sequential(range.start)?.take(range.end.min(self.size).saturating_sub(range.start));
        Ok(Box::new(self.cancel.reader(input)))
    }
}

/// What files begin with that hold neither Parquet nor text, and what can be done about them.
const OTHERS: &[(&[u8], &str)] = &[
    (b"\xd0\xcf\x11\xe0", "a legacy or password-protected Office document: save it as unprotected .xlsx or as CSV"),
    (b"\xff\xfe\0\0", "UTF-32 text: convert it to UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32 text: convert it to UTF-8"),
    (b"BZh91AY&SY", "compressed with bzip2: use `bzip2 -dc FILE | stoa load TABLE -`"),
    (b"\xfd7zXZ", "compressed with xz: use `xz -dc FILE | stoa load TABLE -`"),
    (b"ORC", "an ORC file: convert it to Parquet"),
    (b"Obj\x01", "an Avro file: convert it to Parquet"),
    (b"SQLite format 3", "a SQLite database: use `sqlite3 -csv FILE 'SELECT ...' | stoa load TABLE -`"),
    (b"%PDF", "a PDF document"),
    (b"<?xml", "XML: convert it to CSV or Parquet"),
    (b"<html", "an HTML page: convert it to CSV or Parquet"),
    (b"<!DOCTYPE", "an HTML page: convert it to CSV or Parquet"),
];

/// Standard input has something else than files.
static RESERVED: AtomicBool = AtomicBool::new(false);

/// Keeps files from being read from standard input: the process reads statements there.
pub fn reserve_standard_input() {
    RESERVED.store(true, Ordering::Relaxed);
}

/// Opens a file, or standard input where its name is `-`.
pub(crate) fn open(path: &Path, options: &Options, progress: &Progress) -> Result<Input> {
    if path.as_os_str() == "-" {
        if RESERVED.load(Ordering::Relaxed) {
            let what = "standard input is already used for statements: pass them with --command or --file instead";
            return Err(Error::content(path, what));
        }
        return content(Box::new(io::stdin()), path, options, None);
    }
    let bytes = Bytes::open(path, &options.cancel).map_err(Error::file(path))?;
    match &bytes {
        Bytes::Local(file) => {
            let is_stored = file.metadata().map_err(Error::file(path))?.is_file();
            let input = Counted { input: file.clone(), progress: progress.clone() };
            content(Box::new(input), path, options, is_stored.then_some(bytes))
        }
        Bytes::Remote(blocks) => {
            // The bytes that identify the format are fetched without read-ahead: this may be a Parquet file.
            blocks.read_ahead(MAGIC as u64);
            content(bytes.sequential(0).map_err(Error::file(path))?, path, options, Some(bytes))
        }
    }
}

/// As [`open`], for bytes that come one after the other.
pub(crate) fn stream(input: Box<dyn Read + Send>, path: &Path, options: &Options) -> Result<Input> {
    content(input, path, options, None)
}

/// The content of a file, by the format of its first bytes. `stored`: the file, if it can be read from any offset.
fn content(input: Box<dyn Read + Send>, path: &Path, options: &Options, stored: Option<Bytes>) -> Result<Input> {
    let Decompressed { mut magic, rest, layers } = decompress(input, &options.cancel).map_err(Error::file(path))?;
    let (input, stored) = (options.cancel.reader(rest), stored.filter(|_| layers == 0));
    if magic.len() < MAGIC
        && let Some(inner) = pasted::without_fence(&magic)
    {
        magic = inner;
    }
    let is = |what: &str| Err(Error::content(path, format!("this is {what}")));
    // Three letters may begin a text too, which has no zeros.
    let begins = |begin: &[u8]| magic.starts_with(begin) && (begin.len() > 3 || magic.contains(&0));
    if let Some((_, what)) = OTHERS.iter().find(|(begin, _)| begins(begin)) {
        return is(what);
    }
    if magic.starts_with(workbook::MAGIC) {
        return workbook::open(Cursor::new(magic).chain(input), path, options).map(Input::Text);
    }
    if magic.starts_with(b"PAR1") {
        return match stored {
            Some(_) => Ok(Input::Parquet),
            None => is("a Parquet file, which cannot be read from a pipe or a compressed stream: specify the file name"),
        };
    }
    let is_arrow = [arrow_file::MAGIC, b"\xff\xff\xff\xff"].map(&begins);
    let by_name = ["json", "jsonl", "ndjson", "geojson"].contains(&delimited::extension(path).as_str());
    let is_named = matches!(options.format, Some(Format::Json | Format::JsonLines)) || (by_name && !options.is_delimited());
    let json = is_named || (!options.is_delimited() && is_json(&magic));
    let encoding =
        options.encoding.or_else(|| wide(&magic).filter(|_| !options.mysql_fields)).filter(|encoding| *encoding != UTF_8);
    let input = Cursor::new(magic).chain(input);
    if is_arrow != [false; 2] {
        let (mut input, frame) = (input, if is_arrow[0] { arrow_file::MAGIC.len() } else { 0 });
        fill(&mut input, &mut vec![0; frame]).map_err(Error::file(path))?;
        return Ok(Input::Arrow(Box::new(input)));
    }
    let input: Box<dyn Read + Send> = match encoding {
        Some(encoding) => Box::new(Decoded::new(input, encoding)),
        None => Box::new(input),
    };
    let mut text = Text::new(input, path, encoding)?;
    if json || !options.mysql_fields {
        text.check_utf8(path)?;
    }
    if let (Some(bytes), None) = (stored, encoding) {
        let size = bytes.len();
        if let Bytes::Local(_) = bytes {
            text.samples = samples(path, size).map_err(Error::file(path))?;
        }
        text.seekable = Some(Seekable { bytes, size, cancel: options.cancel.clone() });
    }
    Ok(if json { Input::Json(text) } else { Input::Text(text) })
}

/// A stream that is known to be text: decompressed, in UTF-8 and without a byte order mark. UTF-8 input is not validated.
///
/// # Errors
/// If it cannot be read, or has a known binary format.
pub fn text_stream(input: Box<dyn Read + Send>, options: &Options) -> io::Result<Box<dyn Read + Send>> {
    open_text(input, options).map(|(text, _)| text)
}

/// How a file stores its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStorage {
    /// As UTF-8, after a byte order mark of so many bytes.
    Plain(u64),
    /// In another encoding.
    Encoded,
    /// Compressed, in any encoding.
    Compressed,
}

/// As [`text_stream`], and how the text is stored.
///
/// # Errors
/// As [`text_stream`].
pub fn open_text(input: Box<dyn Read + Send>, options: &Options) -> io::Result<(Box<dyn Read + Send>, TextStorage)> {
    let Decompressed { mut magic, rest, layers } = decompress(input, &options.cancel)?;
    let stored = |uncompressed| if layers > 0 { TextStorage::Compressed } else { uncompressed };
    let binary: [(&[u8], &str); 3] =
        [(b"PAR1", "a Parquet file"), (workbook::MAGIC, "a ZIP archive"), (arrow_file::MAGIC, "an Arrow file")];
    if let Some((_, what)) = OTHERS.iter().chain(&binary).find(|(begin, _)| magic.starts_with(begin) && magic.contains(&0)) {
        let what = what.split_once(':').map_or(*what, |(format, _advice)| format);
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("expected text, but this is {what}")));
    }
    let detected = wide(&magic).filter(|_| !options.mysql_fields || Encoding::for_bom(&magic).is_some());
    if let Some(encoding) = options.encoding.or(detected).filter(|encoding| *encoding != UTF_8) {
        return Ok((Box::new(Decoded::new(Cursor::new(magic).chain(rest), encoding)), stored(TextStorage::Encoded)));
    }
    let mark = if magic.starts_with(b"\xef\xbb\xbf") { 3 } else { 0 };
    magic.drain(..mark);
    Ok((Box::new(Cursor::new(magic).chain(rest)), stored(TextStorage::Plain(mark as u64))))
}

/// Whether a file that starts with these bytes is compressed.
#[must_use]
pub fn is_compressed(head: &[u8]) -> bool {
    head.starts_with(GZIP) || head.starts_with(ZSTD)
}

/// The bytes of a file without its layers of compression.
///
/// # Errors
/// If its start cannot be read or decompressed.
pub fn decompressed(input: Box<dyn Read + Send>, cancel: &Cancel) -> io::Result<impl Read + use<>> {
    decompress(input, cancel).map(|Decompressed { magic, rest, .. }| Cursor::new(magic).chain(rest))
}

/// A file without its layers of compression.
struct Decompressed {
    /// The first bytes.
    magic: Vec<u8>,
    rest: Box<dyn Read + Send>,
    layers: usize,
}

fn decompress(mut rest: Box<dyn Read + Send>, cancel: &Cancel) -> io::Result<Decompressed> {
    for layers in 0..=MAX_LAYERS {
        let mut magic = vec![0; MAGIC];
        let length = fill(&mut rest, &mut magic)?;
        magic.truncate(length);
        let gzip = magic.starts_with(GZIP);
        if !is_compressed(&magic) {
            return Ok(Decompressed { magic, rest, layers });
        }
        let input = cancel.reader(Cursor::new(magic).chain(rest));
        rest = if gzip { Box::new(flate2::read::MultiGzDecoder::new(input)) } else { Box::new(zstd::Decoder::new(input)?) };
    }
    Err(io::Error::other(format!("the file has more than {MAX_LAYERS} layers of compression")))
}

impl Text {
    pub fn new(mut input: Box<dyn Read + Send>, path: &Path, encoding: Option<&'static Encoding>) -> Result<Text> {
        let mut head = vec![0; HEAD];
        let length = fill(&mut input, &mut head).map_err(Error::file(path))?;
        head.truncate(length);
        let has_bom = head.starts_with(b"\xef\xbb\xbf");
        if has_bom {
            head.drain(..3);
        }
        Ok(Text { head, rest: input, whole: length < HEAD, encoding, has_bom, samples: vec![], sheet: None, seekable: None })
    }

    fn check_utf8(&self, path: &Path) -> Result<()> {
        let head = &self.head;
        if let Err(error) = std::str::from_utf8(head)
            && error.error_len().is_some()
        {
            let from = error.valid_up_to();
            let line = 1 + head[..from].iter().filter(|byte| **byte == b'\n').count();
            let begin = head[..from].iter().rposition(|byte| !byte.is_ascii_alphanumeric()).map_or(0, |at| at + 1);
            let what = not_utf8(&head[begin..]);
            return Err(Error::content(path, format!("line {line}: {what}")));
        }
        Ok(())
    }
}

/// What a message says of text that is not UTF-8.
pub(crate) fn not_utf8(text: &[u8]) -> String {
    let word: Vec<u8> =
        text.iter().copied().take(20).take_while(|byte| !byte.is_ascii_whitespace() && !b",;|\"'".contains(byte)).collect();
    let (read, ..) = WINDOWS_1252.decode(&word);
    format!(
        "the text is not UTF-8: if this is '{read}', use --encoding windows-1252; other encodings include iso-8859-2, shift_jis and gbk"
    )
}

/// The encoding of a text with two bytes a character, by its mark or by the zeros in it.
fn wide(head: &[u8]) -> Option<&'static Encoding> {
    match head {
        [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => Some(UTF_16BE),
        _ => None,
    }
}

/// Parts of a file from all over it, behind its head: all of it if that is little.
fn samples(path: &Path, size: u64) -> io::Result<Vec<Vec<u8>>> {
    let (head, part) = (HEAD as u64, SAMPLE as u64);
    let step = size.saturating_sub(head) / SAMPLES;
    let places = match size.checked_sub(head) {
        None | Some(0) => return Ok(vec![]),
        Some(behind) if step < part => vec![(head, behind)],
        // The last rows are those that differ most often.
        Some(_) => (1..=SAMPLES).map(|at| (size - at * step, part)).chain([(size - part, part)]).collect(),
    };
    let mut file = File::open(path)?;
    let read = |(from, length): (u64, u64)| {
        let mut sample = vec![0; length as usize];
        file.seek(SeekFrom::Start(from))?;
        let length = fill(&mut file, &mut sample)?;
        sample.truncate(length);
        Ok(sample)
    };
    places.into_iter().map(read).collect()
}

/// Tells how much of a file is read.
struct Counted<R> {
    input: R,
    progress: Progress,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer)?;
        (self.progress)(read as u64);
        Ok(read)
    }
}

/// Reads until the buffer is full or nothing is left; how much that is.
fn fill(input: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match input.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Whether a text begins with an object or a list of JSON on lines of its own.
fn is_json(head: &[u8]) -> bool {
    let head = head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head).trim_ascii_start();
    if !matches!(head.first(), Some(b'{' | b'[')) {
        return false;
    }
    let mut values = serde_json::Deserializer::from_slice(head).into_iter::<serde::de::IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => {
            let rest = head.get(values.byte_offset()..).unwrap_or_default();
            let rest = rest.trim_ascii_start();
            rest.is_empty() || matches!(rest.first(), Some(b'{' | b'['))
        }
        // It goes on behind what was read, or has a mistake that will be named.
        Some(Err(error)) => error.is_eof() || begins_object(head),
        None => false,
    }
}

/// Whether a text begins with a key of an object, in a list or not.
fn begins_object(text: &[u8]) -> bool {
    let text = text.strip_prefix(b"[").unwrap_or(text).trim_ascii_start();
    let Some(key) = text.strip_prefix(b"{").map(<[u8]>::trim_ascii_start).and_then(|text| text.strip_prefix(b"\"")) else {
        return false;
    };
    let behind = memchr::memchr(b'"', key).map(|end| key[end + 1..].trim_ascii_start());
    behind.is_some_and(|text| text.starts_with(b":"))
}

/// Text of another encoding as UTF-8.
struct Decoded<R> {
    input: R,
    encoding: &'static Encoding,
    decoder: Decoder,
    text: Cursor<Vec<u8>>,
    over: bool,
    /// An invalid character follows `text`.
    is_invalid: bool,
}

impl<R: Read> Decoded<R> {
    fn new(input: R, encoding: &'static Encoding) -> Decoded<R> {
        Decoded {
            input,
            encoding,
            decoder: encoding.new_decoder_with_bom_removal(),
            text: Cursor::default(),
            over: false,
            is_invalid: false,
        }
    }
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.text.read(buffer)?;
            if read > 0 || buffer.is_empty() || (self.over && !self.is_invalid) {
                return Ok(read);
            }
            let wrong = || io::Error::new(io::ErrorKind::InvalidData, format!("the text is not {}", self.encoding.name()));
            if self.is_invalid {
                return Err(wrong());
            }
            let mut bytes = vec![0; MAGIC];
            let filled = fill(&mut self.input, &mut bytes)?;
            self.over = filled < bytes.len();
            let mut text = vec![0; self.decoder.max_utf8_buffer_length_without_replacement(filled).ok_or_else(wrong)?];
            let (result, _, written) = self.decoder.decode_to_utf8_without_replacement(&bytes[..filled], &mut text, self.over);
            self.is_invalid = !matches!(result, DecoderResult::InputEmpty);
            text.truncate(written);
            self.text = Cursor::new(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_distinguished_from_text_with_braces() {
        for text in [
            "{\"a\":1,\"b\":2}\n{\"a\":2}\n",
            "[\n  {\"a\": 1,",
            "[{\"a\":1}]",
            "{}",
            "\n {\"a\":\"cut",
            "[{\"a\": 1,},\n",
            "{\"a\": NaN}\n",
        ] {
            assert!(is_json(text.as_bytes()), "{text}");
        }
        for text in ["{12-34},x\n", "[a],b\n", "{\"a\":1},2\n", "a,b\n", "", "[1],2\n"] {
            assert!(!is_json(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn utf_16_is_read_in_pieces() {
        let text = "a,é,東京,\u{1f388}\r\n".repeat(20_000);
        let encode = |units: &mut dyn Iterator<Item = u16>, big: bool| -> Vec<u8> {
            units.flat_map(|unit| if big { unit.to_be_bytes() } else { unit.to_le_bytes() }).collect()
        };
        for big in [false, true] {
            let bytes = encode(&mut std::iter::once(0xfeff).chain(text.encode_utf16()), big);
            let mut read = String::new();
            let cut = bytes[..bytes.len() - 1].to_vec();
            read_all(bytes).unwrap().read_to_string(&mut read).unwrap();
            assert!(read == text);
            assert!(read_all(cut).is_err());
        }
    }

    #[test]
    fn other_encodings_are_asked_for() {
        let bytes = b"a,b\nx,caf\xe9 au lait\n".to_vec();
        let error = read_all(bytes.clone()).map(drop).unwrap_err().to_string();
        assert!(
            error.contains("line 2") && error.contains("'caf\u{e9}'") && error.contains("--encoding windows-1252"),
            "{error}"
        );
        let mut options = Options::default();
        options.set("encoding", "latin1").unwrap();
        let Ok(Input::Text(text)) = content(Box::new(Cursor::new(bytes)), Path::new("x"), &options, None) else { panic!() };
        assert_eq!(text.head, "a,b\nx,caf\u{e9} au lait\n".as_bytes());
    }

    fn read_all(bytes: Vec<u8>) -> Result<impl Read> {
        match content(Box::new(Cursor::new(bytes)), Path::new("x"), &Options::default(), None)? {
            Input::Text(text) => Ok(Cursor::new(text.head).chain(text.rest)),
            _ => panic!(),
        }
    }
}
