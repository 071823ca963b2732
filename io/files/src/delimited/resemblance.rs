//! Recognizes a header by its names, for COPY and pipelines alike.

use crate::table::name_position;

/// How much a line looks like a header. Case, spaces and punctuation in names do not count.
#[non_exhaustive]
pub struct Resemblance {
    /// It names several fields that make up half of the line or of a record, or it names a field and has no number.
    pub is_likely: bool,
    /// It names that many fields, and one of them is not at its position.
    pub is_reordered: bool,
    /// It has no number, and several fields are part of a name at another position, as in `t.id,t.price,t.qty`.
    pub hints_at_reordering: bool,
}

impl Resemblance {
    /// Compares the `names` of a line with the [`simplified`] `fields` of a record of `width` cells.
    #[must_use]
    pub fn of(names: &[String], fields: &[String], width: usize) -> Resemblance {
        let names: Vec<String> = names.iter().map(|name| simplified(name)).collect();
        let mut found = Vec::from_iter(fields.iter().enumerate().filter(|(_, name)| !name.is_empty() && names.contains(name)));
        // A name such as `2024` could be a value, unless the line has a word too and most of it is names.
        let (is_word, cells) = (|(_, name): &(usize, &String)| name.contains(char::is_alphabetic), names.len().min(width));
        if 2 * found.len() <= cells || !found.iter().any(is_word) {
            found.retain(is_word);
        }
        let (named, is_moved) = (found.len(), found.iter().any(|(at, name)| names.get(*at) != Some(name)));
        let has_many = named >= 2 && 2 * named >= cells;
        let has_number = names.iter().any(|name| !name.is_empty() && name.chars().all(char::is_numeric));
        let is_elsewhere = |(at, field): &(usize, &String)| {
            let has_field = |name: &String| name.contains(field.as_str());
            field.contains(char::is_alphabetic) && !names.get(*at).is_some_and(has_field) && names.iter().any(has_field)
        };
        Resemblance {
            is_likely: has_many || (named > 0 && !has_number),
            is_reordered: has_many && is_moved,
            hints_at_reordering: !has_number && fields.iter().enumerate().filter(is_elsewhere).nth(1).is_some(),
        }
    }
}

/// Whether a line is a header that moves one of the loaded `cells` of the first `header`, as after two exports were concatenated.
#[must_use]
pub fn is_other_header(names: &[String], header: &[String], cells: &[Option<usize>]) -> bool {
    let loaded = || cells.iter().flatten().filter_map(|at| Some((*at, header.get(*at)?)));
    // Exact names tell `C` from `C++`, and may be numbers. They must be most of the header, or all that is loaded.
    let has = |names: &[String], name: &str| !name.is_empty() && name_position(names.iter(), name).is_some();
    let named = header.iter().filter(|name| has(names, name)).count();
    let is_exact = named >= 2 && (2 * named > header.len() || loaded().all(|(_, name)| has(names, name)));
    if is_exact && loaded().any(|(at, name)| has(names, name) && !has(names.get(at..=at).unwrap_or_default(), name)) {
        return true;
    }
    let [names, fields] = [names, header].map(|names| Vec::from_iter(names.iter().map(|name| simplified(name))));
    let is_moved = |at: usize| !fields[at].is_empty() && names.contains(&fields[at]) && names.get(at) != Some(&fields[at]);
    Resemblance::of(&names, &fields, fields.len()).is_reordered && loaded().any(|(at, _)| is_moved(at))
}

/// The lowercase letters and digits of a name.
#[must_use]
pub fn simplified(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_other(header: &str, loaded: &[usize], line: &str) -> bool {
        let split = |line: &str| Vec::from_iter(line.split(',').map(str::to_owned));
        is_other_header(&split(line), &split(header), &Vec::from_iter(loaded.iter().copied().map(Some)))
    }

    #[test]
    fn a_header_that_moves_a_loaded_column_is_another_one() {
        for (header, loaded, line) in [
            ("id,price $,price €", &[0, 1, 2][..], "id,price €,price $"),
            ("id,C,C++", &[0, 1, 2], "id,C++,C"),
            ("region,2023-01,2023-02", &[1, 2], "region,2023-02,2023-01"),
            ("id,2023,2024", &[0, 1, 2], "id,2024,2025"),
            ("id,qty", &[1], "qty,id"),
            ("id,qty,a,b,c,d", &[0, 1], "qty,id,w,x,y,z"),
            ("order_id,unit_price", &[0, 1], "Unit Price,Order ID"),
        ] {
            assert!(is_other(header, loaded, line), "{line}");
        }
    }

    #[test]
    fn records_and_harmless_headers_are_not() {
        for (header, loaded, line) in [
            ("stars,1,2,3", &[0, 1, 2, 3][..], "stars,2,n/a?,9"),
            ("name,type,n,a,b,c,d,e", &[0, 1, 2], "Name:,text,oops,type,,,,"),
            ("Order ID,Unit Price", &[0, 1], "Order ID,Unit Price"),
            ("id,qty,a,b", &[0, 1], "id,qty,b,a"),
            ("id,C,C++", &[0, 1, 2], "ID, c, c++"),
        ] {
            assert!(!is_other(header, loaded, line), "{line}");
        }
    }
}
