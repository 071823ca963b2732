//! Layers of modules within a crate: each uses its own and those below it.
//!
//! Paths are checked; method calls are not.

use std::collections::HashMap;

use super::{Finding, Source};

/// Stands for the items of a folder's own `lib.rs` or `mod.rs`.
const ROOT_ITEMS: &str = "self";

/// System tables describe every layer of the engine, and the binder's catalog lists them.
const UNORDERED: &str = "query/engine/src/information_schema/";

/// The root file of a folder, and its modules from the lowest layer to the highest. Modules that `+` joins form one layer.
const LAYERS: [(&str, &str); 5] = [
    (
        "query/engine/src/lib.rs",
        "self+error+ingest_error+retry+memory+outcome+consumer+visible+plan_json+pipeline_status+history+sessions+store+cluster_store+plan_cache+\
         samples+sequence_ranges+ddl_locks+table_locks+lock_wait+recycle_bin+resource_pools+databases+stored_values+files+file_access+\
         file_tables+lake_catalogs+lake_tables+settings+given_tables+write_plan+remote+backup+backups+archives+authorization \
         context names transaction statements writes ddl session+pipelines \
         ttl+embedded+admin compat",
    ),
    (
        "query/sql/src/lib.rs",
        "self error walk constants syntax dialect+token+nesting view_security lexeme mysql schemas sequence_calls \
         rewrite literal_tokens backquotes source shape aliases \
         parse+statement+types+placeholders+literals+numbers+variables+parameters+catalog+search_path+file_tables+embedding+redact+native_types \
         dimensions table_references with_changes bind+over script prepared compat internal",
    ),
    ("exec/src/lib.rs", "self error batch context expression operators pipeline query write compat"),
    (
        "columnstore/src/lib.rs",
        "self error version snapshot_holds cache clock checksum disk position spool predicate values encoding index definition options segment table \
         log catalog database",
    ),
    (
        "columnstore/src/database/mod.rs",
        "lazy_resolutions waiters commit_queue log_tail fence forward write_history head snapshots headroom time_windows tasks \
         ddl_barrier deadlock lock_table view_builds self background indexer view_states staging \
         group_commit pending_commit commit \
         replication replica copy prepared_deletes new_segments patch fold merge_policy rewrite maintenance merge_status repair log_check scrubber \
         locks ddl schema insert backup archived_log replay commit_pause split writer transaction",
    ),
];

/// No module uses a higher one. `files` are paths and texts, for the names that root files import or re-export.
#[must_use]
pub fn check(source: Source<'_>, files: &[(String, String)]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (root, layers) in LAYERS {
        let folder = root.trim_end_matches(|c| c != '/');
        if !source.path.starts_with(folder) || source.is_test() || source.path.starts_with(UNORDERED) {
            continue;
        }
        let ranks: HashMap<&str, usize> =
            layers.split(' ').enumerate().flat_map(|(rank, layer)| layer.split('+').map(move |module| (module, rank))).collect();
        let rank = |name: &str| ranks.get(name).copied();
        let (parent, own) = (module_of(root), module_of(source.path));
        let module = own.get(parent.len()).copied().unwrap_or(ROOT_ITEMS);
        if rank(module).is_none() {
            findings.push(source.finding(0, format!("{module} has no row in the table of layers")));
            continue;
        }
        let imported = imports(source.path, files);
        for used in paths(source).into_iter().filter(|used| !(used.is_export && source.path == root)) {
            let path = imported.iter().fold(used.path.clone(), |path, (alias, target)| {
                // A function may have the name of a module.
                let is_module = || matches!(alias.strip_prefix(&parent[..]), Some(&[name]) if rank(name).is_some());
                let rest = path.strip_prefix(&alias[..]).filter(|_| !is_module() && !target.starts_with(alias));
                rest.map(|rest| [target, rest].concat()).unwrap_or(path)
            });
            let Some(&[first, ..]) = path.strip_prefix(&parent[..]) else { continue };
            let layer = if rank(first).is_some() { first } else { ROOT_ITEMS };
            if rank(layer) > rank(module) {
                let name = used.path.join("::");
                findings.push(source.finding(used.line, format!("{module} may not use {name}: {layer} is a layer above it")));
            }
        }
    }
    findings
}

/// The path of a file's module within its crate.
fn module_of(file: &str) -> Vec<&str> {
    let within = file.split_once("/src/").map_or(file, |(_, within)| within);
    within.trim_end_matches(".rs").split('/').filter(|name| !matches!(*name, "lib" | "mod")).collect()
}

/// The names that the root files above a file import, outermost first, each with the path that it stands for.
fn imports<'a>(file: &str, files: &'a [(String, String)]) -> Vec<(Vec<&'a str>, Vec<&'a str>)> {
    let mut found = Vec::new();
    for (root, _) in LAYERS.iter().filter(|(root, _)| file.starts_with(root.trim_end_matches(|c| c != '/'))) {
        let Some((path, text)) = files.iter().find(|(path, _)| path == root) else { continue };
        for used in paths(Source { path, text }).into_iter().filter(|used| used.is_import) {
            found.push(([module_of(root), vec![used.name]].concat(), used.path));
        }
    }
    found
}

/// A path in the code. One into another crate reads as a path below the file's own module, which is always allowed.
struct Used<'a> {
    line: usize,
    /// From the root of the crate.
    path: Vec<&'a str>,
    /// Its last segment, or the name after `as`.
    name: &'a str,
    is_import: bool,
    is_export: bool,
}

