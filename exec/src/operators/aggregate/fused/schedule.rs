//! Orders the operations of a program and allocates its registers. Reusing them keeps a block in the first-level cache.

use stoa_kernels::lanes::{Combine, Kind, Op, Records};

use super::lowering::{Graph, Origin};

/// The register of missing operands and results, which is empty.
pub(super) const NO_REGISTER: usize = 0;

/// What a step does with its operands.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    /// Loads this input.
    Load(usize),
    Apply(Op),
    /// Finds the record of each row from its group number.
    Locate,
    /// Updates this table of records with its words.
    Update(usize),
    /// Updates this accumulator of the only group with values and a mask.
    Reduce(usize, Combine),
}

/// An action on registers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub action: Action,
    pub operands: [usize; Records::WORDS],
    pub result: usize,
}

/// An action on nodes.
pub(super) type Effect = (Action, [Option<usize>; Records::WORDS]);

/// The steps that lead to these effects, in their order, and the kinds of the registers. Unused nodes are dropped.
pub(super) fn schedule(graph: &Graph, effects: &[Effect]) -> (Vec<Step>, Vec<Option<Kind>>) {
    let ordered = depth_first(graph, effects);
    let mut last_use = vec![0; graph.0.len()];
    for (at, ((_, operands), _)) in ordered.iter().enumerate() {
        operands.iter().flatten().for_each(|node| last_use[*node] = at);
    }
    let (mut steps, mut kinds, mut free) = (vec![], vec![None], Vec::<usize>::new());
    let mut registers = vec![NO_REGISTER; graph.0.len()];
    for (at, ((action, operands), result)) in ordered.into_iter().enumerate() {
        if let Some(node) = result {
            let kind = Some(graph.kind(node));
            registers[node] = match free.iter().rposition(|register| kinds[*register] == kind) {
                Some(latest) => free.remove(latest),
                None => {
                    kinds.push(kind);
                    kinds.len() - 1
                }
            };
        }
        let register = |node: Option<usize>| node.map_or(NO_REGISTER, |node| registers[node]);
        steps.push(Step { action, operands: operands.map(register), result: register(result) });
        for node in operands.into_iter().flatten() {
            if last_use[node] == at && !free.contains(&registers[node]) {
                free.push(registers[node]);
            }
        }
    }
    (steps, kinds)
}

/// The effects, and each node just before its first use.
fn depth_first(graph: &Graph, effects: &[Effect]) -> Vec<(Effect, Option<usize>)> {
    let (mut ordered, mut seen) = (vec![], vec![false; graph.0.len()]);
    let mut stack: Vec<(Effect, Option<usize>)> = effects.iter().rev().map(|effect| (*effect, None)).collect();
    while let Some(&((_, operands), _)) = stack.last() {
        let Some(node) = operands.into_iter().flatten().find(|node| !seen[*node]) else {
            ordered.extend(stack.pop());
            continue;
        };
        seen[node] = true;
        let effect = match graph.0[node].0 {
            Origin::Input(at) => (Action::Load(at), [None; _]),
            Origin::Op(op, [a, b]) => (Action::Apply(op), [a, b, None, None]),
        };
        stack.push((effect, Some(node)));
    }
    ordered
}
