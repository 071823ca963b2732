//! What a cast between two logical types means: the expression of kernels and stored types that computes it.
//!
//! There are three casts, and each builds on the one before:
//! - [`CastRules::cast`] is the same in all dialects;
//! - [`CastRules::cast_in_dialect`] adds MySQL's conversions;
//! - [`CastRules::assign`] is the assignment cast, by which every value enters a column.
//!
//! The binder puts these expressions into plans. Loads evaluate them over arrays, with [`CastRules::assign_array`]. Lengths, labels and
//! NOT NULL belong to the declaration of a column, and storage checks them afterwards.

mod arrays;
mod assignment;
pub mod json;
pub mod labels;
pub mod mysql;
pub mod nodes;
mod plain;
pub mod vectors;

pub use arrays::Misfit;

use crate::Zone;

/// Everything that a cast depends on besides its two types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CastRules {
    /// The dialect of the statement, stored expression or pipeline.
    pub dialect: CastDialect,
    /// The time zone of the session.
    pub zone: Zone,
}

impl CastRules {
    /// The default dialect in a zone.
    #[must_use]
    pub fn in_zone(zone: Zone) -> CastRules {
        CastRules { zone, ..CastRules::default() }
    }
}

/// The part of a dialect that affects casts. The default is Stoa's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CastDialect(u8);

/// The bits are part of encoded messages.
impl CastDialect {
    /// MySQL's dialect. The next three flags need it.
    pub const MYSQL: CastDialect = CastDialect(1);
    /// `mysql_conversions`.
    pub const CONVERSIONS: CastDialect = CastDialect(2);
    /// `NO_ZERO_DATE`.
    pub const NO_ZERO_DATE: CastDialect = CastDialect(4);
    /// `mysql_timestamp_zones`.
    pub const TIMESTAMP_ZONES: CastDialect = CastDialect(8);
    /// A pipeline from before feature level 2, which reads the zoned timestamps of Parquet and Avro in UTC.
    pub const UTC_RECORDS: CastDialect = CastDialect(16);

    /// Adds a flag.
    #[must_use]
    pub fn with(self, flag: CastDialect) -> CastDialect {
        CastDialect(self.0 | flag.0)
    }

    /// Whether a flag is set.
    #[must_use]
    pub fn has(self, flag: CastDialect) -> bool {
        self.0 & flag.0 != 0
    }

    /// Whether it is MySQL's.
    #[must_use]
    pub fn is_mysql(self) -> bool {
        self.has(CastDialect::MYSQL)
    }

    /// Its form in messages.
    #[must_use]
    pub fn encode(self) -> u8 {
        self.0
    }

    /// `None` if it has a flag of a later release.
    #[must_use]
    pub fn decode(bits: u8) -> Option<CastDialect> {
        (bits < 32).then_some(CastDialect(bits))
    }
}
