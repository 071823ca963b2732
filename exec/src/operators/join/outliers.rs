//! Keys that are dense apart from a few far values, such as 999999999 for an unknown customer. Those get the codes after the range of
//! the others.

use stoa_kernels::elementwise;

use super::keys::NO_CODE;

/// Each outlier costs a pass over the keys that are looked up.
const MOST_OUTLIERS: usize = 8;
/// The rows from which the middle of the dense range is taken. A smaller build side has no clear one.
const SAMPLE: usize = 256;

/// Maps packed codes to dense ones.
pub(crate) struct Outliers {
    least: u64,
    width: u64,
    far: Vec<u64>,
}

impl Outliers {
    /// `None` unless nearly all distinct codes lie in a range of at most `most`.
    pub(super) fn find(codes: &[u64], most: u64) -> Option<Outliers> {
        let step = Some(codes.len() / SAMPLE).filter(|step| *step > 0)?;
        let mut sample: Vec<u64> = codes.iter().copied().step_by(step).filter(|code| *code != NO_CODE).collect();
        sample.sort_unstable();
        let middle = *sample.get(sample.len() / 2)?;
        let reach = (most / 2).saturating_sub(MOST_OUTLIERS as u64);
        let (mut least, mut greatest, mut far) = (middle, middle, vec![]);
        for code in codes.iter().copied().filter(|code| *code != NO_CODE) {
            if code.abs_diff(middle) <= reach {
                (least, greatest) = (least.min(code), greatest.max(code));
            } else if !far.contains(&code) {
                (far.len() < MOST_OUTLIERS).then_some(())?;
                far.push(code);
            }
        }
        Some(Outliers { least, width: greatest - least + 1, far })
    }

    pub(super) fn count(&self) -> usize {
        self.far.len()
    }

    /// The number that all dense codes are below.
    pub(super) fn slots(&self) -> usize {
        self.width as usize + self.far.len()
    }

    /// The dense code of each packed one, or [`NO_CODE`].
    pub(super) fn codes(&self, packed: &[u64]) -> Vec<u64> {
        let (least, width) = (self.least, self.width);
        let mut codes =
            elementwise::map(packed, move |code| if code.wrapping_sub(least) < width { code - least } else { NO_CODE });
        for (own, far) in (width..).zip(self.far.iter().copied()) {
            elementwise::update_by(&mut codes, packed, move |code, packed| if packed == far { own } else { code });
        }
        codes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_far_codes_follow_the_dense_ones() {
        const BASE: u64 = 1 << 30;
        let codes: Vec<u64> = [0, NO_CODE, 1 << 50, 0].into_iter().chain(BASE..BASE + 1000).collect();
        let outliers = Outliers::find(&codes, 1 << 20).unwrap();
        assert_eq!(outliers.slots(), 1002);
        let probes = [BASE, BASE + 999, 0, 1 << 50, BASE + 1000, BASE - 1, 1, NO_CODE];
        assert_eq!(outliers.codes(&probes), [0, 999, 1000, 1001, NO_CODE, NO_CODE, NO_CODE, NO_CODE]);
        let spread: Vec<u64> = (0..9).chain(BASE..BASE + 1000).collect();
        assert!(Outliers::find(&spread, 1 << 20).is_none() && Outliers::find(&[NO_CODE; 1000], 1 << 20).is_none());
    }
}
