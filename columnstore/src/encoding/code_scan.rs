//! Finds a [`Needle`] in FSST codes with a deterministic automaton, one code per step.
//!
//! It confirms the candidates of a fingerprint, which are many if the needle has many spellings. Decoding and folding them would cost
//! far more.

use fsst::ESCAPE_CODE as ESCAPE;

use crate::predicate::needle::{Needle, States};

/// The state after an occurrence. State 0 is the start.
const FOUND: u8 = 1;

/// See the module.
#[derive(Debug)]
pub(super) struct CodeScan {
    /// The next state, by state and code.
    by_code: Vec<[u8; 256]>,
    /// The same for an escaped byte.
    by_byte: Vec<[u8; 256]>,
}

impl CodeScan {
    /// `None` if it needs more than 256 states.
    pub(super) fn new(symbols: &[Vec<u8>], needle: &Needle) -> Option<CodeScan> {
        // The subset construction. All sets with the last state of the needle are one.
        let found: States = 1 << (needle.states() - 1);
        let (mut sets, mut by_byte) = (vec![1, found], Vec::<[u8; 256]>::new());
        while let Some(&from) = sets.get(by_byte.len()) {
            let mut next = [0; 256];
            for (byte, next) in (0..=u8::MAX).zip(&mut next) {
                let to = Some(needle.step(from, byte)).filter(|to| to & found == 0).unwrap_or(found);
                let number = sets.iter().position(|known| *known == to).unwrap_or(sets.len());
                sets.extend((number == sets.len()).then_some(to));
                *next = u8::try_from(number).ok()?;
            }
            by_byte.push(next);
        }
        let after =
            |from: usize, symbol: &[u8]| symbol.iter().fold(from as u8, |at, byte| by_byte[usize::from(at)][usize::from(*byte)]);
        let of_state = |from| std::array::from_fn(|code| after(from, symbols.get(code).map_or(&[], Vec::as_slice)));
        Some(CodeScan { by_code: (0..by_byte.len()).map(of_state).collect(), by_byte })
    }

    /// Whether the decoded bytes contain the needle. The first byte is a code.
    pub(super) fn finds(&self, codes: &[u8]) -> bool {
        let (mut codes, mut state) = (codes.iter(), 0);
        while let Some(code) = codes.next() {
            state = match *code {
                ESCAPE => codes.next().map_or(state, |byte| self.by_byte[usize::from(state)][usize::from(*byte)]),
                code => self.by_code[usize::from(state)][usize::from(code)],
            };
        }
        state == FOUND
    }
}
