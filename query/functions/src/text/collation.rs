//! Collation keys.

use arrow::array::ArrayRef;
use stoa_plan::Collation;

use crate::arguments::Arguments;
use crate::{Result, refused};

/// Maps each string with `write`, under the collation that the second argument names.
pub(crate) fn map(arguments: &Arguments<'_>, write: impl Fn(Collation, &str, &mut String)) -> Result<ArrayRef> {
    let (texts, names) = (arguments.texts(0), arguments.texts(1));
    let constant = if arguments.is_column(1) { None } else { Collation::named(names.at(0)) };
    arguments.write_texts(|row, out| {
        let Some(collation) = constant.or_else(|| Collation::named(names.at(row))) else {
            return refused(format!("collation '{}' does not exist", names.at(row)));
        };
        write(collation, texts.at(row), out);
        Ok(())
    })
}
