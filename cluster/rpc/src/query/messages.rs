//! Messages about queries: their setup, fragments, and what a fragment did.

use std::time::Duration;

use capnp::struct_list;
use stoa_schema::common_capnp::node_profile;
use stoa_schema::leaf_capnp::{
    Freshness as SentFreshness, awaited, begun, filter, fragment, query, query_limits, query_setup, ran, small_output,
};

use super::{
    Awaited, Filter, FilterMembers, FragmentRequest, Freshness, MAX_CHAIN, NodeProfile, QueryLimits, QuerySetup, Relay, Routing,
    RowDestination, RunProfile, SmallOutput,
};
use crate::messages::read_texts;
use crate::{Failure, Result};

impl From<Freshness> for SentFreshness {
    fn from(freshness: Freshness) -> SentFreshness {
        match freshness {
            Freshness::Unchecked => SentFreshness::Unchecked,
            Freshness::Pinned => SentFreshness::Pinned,
            Freshness::Checked => SentFreshness::Checked,
            Freshness::Latest => SentFreshness::Latest,
        }
    }
}

impl From<SentFreshness> for Freshness {
    fn from(freshness: SentFreshness) -> Freshness {
        match freshness {
            SentFreshness::Unchecked => Freshness::Unchecked,
            SentFreshness::Pinned => Freshness::Pinned,
            SentFreshness::Checked => Freshness::Checked,
            SentFreshness::Latest => Freshness::Latest,
        }
    }
}

pub(crate) fn write_limits(from: &QueryLimits, mut to: query_limits::Builder<'_>) {
    to.set_pool(&from.pool);
    to.set_memory_percentage(from.memory_percentage.unwrap_or(0));
    to.set_query_memory_percentage(from.query_memory_percentage.unwrap_or(0));
    to.set_cpu_percentage(from.cpu_percentage.unwrap_or(0));
    to.set_timeout_micros(from.timeout.map_or(0, |timeout| u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX).max(1)));
}

pub(crate) fn read_limits(from: query_limits::Reader<'_>) -> capnp::Result<QueryLimits> {
    let percentage = |value: u32| (value > 0).then_some(value.min(100));
    Ok(QueryLimits {
        pool: from.get_pool()?.to_string()?,
        memory_percentage: percentage(from.get_memory_percentage()),
        query_memory_percentage: percentage(from.get_query_memory_percentage()),
        cpu_percentage: percentage(from.get_cpu_percentage()),
        timeout: Some(Duration::from_micros(from.get_timeout_micros())).filter(|timeout| !timeout.is_zero()),
    })
}

pub(crate) fn write_setup(from: &QuerySetup, mut to: query_setup::Builder<'_>) -> capnp::Result<()> {
    to.set_query(from.query);
    to.set_database(&from.database);
    to.set_address(&from.address);
    to.set_moment(from.timestamp);
    to.set_freshness(from.freshness.into());
    if !from.tables.is_empty() {
        to.set_tables(&from.tables[..])?;
    }
    if from.limits != QueryLimits::default() {
        write_limits(&from.limits, to.reborrow().init_limits());
    }
    to.set_ordinals(&from.ordinals[..])
}

pub(crate) fn read_setup(from: query_setup::Reader<'_>) -> capnp::Result<QuerySetup> {
    Ok(QuerySetup {
        query: from.get_query(),
        database: from.get_database()?.to_string()?,
        address: from.get_address()?.to_string()?,
        ordinals: from.get_ordinals()?.iter().collect(),
        timestamp: from.get_moment(),
        freshness: from.get_freshness()?.into(),
        limits: read_limits(from.get_limits()?)?,
        tables: crate::messages::read_texts(from.get_tables()?)?,
    })
}

