//! Recognizes a header by its names, for COPY and pipelines alike.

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
        // A name such as `2024` could be a value, unless the line has other names too.
        let has_word = fields.iter().any(|name| name.contains(char::is_alphabetic) && names.contains(name));
        let (mut named, mut is_moved) = (0, false);
        for (at, name) in fields.iter().enumerate() {
            if has_word && !name.is_empty() && names.contains(name) {
                named += 1;
                is_moved |= names.get(at) != Some(name);
            }
        }
        let has_many = named >= 2 && 2 * named >= names.len().min(width);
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

/// Whether a line names the columns in other cells than `places` gives them, as after two exports were concatenated.
pub fn is_other_header<'a>(names: &[String], places: impl Iterator<Item = (&'a str, Option<usize>)>, width: usize) -> bool {
    let mut expected = vec![String::new(); width];
    for (name, cell) in places {
        if let Some(expected) = cell.and_then(|cell| expected.get_mut(cell)) {
            *expected = simplified(name);
        }
    }
    // Cells that are not loaded have no known name.
    Resemblance::of(names, &expected, expected.iter().filter(|name| !name.is_empty()).count()).is_reordered
}

/// The lowercase letters and digits of a name.
#[must_use]
pub fn simplified(name: &str) -> String {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}
