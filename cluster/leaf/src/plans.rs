//! The compiled plans of small statements, by the ids that their coordinators gave them. Losing one costs a round trip.

use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use stoa_exec::internal::ParameterValues;
use stoa_plan::internal::decode_arguments;
use stoa_plan::{DataType, Literal, ParameterId};
use stoa_rpc::internal::{Output, PlanCall};

/// The size of the messages of the cached plans. Compiled, they take a few times as much.
const MAX_BYTES: usize = 8 << 20;

/// A cache of one kind of plan.
pub(crate) struct Plans<T>(Mutex<Entries<T>>);

struct Entries<T> {
    by_id: LruCache<(u64, u64), Entry<T>>,
    bytes: usize,
}

struct Entry<T> {
    plan: Arc<T>,
    /// The parameters that it was validated for.
    parameters: Vec<(ParameterId, DataType)>,
    bytes: usize,
}

/// A plan and the values of its parameters.
type Invocation<T> = (Arc<T>, Vec<(ParameterId, Literal)>);

impl<T> Default for Plans<T> {
    fn default() -> Plans<T> {
        Plans(Mutex::new(Entries { by_id: LruCache::unbounded(), bytes: 0 }))
    }
}

impl<T> Plans<T> {
    /// The plan of a call, or else the output that says why there is none.
    pub fn get(
        &self,
        call: &PlanCall,
        compile: impl FnOnce(&ParameterValues) -> Option<T>,
    ) -> Result<Invocation<T>, Box<Output>> {
        let values = decode_arguments(&call.arguments).map_err(|_| Output::Declined)?;
        let parameters = Vec::from_iter(values.iter().map(|(id, value)| (*id, value.ty)));
        if let Some(entry) = self.0.lock().by_id.get(&call.id).filter(|entry| entry.parameters == parameters) {
            return Ok((entry.plan.clone(), values));
        }
        if call.plan.is_empty() {
            return Err(Output::UnknownPlan.into());
        }
        let plan = Arc::new(compile(&values).ok_or(Output::Declined)?);
        let (mut entries, bytes) = (self.0.lock(), call.plan.len());
        let replaced = entries.by_id.put(call.id, Entry { plan: plan.clone(), parameters, bytes });
        entries.bytes = entries.bytes + bytes - replaced.map_or(0, |entry| entry.bytes);
        while entries.bytes > MAX_BYTES
            && let Some((_, oldest)) = entries.by_id.pop_lru()
        {
            entries.bytes -= oldest.bytes;
        }
        Ok((plan, values))
    }
}
