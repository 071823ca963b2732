//! The number of methods of a type, over all its inherent `impl` blocks.
//!
//! The limit on file length does not bound a type, because its blocks can be spread over any number of files. Every associated function
//! counts, whatever its visibility, including those from macros and `compat` modules. Tests and trait implementations do not.
//! The crates are those that the API check loads: the libraries of the workspace outside `ci/`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use syn::{ImplItem, Item, Type};

use crate::api::attributes::Attributes;
use crate::api::resolve::{Namespace, Target};
use crate::api::tree::{Id, Tree};

const MAX_METHODS: usize = 100;

/// The types above the limit, each with its exact count. Lower a ceiling when its type shrinks; never raise one or add a row.
const CEILINGS: &[(&str, usize)] = &[("stoa_coordinator::ClusterAdmin", 155), ("stoa_columnstore::Database", 147)];

/// The number of types that a failure lists.
const LISTED: usize = 10;

/// No type in the workspace at `root` has too many methods, and no ceiling leaves room to grow.
///
/// # Errors
/// With one line per violation followed by the largest types, or if a file cannot be read or parsed.
pub fn check(root: &Path) -> Result<(), String> {
    compare(&count(&Tree::load(root)?), CEILINGS)
}

/// Each type as `crate::Name` with its number of methods, largest first. The name omits modules, so that moving a type keeps its ceiling.
fn count(tree: &Tree) -> Vec<(String, usize)> {
    let is_method = |member: &&ImplItem| matches!(member, ImplItem::Fn(method) if !Attributes::of(&method.attrs).disabled);
    let mut by_type = BTreeMap::new();
    for (module, block) in tree.impls.iter().filter(|(_, block)| block.trait_.is_none()) {
        if let Some(id) = definition(tree, *module, &block.self_ty) {
            *by_type.entry(id).or_default() += block.items.iter().filter(is_method).count();
        }
    }
    let name = |id: Id| format!("{}::{}", tree.crate_name(id), tree.definitions[id].name);
    let mut counts: Vec<(String, usize)> = by_type.into_iter().map(|(id, methods)| (name(id), methods)).collect();
    counts.sort_by_key(|(_, methods)| Reverse(*methods));
    counts
}

/// The definition that a type refers to in `module`, through imports and aliases.
fn definition(tree: &Tree, module: Id, written: &Type) -> Option<Id> {
    let Type::Path(written) = written else { return None };
    let path: Vec<String> = written.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
    let Target::Workspace(id, _) = tree.resolve(module, &path, Namespace::Type)? else { return None };
    match &tree.definitions[id].item {
        Some(Item::Type(alias)) => definition(tree, tree.definitions[id].parent?, &alias.ty),
        _ => Some(id),
    }
}

