//! Keys of rows as words of 64 bits and views of strings, which hash and compare column by column.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float32Array, Float64Array, IntervalMonthDayNanoArray, UInt32Array};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::datatypes::{DataType as Arrow, Float32Type, Float64Type, IntervalMonthDayNanoType};
use stoa_functions::floats::{normal, normalized};
use stoa_functions::masks::{fill_nulls, flags_of};
use stoa_plan::DataType;

use super::fields::{BitField, pack, unpack, unpack_strings};
use super::hash::hash_words;
use super::numbers::StringNumbers;
use super::texts::{Texts, Views, as_views};
use crate::batch::columns::gather;
use crate::expression::{Evaluated, Ints, bounds, from_i64, from_i128};
use crate::{Bounds, Result};

/// Bits of the number of a string.
const NUMBER_BITS: u32 = 32;

/// Some bits of a word.
#[derive(Clone, Copy, Debug)]
struct Bits {
    word: usize,
    field: BitField,
}

/// Where a key is.
#[derive(Debug)]
enum KeyEncoding {
    /// An integer as `value - base + 1`, 0 for NULL.
    Packed {
        base: i64,
        at: Bits,
    },
    /// One or two words, low first, 0 for NULL, and a bit that is set unless it is NULL.
    Whole {
        first: usize,
        words: usize,
        valid: Bits,
    },
    /// A string as its number plus one, 0 for NULL.
    Numbered {
        strings: Arc<StringNumbers>,
        at: Bits,
    },
    Text(usize),
    /// Of the type whose only value is NULL.
    Nothing,
}

/// How keys become words and views.
#[derive(Debug)]
pub(crate) struct KeyFormat {
    keys: Vec<(DataType, KeyEncoding)>,
    words: usize,
    texts: usize,
    hash_zero: bool,
}

/// The keys of some rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyRows {
    /// By word, then by row.
    pub(crate) words: Vec<ScalarBuffer<u64>>,
    /// Arrays of views.
    pub(crate) texts: Vec<ArrayRef>,
}

impl KeyRows {
    pub(crate) fn slice(&self, start: usize, rows: usize) -> KeyRows {
        let words = self.words.iter().map(|word| word.slice(start, rows)).collect();
        KeyRows { words, texts: self.texts.iter().map(|text| text.slice(start, rows)).collect() }
    }

    /// A hash of the keys of each row.
    pub(crate) fn hashes(&self, rows: usize) -> Result<Vec<u64>> {
        let mut hashes = hash_words(&self.words, rows);
        for text in &self.texts {
            Views::of(text)?.hash(&mut hashes);
        }
        Ok(hashes)
    }

    pub(crate) fn gather(&self, order: &UInt32Array) -> Result<KeyRows> {
        let word = |word: &ScalarBuffer<u64>| order.values().iter().map(|row| word[*row as usize]).collect();
        let texts = self.texts.iter().map(|text| gather(text, order)).collect::<Result<_>>()?;
        Ok(KeyRows { words: self.words.iter().map(word).collect(), texts })
    }
}

/// The keys of groups.
#[derive(Debug)]
pub(crate) struct KeyStore {
    pub(crate) words: Vec<Vec<u64>>,
    pub(crate) texts: Vec<Texts>,
}

/// Gives fields of bits room in words behind the first `words`.
struct Room {
    words: usize,
    /// Free bits of each word behind them.
    free: Vec<u32>,
}

impl Room {
    fn take(&mut self, bits: u32) -> Bits {
        let at = self.free.iter().position(|free| *free >= bits).unwrap_or_else(|| {
            self.free.push(64);
            self.free.len() - 1
        });
        let shift = 64 - self.free[at];
        self.free[at] -= bits;
        Bits { word: self.words + at, field: BitField { shift, bits } }
    }
}

impl KeyFormat {
    pub(crate) fn new(keys: &[(DataType, Bounds)], hash_zero: bool) -> KeyFormat {
        KeyFormat::with_numbers(keys, &[], hash_zero)
    }

