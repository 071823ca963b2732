//! Arguments of functions as kernels read them: one value a row, or one for all rows.

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, BinaryArray, PrimitiveArray, StringViewArray, UInt32Array};
use arrow::buffer::{Buffer, NullBuffer};
use arrow::compute::take;
use arrow::datatypes::ArrowNativeType;
use arrow::error::ArrowError;
use stoa_kernels::{elementwise, views};
use stoa_plan::functions::Function;

use crate::{Result, budget, footprint};

/// An argument, in the type that the function's signature passes it in.
#[derive(Clone, Debug)]
pub enum Argument {
    /// One value a row.
    Column(ArrayRef),
    /// One value for all rows.
    Constant(ArrayRef),
}

impl Argument {
    /// The values, one for a constant.
    #[must_use]
    pub fn array(&self) -> &ArrayRef {
        match self {
            Argument::Column(array) | Argument::Constant(array) => array,
        }
    }

    pub(crate) fn expanded(&self, rows: usize) -> Result<ArrayRef> {
        match self {
            Argument::Column(array) => Ok(array.clone()),
            Argument::Constant(array) if rows == 1 => Ok(array.clone()),
            Argument::Constant(array) => {
                // Strings share their bytes, but binary and nested values are copied.
                if footprint::fixed_width(array.data_type()).is_none() {
                    budget::reserve(footprint::copied_bytes(array, 0..1) * rows)?;
                }
                take(array, &UInt32Array::from(vec![0; rows]), None)
            }
        }
    }
}

/// The arguments of a call.
pub(crate) struct Arguments<'a> {
    arguments: &'a [Argument],
    pub(crate) rows: usize,
    /// The rows whose result is not NULL because an argument is.
    pub(crate) nulls: Option<NullBuffer>,
    /// The memory that the thread had reserved before the call.
    reserved_before: usize,
    /// The input size of the largest row, or 0 if all rows are small.
    row_bytes: usize,
}

/// Texts that are read by row.
#[derive(Clone, Copy)]
pub(crate) struct Texts<'a> {
    array: &'a StringViewArray,
    /// 0 for a constant: all rows read the first element.
    step: usize,
}

/// Bytes that are read by row.
#[derive(Clone, Copy)]
pub(crate) struct Bytes<'a> {
    array: &'a BinaryArray,
    step: usize,
}

/// Numbers that are read by row.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a, T> {
    values: &'a [T],
    step: usize,
}

impl<'a> Texts<'a> {
    #[inline]
    pub(crate) fn at(self, row: usize) -> &'a str {
        self.array.value(row * self.step)
    }

    /// The text of a row, unless it is NULL.
    #[inline]
    pub(crate) fn get(self, row: usize) -> Option<&'a str> {
        self.array.is_valid(row * self.step).then(|| self.at(row))
    }

    /// The place of the text's bytes.
    #[inline]
    pub(crate) fn view(self, row: usize) -> u128 {
        self.array.views()[row * self.step]
    }

    /// The view of a range of a row's text. It reads from the whole buffer, so that it does not branch on the length of the range.
    #[inline(always)]
    pub(crate) fn part(self, row: usize, from: usize, to: usize) -> u128 {
        let view = self.view(row);
        assert!(from <= to && to <= view as u32 as usize, "a range outside its string");
        let (bytes, offset) = if view as u32 <= views::INLINE {
            (&self.array.views().inner()[row * self.step * 16..], 4)
        } else {
            (self.buffers()[(view >> 64) as u32 as usize].as_slice(), (view >> 96) as u32)
        };
        views::view(bytes, (view >> 64) as u32, offset + from as u32, (to - from) as u32)
    }

    /// Whether all are known to be ASCII by one look at their buffers, which is taken if these hold little else.
    pub(crate) fn are_ascii(self) -> bool {
        let (length, inline) = elementwise::fold(self.views(), (0, 0), |(length, inline), view| {
            let bytes = view as u64 >> 32 | (view >> 64) as u64;
            (length + view as u32 as usize, inline | std::hint::select_unpredictable(view as u32 <= 12, bytes, 0))
        });
        let held: usize = self.buffers().iter().map(Buffer::len).sum();
        let is_ascii = |buffer: &Buffer| elementwise::fold(buffer.as_slice(), 0u8, |any, byte| any | byte).is_ascii();
        held <= 4 * length && u64::to_le_bytes(inline).is_ascii() && self.buffers().iter().all(is_ascii)
    }

    /// One for each row, or one for all of a constant.
    pub(crate) fn views(self) -> &'a [u128] {
        self.array.views()
    }

    pub(crate) fn buffers(self) -> &'a [Buffer] {
        self.array.data_buffers()
    }
}

