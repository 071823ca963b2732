//! The payload of a blob by encoding: the one place that lists them all.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::buffer::NullBuffer;
use arrow::datatypes::DataType;

use super::bitpacked::BitPacked;
use super::compressed::{Codec, Compressed};
use super::condition::{BytesCondition, Condition, IntCondition, Kind};
use super::constant::Constant;
use super::deferred::Deferred;
use super::delta::Delta;
use super::dictionary::Dictionary;
use super::entries::{EntrySet, Shape};
use super::float::ScaledFloat;
use super::fsst::Fsst;
use super::layout::Reader;
use super::nested::Nested;
use super::plain::Plain;
use super::residual::{Integer, ResidualCondition};
use super::runlength::RunLength;
use super::shredded::{JsonDocuments, RowSpan};
use super::single;
use super::text::Framing;
use super::uuid::{self, Uuids};
use super::values::{damaged, fixed_array, text_array};
use super::width::{PACKED, WORDS};
use super::{EncodedColumn, Encoding};
use crate::{Datum, Error, Result};

/// An opened payload.
#[derive(Debug)]
pub(super) enum Body {
    /// See [`super::plain`].
    Plain(Plain),
    /// See [`super::constant`].
    Constant(Constant),
    /// See [`super::runlength`].
    RunLength(RunLength),
    /// See [`super::dictionary`].
    Dictionary(Dictionary),
    /// See [`super::bitpacked`].
    BitPacked(BitPacked),
    /// See [`super::delta`].
    Delta(Delta),
    /// See [`super::float`].
    ScaledFloat(ScaledFloat),
    /// See [`super::fsst`].
    Fsst(Fsst),
    /// See [`super::compressed`].
    Compressed(Compressed),
    /// See [`super::nested`].
    Nested(Nested),
    /// See [`super::uuid`].
    Uuid(Uuids),
    /// See [`super::shredded`].
    Shredded(JsonDocuments),
    /// See [`super::deferred`].
    Deferred(Deferred),
    /// See [`super::loading`].
    Unopened { nulls: usize },
}

/// A condition made ready for a payload.
#[derive(Clone, Debug)]
pub(super) enum FilterPlan {
    /// Which entries pass.
    Entries(EntrySet),
    /// Integers by their residuals.
    Residuals(ResidualCondition),
    /// Fixed-width values block by block.
    Values,
    /// UUIDs by their bytes.
    Uuids(IntCondition),
    /// Strings by their lengths, from the least to the greatest that passes; unless these decide, the others are read then.
    Lengths { low: u64, high: u64, decide: bool },
    /// Values that are read first: strings, and functions.
    Read,
}

impl FilterPlan {
    /// Whether rows that pass in the encoded form are to be read, and looked at each.
    pub(super) fn reads(&self) -> bool {
        matches!(self, FilterPlan::Read | FilterPlan::Lengths { decide: false, .. })
    }
}

