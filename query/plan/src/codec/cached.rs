//! Plans that leaves cache. They keep their parameters, and each call sends only the values.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use capnp::message::{Builder, HeapAllocator};
use capnp::serialize;
use stoa_schema::internal::statement_capnp::{arguments, small_write};
use stoa_schema::limits;

use super::types::{decode_literal, encode_literal};
use super::write::{decode_operator, encode_operator};
use super::{CodecError, budget, decode_with, encode};
use crate::write::LeafOperator;
use crate::write::internal::{Casts, ChangedColumns};
use crate::{ColumnId, Expr, Field, Literal, Node, ParameterId, Plan, Query, Values};

/// The message of a plan, under an id that no other plan has.
#[derive(Clone, Debug)]
pub struct EncodedPlan {
    /// A random number of this process, and a counter.
    pub id: (u64, u64),
    /// The message.
    pub bytes: Arc<[u8]>,
}

impl From<Vec<u8>> for EncodedPlan {
    fn from(bytes: Vec<u8>) -> EncodedPlan {
        static ORIGIN: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(std::process::id()));
        static NEXT: AtomicU64 = AtomicU64::new(1);
        EncodedPlan { id: (*ORIGIN, NEXT.fetch_add(1, Ordering::Relaxed)), bytes: bytes.into() }
    }
}

/// The message of the values of parameters.
///
/// # Errors
/// If there are too many.
pub fn encode_arguments(values: &[(ParameterId, Literal)]) -> Result<Vec<u8>, CodecError> {
    let count = budget::list("parameters", values.len())?;
    let mut message = Builder::new(HeapAllocator::new().first_segment_words(8 + 16 * count));
    let mut root = message.init_root::<arguments::Builder<'_>>();
    root.set_ids(&Vec::from_iter(values.iter().map(|(id, _)| id.0))[..])?;
    let mut list = root.init_values(count);
    (0..).zip(values).for_each(|(at, (_, value))| encode_literal(value, list.reborrow().get(at)));
    let bytes = serialize::write_message_to_words(&message);
    budget::length("bytes", bytes.len(), limits::MAX_PLAN_BYTES)?;
    Ok(bytes)
}

/// The values in a message, each of which fits its type.
///
/// # Errors
/// If it is malformed.
pub fn decode_arguments(bytes: &[u8]) -> Result<Vec<(ParameterId, Literal)>, CodecError> {
    let message = serialize::read_message(bytes, limits::plan_reader_options(bytes.len()))?;
    let from = message.get_root::<arguments::Reader<'_>>()?;
    let decode = |(id, value)| match decode_literal(value)? {
        literal if crate::validate::fits(&literal.value, literal.ty) => Ok((ParameterId(id), literal)),
        _ => Err(CodecError::Malformed(format!("parameter {id} does not fit its type"))),
    };
    from.get_ids()?.iter().zip(from.get_values()?).map(decode).collect()
}

/// The query in a message, validated for parameters of the types of `values`.
///
/// # Errors
/// As [`super::decode`].
pub fn decode_cached(bytes: &[u8], values: &[(ParameterId, Literal)]) -> Result<Query, CodecError> {
    decode_with(bytes, values)
}

/// A write plan that a leaf runs from its source to its sink, in one call.
#[derive(Clone, Debug, PartialEq)]
pub struct SmallWrite {
    /// The encoded definition of the table.
    pub definition: Vec<u8>,
    /// Has one step.
    pub operator: LeafOperator,
    /// Of an UPDATE.
    pub changed: ChangedColumns,
    /// `None` for an upsert, whose rows come with the call.
    pub source: Option<Query>,
    /// The assignment cast of the source.
    pub casts: Option<Casts>,
    /// The columns with whose old values the source ends.
    pub old_columns: Vec<usize>,
}

impl SmallWrite {
    /// Its message.
    ///
    /// # Errors
    /// As [`encode`].
    pub fn encode(&self) -> Result<EncodedPlan, CodecError> {
        let mut message = Builder::new_default();
        let mut to = message.init_root::<small_write::Builder<'_>>();
        to.set_definition(&self.definition);
        to.set_operator(&encode_operator(&self.operator, &self.changed)?);
        to.set_old_columns(&Vec::from_iter(self.old_columns.iter().map(|ordinal| *ordinal as u32))[..])?;
        if let Some(source) = &self.source {
            to.set_source(&encode(source)?);
        }
        if let Some(casts) = &self.casts {
            to.set_casts(&encode(&projection(casts))?);
        }
        Ok(serialize::write_message_to_words(&message).into())
    }

    /// The plan in a message, validated for parameters of the types of `values`.
    ///
    /// # Errors
    /// As [`super::decode`].
    pub fn decode(bytes: &[u8], values: &[(ParameterId, Literal)]) -> Result<SmallWrite, CodecError> {
        let message = serialize::read_message(bytes, limits::plan_reader_options(bytes.len()))?;
        let from = message.get_root::<small_write::Reader<'_>>()?;
        let (operator, changed) = decode_operator(from.get_operator()?, values)?;
        Ok(SmallWrite {
            definition: from.get_definition()?.to_vec(),
            operator,
            changed,
            source: from.has_source().then(|| decode_with(from.get_source()?, values)).transpose()?,
            casts: from.has_casts().then(|| casts_of(&decode_with(from.get_casts()?, values)?)).transpose()?,
            old_columns: from.get_old_columns()?.iter().map(|ordinal| ordinal as usize).collect(),
        })
    }
}

/// Casts as a query, which can be validated. Its output is their input, in which a column may repeat.
fn projection(casts: &Casts) -> Query {
    let mut fields = casts.input.clone();
    fields.sort_by_key(|field| field.id);
    fields.dedup_by_key(|field| field.id);
    let free = fields.last().map_or(0, |field| field.id.0 + 1);
    let named = |(id, cast): (u32, &Expr)| {
        (Field { id: ColumnId(id), name: String::new(), ty: cast.data_type(), nullable: true }, cast.clone())
    };
    fields.iter_mut().for_each(|field| field.ty = field.ty.stored());
    let input = Plan::new(Node::Values(Values { fields, rows: vec![] }));
    let exprs = crate::construct::columns(&input).into_iter().chain((free..).zip(&casts.output).map(named)).collect();
    Query { subplans: vec![], root: Plan::new(Node::Project { input: Box::new(input), exprs }), output: casts.input.clone() }
}

fn casts_of(projection: &Query) -> Result<Casts, CodecError> {
    let Node::Project { input, exprs } = &projection.root.node else { return Err(CodecError::Missing("the assignment cast")) };
    let output = exprs.iter().skip(input.fields().len()).map(|(_, cast)| cast.clone()).collect();
    Ok(Casts { input: projection.output.clone(), output })
}
