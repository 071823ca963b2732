//! Hive partitioning: the columns that folders named `key=value` stand for.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use arrow::array::{ArrayRef, Date32Array, Int64Array, StringViewArray};
use stoa_plan::DataType;

use crate::remote::{is_address, without_query};
use crate::values::{date, integer, is_code};

/// What stands in the name of a folder for NULL, as Hive and Spark write it.
pub(crate) const NULL_FOLDER: &str = "__HIVE_DEFAULT_PARTITION__";

/// Whether a character needs no percent-encoding in the name of a partition folder.
pub(crate) fn is_plain_in_folder(c: char) -> bool {
    c.is_alphanumeric() || "-_.,+ ()".contains(c)
}

/// A column whose values are in the names of folders.
#[derive(Clone, Debug)]
pub(super) struct Key {
    pub name: String,
    pub ty: DataType,
    /// A value for each file.
    pub values: ArrayRef,
}

/// The columns of `key=value` folders, in their order.
pub(super) fn keys(paths: &[PathBuf]) -> Vec<Key> {
    let folders: Vec<Vec<(String, Option<String>)>> = paths.iter().map(|path| pairs(path)).collect();
    let mut names: Vec<&String> = vec![];
    for (name, _) in folders.iter().flatten() {
        if !names.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            names.push(name);
        }
    }
    let value = |folders: &Vec<(String, Option<String>)>, name: &String| {
        folders.iter().rev().find(|(key, _)| key.eq_ignore_ascii_case(name)).and_then(|(_, value)| value.clone())
    };
    let key = |name: &String| {
        let values: Vec<Option<String>> = folders.iter().map(|folders| value(folders, name)).collect();
        let (ty, values) = typed(&values);
        Key { name: name.clone(), ty, values }
    };
    names.into_iter().map(key).collect()
}

/// The `key=value` parts of the folders of a file.
fn pairs(path: &Path) -> Vec<(String, Option<String>)> {
    let folders = without_query(path).parent().into_iter().flat_map(Path::components);
    let pair = |part: Component<'_>| {
        let Component::Normal(name) = part else { return None };
        // A URL encodes the name of the folder once more.
        let name = if is_address(path) { decoded(name.to_str()?) } else { name.to_str()?.to_owned() };
        let (key, value) = name.split_once('=')?;
        let is_name = !key.is_empty() && key.chars().all(|c| is_plain_in_folder(c) || c == '%');
        is_name.then(|| (decoded(key), (value != NULL_FOLDER).then(|| decoded(value))))
    };
    folders.filter_map(pair).collect()
}

/// A name without the `%3A` of characters that folders do not have.
#[must_use]
pub fn decoded(text: &str) -> String {
    let (mut out, mut rest) = (Vec::with_capacity(text.len()), text.as_bytes());
    while let [byte, after @ ..] = rest {
        let hex = |at: usize| after.get(at).and_then(|byte| char::from(*byte).to_digit(16)).map(|digit| digit as u8);
        match (byte, hex(0), hex(1)) {
            (b'%', Some(high), Some(low)) => {
                out.push(high << 4 | low);
                rest = &after[2..];
            }
            _ => {
                out.push(*byte);
                rest = after;
            }
        }
    }
    String::from_utf8(out).unwrap_or_else(|_| text.to_owned())
}

/// The values in the narrowest type that keeps them all.
fn typed(values: &[Option<String>]) -> (DataType, ArrayRef) {
    let all = |read: &dyn Fn(&[u8]) -> bool| {
        values.iter().any(Option::is_some) && values.iter().flatten().all(|text| read(text.as_bytes()))
    };
    let number = |text: &[u8]| integer::<i64>(text).filter(|number| !is_code(text) && number.to_string().as_bytes() == text);
    let day = |text: &[u8]| date(text, None).filter(|_| text.len() == 10);
    if all(&|text| number(text).is_some()) {
        let numbers = values.iter().map(|text| number(text.as_ref()?.as_bytes()));
        return (DataType::Int64, Arc::new(numbers.collect::<Int64Array>()));
    }
    if all(&|text| day(text).is_some()) {
        let days = values.iter().map(|text| day(text.as_ref()?.as_bytes()));
        return (DataType::Date, Arc::new(days.collect::<Date32Array>()));
    }
    (DataType::Utf8, Arc::new(values.iter().map(Option::as_deref).collect::<StringViewArray>()))
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;

    use super::*;

    #[test]
    fn folders_are_columns() {
        let paths = ["s/year=2024/day=2024-01-31/code=07/a.csv", "s/year=2023/day=2023-12-31/code=a%2Fb/x=y.csv"];
        let found = keys(&paths.map(PathBuf::from));
        let types: Vec<(&str, DataType)> = found.iter().map(|key| (key.name.as_str(), key.ty)).collect();
        assert_eq!(types, [("year", DataType::Int64), ("day", DataType::Date), ("code", DataType::Utf8)]);
        assert_eq!(found[2].values.as_string_view().iter().collect::<Vec<_>>(), [Some("07"), Some("a/b")]);
        let found = keys(&[format!("k={NULL_FOLDER}/a"), "k=1/a".into(), "a".into()].map(PathBuf::from));
        assert_eq!((found.len(), found[0].ty, found[0].values.null_count()), (1, DataType::Int64, 2));
        assert!(keys(&["a=b.csv".into(), "=x/c.csv".into()]).is_empty());
    }
}