impl Body {
    /// Reads and checks a payload.
    pub(super) fn open(
        encoding: Encoding,
        reader: &mut Reader,
        ty: &DataType,
        kind: Kind,
        rows: usize,
        children: Vec<Arc<EncodedColumn>>,
    ) -> std::result::Result<Body, String> {
        let integers = matches!(kind, Kind::Int { .. });
        let text = matches!(kind, Kind::Utf8 | Kind::Binary);
        let fits = match encoding {
            Encoding::Constant => true,
            Encoding::Nested => kind == Kind::Nested,
            Encoding::Struct => matches!(ty, DataType::Struct(_)),
            _ if kind == Kind::Nested => false,
            Encoding::Plain => true,
            Encoding::Uuid | Encoding::Shredded => kind == Kind::Utf8,
            Encoding::RunLength => !text && kind != Kind::Bool,
            Encoding::Dictionary => kind != Kind::Bool,
            Encoding::BitPacked | Encoding::Delta => integers,
            Encoding::ScaledFloat => kind == Kind::Float64,
            Encoding::Fsst | Encoding::Lz4 | Encoding::Zstd => text,
        };
        if !fits {
            return Err(format!("a column of {ty} cannot be {}", encoding.name()));
        }
        Ok(match encoding {
            Encoding::Plain => Body::Plain(Plain::open(reader, kind, rows)?),
            Encoding::Constant => Body::Constant(Constant::open(reader, ty)?),
            Encoding::RunLength => Body::RunLength(RunLength::open(reader, ty, rows)?),
            Encoding::Dictionary => Body::Dictionary(Dictionary::open(reader, ty, rows)?),
            Encoding::BitPacked => Body::BitPacked(BitPacked::open(reader, rows)?),
            Encoding::Delta => Body::Delta(Delta::open(reader, rows)?),
            Encoding::ScaledFloat => Body::ScaledFloat(ScaledFloat::open(reader, rows)?),
            Encoding::Fsst => Body::Fsst(Fsst::open(reader, rows)?),
            Encoding::Lz4 => Body::Compressed(Compressed::open(Codec::Lz4, reader, rows)?),
            Encoding::Zstd => Body::Compressed(Compressed::open(Codec::Zstd, reader, rows)?),
            Encoding::Nested => Body::Nested(Nested::open(reader, ty, rows)?),
            Encoding::Struct => Body::Nested(Nested::of_fields(ty, rows, children)?),
            Encoding::Shredded => Body::Shredded(JsonDocuments::open(&children, rows).map_err(|error| error.to_string())?),
            Encoding::Uuid => Body::Uuid(Uuids::open(reader, rows)?),
        })
    }

    /// Details for EXPLAIN; empty if the encoding's name is enough.
    pub(super) fn describe(&self) -> String {
        match self {
            Body::Plain(_)
            | Body::Constant(_)
            | Body::Compressed(_)
            | Body::Uuid(_)
            | Body::Deferred(_)
            | Body::Unopened { .. } => String::new(),
            Body::Nested(body) => body.describe(),
            Body::Shredded(body) => body.describe(),
            Body::RunLength(body) => body.describe(),
            Body::Dictionary(body) => body.describe(),
            Body::BitPacked(body) => body.describe(),
            Body::Delta(body) => body.describe(),
            Body::ScaledFloat(body) => body.describe(),
            Body::Fsst(body) => body.describe(),
        }
    }

    /// The values that are stored once each.
    pub(super) fn entries(&self) -> Option<&ArrayRef> {
        match self {
            Body::Constant(body) => Some(body.entries()),
            Body::RunLength(body) => Some(body.entries()),
            Body::Dictionary(body) => Some(body.entries()),
            _ => None,
        }
    }

    /// The entries, if rows are read as codes into them or they are all distinct.
    pub(super) fn dictionary(&self) -> Option<&ArrayRef> {
        match self {
            Body::Constant(body) => Some(body.entries()),
            Body::Dictionary(body) => Some(body.entries()),
            _ => None,
        }
    }

    /// Lengths and groups of strings.
    pub(super) fn framing(&self) -> Option<&Framing> {
        match self {
            Body::Plain(body) => body.framing(),
            Body::Fsst(body) => Some(body.framing()),
            Body::Compressed(body) => Some(body.framing()),
            _ => None,
        }
    }

    /// Makes a condition on values ready.
    pub(super) fn plan(&self, condition: &Condition, nulls: bool) -> Result<FilterPlan> {
        if let Some(entries) = self.entries() {
            return Ok(FilterPlan::Entries(EntrySet::evaluate(condition, entries, nulls)?));
        }
        Ok(match (self, condition) {
            (Body::BitPacked(body), Condition::Int(c)) => FilterPlan::Residuals(body.condition(c)),
            (Body::Delta(body), Condition::Int(c)) => FilterPlan::Residuals(body.condition(c)),
            (Body::ScaledFloat(body), Condition::Float(IntCondition::Range(low, high))) => {
                FilterPlan::Residuals(body.range(*low, *high))
            }
            (Body::Plain(_) | Body::ScaledFloat(_), Condition::Int(_) | Condition::Float(_)) => FilterPlan::Values,
            (Body::Uuid(_), Condition::Bytes(c)) => uuid::condition(c).map_or(FilterPlan::Read, FilterPlan::Uuids),
            (_, Condition::Bytes(c)) if self.framing().is_some() => lengths(c).unwrap_or(FilterPlan::Read),
            _ => FilterPlan::Read,
        })
    }

