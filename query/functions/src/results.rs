//! Columns of results, made row by row. Rows in which an argument is NULL are NULL and are not computed.

use std::cell::OnceCell;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, ArrowPrimitiveType, BinaryArray, BooleanArray, MAX_INLINE_VIEW_LEN, PrimitiveArray, StringViewArray, make_view,
};
use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer};
use stoa_error::Cause;
use stoa_plan::Collation;

use crate::arguments::Arguments;
use crate::{Result, refused, refused_for};

/// Bytes of a buffer of texts, after which the next one is begun.
pub(crate) const BUFFER: usize = 1 << 24;
/// A result may grow by this many bytes between two updates of its reservation.
const ACCOUNTING_STEP: usize = 256 << 10;
/// The longest text.
pub(crate) const LONGEST_TEXT: usize = (1 << 31) - 1;

impl Arguments<'_> {
    /// A text for each row, which `write` appends to what it is given.
    pub(crate) fn write_texts(&self, mut write: impl FnMut(usize, &mut String) -> Result<()>) -> Result<ArrayRef> {
        self.write_some_texts(|row, text| write(row, text).map(|()| true))
    }

    /// The collation key of each text of the first argument, or its folded form.
    pub(crate) fn collated_texts<const KEYS: bool>(&self, collation: Collation) -> Result<ArrayRef> {
        let (input, mut texts, failure) = (self.texts(0), Texts::new(self, vec![]), OnceCell::new());
        let rows = (0..self.rows).take_while(|_| failure.get().is_none());
        let strings = rows.map(|row| if self.is_valid(row) { input.at(row) } else { "" });
        let push = |form: &[u8]| {
            if form.len() <= MAX_INLINE_VIEW_LEN as usize {
                return texts.views.push(make_view(form, 0, 0));
            }
            let start = texts.open.len();
            // SAFETY: keys and folded forms are UTF-8.
            texts.open.push_str(unsafe { std::str::from_utf8_unchecked(form) });
            if let Err(error) = texts.close(start) {
                _ = failure.set(error);
            }
        };
        if KEYS {
            collation.for_each_key(strings, push);
        } else {
            collation.for_each_folded(strings, push);
        }
        failure.into_inner().map_or_else(|| texts.finish(self.nulls.clone()), Err)
    }

    /// As [`Arguments::write_texts`]; the result is NULL where `write` returns false.
    pub(crate) fn write_some_texts(&self, mut write: impl FnMut(usize, &mut String) -> Result<bool>) -> Result<ArrayRef> {
        let mut texts = Texts::new(self, vec![]);
        let mut missing = vec![];
        for row in 0..self.rows {
            if !self.is_valid(row) {
                texts.views.push(0);
            } else if !texts.append(|text| write(row, text))? {
                missing.push(row);
            }
        }
        let nulls = without(self.nulls.clone(), &missing, self.rows);
        texts.finish(nulls)
    }

    /// Bytes for each row, which `write` appends to what it is given; NULL where it returns false.
    pub(crate) fn write_bytes(&self, mut write: impl FnMut(usize, &mut Vec<u8>) -> Result<bool>) -> Result<ArrayRef> {
        let (mut offsets, mut bytes, mut missing) = (Vec::with_capacity(self.rows + 1), Vec::new(), vec![]);
        offsets.push(0);
        for row in 0..self.rows {
            self.begin_row()?;
            let start = bytes.len();
            if self.is_valid(row) && !write(row, &mut bytes)? {
                bytes.truncate(start);
                missing.push(row);
            }
            if bytes.len() / ACCOUNTING_STEP != start / ACCOUNTING_STEP {
                self.account(bytes.len())?;
            }
            match i32::try_from(bytes.len()) {
                Ok(end) => offsets.push(end),
                Err(_) => return refused("the results of a function are too long"),
            }
        }
        let nulls = without(self.nulls.clone(), &missing, self.rows);
        Ok(Arc::new(BinaryArray::try_new(OffsetBuffer::new(offsets.into()), bytes.into(), nulls)?))
    }

    /// A part of the text of the first argument for each row, which shares its bytes.
    pub(crate) fn cut_texts(&self, mut cut: impl FnMut(usize, &str) -> Result<(usize, usize)>) -> Result<ArrayRef> {
        let texts = self.texts(0);
        let mut views = Vec::with_capacity(self.rows);
        for row in 0..self.rows {
            if !self.is_valid(row) {
                views.push(0);
                continue;
            }
            self.begin_row()?;
            let text = texts.at(row);
            let (from, to) = cut(row, text)?;
            views.push(texts.part(row, from, to));
        }
        Ok(text_array(views, texts.buffers().to_vec(), self.nulls.clone()))
    }

    /// A part of the text of the first argument for each row, or another text.
    pub(crate) fn cut_or_write_texts(&self, mut make: impl FnMut(usize, &str, &mut String) -> Result<Made>) -> Result<ArrayRef> {
        let source = self.texts(0);
        let mut texts = Texts::new(self, source.buffers().to_vec());
        let mut missing = vec![];
        for row in 0..self.rows {
            if !self.is_valid(row) {
                texts.views.push(0);
                continue;
            }
            self.begin_row()?;
            let (text, start) = (source.at(row), texts.open.len());
            match make(row, text, &mut texts.open)? {
                Made::Written => texts.close(start)?,
                Made::Part(from, to) => texts.views.push(source.part(row, from, to)),
                Made::Nothing => {
                    texts.views.push(0);
                    missing.push(row);
                }
            }
        }
        texts.finish(without(self.nulls.clone(), &missing, self.rows))
    }

    /// A number for each row.
    pub(crate) fn compute<P: ArrowPrimitiveType>(&self, compute: impl FnMut(usize) -> P::Native) -> Result<ArrayRef> {
        // What stands where an argument is NULL is some value too, so that a function that cannot fail needs no branch.
        let values: Vec<P::Native> = (0..self.rows).map(compute).collect();
        Ok(Arc::new(PrimitiveArray::<P>::new(values.into(), self.nulls.clone())))
    }

    /// A number for each row, or an error.
    pub(crate) fn try_compute<P: ArrowPrimitiveType>(
        &self,
        mut compute: impl FnMut(usize) -> Result<P::Native>,
    ) -> Result<ArrayRef> {
        self.compute_some::<P>(|row| compute(row).map(Some))
    }

    /// A number for each row, or NULL, or an error.
    pub(crate) fn compute_some<P: ArrowPrimitiveType>(
        &self,
        mut compute: impl FnMut(usize) -> Result<Option<P::Native>>,
    ) -> Result<ArrayRef> {
        let (mut values, mut missing) = (Vec::with_capacity(self.rows), vec![]);
        for row in 0..self.rows {
            self.begin_row()?;
            let value = if self.is_valid(row) { compute(row)? } else { None };
            if value.is_none() {
                missing.push(row);
            }
            values.push(value.unwrap_or_default());
        }
        Ok(Arc::new(PrimitiveArray::<P>::new(values.into(), without(None, &missing, self.rows))))
    }

    /// A truth value for each row.
    pub(crate) fn test(&self, mut test: impl FnMut(usize) -> Result<bool>) -> Result<ArrayRef> {
        let mut failure = None;
        let values = BooleanBuffer::collect_bool(self.rows, |row| {
            failure.is_none()
                && self.is_valid(row)
                && self.begin_row().and_then(|()| test(row)).unwrap_or_else(|error| {
                    failure = Some(error);
                    false
                })
        });
        match failure {
            Some(error) => Err(error),
            None => Ok(Arc::new(BooleanArray::new(values, self.nulls.clone()))),
        }
    }
}

