//! Where window functions are computed: where their partitions are whole, or where they are made whole by a shuffle, else in the merging
//! fragment, which gets sorted runs.

use super::{HashKey, Place, Placing, Reader, can_shuffle, covers, exchange, merged, place, place_for};
use crate::cost::COSTS;
use crate::{ColumnId, ExchangeKind, Expr, Node, Plan, Window, WindowFunction};

/// Places a window.
pub(super) fn place_window(mut window: Window, rows: f64, reader: Reader<'_>, net: Placing<'_>) -> (Window, Place) {
    // Of rows that are numbered in order, the first ones are known as soon as they are sorted.
    let fetch = window.first.filter(|first| first.by == WindowFunction::RowNumber).map(|first| first.rank);
    let drops = window.first.is_some()
        && (net.always_shuffle || rows * net.leaves as f64 * COSTS.min_window_reduction <= window.input.rows);
    if window.partition_by.is_empty() && !window.order_by.is_empty() && (net.leaves > 1 && !drops || fetch.is_some()) {
        let (keys, rows, input) = (window.order_by.clone(), window.input.rows, Box::new(window.input.take()));
        let sort = Plan { rows, ..Plan::new(Node::Sort { input, keys, fetch, skip: 0 }) };
        window.input = place(sort, net).0;
        return (window, Place::Merged);
    }
    let keys = keys_of_reader(&window, reader).unwrap_or_else(|| window.partition_by.clone());
    let by: Option<Vec<ColumnId>> = keys.iter().map(Expr::as_column).collect();
    let (input, place) = place_for(window.input.take(), by.as_deref().map_or(Reader::Other, Reader::Window), net);
    if place.is_apart() && covers(&place, &|by| window.partition_by.iter().any(|key| by.is_determined_by(key))) {
        window.input = input;
        return (window, place);
    }
    let routed = keys.iter().all(|key| can_shuffle(key.data_type()));
    let moves = place.is_apart() && net.leaves > 1 && routed && !net.awaits_filters(&input);
    let input = if place.is_apart() && net.leaves > 1 && drops { first(input, &window) } else { input };
    if let Some(by) = by.filter(|by| moves && !by.is_empty()) {
        window.input = exchange(input, ExchangeKind::Shuffle(keys));
        return (window, Place::Spread(vec![HashKey::columns(&by)]));
    }
    window.input = merged(input, &place);
    // Equal rows may be numbered in another order elsewhere.
    (window, Place::Merged)
}

/// The keys of a window above, if they are among those of this one: one shuffle by them serves both.
fn keys_of_reader(window: &Window, reader: Reader<'_>) -> Option<Vec<Expr>> {
    let Reader::Window(by @ [_, ..]) = reader else { return None };
    // Few rows are left of a window that keeps the first ones, and its own keys spread the others more evenly.
    let own = |id: &ColumnId| window.partition_by.iter().find(|key| key.as_column() == Some(*id)).cloned();
    window.first.is_none().then(|| by.iter().map(own).collect())?
}

/// The first rows of each partition among those of each fragment.
fn first(input: Plan, window: &Window) -> Plan {
    let (partition_by, order_by, first) = (window.partition_by.clone(), window.order_by.clone(), window.first);
    let rows = input.rows;
    Plan { rows, ..Plan::new(Node::Window(Box::new(Window { input, partition_by, order_by, calls: vec![], first }))) }
}