    /// A format with numbers in place of strings, by the position of their key.
    pub(crate) fn with_numbers(
        keys: &[(DataType, Bounds)],
        strings: &[Option<Arc<StringNumbers>>],
        hash_zero: bool,
    ) -> KeyFormat {
        let packed = |(ty, known): &(DataType, Bounds)| {
            let (low, high) = bounds::effective(*known, *ty).filter(|range| bounds::fits_i64(*range) && range.0 <= range.1)?;
            let bits = 128 - (high - low + 1).leading_zeros();
            (bits <= 64).then_some((low as i64, bits))
        };
        let whole = |ty: DataType| match ty {
            DataType::Interval => 2,
            DataType::Decimal { precision, .. } if precision > 18 => 2,
            _ => 1,
        };
        let is_text = |ty: DataType| ty.is_nested() || matches!(ty, DataType::Utf8 | DataType::Binary);
        let of_words = |key: &&(DataType, Bounds)| !is_text(key.0) && key.0 != DataType::Null && packed(key).is_none();
        let mut room = Room { words: keys.iter().filter(of_words).map(|key| whole(key.0)).sum(), free: vec![] };
        let (mut next, mut texts) = (0, 0);
        let mut places = Vec::with_capacity(keys.len());
        for (at, key) in keys.iter().enumerate() {
            let place = match packed(key) {
                _ if let Some(Some(strings)) = strings.get(at) => {
                    KeyEncoding::Numbered { strings: strings.clone(), at: room.take(NUMBER_BITS) }
                }
                _ if is_text(key.0) => {
                    texts += 1;
                    KeyEncoding::Text(texts - 1)
                }
                _ if key.0 == DataType::Null => KeyEncoding::Nothing,
                Some((base, bits)) => KeyEncoding::Packed { base, at: room.take(bits) },
                None => {
                    next += whole(key.0);
                    KeyEncoding::Whole { first: next - whole(key.0), words: whole(key.0), valid: room.take(1) }
                }
            };
            places.push((key.0, place));
        }
        KeyFormat { keys: places, words: room.words + room.free.len(), texts, hash_zero }
    }

    /// Numbers of words and of strings.
    pub(crate) fn sizes(&self) -> (usize, usize) {
        (self.words, self.texts)
    }

    /// Whether hashes are kept with keys. Those of a word or two are computed again faster than they are stored and loaded.
    pub(crate) fn keeps_hashes(&self) -> bool {
        self.texts > 0 || !matches!(self.words, 1 | 2)
    }

    /// An empty store of keys.
    pub(crate) fn store(&self) -> KeyStore {
        KeyStore { words: vec![vec![]; self.words], texts: (0..self.texts).map(|_| Texts::default()).collect() }
    }

    /// The keys of rows.
    pub(crate) fn encode(&self, keys: &[ArrayRef], rows: usize) -> Result<KeyRows> {
        let (mut out, mut texts) = (vec![Vec::<u64>::new(); self.words], Vec::with_capacity(self.texts));
        for (key, (ty, place)) in keys.iter().zip(&self.keys) {
            match place {
                KeyEncoding::Packed { base, at } => pack(key, *base, at.field, &mut out[at.word])?,
                KeyEncoding::Whole { first, words, valid } => {
                    let (values, nulls) = whole_words(key, *words)?;
                    for (word, values) in out[*first..].iter_mut().zip(values) {
                        *word = values;
                        fill_nulls(word, nulls.as_ref(), 0);
                    }
                    let flags = nulls.map_or_else(|| vec![1; rows], |nulls| flags_of(nulls.inner()));
                    valid.field.set(&mut out[valid.word], &flags, u64::from);
                }
                KeyEncoding::Numbered { strings, at } => {
                    at.field.set(&mut out[at.word], &strings.of(key)?, u64::from);
                }
                KeyEncoding::Text(_) => texts.push(as_views(key, *ty)?),
                KeyEncoding::Nothing => {}
            }
        }
        Ok(KeyRows { words: out.into_iter().map(ScalarBuffer::from).collect(), texts })
    }

    /// A hash of the keys of each row: the same for the same keys on every worker.
    pub(crate) fn hashes(&self, rows: &KeyRows, count: usize) -> Result<Vec<u64>> {
        if self.hash_zero { Ok(vec![0; count]) } else { rows.hashes(count) }
    }

