//! Numbers for strings that rows repeat, the same for all workers of an aggregation: groups are found, divided among threads and merged
//! by them, and each string is hashed once.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::UInt32Type;
use parking_lot::Mutex;
use stoa_functions::masks::or_else;
use stoa_plan::DataType;

use super::groups::Choice;
use super::wide::WideGroups;
use crate::expression::same;
use crate::{Bounds, CancelToken, Result};

/// The distinct strings so far, numbered from 0.
#[derive(Debug)]
pub(crate) struct StringNumbers(Mutex<Known>);

#[derive(Debug)]
struct Known {
    strings: WideGroups,
    /// The dictionaries met last.
    dictionaries: Vec<Entries>,
    /// All strings in order, as given out last.
    column: Option<ArrayRef>,
}

#[derive(Debug)]
struct Entries {
    strings: ArrayRef,
    /// Rows that have come with the dictionary.
    rows: usize,
    /// The number of each entry, then that of NULL, once the rows have cost a good part of what that does.
    numbers: Option<Arc<[u32]>>,
}

/// Dictionaries whose numbers are kept for each thread: there is one a segment, of a build side one a partition.
const REMEMBERED: usize = 4;

impl StringNumbers {
    pub(crate) fn new(cancel: &CancelToken) -> StringNumbers {
        let choice = Choice::plain(cancel);
        let strings = WideGroups::new(&[(DataType::Utf8, Bounds::default())], &choice);
        StringNumbers(Mutex::new(Known { strings, dictionaries: vec![], column: None }))
    }

    /// The number of each row's string plus one, 0 for NULL.
    pub(crate) fn of(&self, strings: &ArrayRef) -> Result<Vec<u32>> {
        if strings.null_count() == strings.len() {
            return Ok(vec![0; strings.len()]);
        }
        let Some(dictionary) = strings.as_dictionary_opt::<UInt32Type>() else { return self.0.lock().number(strings) };
        let Some(numbers) = self.0.lock().entries(dictionary.values(), strings.len())? else {
            return self.0.lock().number(strings);
        };
        let keys = or_else(dictionary.keys().values(), dictionary.nulls(), dictionary.values().len() as u32);
        let numbers = &numbers[..];
        Ok(keys.iter().map(move |key| numbers[*key as usize]).collect())
    }

    /// All strings so far, by number.
    pub(crate) fn column(&self) -> Result<ArrayRef> {
        self.0.lock().column()
    }
}

impl Known {
    fn number(&mut self, strings: &ArrayRef) -> Result<Vec<u32>> {
        let strings = crate::batch::canonical(strings, DataType::Utf8)?;
        let mut numbers = vec![];
        self.strings.assign(std::slice::from_ref(&strings), strings.len(), &mut numbers)?;
        numbers.iter_mut().for_each(|number| *number += 1);
        for row in strings.nulls().iter().flat_map(|nulls| (!nulls.inner()).set_indices().collect::<Vec<_>>()) {
            numbers[row] = 0;
        }
        Ok(numbers)
    }

    /// The numbers of the entries of a dictionary that so many more rows have, if these are worth it.
    fn entries(&mut self, strings: &ArrayRef, rows: usize) -> Result<Option<Arc<[u32]>>> {
        let known = self.dictionaries.extract_if(.., |known| same(&known.strings, strings)).next();
        let mut entries = known.unwrap_or_else(|| Entries { strings: strings.clone(), rows: 0, numbers: None });
        entries.rows += rows;
        if entries.numbers.is_none() && entries.rows * 8 >= strings.len() {
            entries.numbers = Some(self.number(strings)?.into_iter().chain([0]).collect());
        }
        self.dictionaries.truncate(REMEMBERED * rayon::current_num_threads());
        self.dictionaries.insert(0, entries);
        Ok(self.dictionaries[0].numbers.clone())
    }

    fn column(&mut self) -> Result<ArrayRef> {
        let known = self.column.take().filter(|column| column.len() == self.strings.len());
        let column = match known {
            Some(column) => column,
            None => self.strings.keys(0..1)?.remove(0),
        };
        self.column = Some(column.clone());
        Ok(column)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{DictionaryArray, StringViewArray, UInt32Array, new_null_array};

    use super::super::groups::Groups;
    use super::*;

    /// Groups by numbers are those by strings, whether these come in dictionaries or not, and their keys are the same.
    #[test]
    fn groups_by_numbers_are_groups_by_strings() {
        let text = |n: usize| {
            (!n.is_multiple_of(7))
                .then(|| if n.is_multiple_of(2) { format!("s{n}") } else { format!("a string longer than a view {n}") })
        };
        let plain = Choice::plain(&CancelToken::default());
        let numbers = || Some(Arc::new(StringNumbers::new(&CancelToken::default())));
        let numbered = Choice { strings: vec![numbers(), None, numbers()], ..plain.clone() };
        let types = [DataType::Utf8, DataType::Int64, DataType::Utf8].map(|ty| (ty, Bounds::default()));
        let mut workers = [Groups::new(&types, numbered.clone()).unwrap(), Groups::new(&types, numbered).unwrap()];
        let mut reference = Groups::new(&types, plain.clone()).unwrap();
        let mut others = Groups::new(&types, plain).unwrap();
        let (mut a, mut b) = (vec![], vec![]);
        for batch in 0..12 {
            let entries: ArrayRef = Arc::new((0..40).map(|n| text((n + batch / 3) % 30)).collect::<StringViewArray>());
            let rows = (0..100).map(|row| row * 31 + batch * 17);
            let codes: UInt32Array = rows.clone().map(|n| (n % 5 > 0).then_some(n as u32 % 40)).collect();
            let dictionary: ArrayRef = Arc::new(DictionaryArray::new(codes, entries));
            let strings = crate::batch::canonical(&dictionary, DataType::Utf8).unwrap();
            let integers: ArrayRef = Arc::new(rows.map(|n| Some(n as i64 % 3)).collect::<arrow::array::Int64Array>());
            let none = new_null_array(&DataType::Utf8.to_arrow(), 100);
            let last = if batch % 4 == 0 { none } else { strings.clone() };
            let given = if batch % 2 == 0 { dictionary } else { strings.clone() };
            workers[batch % 2].assign(&[given, integers.clone(), last.clone()], 100, &mut a).unwrap();
            [&mut reference, &mut others][batch % 2].assign(&[strings, integers, last], 100, &mut b).unwrap();
            assert_eq!(a, b, "batch {batch}");
        }
        for (numbered, plain) in workers.iter().zip([&reference, &others]) {
            let keys = numbered.keys().unwrap();
            for ((key, plain), (ty, _)) in keys.iter().zip(plain.keys().unwrap()).zip(&types) {
                assert_eq!(&crate::batch::canonical(key, *ty).unwrap(), &plain);
            }
        }
        // Workers can be merged by the encoded keys alone.
        let [first, mut second] = workers;
        let format = super::super::KeyFormat::with_numbers(&types, &[], false);
        let (keys, hashes) = first.encoded(&format).unwrap();
        second.assign_encoded(&keys, &hashes, &mut a).unwrap();
        others.assign(&reference.keys().unwrap(), reference.len(), &mut b).unwrap();
        assert_eq!(a, b);
    }
}
