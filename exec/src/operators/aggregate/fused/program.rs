//! An aggregation compiled for the shapes of its inputs, with the totals that it has not flushed yet.

use stoa_columnstore::BLOCK_ROWS;
use stoa_kernels::lanes::{self, Lanes, Mask, Positions, Records, Register};

use super::super::AggregateState;
use super::inputs::{Block, Operand, Shape, block_mask};
use super::lowering::Graph;
use super::packing::{Accumulator, Word, pack};
use super::schedule::{Action, Effect, Step, schedule};
use super::terms::FusedPlan;
use super::totals::{Output, ROW_COUNT, key_column};
use crate::Result;

/// The logarithm of the rows per group between flushes, and the limits of that of all rows.
const ROWS_A_GROUP_BITS: u32 = 10;
const LEAST_HEADROOM: u32 = 16;
const MOST_HEADROOM: u32 = 22;
/// The most rows of one [`Program::run`].
pub(super) const MOST_ROWS: usize = (1 << LEAST_HEADROOM) - 1;
/// Groups that are flushed together.
pub(super) const FLUSHED_GROUPS: usize = 2048;

pub(super) struct Program {
    pub shapes: Vec<Shape>,
    steps: Vec<Step>,
    registers: Vec<Register>,
    accumulators: Vec<Accumulator>,
    outputs: Vec<Output>,
    /// With keys: the record of each row, and the tables of records with their words.
    positions: Positions,
    tables: Vec<(Records, Vec<Word>)>,
    /// Without keys: the total of each accumulator.
    totals: Vec<i128>,
    pub groups: usize,
    /// Rows since the last flush, which stay below `2^headroom`.
    rows: usize,
    headroom: u32,
}

impl Program {
    /// `groups` is the product of the cardinalities of the keys. `None` if overflow is possible, or `reserve` refuses the bytes.
    pub fn compile(plan: &FusedPlan, shapes: Vec<Shape>, groups: usize, reserve: impl FnOnce(usize) -> bool) -> Option<Program> {
        let (mut graph, mut accumulators) = (Graph::default(), vec![ROW_COUNT]);
        let values = graph.lower(plan, &shapes)?;
        let outputs = plan.measures.iter().map(|measure| Output::new(measure, &values, &mut graph, &mut accumulators)).collect();
        let (mut headroom, mut tables) = (MOST_HEADROOM, Vec::<Vec<Word>>::new());
        let effects: Vec<Effect> = if let Some(number) = graph.group_number(&shapes[..plan.keys]) {
            headroom = (groups.ilog2() + ROWS_A_GROUP_BITS).clamp(LEAST_HEADROOM, MOST_HEADROOM);
            for word in pack(&mut graph, &accumulators, headroom) {
                match tables.last_mut() {
                    Some(table) if table.len() < Records::WORDS && table[0].combine == word.combine => table.push(word),
                    _ => tables.push(vec![word]),
                }
            }
            let update = |(at, words): (usize, &Vec<Word>)| {
                (Action::Update(at), std::array::from_fn(|word| Some(words[word % words.len()].node)))
            };
            std::iter::once((Action::Locate, [Some(number), None, None, None]))
                .chain(tables.iter().enumerate().map(update))
                .collect()
        } else {
            accumulators
                .iter()
                .enumerate()
                .map(|(at, own)| (Action::Reduce(at, own.combine), [own.node, own.mask, None, None]))
                .collect()
        };
        let ((steps, kinds), positions) = (schedule(&graph, &effects), Positions::new(groups));
        let words: usize = tables.iter().map(|words| words.len().next_power_of_two()).sum();
        reserve(positions.records() * words * size_of::<i64>() + kinds.len() * size_of::<Lanes<i64>>()).then(|| Program {
            shapes,
            steps,
            registers: kinds.into_iter().map(|kind| kind.map_or(Register::Empty, Register::new)).collect(),
            tables: tables.into_iter().map(|words| (Records::new(words[0].combine, words.len(), &positions), words)).collect(),
            totals: accumulators.iter().map(|own| own.combine.identity().into()).collect(),
            accumulators,
            outputs,
            positions,
            groups,
            rows: 0,
            headroom,
        })
    }

    /// Whether so many more rows cannot overflow a record.
    pub fn has_room(&self, rows: usize) -> bool {
        self.rows + rows < 1 << self.headroom
    }

