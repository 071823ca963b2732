//! The rows after VALUES. If they have only constants, their number and their NULLs are not part of a shape.
//!
//! A column may also have the same [`ClockCall`] in every row. The call is part of the shape, and not among its cells.

use stoa_plan::{DataType, Literal, Value};

use super::{LITERAL, Reader, Shape};
use crate::lexeme::{ClockCall, Lexemes};

/// What all rows must have in common.
#[derive(Default, PartialEq)]
struct Layout {
    width: usize,
    /// By their position in the row.
    calls: Vec<(usize, ClockCall)>,
}

impl Reader<'_> {
    /// Reads the rows, or nothing if they are not constant.
    pub(super) fn values(&mut self) {
        let start = self.at;
        let mut rows =
            Reader { text: self.text, at: start, copied: start, is_insert: false, first_list: None, shape: Shape::default() };
        // Without a cell, nothing would tell the number of rows.
        let Some(Layout { width, calls }) = rows.rows().filter(|layout| layout.calls.len() < layout.width) else { return };
        let mut key = std::mem::take(&mut self.shape.key) + &self.text[self.copied..start] + "(";
        for at in 0..width {
            match calls.iter().find(|(own, _)| *own == at) {
                Some((_, call)) => key.push_str(&call.sql()),
                None => key.push(LITERAL),
            }
            // No other text has this separator, and so none has this key.
            key.push(';');
        }
        key.push(')');
        self.shape =
            Shape { key, dialect: self.shape.dialect, cells: rows.shape.literals.len(), spellings: vec![], ..rows.shape };
        (self.at, self.copied) = (rows.at, rows.at);
    }

    fn rows(&mut self) -> Option<Layout> {
        let layout = self.row()?;
        while self.takes(b',') {
            (self.row()? == layout && self.is_within_limits()).then_some(())?;
        }
        Some(layout)
    }

    fn row(&mut self) -> Option<Layout> {
        let mut layout = Layout::default();
        while self.takes(if layout.width == 0 { b'(' } else { b',' }) {
            self.at += self.blanks();
            match self.clock_call() {
                Some(call) => layout.calls.push((layout.width, call)),
                None => self.cell()?,
            }
            layout.width += 1;
        }
        self.takes(b')').then_some(layout)
    }

    fn clock_call(&mut self) -> Option<ClockCall> {
        let mut rest = self.text.as_bytes().get(self.at)?.is_ascii_alphabetic().then(|| Lexemes::Text(&self.text[self.at..]))?;
        let call = ClockCall::read(rest.next()?, &mut rest)?;
        let Lexemes::Text(rest) = rest else { return None };
        self.at = self.text.len() - rest.len();
        Some(call)
    }

    fn blanks(&self) -> usize {
        self.text.as_bytes()[self.at..].iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count()
    }

    fn takes(&mut self, symbol: u8) -> bool {
        let at = self.at + self.blanks();
        let is_next = self.text.as_bytes().get(at) == Some(&symbol);
        if is_next {
            self.at = at + 1;
        }
        is_next
    }

    fn cell(&mut self) -> Option<()> {
        const WORDS: [(&str, DataType, Value); 3] = [
            ("NULL", DataType::Null, Value::Null),
            ("TRUE", DataType::Bool, Value::Bool(true)),
            ("FALSE", DataType::Bool, Value::Bool(false)),
        ];
        let (start, rest) = (self.at, &self.text.as_bytes()[self.at..]);
        self.copied = start;
        self.shape.key.clear();
        match rest {
            [b'\'' | b'?' | b'0'..=b'9', ..] | [b'x' | b'X', b'\'', ..] => self.part(rest[0])?,
            [b'-', b'0'..=b'9', ..] => self.negative_number()?,
            _ => {
                let is_next = |word: &str| rest.get(..word.len()).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()));
                let (word, ty, value) = WORDS.into_iter().find(|(word, ..)| is_next(word))?;
                self.at += word.len();
                self.add(Literal { ty, value }, start, start);
            }
        }
        // The sign of `-0` is not part of its value.
        self.shape.key.starts_with(LITERAL).then_some(())
    }
}
