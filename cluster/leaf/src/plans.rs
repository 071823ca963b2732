//! The compiled plans of small statements, by the ids that their coordinators gave them. Losing one costs a round trip.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use stoa_exec::internal::ParameterValues;
use stoa_plan::internal::decode_arguments;
use stoa_plan::{DataType, Literal, ParameterId};
use stoa_rpc::internal::{Output, PlanCall};

/// The size of the messages of the cached plans. Compiled, they take a few times as much.
const MAX_BYTES: usize = 8 << 20;
/// A new plan evicts those that were unused for this long. After a catalog change or a restart, a coordinator never uses its old ids again.
const MAX_IDLE: Duration = Duration::from_secs(120);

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
    used: Instant,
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
        self.get_at(Instant::now(), call, compile)
    }

    fn get_at(
        &self,
        now: Instant,
        call: &PlanCall,
        compile: impl FnOnce(&ParameterValues) -> Option<T>,
    ) -> Result<Invocation<T>, Box<Output>> {
        let values = decode_arguments(&call.arguments).map_err(|_| Output::Declined)?;
        let parameters = Vec::from_iter(values.iter().map(|(id, value)| (*id, value.ty)));
        if let Some(entry) = self.0.lock().by_id.get_mut(&call.id).filter(|entry| entry.parameters == parameters) {
            entry.used = now;
            return Ok((entry.plan.clone(), values));
        }
        if call.plan.is_empty() {
            return Err(Output::UnknownPlan.into());
        }
        let plan = Arc::new(compile(&values).ok_or(Output::Declined)?);
        let (mut entries, bytes) = (self.0.lock(), call.plan.len());
        let replaced = entries.by_id.put(call.id, Entry { plan: plan.clone(), parameters, bytes, used: now });
        entries.bytes = entries.bytes + bytes - replaced.map_or(0, |entry| entry.bytes);
        let is_idle = |(_, entry): (&_, &Entry<T>)| now.duration_since(entry.used) > MAX_IDLE;
        while (entries.bytes > MAX_BYTES || entries.by_id.peek_lru().is_some_and(is_idle))
            && let Some((_, oldest)) = entries.by_id.pop_lru()
        {
            entries.bytes -= oldest.bytes;
        }
        Ok((plan, values))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_plan_evicts_the_idle_ones() {
        let (plans, start) = (Plans::default(), Instant::now());
        let arguments = stoa_plan::internal::encode_arguments(&[]).unwrap();
        let is_found = |seconds, id, plan: &[u8]| {
            let call = PlanCall { id: (0, id), plan: plan.into(), arguments: arguments.clone(), ordinals: vec![] };
            plans.get_at(start + Duration::from_secs(seconds), &call, |_| Some(())).is_ok()
        };
        assert!(is_found(0, 1, b"idle") && is_found(0, 2, b"busy"));
        assert!(is_found(100, 2, b"") && is_found(200, 3, b"new"));
        assert_eq!([1, 2, 3].map(|id| is_found(200, id, b"")), [false, true, true]);
        assert_eq!(plans.0.lock().bytes, 7);
    }
}
