//! A blob whose column has been widened since it was written. Filters compare the stored integers, and only decoded values are converted.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;

use super::EncodedColumn;
use crate::Result;
use crate::predicate::{Predicate, ValueFunction};
use crate::values::widening::widen;

impl EncodedColumn {
    /// Makes it return its values in a wider type.
    pub(crate) fn widen_to(&mut self, ty: &DataType) {
        self.wide = Some(ty.clone());
    }

    pub(super) fn widened(&self, values: ArrayRef) -> Result<ArrayRef> {
        match &self.wide {
            Some(ty) => widen(&values, ty),
            None => Ok(values),
        }
    }

    /// The same predicate for values of the stored type.
    pub(crate) fn stored_predicate<'a>(&self, predicate: &'a Predicate) -> Cow<'a, Predicate> {
        let (Some(ty), Predicate::Function(wide)) = (self.wide.clone(), predicate) else { return Cow::Borrowed(predicate) };
        let ValueFunction { description, function } = wide.clone();
        let function = Arc::new(move |values: &ArrayRef| function(&widen(values, &ty)?));
        Cow::Owned(Predicate::Function(ValueFunction { description, function }))
    }
}
