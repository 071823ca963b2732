//! The character sets of `convert_to` and `convert_from`, by their names in PostgreSQL.

use stoa_plan::types::Charset as ClientCharset;

use crate::{Result, refused};

/// The beginnings of the names of the other supersets of ASCII.
const ASCII_SUPERSETS: [&str; 15] = [
    "ASCII", "USASCII", "BIG5", "CP125", "EUC", "GB", "ISO8859", "JOHAB", "KOI8", "LATIN", "MULE", "SHIFTJIS", "SJIS", "UHC",
    "WIN",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Repertoire {
    Unicode,
    Latin1,
    Windows1252,
    /// Only the ASCII characters of the set are supported.
    Ascii,
}

pub(super) struct Charset<'a> {
    name: &'a str,
    repertoire: Repertoire,
}

impl<'a> Charset<'a> {
    pub(super) fn named(name: &'a str) -> Result<Self> {
        let plain: String = name.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_uppercase()).collect();
        let repertoire = match plain.as_str() {
            "UTF8" | "UTF8MB3" | "UTF8MB4" | "UNICODE" | "SQLASCII" => Repertoire::Unicode,
            "LATIN1" | "ISO88591" => Repertoire::Latin1,
            "WIN1252" | "WINDOWS1252" | "CP1252" => Repertoire::Windows1252,
            _ if ASCII_SUPERSETS.iter().any(|start| plain.starts_with(start)) => Repertoire::Ascii,
            _ => return refused(format!("encoding '{name}' is not supported: use UTF8, LATIN1 or WIN1252")),
        };
        Ok(Charset { name, repertoire })
    }

    /// Converts from UTF-8.
    pub(super) fn encode(&self, text: &[u8], out: &mut Vec<u8>) -> Result<()> {
        if self.repertoire == Repertoire::Unicode || text.is_ascii() {
            out.extend_from_slice(text);
            return Ok(());
        }
        for character in String::from_utf8_lossy(text).chars() {
            let byte = match self.repertoire {
                Repertoire::Ascii => return self.unsupported(),
                Repertoire::Windows1252 if !character.is_ascii() => {
                    let byte = ClientCharset::Latin1.encode(character.encode_utf8(&mut [0; 4]).as_bytes())[0];
                    (byte != b'?' && !is_c1_control(character)).then_some(byte)
                }
                _ => u8::try_from(character).ok(),
            };
            let Some(byte) = byte else {
                return refused(format!("character {character:?} has no equivalent in encoding '{}'", self.name));
            };
            out.push(byte);
        }
        Ok(())
    }

    /// Converts to UTF-8.
    pub(super) fn decode(&self, bytes: &[u8], out: &mut String) -> Result<()> {
        let text = match self.repertoire {
            Repertoire::Ascii if !bytes.is_ascii() => return self.unsupported(),
            Repertoire::Unicode | Repertoire::Ascii => String::from_utf8(bytes.to_vec()).ok(),
            Repertoire::Latin1 => Some(bytes.iter().copied().map(char::from).collect()),
            Repertoire::Windows1252 => String::from_utf8(ClientCharset::Latin1.decode(bytes).into_owned())
                .ok()
                .filter(|text| !text.contains(is_c1_control)),
        };
        let Some(text) = text else { return refused(format!("invalid byte sequence for encoding '{}'", self.name)) };
        out.push_str(&text);
        Ok(())
    }

    fn unsupported(&self) -> Result<()> {
        refused(format!("encoding '{}' is supported only for ASCII characters: use UTF8, LATIN1 or WIN1252", self.name))
    }
}

/// MySQL's `latin1` has such characters for the five bytes that Windows-1252 leaves undefined.
fn is_c1_control(character: char) -> bool {
    matches!(character, '\u{80}'..='\u{9f}')
}
