//! Rows with a line per column, as the `mysql` client prints them for `\G`.

use std::io::{self, Write};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use stoa_files::Texts;

use super::width;

const STARS: &str = "***************************";

/// A result that is written as its rows come.
pub(super) struct Listing {
    /// The names of the columns, aligned to the right.
    labels: Vec<String>,
    pub rows: usize,
}

impl Listing {
    pub fn new(schema: &SchemaRef) -> Listing {
        let names = || schema.fields().iter().map(|field| field.name());
        let widest = names().map(|name| width(name)).max().unwrap_or(0);
        Listing { labels: names().map(|name| " ".repeat(usize::from(widest - width(name))) + name).collect(), rows: 0 }
    }

    pub fn write(&mut self, out: &mut dyn Write, batch: &RecordBatch) -> io::Result<()> {
        let (texts, mut text) = (Texts::new(batch)?, String::new());
        for row in 0..batch.num_rows() {
            self.rows += 1;
            writeln!(out, "{STARS} {}. row {STARS}", self.rows)?;
            for (column, label) in self.labels.iter().enumerate() {
                text.clear();
                let value = if texts.write(row, column, &mut text)? { text.as_str() } else { "NULL" };
                writeln!(out, "{label}: {value}")?;
            }
        }
        Ok(())
    }
}