/// Writes the query that began, or why none did.
pub(crate) fn write_begun(begun: Result<query::Client>, mut to: begun::Builder<'_>) {
    match begun {
        Ok(query) => to.set_query(query),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(crate) fn read_begun(from: begun::Reader<'_>) -> Result<query::Client> {
    match from.which().map_err(capnp::Error::from)? {
        begun::Query(query) => Ok(query?),
        begun::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes a fragment, whose last rows may come with the result of the call.
pub(crate) fn write_fragment(from: &FragmentRequest, mut to: fragment::Builder<'_>) -> capnp::Result<()> {
    to.set_plan(&from.plan);
    to.set_rows_in_answer(true);
    to.set_codes(from.codes);
    to.set_packed(from.packed);
    to.set_blocking(from.blocking);
    if !from.files.is_empty() {
        to.set_files(&from.files);
    }
    let mut filters = to.reborrow().init_filters(from.filters.len() as u32);
    for (i, filter) in (0u32..).zip(&from.filters) {
        write_filter(filter, filters.reborrow().get(i))?;
    }
    let mut chain = to.reborrow().init_chain(from.chain.len() as u32);
    (0u32..).zip(&from.chain).try_for_each(|(i, fragment)| write_fragment(fragment, chain.reborrow().get(i)))?;
    let mut awaited = to.reborrow().init_awaited(from.awaited.len() as u32);
    for (i, rows) in (0u32..).zip(&from.awaited) {
        let mut to = awaited.reborrow().get(i);
        to.set_number(rows.number);
        to.set_senders(rows.senders);
        if let Some(number) = rows.part_of {
            to.set_part_of(number);
        }
    }
    if let Some(relay) = &from.relay {
        relay.write(to.reborrow().init_relay());
    }
    from.routing.write(to.reborrow().init_routing());
    match &from.destination {
        RowDestination::Caller => to.init_destination().set_caller(()),
        RowDestination::Write { write, step } => {
            let mut to = to.init_destination().init_write();
            to.set_id(*write);
            to.set_step(*step);
        }
        RowDestination::Leaves { number, addresses } => {
            let mut to = to.init_destination().init_leaves();
            to.set_number(*number);
            to.set_addresses(&addresses[..])?;
        }
        RowDestination::Shuffle { number, keys, addresses, owners } => {
            let mut to = to.init_destination().init_shuffle();
            to.set_shuffle_number(*number);
            to.set_keys(&keys[..])?;
            to.set_owners(&owners[..])?;
            to.set_to(&addresses[..])?;
        }
    }
    Ok(())
}

/// Reads a fragment, and whether its last rows may come with the result of the call.
pub(crate) fn read_fragment(from: fragment::Reader<'_>) -> capnp::Result<(FragmentRequest, bool)> {
    let chain = within_chain(from.get_chain()?.iter())?.map(read_one_fragment).collect::<capnp::Result<_>>()?;
    Ok((FragmentRequest { chain, ..read_one_fragment(from)? }, from.get_rows_in_answer()))
}

/// A list with an element for each fragment of a chain. Its length is checked, since empty elements take no bytes of a message.
fn within_chain<I: ExactSizeIterator>(list: I) -> capnp::Result<I> {
    if list.len() > MAX_CHAIN {
        return Err(capnp::Error::failed(format!("a chain has {} fragments, more than {MAX_CHAIN}", list.len())));
    }
    Ok(list)
}

fn read_one_fragment(from: fragment::Reader<'_>) -> capnp::Result<FragmentRequest> {
    let destination = match from.get_destination().which()? {
        fragment::destination::Caller(()) => RowDestination::Caller,
        fragment::destination::Write(to) => RowDestination::Write { write: to.get_id(), step: to.get_step() },
        fragment::destination::Leaves(to) => {
            RowDestination::Leaves { number: to.get_number(), addresses: read_texts(to.get_addresses()?)? }
        }
        fragment::destination::Shuffle(to) => RowDestination::Shuffle {
            number: to.get_shuffle_number(),
            keys: to.get_keys()?.iter().collect(),
            addresses: read_texts(to.get_to()?)?,
            owners: to.get_owners()?.iter().collect(),
        },
    };
    let filters = from.get_filters()?.iter().map(read_filter).collect::<capnp::Result<_>>()?;
    let (plan, files) = (from.get_plan()?.to_vec(), from.get_files()?.to_vec());
    let (codes, packed, blocking) = (from.get_codes(), from.get_packed(), from.get_blocking());
    let awaited = from.get_awaited()?.iter().map(read_awaited).collect::<capnp::Result<_>>()?;
    let relay = from.has_relay().then(|| Relay::read(from.get_relay()?)).transpose()?;
    let routing = Routing::read(from.get_routing())?;
    Ok(FragmentRequest { plan, destination, filters, files, codes, packed, blocking, chain: vec![], awaited, relay, routing })
}

fn read_awaited(from: awaited::Reader<'_>) -> capnp::Result<Awaited> {
    let part_of = match from.which()? {
        awaited::Separate(()) => None,
        awaited::PartOf(number) => Some(number),
    };
    Ok(Awaited { number: from.get_number(), senders: from.get_senders(), part_of })
}

pub(crate) fn write_outputs(from: &[SmallOutput], mut to: struct_list::Builder<'_, small_output::Owned>) {
    for (i, output) in (0u32..).zip(from) {
        let mut to = to.reborrow().get(i);
        to.set_number(output.number);
        to.set_chunk(&output.chunk);
    }
}

pub(crate) fn read_outputs(from: struct_list::Reader<'_, small_output::Owned>) -> capnp::Result<Vec<SmallOutput>> {
    within_chain(from.iter())?
        .map(|from| Ok(SmallOutput { number: from.get_number(), chunk: from.get_chunk()?.to_vec() }))
        .collect()
}

fn write_filter(from: &Filter, mut to: filter::Builder<'_>) -> capnp::Result<()> {
    to.set_id(from.id);
    to.set_min(from.min);
    to.set_max(from.max);
    to.set_keys(from.keys);
    let mut members = to.init_members();
    match &from.members {
        FilterMembers::All => {
            members.set_all(());
            Ok(())
        }
        FilterMembers::Bits(words) => members.set_bits(&words[..]),
        FilterMembers::Bloom(words) => members.set_bloom(&words[..]),
    }
}

fn read_filter(from: filter::Reader<'_>) -> capnp::Result<Filter> {
    let members = match from.get_members().which()? {
        filter::members::All(()) => FilterMembers::All,
        filter::members::Bits(words) => FilterMembers::Bits(words?.iter().collect()),
        filter::members::Bloom(words) => FilterMembers::Bloom(words?.iter().collect()),
    };
    Ok(Filter { id: from.get_id(), min: from.get_min(), max: from.get_max(), keys: from.get_keys(), members })
}

/// Writes what a fragment did, or why it failed.
pub(crate) fn write_ran(ran: Result<RunProfile>, to: ran::Builder<'_>) -> capnp::Result<()> {
    let profile = match ran {
        Ok(profile) => profile,
        Err(failure) => {
            failure.write(to.init_failure());
            return Ok(());
        }
    };
    let mut to = to.init_profile();
    to.set_wall_nanos(profile.wall.as_nanos() as u64);
    to.set_peak_memory(profile.peak_memory);
    to.set_sent_bytes(profile.sent_bytes);
    let mut chain = to.reborrow().init_chain(profile.chain.len() as u32);
    (0u32..).zip(profile.chain).try_for_each(|(i, ran)| write_ran(Ok(ran), chain.reborrow().get(i)))?;
    let mut nodes = to.init_nodes(profile.nodes.len() as u32);
    (0u32..).zip(&profile.nodes).try_for_each(|(i, node)| write_node(node, nodes.reborrow().get(i)))
}

pub(crate) fn read_ran(from: ran::Reader<'_>) -> Result<RunProfile> {
    let profile = match from.which().map_err(capnp::Error::from)? {
        ran::Profile(profile) => profile,
        ran::Failure(failure) => return Err(Failure::read(failure?)?),
    };
    let nodes = profile.get_nodes()?.iter().map(read_node).collect::<capnp::Result<_>>()?;
    let wall = Duration::from_nanos(profile.get_wall_nanos());
    let chain = within_chain(profile.get_chain()?.iter())?.map(read_ran).collect::<Result<_>>()?;
    Ok(RunProfile { nodes, wall, chain, peak_memory: profile.get_peak_memory(), sent_bytes: profile.get_sent_bytes() })
}

fn write_node(node: &NodeProfile, mut to: node_profile::Builder<'_>) -> capnp::Result<()> {
    to.set_node(node.node);
    to.set_rows(node.rows);
    to.set_batches(node.batches);
    to.set_nanos(node.cpu.as_nanos() as u64);
    to.set_memory(node.memory);
    to.set_notes(&node.notes[..])?;
    if let Some(scan) = node.scan {
        let mut to = to.init_scan();
        to.set_segments(scan[0]);
        to.set_segments_skipped(scan[1]);
        to.set_blocks(scan[2]);
        to.set_blocks_skipped(scan[3]);
        to.set_blocks_by_index(scan[4]);
        to.set_rows(scan[5]);
        to.set_rows_selected(scan[6]);
        to.set_values_decoded(scan[7]);
        to.set_bytes(scan[8]);
    }
    Ok(())
}

fn read_node(from: node_profile::Reader<'_>) -> capnp::Result<NodeProfile> {
    let scan = if from.has_scan() {
        let scan = from.get_scan()?;
        Some([
            scan.get_segments(),
            scan.get_segments_skipped(),
            scan.get_blocks(),
            scan.get_blocks_skipped(),
            scan.get_blocks_by_index(),
            scan.get_rows(),
            scan.get_rows_selected(),
            scan.get_values_decoded(),
            scan.get_bytes(),
        ])
    } else {
        None
    };
    Ok(NodeProfile {
        node: from.get_node(),
        rows: from.get_rows(),
        batches: from.get_batches(),
        cpu: Duration::from_nanos(from.get_nanos()),
        memory: from.get_memory(),
        scan,
        notes: read_texts(from.get_notes()?)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;
    use crate::messages::round_trip;

    #[test]
    fn setups_come_back() {
        let setup = QuerySetup {
            tables: vec!["t".into()],
            query: 1,
            database: "d".into(),
            address: "a:1".into(),
            ordinals: vec![0, 3],
            timestamp: 5,
            freshness: Freshness::Checked,
            limits: QueryLimits {
                pool: "p".into(),
                memory_percentage: Some(50),
                query_memory_percentage: None,
                cpu_percentage: Some(20),
                timeout: Some(Duration::from_micros(7)),
            },
        };
        let read = round_trip::<query_setup::Owned, _>(|to| write_setup(&setup, to).unwrap(), |from| read_setup(from).unwrap());
        assert_eq!(read, setup);
    }

    #[test]
    fn fragments_come_back() {
        let addresses = vec!["a:1".to_owned(), "b:2".to_owned()];
        let filter = |id, members| Filter { id, min: -1, max: 9, keys: 3, members };
        let filters = vec![
            filter(1, FilterMembers::All),
            filter(2, FilterMembers::Bits(vec![5])),
            filter(3, FilterMembers::Bloom(vec![7, 8])),
        ];
        for destination in [
            RowDestination::Caller,
            RowDestination::Write { write: 7, step: 1 },
            RowDestination::Leaves { number: 2, addresses: addresses.clone() },
            RowDestination::Shuffle { number: 3, keys: vec![1], addresses, owners: vec![1, 0, 1] },
        ] {
            let sent = FragmentRequest {
                plan: vec![1, 2],
                destination,
                filters: filters.clone(),
                files: vec![3],
                codes: true,
                packed: true,
                blocking: true,
                chain: vec![],
                awaited: vec![Awaited { number: 4, senders: 5, part_of: Some(0) }],
                relay: Some(Relay { address: "a:1".into(), senders: 2, collected: 6, max_bytes: 7, direct: 8 }),
                routing: Routing::Skewed { nulls: true, kept_keys: Some(9) },
            };
            let sent = FragmentRequest { chain: vec![sent.clone(), FragmentRequest::default()], ..sent };
            let read =
                round_trip::<fragment::Owned, _>(|to| write_fragment(&sent, to).unwrap(), |from| read_fragment(from).unwrap());
            assert_eq!(read, (sent, true));
        }
    }

    #[test]
    fn profiles_and_failures_come_back() {
        let time = Duration::from_nanos;
        let scanned = NodeProfile {
            node: 1,
            rows: 2,
            batches: 3,
            cpu: time(4),
            memory: 5,
            scan: Some([1, 2, 3, 4, 5, 6, 7, 8, 9]),
            notes: vec!["one group".into()],
        };
        let nodes = vec![scanned, NodeProfile::default()];
        let profile = RunProfile { nodes, wall: time(6), peak_memory: 7, sent_bytes: 8, chain: vec![] };
        let profile = RunProfile { chain: vec![profile.clone()], ..profile };
        for ran in [Ok(profile), Err(Failure::new(FailureKind::Memory, "too much"))] {
            assert_eq!(round_trip::<ran::Owned, _>(|to| write_ran(ran.clone(), to).unwrap(), read_ran), ran);
        }
        let refused = Err(Failure::new(FailureKind::User, "no such database"));
        let read = round_trip::<begun::Owned, _>(|to| write_begun(refused.clone(), to), |from| read_begun(from).map(drop));
        assert_eq!(read, refused.map(drop));
    }
}
