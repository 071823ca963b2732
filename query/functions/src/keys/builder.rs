//! Builds a canonical array of any type from encoded rows, which are checked against the type.

use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryArray, BooleanArray, NullArray, NullBufferBuilder, StringArray, StringViewArray, make_array,
};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType as Arrow;
use stoa_nested::{Parts, offsets_of};
use stoa_plan::DataType;

use super::{END, LARGEST_INLINE, NULL, ZERO};
use crate::{Result, refused};

/// An array under construction. It is unusable after an error.
#[derive(Debug)]
pub struct ColumnBuilder {
    ty: Arrow,
    /// Bytes per value of a fixed-width type, otherwise 0.
    width: usize,
    nulls: NullBufferBuilder,
    /// Little-endian values, or the bytes of strings.
    data: Vec<u8>,
    /// The lengths of strings and lists.
    lengths: Vec<usize>,
    children: Vec<ColumnBuilder>,
}

impl ColumnBuilder {
    /// An empty array of a type.
    #[must_use]
    pub fn new(ty: DataType) -> ColumnBuilder {
        ColumnBuilder::of(&ty.to_arrow())
    }

    fn of(ty: &Arrow) -> ColumnBuilder {
        let children = match ty {
            Arrow::Struct(fields) => fields.iter().map(|field| ColumnBuilder::of(field.data_type())).collect(),
            Arrow::List(field) | Arrow::Map(field, _) | Arrow::FixedSizeList(field, _) => {
                vec![ColumnBuilder::of(field.data_type())]
            }
            _ => vec![],
        };
        let width = ty.primitive_width().unwrap_or(usize::from(*ty == Arrow::Boolean));
        ColumnBuilder { ty: ty.clone(), width, nulls: NullBufferBuilder::new(0), data: vec![], lengths: vec![], children }
    }

    /// Appends a row of [`super::serialize`].
    ///
    /// # Errors
    /// If the bytes are not one value of the type.
    pub fn push_bytes(&mut self, row: Option<&[u8]>) -> Result<()> {
        let mut rest = row.unwrap_or(&[NULL]);
        match self.read(&mut rest) {
            Some(()) if rest.is_empty() => Ok(()),
            _ => refused(format!("invalid encoding of a value of type {}", self.ty)),
        }
    }

    fn read(&mut self, from: &mut &[u8]) -> Option<()> {
        let tag = *from.split_off_first()?;
        if tag == NULL {
            self.push_null();
            return Some(());
        }
        match self.ty {
            Arrow::Null => return None,
            Arrow::Struct(_) => self.children.iter_mut().try_for_each(|child| child.read(from))?,
            Arrow::List(_) | Arrow::Map(..) | Arrow::FixedSizeList(..) => {
                let mut length = 0;
                while *from.first()? != END {
                    self.children[0].read(from)?;
                    length += 1;
                }
                *from = &from[1..];
                self.end_list(length)?;
            }
            Arrow::Utf8View => {
                let length = memchr::memchr(END, from)?;
                self.push_string(from[..length].iter().map(|byte| byte.wrapping_sub(1)));
                *from = &from[length + 1..];
            }
            Arrow::Binary => self.read_binary(from)?,
            Arrow::Float32 | Arrow::Float64 => {
                let (bits, sign) = (big_endian(from, self.width, 0)?, 1 << (8 * self.width - 1));
                self.push_fixed(if bits & sign == 0 { !bits } else { bits ^ sign });
            }
            Arrow::Interval(_) => {
                let months = integer(tag, from)?;
                let mut next = || integer(*from.split_off_first()?, from);
                self.push_interval(months as i32, next()? as i32, next()? as i64);
            }
            _ => self.push_fixed(integer(tag, from)?),
        }
        self.nulls.append_non_null();
        Some(())
    }

    fn read_binary(&mut self, from: &mut &[u8]) -> Option<()> {
        let start = self.data.len();
        loop {
            self.data.extend_from_slice(from.split_off(..=memchr::memchr(END, from)?)?);
            if *from.split_off_first()? == END {
                self.data.pop();
                self.lengths.push(self.data.len() - start);
                return Some(());
            }
        }
    }

    fn push_null(&mut self) {
        self.nulls.append_null();
        match self.ty {
            Arrow::Struct(_) => self.children.iter_mut().for_each(ColumnBuilder::push_null),
            Arrow::FixedSizeList(_, size) => {
                let child = &mut self.children[0];
                child.data.resize(child.data.len() + size as usize * child.width, 0);
                child.nulls.append_n_non_nulls(size as usize);
            }
            _ if self.width > 0 => self.push_fixed(0),
            _ => self.lengths.push(0),
        }
    }

    #[inline]
    fn push_fixed(&mut self, value: i128) {
        let end = self.data.len() + self.width;
        self.data.extend_from_slice(&value.to_le_bytes());
        self.data.truncate(end);
    }

    fn push_interval(&mut self, months: i32, days: i32, nanos: i64) {
        self.push_fixed(i128::from(nanos) << 64 | i128::from(days as u32) << 32 | i128::from(months as u32));
    }

    fn push_string(&mut self, bytes: impl ExactSizeIterator<Item = u8>) {
        self.lengths.push(bytes.len());
        self.data.extend(bytes);
    }

    fn end_list(&mut self, length: usize) -> Option<()> {
        if let Arrow::FixedSizeList(_, size) = self.ty {
            return (length == size as usize).then_some(());
        }
        self.lengths.push(length);
        Some(())
    }

    /// The array.
    ///
    /// # Errors
    /// If it is too large, or has invalid text or a NULL map key.
    pub fn finish(mut self) -> Result<ArrayRef> {
        let (rows, nulls) = (self.nulls.len(), self.nulls.finish());
        let offsets = offsets_of(self.lengths.into_iter())?;
        Ok(match self.ty {
            Arrow::Null => Arc::new(NullArray::new(rows)),
            Arrow::Boolean => Arc::new(BooleanArray::new(self.data.iter().map(|byte| *byte != 0).collect(), nulls)),
            Arrow::Utf8View => Arc::new(StringViewArray::from(&StringArray::try_new(offsets, self.data.into(), nulls)?)),
            Arrow::Binary => Arc::new(BinaryArray::try_new(offsets, self.data.into(), nulls)?),
            ty if self.width > 0 => {
                // The copy aligns the values.
                make_array(ArrayData::builder(ty).len(rows).add_buffer(Buffer::from_slice_ref(&self.data)).nulls(nulls).build()?)
            }
            ty => {
                let children = self.children.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
                Parts { offsets: Some(offsets), children, nulls }.assemble(&ty)?
            }
        })
    }
}

#[inline]
fn integer(tag: u8, from: &mut &[u8]) -> Option<i128> {
    match tag {
        END | NULL => None,
        ZERO..=LARGEST_INLINE => Some((tag - ZERO).into()),
        _ if tag < ZERO => big_endian(from, (ZERO - tag).into(), -1),
        _ => big_endian(from, (tag - LARGEST_INLINE).into(), 0),
    }
}

/// Reads the low bytes of an integer whose other bits are those of `sign`.
#[inline]
fn big_endian(from: &mut &[u8], width: usize, sign: i128) -> Option<i128> {
    Some(from.split_off(..width)?.iter().fold(sign, |value, byte| value << 8 | i128::from(*byte)))
}