fn compare(counts: &[(String, usize)], ceilings: &[(&str, usize)]) -> Result<(), String> {
    let mut unused: BTreeMap<&str, usize> = ceilings.iter().copied().collect();
    let mut problems = Vec::new();
    for (name, methods) in counts.iter().filter(|(_, methods)| *methods > MAX_METHODS) {
        // Of several types with one name, only the largest gets the ceiling.
        let ceiling = unused.remove(name.as_str()).unwrap_or(MAX_METHODS);
        if *methods > ceiling {
            problems.push(format!("{name} has {methods} methods, at most {ceiling}: move a responsibility into its own type"));
        } else if *methods < ceiling {
            problems.push(format!("{name} has {methods} methods: lower its ceiling from {ceiling} in {}", file!()));
        }
    }
    problems.extend(unused.keys().map(|name| format!("{name} needs no ceiling: remove it from {}", file!())));
    if problems.is_empty() {
        return Ok(());
    }
    let largest: Vec<String> = counts.iter().take(LISTED).map(|(name, methods)| format!("{methods:5} {name}")).collect();
    Err(format!("{}\nthe largest types:\n{}", problems.join("\n"), largest.join("\n")))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// The counts of a workspace with the crates `a` and `b`.
    fn planted(sources: &[(&str, &str)]) -> Vec<(String, usize)> {
        let empty = [
            ("Cargo.toml", "[workspace]\nmembers = ['a', 'b']"),
            ("a/Cargo.toml", "[package]\nname = 'a'"),
            ("b/Cargo.toml", "[package]\nname = 'b'"),
        ];
        let root = tempfile::tempdir().unwrap();
        for (path, text) in empty.iter().chain(sources) {
            let file = root.path().join(path);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        count(&Tree::load(root.path()).unwrap())
    }

    fn listed(counts: &[(String, usize)]) -> Vec<(&str, usize)> {
        counts.iter().map(|(name, methods)| (name.as_str(), *methods)).collect()
    }

    /// The result for a type `a::Big` with `methods` methods, and a small one.
    fn verdict(methods: usize, ceilings: &[(&str, usize)]) -> Result<(), String> {
        let blocks: String = (0..methods).map(|number| format!("impl Big {{ fn m{number}(&self) {{}} }}")).collect();
        let library = format!("struct Small; impl Small {{ fn new() {{}} }} struct Big; {blocks}");
        compare(&planted(&[("a/src/lib.rs", &library)]), ceilings)
    }

    #[test]
    fn methods_count_wherever_and_however_their_type_is_named() {
        let library = "mod compat; mod other; pub struct Big<T>(T); impl<T> Big<T> { pub fn new() {} fn private(&self) {} }";
        let compat = "use crate::Big as Old; impl Old<u8> { #[deprecated] pub fn wrapper(&self) {} }";
        let other = "use super::*; type Alias = Big<u16>; impl Alias { fn aliased(&self) {} }
            macro_rules! getters { ($($name:ident),*) => { $(fn $name(&self) {})* } }
            impl crate::Big<u32> { getters!(first, second); #[cfg(feature = \"net\")] fn optional(&self) {} }";
        let counts = planted(&[("a/src/lib.rs", library), ("a/src/compat.rs", compat), ("a/src/other.rs", other)]);
        assert_eq!(listed(&counts), [("a::Big", 7)]);
    }

    #[test]
    fn tests_traits_and_other_items_do_not_count() {
        let library = "struct Big; impl Big { const N: u8 = 1; fn only() { fn nested() {} } #[cfg(test)] fn probe() {} }
            impl Clone for Big { fn clone(&self) -> Big {} }
            #[cfg(test)] impl Big { fn fixture() {} }
            #[cfg(test)] mod tests;";
        let counts = planted(&[("a/src/lib.rs", library), ("a/src/tests.rs", "impl super::Big { fn sample() {} }")]);
        assert_eq!(listed(&counts), [("a::Big", 1)]);
    }

    #[test]
    fn types_with_one_name_count_separately() {
        let one = "struct Big; impl Big { fn x() {} }";
        let nested = format!("{one} mod inner {{ {one} impl Big {{ fn y() {{}} }} }}");
        let counts = planted(&[("a/src/lib.rs", &nested), ("b/src/lib.rs", one)]);
        assert_eq!(listed(&counts), [("a::Big", 2), ("a::Big", 1), ("b::Big", 1)]);
        let twins = [("a::Big".to_owned(), 120), ("a::Big".to_owned(), 110)];
        assert!(compare(&twins, &[("a::Big", 120)]).unwrap_err().starts_with("a::Big has 110 methods, at most 100"));
    }

    #[test]
    fn a_type_may_not_pass_the_limit_or_its_ceiling() {
        assert_eq!(verdict(100, &[]), Ok(()));
        let message = verdict(101, &[]).unwrap_err();
        assert!(message.starts_with("a::Big has 101 methods, at most 100"), "{message}");
        assert!(message.ends_with("the largest types:\n  101 a::Big\n    1 a::Small"), "{message}");
        assert_eq!(verdict(120, &[("a::Big", 120)]), Ok(()));
        assert!(verdict(121, &[("a::Big", 120)]).unwrap_err().starts_with("a::Big has 121 methods, at most 120"));
    }

    #[test]
    fn a_ceiling_falls_with_its_type() {
        assert!(verdict(119, &[("a::Big", 120)]).unwrap_err().starts_with("a::Big has 119 methods: lower its ceiling from 120"));
        assert!(verdict(100, &[("a::Big", 100)]).unwrap_err().starts_with("a::Big needs no ceiling"));
        assert!(verdict(1, &[("a::Gone", 120)]).unwrap_err().starts_with("a::Gone needs no ceiling"));
    }
}