    /// Adds the `selected` rows of a mask. Packed operands start at `first_block` of their segment.
    pub fn run(&mut self, operands: &[Operand<'_>], first_block: usize, mask: &[u64], selected: usize) {
        self.rows += selected;
        for in_batch in 0..mask.len().div_ceil(BLOCK_ROWS / 64) {
            let mask = block_mask(mask, in_batch);
            if let Some(last) = mask.iter().rposition(|word| *word != 0) {
                self.run_block(operands, Block { in_segment: first_block + in_batch, in_batch }, &mask, (last + 1) * 64);
            }
        }
    }

    fn run_block(&mut self, operands: &[Operand<'_>], block: Block, mask: &Mask, rows: usize) {
        let isa = stoa_kernels::isa();
        for step in &self.steps {
            let mut result = std::mem::take(&mut self.registers[step.result]);
            let operand = |at: usize| &self.registers[step.operands[at]];
            match step.action {
                Action::Load(input) => operands[input].load(block, &mut result),
                Action::Apply(op) => lanes::apply(isa, op, [operand(0), operand(1)], &mut result, rows),
                Action::Locate => self.positions.locate(isa, operand(0), mask, rows),
                Action::Update(table) => self.tables[table].0.update(isa, &self.positions, std::array::from_fn(operand)),
                Action::Reduce(at, combine) => {
                    let mask = if let Register::Mask(own) = operand(1) {
                        &std::array::from_fn(|word| own[word] & mask[word])
                    } else {
                        mask
                    };
                    self.totals[at] = lanes::reduce(isa, combine, self.totals[at], operand(0), mask, rows);
                }
            }
            self.registers[step.result] = result;
        }
    }

    /// Moves the totals into the general state. Returns the number of groups.
    pub fn flush(&mut self, plan: &FusedPlan, state: &mut AggregateState) -> Result<usize> {
        if std::mem::take(&mut self.rows) == 0 {
            return Ok(0);
        }
        if plan.keys == 0 {
            let take = |(total, own): (&mut i128, &Accumulator)| vec![std::mem::replace(total, own.combine.identity().into())];
            let totals: Vec<Vec<i128>> = self.totals.iter_mut().zip(&self.accumulators).map(take).collect();
            return state.add_totals(&[], &self.outputs, &totals).map(|()| 1);
        }
        let occupied = self.occupied();
        for groups in occupied.chunks(FLUSHED_GROUPS) {
            let (mut keys, mut stride) = (vec![], 1);
            for (shape, input) in self.shapes.iter().zip(&plan.inputs).take(plan.keys) {
                let radix = shape.cardinality() as u32;
                let digits = groups.iter().map(|(group, _)| group / stride % radix).collect();
                keys.push(key_column(shape, input.expression.data_type(), digits)?);
                stride *= radix;
            }
            state.add_totals(&keys, &self.outputs, &self.totals_of(groups))?;
            state.reserve_or_spill()?;
        }
        self.tables.iter_mut().for_each(|(records, _)| records.clear());
        Ok(occupied.len())
    }

    fn words(&self) -> impl Iterator<Item = (&Records, usize, &Word)> {
        self.tables.iter().flat_map(|(records, words)| words.iter().enumerate().map(move |(at, word)| (records, at, word)))
    }

    /// The groups that have rows, with their row counts.
    fn occupied(&self) -> Vec<(u32, i64)> {
        let mut groups = vec![];
        for (records, at, word) in self.words() {
            if let Some(count) = word.fields.iter().find(|field| self.accumulators[field.accumulator] == ROW_COUNT) {
                let counted = |group: usize| (group as u32, count.read(records.get(&self.positions, group, at), 0) as i64);
                groups.extend((0..self.groups).map(counted).filter(|(_, rows)| *rows > 0));
            }
        }
        groups
    }

    fn totals_of(&self, groups: &[(u32, i64)]) -> Vec<Vec<i128>> {
        let mut totals = vec![vec![0; groups.len()]; self.accumulators.len()];
        for (records, at, word) in self.words() {
            for (row, (group, rows)) in groups.iter().enumerate() {
                let bits = records.get(&self.positions, *group as usize, at);
                word.fields.iter().for_each(|field| totals[field.accumulator][row] += field.read(bits, *rows));
            }
        }
        totals
    }
}