/// What a function makes of a text.
pub(crate) enum Made {
    /// NULL.
    Nothing,
    /// The part between two places.
    Part(usize, usize),
    /// What was appended.
    Written,
}

/// The array of views that were each made of a text in one of the buffers. They are not validated again, which would cost more than most
/// functions do.
pub(crate) fn text_array(views: Vec<u128>, buffers: Vec<Buffer>, nulls: Option<NullBuffer>) -> ArrayRef {
    // SAFETY: every view is 0, the empty text, or was made of a `&str` that lies in its buffer at its offset. Kernels only
    // append to what they are given.
    Arc::new(unsafe { StringViewArray::new_unchecked(views.into(), buffers, nulls) })
}

/// Validity without some rows.
fn without(nulls: Option<NullBuffer>, missing: &[usize], rows: usize) -> Option<NullBuffer> {
    if missing.is_empty() {
        return nulls;
    }
    let mut valid = vec![true; rows];
    missing.iter().for_each(|row| valid[*row] = false);
    NullBuffer::union(nulls.as_ref(), Some(&NullBuffer::from(valid)))
}

/// Texts that are written one after the other.
struct Texts<'a> {
    call: &'a Arguments<'a>,
    /// Bytes of the finished buffers that this call has written.
    written: usize,
    views: Vec<u128>,
    buffers: Vec<Buffer>,
    open: String,
}

impl<'a> Texts<'a> {
    fn new(call: &'a Arguments<'a>, buffers: Vec<Buffer>) -> Texts<'a> {
        Texts { call, written: 0, views: Vec::with_capacity(call.rows), buffers, open: String::new() }
    }

    fn append(&mut self, write: impl FnOnce(&mut String) -> Result<bool>) -> Result<bool> {
        self.call.begin_row()?;
        let start = self.open.len();
        let written = write(&mut self.open)?;
        self.close(start)?;
        Ok(written)
    }

    /// Ends the text that begins at `start`.
    fn close(&mut self, start: usize) -> Result<()> {
        let text = &self.open.as_bytes()[start..];
        if text.len() > LONGEST_TEXT {
            return refused_for(Cause::TooLong, format!("a string of {} bytes is too long", text.len()));
        }
        self.views.push(make_view(text, self.buffers.len() as u32, start as u32));
        if text.len() <= MAX_INLINE_VIEW_LEN as usize {
            self.open.truncate(start);
        } else if self.open.len() / ACCOUNTING_STEP != start / ACCOUNTING_STEP {
            self.call.account(self.written + self.open.len())?;
            if self.open.len() >= BUFFER {
                self.written += self.open.len();
                self.open.shrink_to_fit();
                self.buffers.push(std::mem::take(&mut self.open).into_bytes().into());
            }
        }
        Ok(())
    }

    fn finish(mut self, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
        self.call.account(self.written + self.open.len())?;
        if !self.open.is_empty() {
            self.buffers.push(self.open.into_bytes().into());
        }
        Ok(text_array(self.views, self.buffers, nulls))
    }
}