impl<'a> Bytes<'a> {
    #[inline]
    pub(crate) fn at(self, row: usize) -> &'a [u8] {
        self.array.value(row * self.step)
    }
}

impl<'a, T: ArrowNativeType> Values<'a, T> {
    pub(crate) fn of<P: ArrowPrimitiveType<Native = T>>(array: &'a PrimitiveArray<P>, is_column: bool) -> Values<'a, T> {
        Values { values: array.values(), step: usize::from(is_column) }
    }

    #[inline]
    pub(crate) fn at(self, row: usize) -> T {
        self.values[row * self.step]
    }
}

impl<'a> Arguments<'a> {
    /// `strict`: a NULL argument makes the result NULL. No constant is NULL then, as such a call has no need of a kernel.
    pub(crate) fn new(arguments: &'a [Argument], rows: usize, strict: bool) -> Arguments<'a> {
        let columns = arguments.iter().filter(|argument| strict && matches!(argument, Argument::Column(_)));
        let nulls =
            columns.fold(None, |nulls, column| NullBuffer::union(nulls.as_ref(), column.array().logical_nulls().as_ref()));
        Arguments { arguments, rows, nulls, reserved_before: budget::reserved(), row_bytes: 0 }
    }

    /// Reserves the memory that the function needs for one row.
    pub(crate) fn reserved_for(self, function: Function) -> Result<Arguments<'a>> {
        Ok(Arguments { row_bytes: footprint::reserve(function, self.arguments)?, ..self })
    }

    /// Raises the reservation of the call to the size of its result so far.
    pub(crate) fn account(&self, bytes: usize) -> Result<()> {
        budget::reserve((self.reserved_before + bytes).saturating_sub(budget::reserved()))?;
        budget::spend(0)
    }

    /// Checks for cancellation before a row, if rows are large.
    #[inline]
    pub(crate) fn begin_row(&self) -> Result<()> {
        if self.row_bytes == 0 { Ok(()) } else { budget::spend(self.row_bytes) }
    }

    pub(crate) fn len(&self) -> usize {
        self.arguments.len()
    }

    pub(crate) fn argument(&self, at: usize) -> &'a Argument {
        &self.arguments[at]
    }

    pub(crate) fn array(&self, at: usize) -> &'a ArrayRef {
        self.arguments[at].array()
    }

    pub(crate) fn is_column(&self, at: usize) -> bool {
        matches!(self.arguments[at], Argument::Column(_))
    }

    /// An optional boolean argument of each row. It is false if it is missing or NULL.
    pub(crate) fn flags(&self, at: usize) -> impl Fn(usize) -> bool {
        let flags = (at < self.len()).then(|| (self.array(at).as_boolean(), usize::from(self.is_column(at))));
        move |row| flags.is_some_and(|(flags, step)| flags.is_valid(row * step) && flags.value(row * step))
    }

    pub(crate) fn texts(&self, at: usize) -> Texts<'a> {
        Texts { array: self.array(at).as_string_view(), step: usize::from(self.is_column(at)) }
    }

    pub(crate) fn bytes(&self, at: usize) -> Bytes<'a> {
        Bytes { array: self.array(at).as_binary(), step: usize::from(self.is_column(at)) }
    }

    pub(crate) fn values<P: ArrowPrimitiveType>(&self, at: usize) -> Values<'a, P::Native> {
        Values::of(self.array(at).as_primitive::<P>(), self.is_column(at))
    }

    /// Whether the result of a row is to be computed.
    #[inline]
    pub(crate) fn is_valid(&self, row: usize) -> bool {
        self.nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
    }

    /// Whether one argument has a value in a row.
    pub(crate) fn is_present(&self, at: usize, row: usize) -> bool {
        self.array(at).is_valid(row * usize::from(self.is_column(at)))
    }

    /// All arguments with one value a row.
    pub(crate) fn expanded(&self) -> Result<Vec<ArrayRef>> {
        self.arguments.iter().map(|argument| argument.expanded(self.rows)).collect()
    }
}

/// What was made of the argument that was read last, a pattern for example: most calls have one for all rows.
pub(crate) struct Last<K, V>(Option<(K, V)>);

impl<K, V> Default for Last<K, V> {
    fn default() -> Self {
        Last(None)
    }
}

impl<K: Copy + PartialEq, V> Last<K, V> {
    #[inline]
    pub(crate) fn get(&mut self, key: K, make: impl FnOnce(K) -> Result<V>) -> Result<&mut V> {
        if self.0.as_ref().is_none_or(|(known, _)| *known != key) {
            self.0 = Some((key, make(key)?));
        }
        let (_, value) = self.0.as_mut().ok_or_else(|| ArrowError::ComputeError("a compiled pattern is missing".to_owned()))?;
        Ok(value)
    }
}
