//! Decides which differences between two listings break callers or enlarge the promise to them.

use std::collections::BTreeSet;

use super::listing::{Entry, Listing};
use super::{ADDITIONS, MANUAL};

pub struct Allowed<'a> {
    /// New items and members that are meant for users.
    additions: BTreeSet<&'a str>,
    growing_enums: BTreeSet<&'a str>,
}

impl<'a> Allowed<'a> {
    /// The enums come from the manual's table, so that the check and the promise cannot differ.
    pub fn parse(additions: &'a str, manual: &'a str) -> Allowed<'a> {
        let section = manual.lines().skip_while(|line| !line.ends_with("# Enums that may grow")).skip(1);
        let cells = section.take_while(|line| !line.starts_with('#')).filter_map(|row| row.split('|').nth(1));
        Allowed {
            additions: additions.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect(),
            growing_enums: cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect(),
        }
    }
}

/// The violations, each starting with a path.
pub fn compare(released: &Listing, current: &Listing, allowed: &Allowed<'_>) -> Vec<String> {
    let mut report = Report { allowed, added: BTreeSet::new(), violations: Vec::new() };
    for (path, old) in released {
        match current.get(path) {
            None => report.push(path, "removed"),
            Some(new) if !is_kept(&old.shape, &new.shape) => report.push(path, &change(&old.shape, &new.shape)),
            Some(new) => {
                report.released_members(path, old, new);
                report.new_members(path, old, new);
            }
        }
    }
    for (path, new) in current.iter().filter(|(path, _)| !released.contains_key(*path)) {
        report.new_item(path, new);
    }
    for path in &allowed.additions {
        if !report.added.contains(*path) {
            report.push(path, &format!("listed in {ADDITIONS}, but not a new public item"));
        }
    }
    for path in allowed.growing_enums.iter().filter(|path| !released.get(**path).is_some_and(|old| old.shape.starts_with("enum")))
    {
        report.push(path, &format!("listed in {MANUAL}, but not the canonical path of a released enum"));
    }
    report.violations
}

struct Report<'a> {
    allowed: &'a Allowed<'a>,
    added: BTreeSet<String>,
    violations: Vec<String>,
}

impl Report<'_> {
    fn push(&mut self, path: &str, problem: &str) {
        self.violations.push(format!("{path}: {problem}"));
    }

    fn released_members(&mut self, path: &str, old: &Entry, new: &Entry) {
        for (key @ (kind, name), before) in &old.members {
            let problem = match (kind.as_str(), new.members.get(key)) {
                ("required" | "destructor", _) => continue,
                ("allows", None) => format!("no longer allows {name}"),
                (_, None) => format!("{kind} {name} removed"),
                // A field or variant that needs fewer features is new to callers without them.
                ("field" | "variant", Some(after)) if before != after => format!("{kind} {name} {}", change(before, after)),
                (_, Some(after)) if is_kept(before, after) => continue,
                (_, Some(after)) => format!("{kind} {name} {}", change(before, after)),
            };
            self.push(path, &problem);
        }
    }

    fn new_members(&mut self, path: &str, old: &Entry, new: &Entry) {
        let is_closed = old.has("allows", "exhaustive match") && !self.allowed.growing_enums.contains(path);
        for key @ (kind, name) in new.members.keys().filter(|key| !old.members.contains_key(key)) {
            match kind.as_str() {
                "required" => self.push(path, &format!("{name} needs a default")),
                "destructor" if old.has_fields_or_variants() => self.push(path, "Drop added, so callers cannot move fields out"),
                "field" if old.has("allows", "literal") => {
                    self.push(path, &format!("field {name} added to a constructible struct"));
                }
                "variant" if is_closed => self.push(path, &format!("variant {name} added to an enum that may not grow")),
                "allows" if is_exhaustive(new) && !is_exhaustive(old) => self.push(path, "must stay #[non_exhaustive] or opaque"),
                "field" | "fn" | "const" if !new.hidden.contains(key) && !new.has("required", name) => {
                    self.addition(format!("{path}::{}", name.split(' ').next().unwrap_or(name)), "mark it #[doc(hidden)]");
                }
                _ => {}
            }
        }
    }

    fn new_item(&mut self, path: &str, new: &Entry) {
        if path.starts_with("package ") || path.starts_with("schema ") {
            return;
        }
        if self.allowed.additions.contains(path) && is_exhaustive(new) {
            self.push(path, "a new type must be #[non_exhaustive] or opaque");
        }
        self.addition(path.to_owned(), "move it to `#[doc(hidden)] pub mod internal`");
    }

    fn addition(&mut self, path: String, hint: &str) {
        if !self.allowed.additions.contains(path.as_str()) {
            self.push(&path, &format!("new public item; {hint}, or list it in {ADDITIONS} if it is meant for users"));
        }
        self.added.insert(path);
    }
}

fn is_exhaustive(entry: &Entry) -> bool {
    entry.has("allows", "literal") || entry.has("allows", "exhaustive match")
}

/// Whether a declaration is unchanged and needs no further feature.
fn is_kept(old: &str, new: &str) -> bool {
    let (mut old, mut new) = (old.split(" #"), new.split(" #"));
    old.next() == new.next() && new.all(|feature| old.clone().any(|known| known == feature))
}

fn change(old: &str, new: &str) -> String {
    format!("changed from `{old}` to `{new}`")
}
