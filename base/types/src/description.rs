//! The origin and declaration of a result column, which reach the MySQL protocol in the metadata of its Arrow field.

use arrow_schema::Field;

const KEY: &str = "stoa.description";
const SEPARATOR: char = '\0';

/// What an Arrow field does not say about a result column. Names that do not apply are empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ColumnDescription<'a> {
    /// The database of `original_table`.
    pub database: &'a str,
    /// The name or alias of its item in FROM.
    pub table: &'a str,
    /// The table or view that it is read from.
    pub original_table: &'a str,
    /// Its name there.
    pub original_name: &'a str,
    /// The declared type, as in `information_schema.COLUMNS.DATA_TYPE`.
    pub type_name: &'a str,
    /// The display width, in characters, bytes or bits.
    pub length: Option<u32>,
    /// The fractional digits of a time or float, if they are fixed.
    pub decimals: Option<u8>,
    /// The constants below, which have MySQL's values.
    pub flags: u16,
}

impl ColumnDescription<'_> {
    /// Never NULL. The fields of a streamed result are all nullable.
    pub const NOT_NULL: u16 = 1;
    /// Part of the primary key.
    pub const PRIMARY_KEY: u16 = 2;
    /// The only column of a unique key.
    pub const UNIQUE_KEY: u16 = 4;
    /// The first column of another index.
    pub const MULTIPLE_KEY: u16 = 8;
    /// Never negative.
    pub const UNSIGNED: u16 = 32;
    /// Printed with leading zeros.
    pub const ZEROFILL: u16 = 64;
    /// Declared AUTO_INCREMENT.
    pub const AUTO_INCREMENT: u16 = 512;
    /// An INSERT must supply a value.
    pub const NO_DEFAULT: u16 = 4096;
    /// Part of any index.
    pub const PART_OF_KEY: u16 = 16384;

    /// The entry for the metadata of a field.
    #[must_use]
    pub fn to_metadata(&self) -> (String, String) {
        let numbers = [self.length, self.decimals.map(u32::from), Some(self.flags.into())];
        let numbers = numbers.map(|number| number.map(|number| number.to_string()).unwrap_or_default());
        let names = [self.database, self.table, self.original_table, self.original_name, self.type_name];
        let mut text = String::with_capacity(64);
        for part in names.into_iter().chain(numbers.iter().map(String::as_str)) {
            text.extend(part.split(SEPARATOR));
            text.push(SEPARATOR);
        }
        (KEY.to_owned(), text)
    }

    /// The description of a field, if it has one.
    #[must_use]
    pub fn of(field: &Field) -> Option<ColumnDescription<'_>> {
        let mut parts = field.metadata().get(KEY)?.split(SEPARATOR);
        Some(ColumnDescription {
            database: parts.next()?,
            table: parts.next()?,
            original_table: parts.next()?,
            original_name: parts.next()?,
            type_name: parts.next()?,
            length: parts.next()?.parse().ok(),
            decimals: parts.next()?.parse().ok(),
            flags: parts.next()?.parse().ok()?,
        })
    }
}
