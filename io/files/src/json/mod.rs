//! Files of JSON: objects in an array, or one after the other, each of which is a row.

pub(crate) mod framing;
mod objects;
pub(crate) mod root;
mod shape;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use stoa_functions::internal::CastRules;
use stoa_plan::DataType;

use crate::delimited::{Cutter, Dialect, Kind, Layout, MAX_COLUMNS, Records, Sample, Types, read};
use crate::input::Text;
use crate::many::Found;
use crate::names::unique;
use crate::table::Known;
use crate::{Error, Options, Result, Sink, Table, evidence};

pub use self::objects::compact;
pub(crate) use self::objects::{Keys, Objects, is_absent};
pub(crate) use self::shape::JsonShape;

/// A file whose keys are known.
pub(crate) struct File {
    path: PathBuf,
    text: Text,
    keys: Keys,
    /// Objects without keys are rows too.
    has_objects: bool,
    /// Those of the columns, one for each key.
    names: Vec<String>,
    types: Types,
    /// The inferred structure of each JSON column.
    shapes: Vec<Option<JsonShape>>,
    /// Where each column of the table is among the keys, if it was known.
    columns: Option<Known>,
}

impl File {
    /// Finds keys and types by the first objects. `table`: the one that the rows are for.
    pub fn open(path: &Path, text: Text, table: Option<&Table>) -> Result<File> {
        let (mut keys, mut objects) = (Keys::default(), Objects::new(&text.head, text.whole));
        let mut has_objects = false;
        loop {
            match objects.keys() {
                Ok(Some(found)) => {
                    keys.add(&found);
                    has_objects = true;
                }
                Ok(None) => break,
                // The load names it, or leaves it out.
                Err(flaw) if keys.names.is_empty() => {
                    return Err(Error::content(path, format!("line {}: {}", flaw.line, flaw.what)));
                }
                Err(_) if objects.skip_record() => {}
                Err(_) => break,
            }
        }
        for text in &evidence::of(path) {
            let mut objects = Objects::new(text, false);
            while let Ok(Some(found)) = objects.keys() {
                keys.add(&found);
            }
        }
        if keys.names.is_empty() && !text.whole {
            return Err(Error::content(path, "no complete record was found in the first MiB"));
        }
        if keys.names.len() > MAX_COLUMNS {
            return Err(Error::content(path, format!("the objects have more than {MAX_COLUMNS} distinct keys")));
        }
        keys.strict = table.is_none_or(|table| table.inferred);
        let mut columns = None;
        if let Some(table) = table.filter(|_| !keys.names.is_empty()) {
            // Later objects may have keys that the first ones do not have.
            let later = table.columns.iter().filter(|_| !text.whole);
            later.for_each(|column| keys.add_column(&column.name));
            columns = Some(table.known(&table.match_columns(path, &keys.names)?));
        }
        let mut objects = Objects::new(&text.head, text.whole);
        while objects.find_nested(&mut keys).is_ok_and(|found| found) {}
        let names = unique(&keys.names);
        let mut file =
            File { path: path.to_owned(), text, keys, has_objects, names, types: Types::default(), shapes: vec![], columns };
        file.find_types()?;
        Ok(file)
    }

    fn find_types(&mut self) -> Result<()> {
        let layout = self.layout(Table::default(), true);
        let mut records = Records::default();
        layout.sample(&self.text.head, self.text.whole, 1, &mut records);
        for sample in &self.text.samples {
            let begin = memchr::memchr(b'\n', sample).map_or(sample.len(), |at| at + 1);
            layout.sample(&sample[begin..], false, 0, &mut records);
        }
        for text in &evidence::of(&self.path) {
            layout.sample(text, false, 0, &mut records);
        }
        let (width, no) = (self.names.len(), vec![false; self.names.len()]);
        let sample = Sample {
            records: &records,
            width,
            names: &self.names,
            texts: &no,
            typed: true,
            typed_cells: false,
            semicolons: false,
            wholes: &no,
        };
        self.types = sample.types(&Options::default()).map_err(|what| Error::content(&self.path, what))?;
        let nested = self.keys.nested.iter().copied().chain(std::iter::repeat(false));
        self.types.columns.iter_mut().zip(nested).filter(|(_, nested)| *nested).for_each(|(ty, _)| *ty = DataType::Json);
        let shape = |column: usize| {
            let mut shape = JsonShape::Null;
            for (text, _) in
                (0..records.rows()).map(|row| records.field(row * width + column)).filter(|field| field.1 != Kind::Null)
            {
                shape.widen(text);
            }
            shape
        };
        self.shapes = self.types.columns.iter().enumerate().map(|(at, ty)| ty.is_json().then(|| shape(at))).collect();
        Ok(())
    }

    /// As [`File::found`], with lists and structs for JSON values of a regular structure.
    pub fn found_native(&self) -> Vec<Found> {
        let nested = self.shapes.iter().map(|shape| shape.as_ref().map(JsonShape::data_type).filter(|ty| ty.is_nested()));
        self.types.with_instants(self.found()).into_iter().zip(nested).map(|((name, ty), nested)| (name, nested.or(ty))).collect()
    }

    /// Names and types of the columns, no type where no row has a value.
    pub fn found(&self) -> Vec<Found> {
        let types = self.types.columns.iter().zip(&self.types.empty).map(|(ty, empty)| (!empty).then_some(*ty));
        self.names.iter().cloned().zip(types).collect()
    }

    /// Names and types of the columns.
    pub fn columns(&self) -> Result<Vec<(String, DataType)>> {
        if self.keys.names.is_empty() {
            let why = if self.has_objects { "its JSON objects have no keys" } else { "the file has no JSON objects" };
            return Err(Error::content(&self.path, format!("cannot infer a schema: {why}")));
        }
        Ok(self.names.iter().cloned().zip(self.types.columns.iter().copied()).collect())
    }

    fn layout(&self, table: Table, tolerant: bool) -> Layout {
        let by_name = || table.columns.iter().map(|column| self.names.iter().position(|name| *name == column.name)).collect();
        let columns = self.columns.as_ref().map_or_else(by_name, |known| known.positions(&table));
        let keys = Some(Arc::new(self.keys.clone()));
        Layout {
            dialect: Dialect::default(),
            width: self.keys.names.len(),
            header: None,
            table,
            columns,
            tolerant,
            bare_header: false,
            typed_cells: false,
            keys,
        }
    }

    /// Hands all rows to the sink.
    pub fn read<S: Sink>(
        mut self,
        table: &Table,
        tolerant: bool,
        casts: CastRules,
        threads: usize,
        sink: &mut S,
    ) -> std::result::Result<(), S::Error> {
        if self.keys.names.is_empty() {
            if !self.has_objects {
                return Ok(());
            }
            // A record needs a field. No column is matched with this one, so all get their defaults.
            self.keys.add_column("");
        }
        // Nothing is lost with other keys where only some columns are wanted.
        self.keys.strict &= table.columns.len() >= self.names.len();
        let mut layout = self.layout(table.clone(), tolerant);
        layout.dialect.forms.casts = casts;
        // Texts have no line breaks in JSON, so that objects end at the end of a line wherever each has its own.
        let cutter = Cutter { input: self.text.rest, begun: self.text.head, quote: None, newline: b'\n', continues: false };
        read(&self.path, cutter, layout, 1, threads, sink)
    }
}