    /// The name of the kernel that [`Body::mask`] uses, for EXPLAIN.
    pub(super) fn kernel(&self, plan: &FilterPlan) -> &'static str {
        match (self, plan) {
            (Body::Dictionary(_), FilterPlan::Entries(set)) => match set.shape {
                Shape::Nothing => "no entry",
                Shape::Everything => "every entry",
                Shape::Range(..) | Shape::Outside(..) => "compare_packed of entries",
                Shape::Scattered => "in_packed of entries",
            },
            (_, FilterPlan::Entries(_)) => "once per entry",
            (Body::Delta(_), FilterPlan::Residuals(_)) => "decoded block",
            (_, FilterPlan::Residuals(condition)) => condition.packed_kernel(),
            (_, FilterPlan::Values | FilterPlan::Uuids(_)) => "compare",
            (_, FilterPlan::Lengths { decide: true, .. }) => "lengths",
            (_, FilterPlan::Lengths { .. } | FilterPlan::Read) => "decoded values",
        }
    }

    /// Which rows of a block of `rows` rows may pass; those of `current` are of interest. Not of NULL rows.
    /// For the plans that [`super::bulk::filter`] declines.
    pub(super) fn mask(
        &self,
        kind: Kind,
        condition: &Condition,
        plan: &FilterPlan,
        (block, rows): (usize, usize),
        current: &[u64],
        out: &mut [u64; WORDS],
    ) {
        match (self, plan, condition) {
            (Body::Constant(_), FilterPlan::Entries(set), _) => {
                *out = [if set.word_from(0) & 1 == 1 { u64::MAX } else { 0 }; WORDS];
            }
            (Body::BitPacked(body), FilterPlan::Residuals(c), _) => body.mask(c, block, current, out),
            (Body::Delta(body), FilterPlan::Residuals(c), _) => body.mask(c, block, current, out),
            (Body::Plain(body), FilterPlan::Values, _) => body.mask(kind, condition, block, out),
            (Body::ScaledFloat(body), FilterPlan::Residuals(r), Condition::Float(c)) => body.packed_mask(c, r, block, out),
            (Body::ScaledFloat(body), FilterPlan::Values, Condition::Float(c)) => body.mask(c, block, rows, out),
            (Body::Uuid(body), FilterPlan::Uuids(c), _) => body.mask(c, block, rows, out),
            (_, FilterPlan::Lengths { low, high, .. }, _) => match self.framing() {
                Some(framing) => framing.lengths().range(block, *low, *high, out),
                None => *out = [u64::MAX; WORDS],
            },
            _ => *out = [u64::MAX; WORDS],
        }
    }

    /// Reads rows.
    pub(super) fn read(
        &self,
        ty: &DataType,
        kind: Kind,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let count = selection.map_or(rows, <[u32]>::len);
        match self {
            Body::Plain(body) => body.read(ty, kind, first_row, rows, selection, nulls),
            Body::Deferred(body) => body.read(first_row, rows, selection, nulls),
            Body::Unopened { .. } => Err(damaged("it is not open")),
            Body::Constant(body) => body.read(kind, count, nulls),
            Body::RunLength(body) => body.read(kind, first_row, rows, selection, nulls),
            Body::Dictionary(body) => body.read(kind, first_row, rows, selection, nulls),
            Body::BitPacked(_) | Body::Delta(_) => match kind {
                Kind::Int { bytes: 1, .. } => self.read_integers::<i8>(ty, first_row, rows, selection, nulls),
                Kind::Int { bytes: 2, .. } => self.read_integers::<i16>(ty, first_row, rows, selection, nulls),
                Kind::Int { bytes: 4, .. } => self.read_integers::<i32>(ty, first_row, rows, selection, nulls),
                Kind::Int { bytes: 8, .. } => self.read_integers::<i64>(ty, first_row, rows, selection, nulls),
                _ => self.read_integers::<i128>(ty, first_row, rows, selection, nulls),
            },
            Body::ScaledFloat(body) => fixed_array(ty, body.read(first_row, rows, selection).into(), count, nulls),
            Body::Nested(body) => body.read(first_row..first_row + rows, selection)?.assemble(ty, nulls),
            Body::Shredded(body) => body.read(RowSpan { first: first_row, rows, selection }),
            Body::Uuid(body) => text_array(kind, body.read(first_row, rows, selection), nulls),
            Body::Fsst(body) => text_array(kind, body.read(first_row, rows, selection).map_err(damaged)?, nulls),
            Body::Compressed(body) => text_array(kind, body.read(first_row, rows, selection).map_err(damaged)?, nulls),
        }
    }

    /// The value of a row that is not NULL.
    pub(super) fn value(&self, kind: Kind, row: usize) -> Result<Option<Datum>> {
        match self {
            Body::Plain(body) => body.value(kind, row).map(Some),
            Body::Deferred(body) => body.value(row),
            Body::Unopened { .. } => Err(damaged("it is not open")),
            Body::Constant(body) => single::value_at(body.entries(), 0),
            Body::RunLength(body) => single::value_at(body.entries(), body.run_of(row)),
            Body::Dictionary(body) => single::value_at(body.entries(), body.code(row)),
            Body::BitPacked(body) => Ok(Some(Datum::Int(body.value(row)))),
            Body::Delta(body) => Ok(Some(Datum::Int(body.value(row)))),
            Body::ScaledFloat(body) => Ok(Some(Datum::Float(body.value(row)))),
            Body::Nested(_) => Err(Error::Invalid("a nested or INTERVAL value can only be read as an array".into())),
            Body::Shredded(body) => body.value(row).map(Some),
            Body::Uuid(body) => Ok(Some(Datum::Bytes(body.text(row).into()))),
            Body::Fsst(body) => single::text(kind, body.value(row)).map(Some),
            Body::Compressed(body) => single::text(kind, body.value(row)).map(Some),
        }
    }

    fn read_integers<T: Integer>(
        &self,
        ty: &DataType,
        first_row: usize,
        rows: usize,
        selection: Option<&[u32]>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let values: Vec<T> = match self {
            Body::BitPacked(body) => body.read(first_row, rows, selection),
            Body::Delta(body) => body.read(first_row, rows, selection),
            _ => Vec::new(),
        };
        let count = values.len();
        fixed_array(ty, arrow::buffer::Buffer::from_vec(values), count, nulls)
    }
}

/// The filter on the lengths of strings that a condition implies. It is exact for the empty string.
fn lengths(condition: &BytesCondition) -> Option<FilterPlan> {
    let (low, high, decide) = match condition {
        BytesCondition::NotEqual(value) if value.is_empty() => (1, u64::MAX, true),
        BytesCondition::Range(Some((low, false)), None) if low.is_empty() => (1, u64::MAX, true),
        _ if let Some(value) = condition.only() => (value.len() as u64, value.len() as u64, value.is_empty()),
        BytesCondition::In(set) => {
            let lengths = || set.iter().map(|value| value.len() as u64);
            let high = lengths().max().unwrap_or(0);
            (lengths().min().unwrap_or(1), high, high == 0)
        }
        _ => return None,
    };
    Some(FilterPlan::Lengths { low, high, decide })
}

/// Rows of a block of a column.
pub(super) fn block_rows(rows: usize, block: usize) -> usize {
    rows.saturating_sub(block * PACKED).min(PACKED)
}
