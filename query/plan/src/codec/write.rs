//! Write operators to Cap'n Proto bytes and back. The leaf checks them against the table's definition.

use capnp::serialize;
use stoa_schema::limits::{self, MAX_PLAN_BYTES};
use stoa_schema::plan_capnp::{ConflictAction as Sent, IdRule as SentRule, row_rules, write_operator, write_step};

use super::{CodecError, budget, decode_with, encode, newer};
use crate::write::internal::ChangedColumns;
use crate::write::{ConflictAction, IdRule, LeafOperator, OnConflict, RowRules, WriteKind, WriteStep};
use crate::{Literal, ParameterId};

/// The message of a write operator.
///
/// # Errors
/// As [`encode`].
pub fn encode_write(operator: &LeafOperator) -> Result<Vec<u8>, CodecError> {
    encode_operator(operator, &ChangedColumns::default())
}

/// The same with the columns that it changes.
///
/// # Errors
/// As [`encode`].
pub fn encode_operator(operator: &LeafOperator, changed: &ChangedColumns) -> Result<Vec<u8>, CodecError> {
    let mut message = capnp::message::Builder::new_default();
    let mut root = message.init_root::<write_operator::Builder<'_>>();
    root.set_affects_once(operator.affects_once);
    root.set_counts_unchanged(operator.counts_unchanged);
    root.set_bulk(operator.bulk);
    root.set_returned(&operator.returned[..])?;
    root.set_nextval(&operator.nextval[..])?;
    root.set_deletions(changed.has_deletions);
    if !changed.ordinals.is_empty() {
        root.set_changed(&changed.ordinals[..])?;
        root.set_projected(changed.is_projected);
    }
    let mut steps = root.init_steps(budget::list("write steps", operator.steps.len())?);
    (0..).zip(&operator.steps).try_for_each(|(at, step)| encode_step(step, steps.reborrow().get(at)))?;
    let bytes = serialize::write_message_to_words(&message);
    budget::length("bytes", bytes.len(), MAX_PLAN_BYTES)?;
    Ok(bytes)
}

fn encode_step(step: &WriteStep, mut to: write_step::Builder<'_>) -> Result<(), CodecError> {
    if let Some(rules) = &step.rules {
        encode_rules(rules, to.reborrow().init_rules())?;
    }
    if let Some((query, rules)) = &step.assignments {
        to.set_assignments(&encode(query)?);
        rules.iter().try_for_each(|rules| encode_rules(rules, to.reborrow().init_assignment_rules()))?;
    }
    let mut ids = to.reborrow().init_ids(budget::list("auto-increment columns", step.ids.len())?);
    for (at, rule) in (0..).zip(&step.ids) {
        let rule = match rule {
            IdRule::Always => SentRule::Always,
            IdRule::IfNull => SentRule::IfNull,
            IdRule::IfNullOrZero => SentRule::IfNullOrZero,
        };
        ids.set(at, rule);
    }
    match step.kind {
        WriteKind::Insert => to.set_insert(()),
        WriteKind::Delete => to.set_delete(()),
        WriteKind::Update { joined, keeps_keys } => {
            let mut to = to.init_update();
            to.set_joined(joined);
            to.set_keeps_keys(keeps_keys);
        }
        WriteKind::Upsert(OnConflict { action, key }) => {
            let mut to = to.init_upsert();
            to.set_key(budget::list("unique keys", key.map_or(0, |key| key + 1))?);
            to.set_action(match action {
                ConflictAction::Replace => Sent::Replace,
                ConflictAction::Skip => Sent::Skip,
                ConflictAction::Update => Sent::Update,
                ConflictAction::UpdateOnce => Sent::UpdateOnce,
            });
        }
    }
    Ok(())
}

fn encode_rules(rules: &RowRules, mut to: row_rules::Builder<'_>) -> Result<(), CodecError> {
    to.set_omitted(&rules.omitted[..])?;
    to.set_program(&encode(&rules.program)?);
    Ok(to.set_conditions(&rules.conditions[..])?)
}

/// The write operator of a message.
///
/// # Errors
/// As [`super::decode`].
pub fn decode_write(bytes: &[u8]) -> Result<LeafOperator, CodecError> {
    Ok(decode_operator(bytes, &[])?.0)
}

