//! Both ends of the call that runs a cached plan outside a transaction.

use stoa_schema::internal::statement_capnp as wire;

use super::messages::{read_output, read_plan, write_output, write_plan};
use super::step::{Output, PlanCall};
use crate::Result;
use crate::direct::client::DirectCall;
use crate::direct::{Method, decode, encode};
use crate::leaf::client::{LOOKUP_TIME, RemoteLeaf};
use crate::leaf::{LeafService, QuerySetup};
use crate::query::messages::{read_setup, write_setup};

pub(crate) fn call(leaf: &RemoteLeaf, setup: &QuerySetup, plan: &PlanCall) -> Result<Output> {
    let ask = |sends_plan: bool| {
        let message = encode::<wire::look_up::Owned>(|mut to| {
            write_setup(setup, to.reborrow().init_setup())?;
            write_plan(plan, &|_| sends_plan, to.init_plan())
        })?;
        decode::<wire::output::Owned, _>(&DirectCall::start(leaf, Method::LOOK_UP, message).wait(Some(LOOKUP_TIME))?, read_output)
    };
    match ask(leaf.open.handles.must_send(plan.id))? {
        Output::UnknownPlan => ask(true),
        output => Ok(output),
    }
}

pub(crate) fn serve(leaf: &dyn LeafService, message: &[u8]) -> Result<Vec<u8>> {
    let (setup, plan) =
        decode::<wire::look_up::Owned, _>(message, |from| Ok((read_setup(from.get_setup()?)?, read_plan(from.get_plan()?)?)))?;
    let output = leaf.query_small(setup, plan)?;
    encode::<wire::output::Owned>(|to| write_output(output, to))
}
