//! Small queries whose rows are all on one leaf: the whole plan runs there, in one call and without workers on either node.

mod global_key;

use stoa_catalog::FeatureLevel;
use stoa_exec::FoundResult;
use stoa_exec::internal::{ParameterValues, PreparedQuery};
use stoa_plan::Query;
use stoa_plan::codec::encode;
use stoa_plan::internal::{EncodedPlan, encode_arguments};
use stoa_rpc::internal::{Output, PlanCall};
use stoa_rpc::ipc::read_rows;
use stoa_rpc::leaf::{Freshness, QuerySetup};

use super::{Cluster, Database, routing};

/// A leaf, and the partitions that are read there.
type Reader = (String, Vec<u32>);

/// Whether a plan reads tables, and only those of the current database.
pub(super) fn reads_one_database(plan: &Query) -> bool {
    !plan.reads_elsewhere() && !plan.scans().is_empty()
}

/// A call of a cached plan, without its partitions.
pub(super) fn plan_call(plan: &EncodedPlan, values: &ParameterValues) -> Option<PlanCall> {
    Some(PlanCall { id: plan.id, plan: plan.bytes.clone(), arguments: encode_arguments(values).ok()?, ordinals: vec![] })
}

/// The same for a query. Leaves that cache no plans get it with its values.
pub(super) fn query_call(query: &PreparedQuery<'_>, values: &ParameterValues, is_cached: bool) -> Option<PlanCall> {
    if is_cached {
        return plan_call(query.encoded()?, values);
    }
    Some(PlanCall { plan: encode(&query.with_values(values)).ok()?.into(), ..PlanCall::default() })
}

/// The rows of all leaves; `None` if one has declined.
pub(super) fn result_of(query: &PreparedQuery<'_>, outputs: impl IntoIterator<Item = Output>) -> Option<FoundResult> {
    let mut batches = vec![];
    for output in outputs {
        let Output::Rows(chunk) = output else { return None };
        batches.extend(read_rows(chunk).ok()?);
    }
    query.result_of(&batches)
}

impl Cluster {
    /// The rows of a query; `None` if it has to run in fragments, which also find out why a leaf failed.
    pub(super) fn look_up(&self, query: &PreparedQuery<'_>, values: &ParameterValues) -> Option<FoundResult> {
        let database = self.readable().ok().filter(|_| reads_one_database(query.plan()))?;
        let mut readers = routing::readers(&database, query.plan(), values).ok()?;
        if readers.len() == 1 {
            return self.look_up_on(&database, readers.pop_first()?, query, values);
        }
        let global_key::Located { ordinal, has_entry } = global_key::locate(self, &database, query.plan(), values)?;
        let found = self.look_up_on(&database, (database.master(ordinal).ok()?, vec![ordinal]), query, values)?;
        (!has_entry || found.1.iter().any(|rows| rows.num_rows() > 0)).then_some(found)
    }

    fn lookup_setup(&self, database: &Database, plan: &Query, (address, ordinals): Reader) -> QuerySetup {
        QuerySetup {
            query: self.shared.numbers.next(self.shared.admin.node()),
            database: database.name.clone(),
            address,
            ordinals,
            timestamp: self.shared.clock.tick(),
            freshness: Freshness::Latest,
            limits: Default::default(),
            tables: routing::tables_read(plan),
        }
    }

    fn look_up_on(
        &self,
        database: &Database,
        reader: Reader,
        query: &PreparedQuery<'_>,
        values: &ParameterValues,
    ) -> Option<FoundResult> {
        let (plan, shared) = (query.plan(), &self.shared);
        if routing::reads_reference(plan) {
            shared.admin.confirm_reference(Some(database)).ok()?;
        }
        let (leaf, is_cached) = (shared.leaves.leaf(&reader.0).ok()?, shared.admin.catalog().feature_level >= FeatureLevel::V2);
        let setup = self.lookup_setup(database, plan, reader);
        let call = query_call(query, values, is_cached)?;
        let output =
            if is_cached { leaf.query_small(setup, call).ok()? } else { Output::Rows(leaf.look_up(setup, call.plan.to_vec())?) };
        result_of(query, [output])
    }
}