/// The paths of a file, with `use` lists expanded.
fn paths(source: Source<'_>) -> Vec<Used<'_>> {
    let (lines, tokens): (Vec<usize>, Vec<&str>) =
        source.code().flat_map(|(number, line)| tokens(line).map(move |token| (number, token))).unzip();
    let (mut found, mut rest) = (Vec::new(), &tokens[..]);
    while let [_, after @ ..] = rest {
        if !after.starts_with(&[":", ":"]) {
            rest = after;
            continue;
        }
        let before = &tokens[..tokens.len() - rest.len()];
        let (line, is_import, is_export) = (lines[before.len()], before.ends_with(&["use"]), before.ends_with(&["pub", "use"]));
        rest =
            expand(rest, module_of(source.path), &mut |path, name| found.push(Used { line, path, name, is_import, is_export }));
    }
    found
}

/// Reads a path or a list of paths relative to `path`; returns the tokens after it.
fn expand<'a, 't>(tokens: &'t [&'a str], mut path: Vec<&'a str>, found: &mut dyn FnMut(Vec<&'a str>, &'a str)) -> &'t [&'a str] {
    let Some((&first, mut rest)) = tokens.split_first() else { return tokens };
    match first {
        "{" => loop {
            rest = match rest {
                [] => return rest,
                ["}", after @ ..] => return after,
                [",", after @ ..] => after,
                _ => expand(rest, path.clone(), found),
            };
        },
        "crate" => path.clear(),
        "super" => path.truncate(path.len().saturating_sub(1)),
        "self" => {}
        name => path.push(name),
    }
    let (name, rest) = match rest {
        [":", ":", after @ ..] => return expand(after, path, found),
        ["as", name, after @ ..] => (*name, after),
        _ => (path.last().copied().unwrap_or(first), rest),
    };
    found(path, name);
    rest
}

/// The words and punctuation characters of a line, without its comment.
fn tokens(line: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let pieces = line.split("//").next().unwrap_or_default().split_inclusive(is_separator);
    let split = pieces.flat_map(move |piece| <[&str; 2]>::from(piece.split_at(piece.trim_end_matches(is_separator).len())));
    split.filter(|token| !token.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "mod batch;\npub use batch::{Batch, Layout};\npub use query::flow::{\n    TakeResult, stream,\n};\n";

    fn problems(path: &str, text: &str) -> Vec<(usize, String)> {
        let files = [
            ("exec/src/lib.rs", ROOT),
            ("columnstore/src/lib.rs", "pub use database::{Database, Transaction as Tx};"),
            ("columnstore/src/database/mod.rs", "pub use transaction::Transaction;\nuse crate::catalog::Catalog;"),
        ];
        let files = files.map(|(path, text)| (path.to_owned(), text.to_owned()));
        check(Source { path, text }, &files).into_iter().map(|finding| (finding.line, finding.problem)).collect()
    }

    #[test]
    fn a_module_uses_those_below_it() {
        let text = "//! As crate::query does.\nuse crate::batch::columns;\nuse crate::{Batch, operators::join::{Probe}};\n";
        assert_eq!(problems("exec/src/operators/a.rs", text), []);
        assert_eq!(problems("exec/src/pipeline/mod.rs", text), []);
        let above = problems("exec/src/expression/a.rs", text);
        assert_eq!(above, [(3, "expression may not use operators::join::Probe: operators is a layer above it".to_owned())]);
        assert_eq!(problems("elsewhere/src/expression/a.rs", text), []);
    }

    #[test]
    fn names_that_the_root_exports_belong_to_their_modules() {
        let text = "use crate::{\n    Batch, Layout,\n    TakeResult,\n};\nfn a() { crate::stream() }\n#[cfg(test)]\nmod tests {\n    use crate::query;\n}\n";
        let lines = |path| problems(path, text).into_iter().map(|(line, _)| line).collect::<Vec<_>>();
        assert_eq!(lines("exec/src/pipeline/a.rs"), [1, 5]);
        assert_eq!(lines("exec/src/error.rs"), [1, 1, 1, 5]);
        assert_eq!(lines("exec/src/query/a.rs"), [0; 0]);
    }

    #[test]
    fn nested_layers_are_checked_however_a_path_is_written() {
        let text =
            "use super::Catalog;\nuse super::Database;\nuse super::Transaction;\nuse crate::Tx;\nuse crate::database::{writer};";
        let lines = |path, text| problems(path, text).into_iter().map(|(line, _)| line).collect::<Vec<_>>();
        assert_eq!(lines("columnstore/src/database/head.rs", text), [2, 3, 4, 5]);
        assert_eq!(lines("columnstore/src/database/commit.rs", text), [3, 4, 5]);
        assert_eq!(lines("columnstore/src/database/transaction/mod.rs", text), [0; 0]);
        assert_eq!(lines("columnstore/src/database/mod.rs", "pub use writer::Origin;\nuse writer::Load;"), [2]);
        assert_eq!(lines("columnstore/src/log/record.rs", "use super::super::catalog::Files;"), [1]);
    }

    #[test]
    fn modules_of_one_layer_use_each_other() {
        assert_eq!(problems("query/sql/src/token.rs", "use crate::nesting::depth;"), []);
        assert_eq!(problems("query/sql/src/nesting.rs", "use crate::token::keyword;"), []);
        assert_eq!(problems("query/sql/src/parse/set.rs", "use crate::bind::constant;").len(), 1);
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        assert_eq!(problems("exec/src/helpful.rs", "").len(), 1);
        assert_eq!(problems("exec/src/lib.rs", ROOT), []);
    }
}