/// The inverse of [`encode_operator`], validated for parameters of the types of `values`.
///
/// # Errors
/// As [`super::decode`].
pub fn decode_operator(bytes: &[u8], values: &[(ParameterId, Literal)]) -> Result<(LeafOperator, ChangedColumns), CodecError> {
    budget::length("bytes", bytes.len(), MAX_PLAN_BYTES)?;
    let message = serialize::read_message(bytes, limits::plan_reader_options(bytes.len()))?;
    let from = message.get_root::<write_operator::Reader<'_>>()?;
    let steps = from.get_steps()?;
    budget::list("write steps", steps.len() as usize)?;
    let operator = LeafOperator {
        steps: steps.iter().map(|step| decode_step(step, values)).collect::<Result<_, _>>()?,
        affects_once: from.get_affects_once(),
        counts_unchanged: from.get_counts_unchanged(),
        bulk: from.get_bulk(),
        nextval: from.get_nextval()?.iter().collect(),
        returned: from.get_returned()?.iter().collect(),
    };
    let ordinals = from.get_changed()?.iter().collect();
    Ok((operator, ChangedColumns { ordinals, is_projected: from.get_projected(), has_deletions: from.get_deletions() }))
}

fn decode_step(from: write_step::Reader<'_>, values: &[(ParameterId, Literal)]) -> Result<WriteStep, CodecError> {
    let kind = match from.which().map_err(|e| newer("write kind", e))? {
        write_step::Insert(()) => WriteKind::Insert,
        write_step::Delete(()) => WriteKind::Delete,
        write_step::Update(from) => WriteKind::Update { joined: from.get_joined(), keeps_keys: from.get_keeps_keys() },
        write_step::Upsert(from) => {
            let action = match from.get_action().map_err(|e| newer("conflict action", e))? {
                Sent::Replace => ConflictAction::Replace,
                Sent::Skip => ConflictAction::Skip,
                Sent::Update => ConflictAction::Update,
                Sent::UpdateOnce => ConflictAction::UpdateOnce,
            };
            WriteKind::Upsert(OnConflict { action, key: (from.get_key() as usize).checked_sub(1) })
        }
    };
    let rules = from.has_rules().then(|| decode_rules(from.get_rules()?, values)).transpose()?;
    let assignment_rules = from.has_assignment_rules().then(|| decode_rules(from.get_assignment_rules()?, values)).transpose()?;
    let assignments = from.has_assignments().then(|| decode_with(from.get_assignments()?, values)).transpose()?;
    let ids = from.get_ids()?.iter().map(|rule| match rule {
        Ok(SentRule::Always) => Ok(IdRule::Always),
        Ok(SentRule::IfNull) => Ok(IdRule::IfNull),
        Ok(SentRule::IfNullOrZero) => Ok(IdRule::IfNullOrZero),
        Err(unknown) => Err(newer("auto-increment rule", unknown)),
    });
    let ids = ids.collect::<Result<_, _>>()?;
    Ok(WriteStep { kind, rules, ids, assignments: assignments.map(|query| (query, assignment_rules)) })
}

fn decode_rules(from: row_rules::Reader<'_>, values: &[(ParameterId, Literal)]) -> Result<RowRules, CodecError> {
    Ok(RowRules {
        omitted: from.get_omitted()?.iter().collect(),
        program: decode_with(from.get_program()?, values)?,
        conditions: from.get_conditions()?.iter().map(|text| Ok(text?.to_string()?)).collect::<Result<_, CodecError>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Plan, Query};

    #[test]
    fn operators_round_trip_and_damaged_ones_do_not_panic() {
        let program = Query { subplans: vec![], root: Plan::empty(), output: vec![] };
        let rules = Some(RowRules { omitted: vec![1], program: program.clone(), conditions: vec!["a > 0".into()] });
        let upsert = WriteKind::Upsert(OnConflict { action: ConflictAction::UpdateOnce, key: Some(0) });
        let plain = [WriteKind::Insert, WriteKind::Delete, WriteKind::Update { joined: true, keeps_keys: false }];
        let mut steps = Vec::from(plain.map(|kind| WriteStep { kind, rules: None, assignments: None, ids: vec![] }));
        let ids = vec![IdRule::Always, IdRule::IfNull, IdRule::IfNullOrZero];
        steps.push(WriteStep { kind: upsert, rules: rules.clone(), assignments: Some((program, rules)), ids });
        let operator = LeafOperator { steps, affects_once: true, nextval: vec![3], returned: vec![2], ..LeafOperator::default() };
        let changed = ChangedColumns { ordinals: vec![1, 3], is_projected: true, has_deletions: true };
        let bytes = encode_operator(&operator, &changed).unwrap();
        assert_eq!(decode_operator(&bytes, &[]).unwrap().1, changed);
        assert_eq!(decode_write(&bytes).unwrap(), operator);
        for at in 0..bytes.len() {
            assert!(decode_write(&bytes[..at]).is_err());
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x55;
            let _ = decode_write(&damaged);
        }
    }
}
