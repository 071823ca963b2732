//! The lexer of MySQL's dialect.

use std::borrow::Cow;
use stoa_error::Cause;
use stoa_plan::types::Charset;

use super::{MySqlPart, MySqlToken, Quoting, Reading};
use crate::SqlError;

/// The content of `/*!99999 ... */` is Stoa's: no version of MySQL has the number, and MariaDB leaves it out.
const OWN: u32 = 99_999;

pub(super) struct Lexer<'a> {
    text: &'a [u8],
    at: usize,
    quoting: Quoting,
    version: u32,
    charset: Charset,
    /// Within a comment whose content counts.
    counted: bool,
}

/// A byte that a name without quotes may have.
fn in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$') || byte >= 0x80
}

fn text_or_bytes<'a>(bytes: Vec<u8>) -> MySqlToken<'a> {
    String::from_utf8(bytes).map_or_else(|e| MySqlToken::Bytes(e.into_bytes()), |text| MySqlToken::Text(text.into()))
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a [u8], Reading { quoting, version, charset }: Reading) -> Lexer<'a> {
        let at = if text.starts_with("\u{feff}".as_bytes()) { 3 } else { 0 };
        Lexer { text, at, quoting, version, charset, counted: false }
    }

    fn peek(&self, ahead: usize) -> u8 {
        self.text.get(self.at + ahead).copied().unwrap_or_default()
    }

    fn error(&self, message: &str, at: usize) -> SqlError {
        let before = &self.text[..at.min(self.text.len())];
        let line = before.iter().filter(|byte| **byte == b'\n').count() as u64 + 1;
        let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let column = String::from_utf8_lossy(&before[start..]).chars().count() as u64 + 1;
        SqlError { location: Some(crate::Location { line, column }), ..SqlError::new(message).because(Cause::Syntax) }
    }

    fn utf8(&self, bytes: &'a [u8], at: usize) -> Result<&'a str, SqlError> {
        std::str::from_utf8(bytes).map_err(|_| self.error("the text is not UTF-8", at).because(Cause::NoText))
    }

    /// The next part; `before` has those of the statement so far.
    pub fn next(&mut self, before: &[MySqlPart<'a>]) -> Result<Option<MySqlPart<'a>>, SqlError> {
        self.skip_space()?;
        let start = self.at;
        if start == self.text.len() {
            return if self.counted { Err(self.error("unterminated comment", start)) } else { Ok(None) };
        }
        let byte = self.peek(0);
        let token = match byte {
            b'\'' => self.string(b'\'')?,
            b'"' if self.quoting.ansi_quotes || expects_alias(before) => self.name(b'"')?,
            b'"' => self.string(b'"')?,
            b'`' => self.name(b'`')?,
            b'@' => self.variable(before)?,
            b'0'..=b'9' => self.number()?,
            b'.' if self.peek(1).is_ascii_digit() && !follows_name(before, start) => self.number()?,
            b'\\' if self.peek(1) == b'N' && !in_name(self.peek(2)) => {
                self.at += 2;
                MySqlToken::Word("NULL")
            }
            b'\\' => return Err(self.error("unexpected backslash outside a string", start)),
            _ if in_name(byte) => self.word()?,
            _ => {
                self.at += 1;
                MySqlToken::Symbol(byte)
            }
        };
        Ok(Some(MySqlPart { token, place: start..self.at }))
    }

    fn skip_space(&mut self) -> Result<(), SqlError> {
        loop {
            match (self.peek(0), self.peek(1)) {
                (b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c, _) => self.at += 1,
                (b'#', _) => self.skip_line(),
                // Without a space behind it, it is a minus of a minus.
                (b'-', b'-') if self.at + 2 == self.text.len() || self.peek(2) <= b' ' => self.skip_line(),
                (b'/', b'*') => self.comment()?,
                (b'*', b'/') if self.counted => {
                    self.at += 2;
                    self.counted = false;
                }
                _ => return Ok(()),
            }
        }
    }

    fn skip_line(&mut self) {
        self.at = self.find(self.at, |byte| byte == b'\n').unwrap_or(self.text.len());
    }

    fn find(&self, from: usize, is_it: impl Fn(u8) -> bool) -> Option<usize> {
        self.text.get(from..)?.iter().position(|byte| is_it(*byte)).map(|at| from + at)
    }

    fn comment(&mut self) -> Result<(), SqlError> {
        if self.peek(2) == b'!' && !self.counted {
            let digits = self.text[self.at + 3..].iter().take(6).take_while(|byte| byte.is_ascii_digit()).count();
            let number = self.text[self.at + 3..][..digits].iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0'));
            if digits < 5 || number <= self.version || number == OWN {
                self.at += 3 + if digits < 5 { 0 } else { digits };
                self.counted = true;
                return Ok(());
            }
        }
        let end = self.text[self.at + 2..].windows(2).position(|two| two == b"*/");
        self.at += 4 + end.ok_or_else(|| self.error("unterminated comment", self.at))?;
        Ok(())
    }

    /// The bytes of a string or name in quotes.
    fn quoted(&mut self, quote: u8, escapes: bool) -> Result<Cow<'a, [u8]>, SqlError> {
        let (start, mut from) = (self.at, self.at + 1);
        let mut value: Option<Vec<u8>> = None;
        loop {
            let end = self.find(from, |byte| byte == quote || escapes && byte == b'\\');
            let end = end.ok_or_else(|| self.error(&format!("missing closing {}", char::from(quote)), start))?;
            let (piece, next) = (&self.text[from..end], self.text.get(end + 1).copied());
            let escaped: &[u8] = match (self.text[end], next) {
                (b'\\', None) => return Err(self.error(&format!("missing closing {}", char::from(quote)), start)),
                (b'\\', Some(b'n')) => b"\n",
                (b'\\', Some(b't')) => b"\t",
                (b'\\', Some(b'r')) => b"\r",
                (b'\\', Some(b'0')) => b"\0",
                (b'\\', Some(b'b')) => b"\x08",
                (b'\\', Some(b'Z')) => b"\x1a",
                // For LIKE, where the backslash counts.
                (b'\\', Some(b'%')) => b"\\%",
                (b'\\', Some(b'_')) => b"\\_",
                (b'\\', Some(_)) => &self.text[end + 1..end + 2],
                (_, Some(next)) if next == quote => &self.text[end..=end],
                _ => {
                    self.at = end + 1;
                    return Ok(match value {
                        None => Cow::Borrowed(piece),
                        Some(mut value) => {
                            value.extend_from_slice(piece);
                            Cow::Owned(value)
                        }
                    });
                }
            };
            let value = value.get_or_insert_default();
            value.extend_from_slice(piece);
            value.extend_from_slice(escaped);
            from = end + 2;
        }
    }

    fn quoted_text(&mut self, quote: u8, escapes: bool) -> Result<Cow<'a, str>, SqlError> {
        let start = self.at;
        match self.quoted(quote, escapes)? {
            Cow::Borrowed(bytes) => Ok(Cow::Borrowed(self.utf8(bytes, start)?)),
            Cow::Owned(bytes) => Ok(Cow::Owned(
                String::from_utf8(bytes).map_err(|_| self.error("the text is not UTF-8", start).because(Cause::NoText))?,
            )),
        }
    }

    fn string(&mut self, quote: u8) -> Result<MySqlToken<'a>, SqlError> {
        let bytes = self.quoted(quote, !self.quoting.plain_backslashes)?;
        // Some drivers write values of BLOBs as they are.
        Ok(match bytes {
            Cow::Borrowed(bytes) => std::str::from_utf8(bytes)
                .map_or_else(|_| MySqlToken::Bytes(bytes.to_vec()), |text| MySqlToken::Text(text.into())),
            Cow::Owned(bytes) => text_or_bytes(bytes),
        })
    }

    /// The bytes of a string as the client sent them, for an introducer to interpret.
    fn sent_bytes(&mut self, quote: u8) -> Result<Vec<u8>, SqlError> {
        let text = self.quoted(quote, !self.quoting.plain_backslashes)?;
        Ok(self.charset.encode(&text).into_owned())
    }

    fn name(&mut self, quote: u8) -> Result<MySqlToken<'a>, SqlError> {
        Ok(MySqlToken::Name(self.quoted_text(quote, false)?))
    }

    fn take_word(&mut self) -> Result<&'a str, SqlError> {
        let start = self.at;
        self.at = self.find(start, |byte| !in_name(byte)).unwrap_or(self.text.len());
        self.utf8(&self.text[start..self.at], start)
    }

    /// A word, or the mark of a string: `_binary '...'`, `N'...'`, `X'...'`.
    fn word(&mut self) -> Result<MySqlToken<'a>, SqlError> {
        let start = self.at;
        let word = self.take_word()?;
        let behind = self.at;
        if word.starts_with('_') {
            self.skip_space()?;
        }
        let quote = self.peek(0);
        if !matches!(quote, b'\'' | b'"') {
            self.at = behind;
            return Ok(MySqlToken::Word(word));
        }
        match word.to_ascii_lowercase().as_str() {
            "_binary" => Ok(MySqlToken::Bytes(self.sent_bytes(quote)?)),
            "_latin1" => Ok(text_or_bytes(Charset::Latin1.decode(&self.sent_bytes(quote)?).into_owned())),
            "_utf8mb4" | "_utf8mb3" | "_utf8" | "_ascii" => Ok(text_or_bytes(self.sent_bytes(quote)?)),
            "n" if quote == b'\'' => self.string(quote),
            "x" if quote == b'\'' => {
                let digits = self.quoted(quote, false)?;
                hex(&digits)
                    .map(MySqlToken::Bytes)
                    .ok_or_else(|| self.error("a binary literal requires pairs of hex digits", start))
            }
            "b" if quote == b'\'' => {
                let digits = self.quoted(quote, false)?;
                big_endian(&digits, 2)
                    .map(MySqlToken::Bytes)
                    .ok_or_else(|| self.error("a bit literal requires the digits 0 and 1", start))
            }
            _ => {
                self.at = behind;
                Ok(MySqlToken::Word(word))
            }
        }
    }

    /// A number. Digits with letters behind them are a name: `2024_sales`.
    fn number(&mut self) -> Result<MySqlToken<'a>, SqlError> {
        let start = self.at;
        let digits = |from: usize| self.text[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let mut end = start + digits(start);
        if self.text.get(end) == Some(&b'.') {
            end += 1 + digits(end + 1);
        }
        if let Some(b'e' | b'E') = self.text.get(end) {
            let sign = usize::from(matches!(self.text.get(end + 1), Some(b'+' | b'-')));
            let exponent = if end + 1 + sign <= self.text.len() { digits(end + 1 + sign) } else { 0 };
            end += if exponent > 0 { 1 + sign + exponent } else { 0 };
        }
        if self.text.get(end).is_none_or(|byte| !in_name(*byte)) {
            self.at = end;
            return Ok(MySqlToken::Number(self.utf8(&self.text[start..end], start)?));
        }
        let word = self.take_word()?;
        let literal = |prefix: &str, radix| big_endian(word.strip_prefix(prefix)?.as_bytes(), radix);
        match literal("0x", 16).or_else(|| literal("0b", 2).filter(|bytes| !bytes.is_empty())) {
            Some(bytes) => Ok(MySqlToken::Bytes(bytes)),
            None if word.is_empty() => Err(self.error("expected a space between a number and an identifier", start)),
            None => Ok(MySqlToken::Name(Cow::Owned(word.to_lowercase()))),
        }
    }

    /// `@@session.name`, `@name`, or the `@` of `user@host`.
    fn variable(&mut self, before: &[MySqlPart<'a>]) -> Result<MySqlToken<'a>, SqlError> {
        let start = self.at;
        if self.peek(1) == b'@' {
            self.at += 2;
            let mut scope = "";
            let mut name = self.variable_name()?;
            if self.peek(0) == b'.' {
                self.at += 1;
                (scope, name) = (name, self.variable_name()?);
            }
            return Ok(MySqlToken::System { scope, name });
        }
        self.at += 1;
        let of_user = before.last().is_some_and(|part| {
            part.place.end == start && matches!(part.token, MySqlToken::Text(_) | MySqlToken::Name(_) | MySqlToken::Word(_))
        });
        if of_user {
            return Ok(MySqlToken::Symbol(b'@'));
        }
        match self.peek(0) {
            quote @ (b'\'' | b'"' | b'`') => Ok(MySqlToken::User(self.quoted_text(quote, false)?)),
            byte if in_name(byte) => Ok(MySqlToken::User(Cow::Borrowed(self.take_word()?))),
            // In the field list of a pipeline, it discards a field.
            _ if before.iter().take(5).any(|part| part.token.is("PIPELINE")) => Ok(MySqlToken::Symbol(b'@')),
            _ => Err(self.error("expected a variable name after @", start)),
        }
    }

    fn variable_name(&mut self) -> Result<&'a str, SqlError> {
        let start = self.at;
        let name = if self.peek(0) == b'`' {
            match self.quoted(b'`', false)? {
                Cow::Borrowed(name) => self.utf8(name, start)?,
                Cow::Owned(_) => "",
            }
        } else {
            self.take_word()?
        };
        if name.is_empty() { Err(self.error("expected a variable name after @@", start)) } else { Ok(name) }
    }
}

