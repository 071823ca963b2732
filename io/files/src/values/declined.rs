//! Passes the texts that the parsers decline to the assignment cast.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, StringViewArray};
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::DataType as Arrow;
use stoa_plan::DataType;

use super::temporal::starts_with_year;
use super::{Column, Target, Texts, TypeMismatch, without_currency};
use crate::DateOrder;

impl<'a, C: Column<'a>> Texts<C> {
    /// The values of a column whose parser has declined the row `first`.
    #[cold]
    pub(super) fn with_cast(self, first: usize, column: &Target) -> Result<ArrayRef, TypeMismatch> {
        let to = if column.is_instant() { Some(DataType::Instant) } else { DataType::from_arrow(&column.ty) };
        let Some(to) = to.filter(|_| !self.inferred && !column.is_text()) else { return Err(self.mismatch(first, column)) };
        let cast = |texts: Vec<Option<String>>| {
            let texts: ArrayRef = Arc::new(StringViewArray::from_iter(texts));
            self.forms.casts.assign_array(&texts, DataType::Utf8, to, (&column.name, &column.column_type().to_string()))
        };
        let in_sql = |row: usize| self.in_sql(row, &column.ty).ok_or_else(|| self.mismatch(row, column));
        // The cause is that of the value, not of its notation.
        let refused = |row: usize, cause| match self.mismatch(row, column) {
            mismatch if column.ty.is_numeric() => TypeMismatch { cause, ..mismatch },
            mismatch => mismatch,
        };
        // Most declined texts are invalid.
        cast(vec![Some(in_sql(first)?)]).map_err(|misfit| refused(first, misfit.cause))?;

        let Texts { empty_is_null, inferred, forms, .. } = self;
        let parse = |texts: &[Option<&'a [u8]>]| {
            Texts { column: texts, empty_is_null, inferred, forms }.array(&column.ty, column.is_instant())
        };
        let mut texts: Vec<Option<&[u8]>> = self.values().collect();
        let mut declined = vec![None; texts.len()];
        for (row, text) in texts.iter_mut().enumerate() {
            if parse(&[*text]).is_err() {
                (*text, declined[row]) = (None, Some(in_sql(row)?));
            }
        }
        let is_declined = BooleanArray::from(Vec::from_iter(declined.iter().map(Option::is_some)));
        let cast = cast(declined).map_err(|misfit| refused(misfit.row, misfit.cause))?;
        let parsed = parse(&texts).map_err(|row| self.mismatch(row, column))?;
        zip(&is_declined, &cast, &parsed).map_err(|_| self.mismatch(first, column))
    }

    /// The text of a row as SQL writes it; `None` if it contradicts the notation of the file.
    fn in_sql(self, row: usize, ty: &Arrow) -> Option<String> {
        let (text, mut plain) = (self.column.get(row)?, vec![]);
        let has_other_order = matches!(self.forms.dates, Some(DateOrder::DayFirst | DateOrder::MonthFirst));
        let text = match ty {
            _ if ty.is_numeric() => self.forms.plain(without_currency(text).as_deref().unwrap_or(text), &mut plain)?,
            Arrow::Date32 | Arrow::Timestamp(..) if has_other_order && !starts_with_year(text.trim_ascii()) => return None,
            _ => text,
        };
        std::str::from_utf8(text).ok().map(str::to_owned)
    }
}
