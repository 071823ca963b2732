//! ENUM and SET: strings made of declared labels. Values are stored as text, in one canonical spelling.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::registry::{Entry, Extent, Registry};
use crate::{Collation, DataType, Declaration, MAX_ENUM_LABELS, TypeError};

static ENUMS: Registry<Definition, HashMap<String, usize>> = Registry::new();

/// How values consist of labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EnumKind {
    /// One label, sorted as a string.
    Plain,
    /// One label, sorted by its position, from 1.
    Ordered,
    /// Any labels, separated by commas and sorted by their bit mask.
    Set,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Definition {
    labels: Vec<String>,
    kind: EnumKind,
    collation: Option<Collation>,
}

/// The definition of an ENUM or a SET.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EnumType(&'static Entry<Definition, HashMap<String, usize>>);

impl EnumType {
    /// A type of these labels. A plain ENUM ignores the collation.
    ///
    /// # Errors
    /// If it exceeds a limit.
    pub fn new(labels: Vec<String>, kind: EnumKind, collation: Option<Collation>) -> Result<EnumType, TypeError> {
        if kind == EnumKind::Set && (labels.len() > 64 || labels.iter().any(|label| label.contains(','))) {
            return Err(TypeError::InvalidSet);
        }
        if labels.len() > MAX_ENUM_LABELS {
            return Err(TypeError::TooManyLabels);
        }
        let bytes = labels.iter().map(|label| 2 * (label.len() + size_of::<String>())).sum();
        let collation = collation.filter(|collation| kind != EnumKind::Plain && !collation.is_binary());
        let definition = Definition { labels, kind, collation };
        match ENUMS.find(&definition) {
            Some(entry) => Ok(EnumType(entry)),
            None => ENUMS.try_add(definition, Extent { depth: 0, leaves: 1 }, bytes).map(EnumType),
        }
    }

    /// The inverse of [`EnumType::name`]; `None` for the names of other types.
    #[must_use]
    pub fn parse(text: &str) -> Option<EnumType> {
        let kind = match Declaration::parse(text) {
            declared if declared.is("SET") => EnumKind::Set,
            declared if !declared.is("ENUM") => return None,
            declared if declared.strict => EnumKind::Ordered,
            _ => EnumKind::Plain,
        };
        let (mut labels, mut rest) = (Vec::<String>::new(), text);
        while let Some((between, quoted)) = rest.split_once('\'') {
            let (part, after) = quoted.split_once('\'')?;
            // A doubled quote continues the label.
            if between.is_empty() {
                labels.last_mut()?.extend(["'", part]);
            } else {
                labels.push(part.to_owned());
            }
            rest = after;
        }
        EnumType::new(labels, kind, Collation::split(rest).1).ok()
    }

    /// Its declaration in SQL.
    #[must_use]
    pub fn name(self) -> String {
        let labels = self.quoted_labels(", ");
        let name = match self.kind() {
            EnumKind::Plain => format!("ENUM({labels})"),
            EnumKind::Ordered => format!("ENUM({labels}) {}", Declaration::STRICT),
            EnumKind::Set => format!("SET({labels})"),
        };
        self.collation().map(|collation| collation.declare(&name)).unwrap_or(name)
    }

    /// The labels as SQL strings.
    #[must_use]
    pub fn quoted_labels(self, separator: &str) -> String {
        self.labels().iter().map(|label| format!("'{}'", label.replace('\'', "''"))).collect::<Vec<_>>().join(separator)
    }

    /// The labels in declared order.
    #[must_use]
    pub fn labels(self) -> &'static [String] {
        &self.0.definition.labels
    }

    /// How its values consist of labels.
    #[must_use]
    pub fn kind(self) -> EnumKind {
        self.0.definition.kind
    }

    /// Whether it is a SET.
    #[must_use]
    pub fn is_set(self) -> bool {
        self.kind() == EnumKind::Set
    }

    /// Whether values sort by their [`EnumType::number`].
    #[must_use]
    pub fn is_numbered(self) -> bool {
        self.kind() != EnumKind::Plain
    }

    /// The collation by which strings match its labels.
    #[must_use]
    pub fn collation(self) -> Option<Collation> {
        self.0.definition.collation
    }

    /// The index of a label. An exact match wins over one by collation.
    #[must_use]
    pub fn position(self, label: &str) -> Option<usize> {
        let key = |text: &str| {
            // Keys share the map with labels, which could spell the key of another.
            let mut key = String::from(char::MAX);
            self.collation()?.write_key(text, &mut key);
            Some(key)
        };
        let codes = self.0.cache.get_or_init(|| {
            let all = || self.labels().iter().enumerate().rev();
            all().filter_map(|(at, own)| Some((key(own)?, at))).chain(all().map(|(at, own)| (own.clone(), at))).collect()
        });
        codes.get(label).or_else(|| codes.get(&key(label)?)).copied()
    }

    /// The position of an ENUM value, from 1, or the bit mask of a SET value.
    #[must_use]
    pub fn number(self, text: &str) -> Option<u64> {
        match self.is_set() {
            true if text.is_empty() => Some(0),
            true => text.split(',').try_fold(0u64, |mask, label| Some(mask | (1u64 << self.position(label)?))),
            false => self.position(text).map(|at| at as u64 + 1),
        }
    }

    /// The inverse of [`EnumType::number`].
    #[must_use]
    pub fn text(self, number: u64) -> Option<Cow<'static, str>> {
        let labels = self.labels();
        if !self.is_set() {
            return labels.get(usize::try_from(number.checked_sub(1)?).ok()?).map(|label| Cow::Borrowed(label.as_str()));
        }
        let members: Vec<&str> = (0..labels.len()).filter(|at| (number >> at) & 1 == 1).map(|at| labels[at].as_str()).collect();
        (members.len() == number.count_ones() as usize).then(|| Cow::Owned(members.join(",")))
    }

    /// The stored spelling of a string. As in MySQL, digits that match no label are a number.
    #[must_use]
    pub fn canonical(self, text: &str) -> Option<Cow<'static, str>> {
        let text = text.trim_end_matches(' ');
        self.text(self.number(text).or_else(|| text.parse().ok())?)
    }
}

impl DataType {
    /// `ENUM(label, ...)`.
    ///
    /// # Errors
    /// If it exceeds a limit.
    pub fn enumeration(labels: Vec<String>) -> Result<DataType, TypeError> {
        EnumType::new(labels, EnumKind::Plain, None).map(DataType::Enum)
    }

    /// The collation of a string, an ENUM or a SET.
    #[must_use]
    pub fn text_collation(self) -> Option<Collation> {
        match self {
            DataType::Collated(collation) => Some(collation),
            DataType::Enum(labels) => labels.collation(),
            _ => None,
        }
    }

    /// Whether it is a SET or an ENUM in declared order.
    #[must_use]
    pub fn has_numbered_labels(self) -> bool {
        matches!(self, DataType::Enum(labels) if labels.is_numbered())
    }
}