/// Whether a text in double quotes is the name of a column here: `SELECT 1 AS "one"`.
fn expects_alias(before: &[MySqlPart<'_>]) -> bool {
    before.last().is_some_and(|part| {
        part.token.is("AS") || matches!(part.token, MySqlToken::Symbol(b')') | MySqlToken::Name(_) | MySqlToken::Number(_))
    })
}

/// Whether a point belongs to the name before it.
fn follows_name(before: &[MySqlPart<'_>], at: usize) -> bool {
    let is_name = |token: &MySqlToken<'_>| matches!(token, MySqlToken::Word(_) | MySqlToken::Name(_));
    before.last().is_some_and(|part| part.place.end == at && is_name(&part.token))
}

fn hex(digits: &[u8]) -> Option<Vec<u8>> {
    big_endian(digits, 16).filter(|bytes| bytes.len() * 2 == digits.len())
}

/// Binary or hexadecimal digits, padded with zeros on the left to whole bytes.
fn big_endian(digits: &[u8], radix: u32) -> Option<Vec<u8>> {
    let byte =
        |digits: &[u8]| digits.iter().try_fold(0u32, |byte, digit| Some(byte * radix + char::from(*digit).to_digit(radix)?));
    digits.rchunks(if radix == 2 { 8 } else { 2 }).rev().map(|digits| byte(digits).map(|byte| byte as u8)).collect()
}
