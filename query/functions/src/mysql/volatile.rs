//! Random values and `SLEEP`.

use std::time::{Duration, Instant};

use arrow::array::ArrayRef;
use arrow::datatypes::{Float64Type, Int64Type};
use rand::RngExt;

use crate::arguments::Arguments;
use crate::{Result, budget, overflow, refused};

/// The generator of `RAND(seed)`, which yields the same sequence as MySQL's.
#[derive(Debug)]
pub struct SeededRandom(u64, u64);

impl SeededRandom {
    const MODULUS: u64 = (1 << 30) - 1;

    /// Only the low 32 bits of the seed count.
    #[must_use]
    pub fn new(seed: i64) -> SeededRandom {
        let part = |factor: u32, offset: u32| u64::from((seed as u32).wrapping_mul(factor).wrapping_add(offset)) % Self::MODULUS;
        SeededRandom(part(0x1_0001, 55_555_555), part(0x1000_0001, 0))
    }

    /// The next number, at least 0 and below 1.
    pub fn draw(&mut self) -> f64 {
        self.0 = (self.0 * 3 + self.1) % Self::MODULUS;
        self.1 = (self.0 + self.1 + 33) % Self::MODULUS;
        self.0 as f64 / Self::MODULUS as f64
    }
}

pub(super) fn first_random(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let seeds = arguments.values::<Int64Type>(0);
    arguments.compute::<Float64Type>(|row| SeededRandom::new(seeds.at(row)).draw())
}

pub(super) fn random_bytes(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    let (lengths, mut random) = (arguments.values::<Int64Type>(0), rand::rng());
    arguments.write_bytes(|row, out| {
        let length @ 1..=1024 = lengths.at(row) else { return overflow("random_bytes: length must be between 1 and 1024") };
        out.extend((0..length).map(|_| random.random::<u8>()));
        Ok(true)
    })
}

pub(super) fn sleep(arguments: &Arguments<'_>) -> Result<ArrayRef> {
    /// The interval between checks for cancellation.
    const POLL: Duration = Duration::from_millis(10);
    let seconds = arguments.values::<Float64Type>(0);
    arguments.try_compute::<Int64Type>(|row| {
        let Ok(duration) = Duration::try_from_secs_f64(seconds.at(row)) else { return refused("sleep: invalid duration") };
        let start = Instant::now();
        while let Some(rest) = duration.checked_sub(start.elapsed()) {
            // A fixed budget, which cannot be cancelled, runs out at once.
            budget::spend(usize::MAX)?;
            std::thread::sleep(rest.min(POLL));
        }
        Ok(0)
    })
}
