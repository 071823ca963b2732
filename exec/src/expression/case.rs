//! CASE and COALESCE: a branch is evaluated only for the rows that take it, unless it is cheap. Other rows never cause an error.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, DictionaryArray, UInt32Array, new_null_array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{is_null, nullif};
use stoa_functions::masks::{replaced, rows_of};
use stoa_plan::DataType;

use super::logic::{scattered, truths};
use super::node::{Compiled, select};
use super::value::Evaluated;
use crate::batch::canonical;
use crate::batch::columns::{concat_arrays, gather};
use crate::context::fast_paths::FastPath;
use crate::{Batch, Result, Settings};

/// `CASE WHEN ... THEN ... ELSE ... END`.
#[derive(Debug)]
pub(crate) struct Case {
    pub(crate) branches: Vec<(Compiled, Compiled)>,
    pub(crate) otherwise: Compiled,
    form: Form,
    /// The results, if all are constant strings: rows get codes of this dictionary.
    entries: Option<ArrayRef>,
}

/// The form that the values of all branches are brought to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    pub(crate) ty: DataType,
    /// Whether cheap branches are evaluated for all rows.
    pub(crate) eager: bool,
}

/// Branches up to which each overwrites the rows that it takes; the values of more are gathered.
const BLENDED: usize = 4;
/// The cost up to which a branch that most rows take is evaluated for all.
const MASKED_COST: u32 = 16;

impl Case {
    pub(crate) fn new(branches: Vec<(Compiled, Compiled)>, otherwise: Compiled, form: Form, settings: &Settings) -> Case {
        let results = branches.iter().map(|(_, result)| result).chain([&otherwise]);
        let constants: Option<Vec<ArrayRef>> = results.map(|result| result.constant().cloned()).collect();
        let entries = constants
            .filter(|_| form.ty == DataType::Utf8 && settings.uses(FastPath::CaseDictionary))
            .and_then(|all| concat_arrays(&all, form.ty).ok());
        Case { branches, otherwise, form, entries: entries.filter(|entries| entries.null_count() == 0) }
    }

    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let mut open = BooleanBuffer::new_set(batch.rows);
        let mut taken = Vec::with_capacity(self.branches.len() + 1);
        for (condition, result) in &self.branches {
            let hit = match open.count_set_bits() {
                0 => open.clone(),
                left if left == batch.rows || self.form.is_eager(condition) => &truths(&condition.boolean(batch)?) & &open,
                _ => truths(&scattered(condition, batch, &open)?),
            };
            open = &open ^ &hit;
            taken.push((result, hit));
        }
        taken.push((&self.otherwise, open));
        if let Some(entries) = &self.entries {
            let mut codes = vec![0; batch.rows];
            for (code, (_, rows)) in taken.iter().enumerate().skip(1) {
                rows_of(rows).iter().for_each(|row| codes[*row as usize] = code as u32);
            }
            // SAFETY: each code is the number of a branch, which has an entry.
            return Ok(Evaluated::Array(Arc::new(unsafe {
                DictionaryArray::new_unchecked(UInt32Array::from(codes), entries.clone())
            })));
        }
        taken.retain(|(_, rows)| rows.count_set_bits() > 0);
        match self.form.blended(batch, &taken) {
            Some(values) => Ok(Evaluated::Array(values)),
            None => self.form.gathered(batch, None, &taken).map(Evaluated::Array),
        }
    }
}

impl Form {
    fn is_eager(self, part: &Compiled) -> bool {
        self.eager && part.is_cheap()
    }

    fn is_fixed(self) -> bool {
        self.ty.to_arrow().is_primitive()
    }

    /// The value of a branch for all rows.
    fn of(self, part: &Compiled, batch: &Batch) -> Result<Evaluated> {
        let value = part.evaluate(batch)?;
        let array = canonical(value.array(), self.ty)?;
        Ok(value.with(array))
    }

    /// Evaluates each branch for all rows and keeps those that take it. A short branch that may fail, such as a guarded division, sees
    /// NULL in the other rows. Any error declines, because it might still stem from one of those.
    fn blended(self, batch: &Batch, taken: &[(&Compiled, BooleanBuffer)]) -> Option<ArrayRef> {
        let is_maskable = |part: &Compiled, rows: &BooleanBuffer| {
            let reads_numbers = part.columns.iter().all(|column| batch.columns[*column].data_type().is_primitive());
            self.eager && !part.volatile && part.cost <= MASKED_COST && reads_numbers && rows.count_set_bits() * 2 >= batch.rows
        };
        if taken.len() > BLENDED
            || !self.is_fixed()
            || !taken.iter().all(|(part, rows)| self.is_eager(part) || is_maskable(part, rows))
        {
            return None;
        }
        let evaluate = |part: &Compiled, rows: &BooleanBuffer| {
            if !part.fallible {
                return self.of(part, batch).ok();
            }
            let (mut masked, others) = (batch.clone(), BooleanArray::from(!rows));
            for column in &part.columns {
                masked.columns[*column] = nullif(&batch.columns[*column], &others).ok()?;
            }
            self.of(part, &masked).ok()
        };
        // A constant is better written over a column than expanded to one.
        let mut ordered = taken.to_vec();
        ordered.sort_by_key(|(part, _)| part.columns.is_empty());
        let ((first, rows), others) = ordered.split_first()?;
        let values = evaluate(first, rows)?.into_array(batch.rows).ok()?;
        others.iter().try_fold(values, |values, (part, rows)| replaced(&values, rows, evaluate(part, rows)?.array()).ok())
    }

    /// The values of branches, each evaluated for the rows that take it; the other rows keep what they have `before`.
    fn gathered(self, batch: &Batch, before: Option<ArrayRef>, taken: &[(&Compiled, BooleanBuffer)]) -> Result<ArrayRef> {
        let (mut pieces, mut places): (Vec<ArrayRef>, Vec<u32>) =
            (before.into_iter().collect(), (0..batch.rows as u32).collect());
        let mut first = pieces.first().map_or(0, Array::len);
        for (result, rows) in taken {
            let selected = select(batch, &result.columns, &BooleanArray::from(rows.clone()))?;
            let value = self.of(result, &selected)?;
            if selected.rows == batch.rows {
                return value.into_array(batch.rows);
            }
            let step = usize::from(!value.is_scalar());
            rows_of(rows).iter().enumerate().for_each(|(at, row)| places[*row as usize] = (first + at * step) as u32);
            first += value.array().len();
            pieces.push(value.array().clone());
        }
        gather(&concat_arrays(&pieces, self.ty)?, &places.into())
    }
}

/// `COALESCE(a, b, ...)`: an argument counts only for the rows where all before are NULL.
#[derive(Debug)]
pub(crate) struct Coalesce {
    pub(crate) parts: Vec<Compiled>,
    pub(crate) form: Form,
}

impl Coalesce {
    pub(crate) fn evaluate(&self, batch: &Batch) -> Result<Evaluated> {
        let ([first, others @ ..], 1..) = (self.parts.as_slice(), batch.rows) else {
            return Ok(Evaluated::Array(new_null_array(&self.form.ty.to_arrow(), batch.rows)));
        };
        let mut values = self.form.of(first, batch)?.into_array(batch.rows)?;
        for part in others {
            if values.logical_null_count() == 0 {
                break;
            }
            let (open, _) = is_null(&values)?.into_parts();
            values = if self.form.is_eager(part) && self.form.is_fixed() {
                replaced(&values, &open, self.form.of(part, batch)?.array())?
            } else {
                self.form.gathered(batch, Some(values), &[(part, open)])?
            };
        }
        Ok(Evaluated::Array(values))
    }
}