    /// The hashes of stored groups whose keys have no strings.
    pub(super) fn stored_hashes(&self, store: &KeyStore, groups: Range<usize>) -> Vec<u64> {
        let words: Vec<&[u64]> = store.words.iter().map(|word| &word[groups.clone()]).collect();
        if self.hash_zero { vec![0; groups.len()] } else { hash_words(&words, groups.len()) }
    }

    /// Some of the keys of groups as columns.
    pub(crate) fn columns(&self, store: &KeyStore, groups: usize, wanted: Range<usize>) -> Result<Vec<ArrayRef>> {
        let column = |(ty, place): &(DataType, KeyEncoding)| match place {
            KeyEncoding::Packed { base, at } => unpack(&store.words[at.word][..groups], *base, at.field, *ty),
            KeyEncoding::Whole { first, words, valid } => {
                let nulls = valid.field.nulls(&store.words[valid.word][..groups]);
                let words: Vec<&[u64]> = store.words[*first..first + words].iter().map(|word| &word[..groups]).collect();
                from_words(&words, nulls, *ty)
            }
            KeyEncoding::Numbered { strings, at } => unpack_strings(&store.words[at.word][..groups], at.field, strings.column()?),
            KeyEncoding::Text(at) => store.texts[*at].array(groups, *ty),
            KeyEncoding::Nothing => Ok(arrow::array::new_null_array(&ty.to_arrow(), groups)),
        };
        self.keys[wanted].iter().map(column).collect()
    }
}

/// Values as one or two words each. Floats have one zero and one NaN, and intervals are by their length, so that equal keys have equal
/// words.
fn whole_words(key: &ArrayRef, words: usize) -> Result<(Vec<Vec<u64>>, Option<NullBuffer>)> {
    let values = match key.data_type() {
        Arrow::Float64 => {
            let one = |v: &f64| normal(*v).to_bits();
            vec![key.as_primitive::<Float64Type>().values().iter().map(one).collect()]
        }
        Arrow::Float32 => {
            let key = normalized(key);
            vec![key.as_primitive::<Float32Type>().values().iter().map(|v| u64::from(v.to_bits())).collect()]
        }
        Arrow::Interval(_) => {
            let key = stoa_functions::by_length(key.clone());
            let values = key.as_primitive::<IntervalMonthDayNanoType>().values().clone();
            let days = values.iter().map(|v| u64::from(v.months as u32) << 32 | u64::from(v.days as u32)).collect();
            vec![days, values.iter().map(|v| v.nanoseconds as u64).collect()]
        }
        _ if words == 1 => {
            let ints = Ints::<i64>::of(&Evaluated::Array(key.clone()))?;
            vec![ints.slice().unwrap_or_default().iter().map(|v| *v as u64).collect()]
        }
        _ => {
            let ints = Ints::<i128>::of(&Evaluated::Array(key.clone()))?;
            let word = |shift: usize| ints.slice().unwrap_or_default().iter().map(|v| (v >> shift) as u64).collect();
            (0..words).map(|word_of| word(64 * word_of)).collect()
        }
    };
    Ok((values, key.logical_nulls().filter(|nulls| nulls.null_count() > 0)))
}

fn from_words(words: &[&[u64]], nulls: Option<NullBuffer>, ty: DataType) -> Result<ArrayRef> {
    let low = words.first().copied().unwrap_or_default();
    let high = words.get(1).copied();
    Ok(match ty {
        DataType::Float64 => Arc::new(Float64Array::new(low.iter().map(|v| f64::from_bits(*v)).collect(), nulls)),
        DataType::Float32 => Arc::new(Float32Array::new(low.iter().map(|v| f32::from_bits(*v as u32)).collect(), nulls)),
        DataType::Interval => {
            let value = |(days, nanos): (&u64, &u64)| {
                IntervalMonthDayNanoType::make_value((days >> 32) as i32, *days as i32, *nanos as i64)
            };
            let values = low.iter().zip(high.unwrap_or(low)).map(value).collect();
            Arc::new(IntervalMonthDayNanoArray::new(values, nulls))
        }
        _ => match high {
            Some(high) => {
                let value = |(low, high): (&u64, &u64)| i128::from(*high as i64) << 64 | i128::from(*low);
                from_i128(low.iter().zip(high).map(value).collect(), nulls, ty)?
            }
            None => from_i64(low.iter().map(|v| *v as i64).collect(), nulls, ty)?,
        },
    })
}
