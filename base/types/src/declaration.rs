//! The parts of a column's declared type, as table definitions store it.

/// `NAME[(length[,scale])] [UNSIGNED] [ZEROFILL] [SRID n] [MYSQL SEMANTICS] [COLLATE name]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declaration<'a> {
    /// The first word, in any case.
    pub name: &'a str,
    /// The length, precision or display width.
    pub length: Option<u64>,
    /// Digits after the point.
    pub scale: Option<u64>,
    /// Negative values are errors.
    pub unsigned: bool,
    /// It was declared ZEROFILL.
    pub zerofill: bool,
    /// The name has MySQL's meaning, where that differs from Stoa's.
    pub strict: bool,
    /// The spatial reference system of a geometry.
    pub srid: Option<u32>,
}

/// Indexed by the type code of well-known binary.
const GEOMETRIES: [&str; 8] =
    ["GEOMETRY", "POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON", "GEOMETRYCOLLECTION"];

impl<'a> Declaration<'a> {
    /// The clause that sets [`Declaration::strict`].
    pub const STRICT: &'static str = "MYSQL SEMANTICS";

    /// Splits a declared type. Unknown words are skipped.
    #[must_use]
    pub fn parse(text: &'a str) -> Declaration<'a> {
        let (name, rest) = text.split_at(text.find(['(', ' ']).unwrap_or(text.len()));
        let (arguments, attributes) = rest.split_once('(').and_then(|(_, rest)| rest.rsplit_once(')')).unwrap_or(("", rest));
        let mut numbers = arguments.split(',').map_while(|argument| argument.split_whitespace().next()?.parse::<u64>().ok());
        let length = numbers.next();
        Declaration {
            name,
            length,
            scale: length.and_then(|_| numbers.next()),
            unsigned: attributes.contains("UNSIGNED"),
            zerofill: attributes.contains("ZEROFILL"),
            strict: attributes.contains(Self::STRICT),
            srid: attributes.split_once("SRID ").and_then(|(_, number)| number.parse().ok()),
        }
    }

    /// Whether it has this name.
    #[must_use]
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// The type code of a geometry type in well-known binary; 0 admits all.
    #[must_use]
    pub fn geometry(&self) -> Option<u32> {
        GEOMETRIES.iter().position(|name| self.is(name)).map(|code| code as u32)
    }
}
