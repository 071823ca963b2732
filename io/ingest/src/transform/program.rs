//! The compiled expression of one slot.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullArray};
use stoa_exec::batch::canonical;
use stoa_exec::write::RowProgram;
use stoa_exec::{QueryContext, Result};
use stoa_plan::DataType;

use super::frame::Frame;
use super::malformed;
use crate::ComputedValue;

pub(super) struct Program {
    pub slot: usize,
    pub column: Option<usize>,
    /// The slots that it reads.
    pub inputs: Vec<(usize, DataType)>,
    /// The field whose absent values it replaces.
    pub default_of: Option<usize>,
    program: RowProgram,
}

impl Program {
    pub fn new(slot: usize, value: &ComputedValue, ctx: &QueryContext) -> Result<Program> {
        let inputs = value.inputs();
        if value.query.output.len() != 1 || inputs.iter().any(|(input, _)| *input >= slot) {
            return Err(malformed());
        }
        let program = RowProgram::compile(&value.query, ctx)?.ok_or_else(malformed)?;
        Ok(Program { slot, column: value.column.map(|ordinal| ordinal as usize), inputs, default_of: None, program })
    }

    pub fn run(&self, frame: &Frame, rows: Range<usize>) -> Result<ArrayRef> {
        let unused: ArrayRef = Arc::new(NullArray::new(rows.len()));
        let mut slots = vec![unused; self.slot];
        for (slot, ty) in &self.inputs {
            slots[*slot] = canonical(&frame.slot(*slot).slice(rows.start, rows.len()), *ty)?;
        }
        let values = self.program.run(&slots)?.column(0).clone();
        if values.len() == rows.len() { Ok(values) } else { Err(malformed()) }
    }
}
