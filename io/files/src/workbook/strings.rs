//! The values of cells as they are stored, and the shared string table.

use std::io::BufRead;

use super::xml::{MAX_NODE, Step, walk};

/// Memory for the shared strings of a workbook, including their offsets.
const MAX_SHARED_BYTES: usize = 512 << 20;

/// Collects the value of a cell or a shared string from its runs of text.
#[derive(Default)]
pub(super) struct Value {
    pub text: String,
    /// Where the current run starts in `text`.
    run: Option<usize>,
    /// Inside a phonetic guide, which is not part of the value.
    phonetic: bool,
}

impl Value {
    pub fn step(&mut self, step: &Step<'_>) -> Result<(), String> {
        match step {
            Step::Begin(tag) => match tag.local_name().as_ref() {
                "c" | "si" => {
                    self.text.clear();
                    self.run = None;
                }
                "t" | "v" if !self.phonetic => self.run = Some(self.text.len()),
                "rPh" => self.phonetic = true,
                _ => {}
            },
            Step::Text(text) if self.run.is_some() => self.text.push_str(text),
            Step::End("t" | "v") => {
                if let Some(start) = self.run.take().filter(|start| self.text[*start..].contains("_x")) {
                    let run = unescape(&self.text[start..]);
                    self.text.replace_range(start.., &run);
                }
            }
            Step::End("rPh") => self.phonetic = false,
            _ => {}
        }
        if self.text.len() > MAX_NODE { Err(format!("a cell exceeds the limit of {MAX_NODE} bytes")) } else { Ok(()) }
    }
}

/// Decodes `_xHHHH_`, which stands for a UTF-16 code unit.
fn unescape(mut text: &str) -> String {
    let mut units = Vec::with_capacity(text.len());
    while let Some(c) = text.chars().next() {
        let digits = text.get(..7).and_then(|escape| escape.strip_prefix("_x")?.strip_suffix('_'));
        let unit = digits.filter(|digits| !digits.starts_with('+')).and_then(|digits| u16::from_str_radix(digits, 16).ok());
        match unit {
            Some(unit) => units.push(unit),
            None => units.extend_from_slice(c.encode_utf16(&mut [0; 2])),
        }
        text = &text[if unit.is_some() { 7 } else { c.len_utf8() }..];
    }
    String::from_utf16_lossy(&units)
}

/// The strings that cells refer to by index.
#[derive(Default)]
pub(super) struct SharedStrings {
    text: String,
    ends: Vec<u32>,
}

impl SharedStrings {
    pub fn parse(xml: &mut dyn BufRead) -> Result<SharedStrings, String> {
        let (mut strings, mut value) = (SharedStrings::default(), Value::default());
        walk(xml, |step| if matches!(step, Step::End("si")) { strings.push(&value.text) } else { value.step(&step) })?;
        Ok(strings)
    }

    fn push(&mut self, text: &str) -> Result<(), String> {
        if self.text.len() + text.len() + size_of_val(&self.ends[..]) > MAX_SHARED_BYTES {
            return Err(format!("the shared strings exceed the limit of {MAX_SHARED_BYTES} bytes"));
        }
        let reserved = self.text.try_reserve(text.len()).and_then(|()| self.ends.try_reserve(1));
        reserved.map_err(|_| "the shared strings do not fit in memory")?;
        self.text.push_str(text);
        self.ends.push(self.text.len() as u32);
        Ok(())
    }

    pub fn get(&self, index: usize) -> Option<&str> {
        let end = *self.ends.get(index)? as usize;
        self.text.get(index.checked_sub(1).map_or(0, |before| self.ends[before] as usize)..end)
    }
}
