//! The layers of the workspace, checked in the crates' manifests.

use super::lines::contains_word;
use super::{Finding, Source};

/// A crate's folder and the crates of the workspace that it may use, without `stoa-`. ARCHITECTURE.md describes them.
const LAYERS: &[(&str, &[&str])] = &[
    ("kernels", &[]),
    ("base/nested", &[]),
    ("base/json", &["kernels"]),
    ("base/packing", &["kernels", "nested"]),
    ("schema", &[]),
    ("base/error", &["schema"]),
    ("base/admin", &[]),
    ("base/allocator", &[]),
    ("base/replication", &[]),
    ("base/scheduler", &[]),
    ("base/types", &[]),
    ("columnstore", &["kernels", "json", "nested", "types", "schema", "error", "replication", "scheduler"]),
    ("query/plan", &["kernels", "types", "schema"]),
    ("query/functions", &["kernels", "json", "nested", "error", "plan"]),
    ("io/files", &["kernels", "nested", "schema", "error", "scheduler", "plan", "functions"]),
    ("query/sql", &["error", "admin", "plan", "functions"]),
    ("exec", &["kernels", "nested", "error", "scheduler", "columnstore", "plan", "functions", "files"]),
    ("io/backup", &["error", "columnstore"]),
    ("io/ingest", &["json", "schema", "error", "scheduler", "columnstore", "plan", "functions", "files", "exec", "backup"]),
    ("io/kafka", &["ingest"]),
    ("io/lake", &["error", "plan", "files", "ingest"]),
    ("io/postgres", &["ingest"]),
    ("cluster/catalog", &["schema", "error", "admin", "replication", "columnstore", "plan"]),
    (
        "query/engine",
        &["error", "admin", "replication", "columnstore", "plan", "files", "sql", "exec", "backup", "ingest", "lake", "catalog"],
    ),
    ("protocols/mysql", &["kernels", "types"]),
    ("protocols/mysql/fuzz", &["mysql"]),
    ("io/files/fuzz", &["columnstore", "files", "ingest", "kernels", "plan"]),
    ("query/sql/fuzz", &["plan", "sql"]),
    ("cluster/rpc", &["types", "schema", "error", "admin", "replication", "mysql", "nested", "packing", "scheduler"]),
    ("protocols/server", &["error", "columnstore", "mysql", "plan", "sql", "exec", "engine", "rpc"]),
    ("protocols/console", &["json", "error", "columnstore", "mysql", "plan", "files", "sql", "exec", "engine", "rpc", "server"]),
    ("protocols/flight", &["error", "files", "functions", "plan", "sql", "exec", "engine", "rpc", "server"]),
    ("client", &["rpc"]),
    (
        "cluster/leaf",
        &["replication", "kernels", "schema", "columnstore", "plan", "files", "exec", "rpc", "backup", "ingest", "lake"],
    ),
    ("cluster/consensus", &["replication", "catalog", "columnstore"]),
    (
        "coordinator",
        &[
            "replication",
            "admin",
            "columnstore",
            "plan",
            "sql",
            "exec",
            "backup",
            "catalog",
            "engine",
            "rpc",
            "server",
            "consensus",
        ],
    ),
    ("datasets", &[]),
    ("cli", ALL),
    ("benches", ALL),
    ("benches/kernels", &["kernels"]),
    ("python", &["client", "columnstore", "engine", "error", "exec", "features", "files", "plan", "rpc", "server", "sql"]),
    ("ci/fuzzing", &[]),
    ("ci/testing", &[]),
    ("ci/xtask", &[]),
];

/// What the programs may use.
const ALL: &[&str] = &[
    "allocator",
    "kernels",
    "schema",
    "error",
    "replication",
    "columnstore",
    "plan",
    "files",
    "sql",
    "exec",
    "ingest",
    "kafka",
    "lake",
    "postgres",
    "catalog",
    "engine",
    "rpc",
    "server",
    "console",
    "flight",
    "client",
    "leaf",
    "consensus",
    "coordinator",
    "datasets",
    "cli",
];

/// Crates of others that only some folders may use, by prefix of the name.
const RESERVED: [(&str, &[&str]); 9] = [
    ("tokio", &["cluster/rpc", "cluster/consensus", "io/backup"]),
    ("tonic", &["cluster/rpc"]),
    ("capnp-rpc", &["cluster/rpc"]),
    ("openraft", &["cluster/consensus"]),
    ("redb", &["cluster/consensus"]),
    ("rdkafka", &["io/kafka"]),
    ("sqlparser", &["query/sql"]),
    ("rayon", &["base/scheduler", "columnstore", "exec", "query/engine", "cluster/leaf", "cli", "datasets", "benches"]),
    ("async-", &[]),
];

/// The crate that lists libraries only to select their features.
const FEATURES: &str = "ci/features";

/// Packages whose library has another name.
const LIBRARIES: [(&str, &str); 2] = [("fsst-rs", "fsst"), ("md-5", "md5")];

/// A manifest keeps to the table.
#[must_use]
pub fn table(source: Source<'_>) -> Vec<Finding> {
    let folder = source.path.trim_end_matches("Cargo.toml").trim_end_matches('/');
    let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == folder) else {
        let known = folder.is_empty() || folder == FEATURES;
        return if known { vec![] } else { vec![source.finding(0, "this crate has no row in the table of layers")] };
    };
    let problem = |(line, section, name): (usize, &str, &str)| {
        forbidden(folder, allowed, name, section != "dev-dependencies").map(|problem| source.finding(line, problem))
    };
    listed(source.text).into_iter().filter_map(problem).collect()
}

/// Every dependency of a manifest is named in the code of its crate, `code`.
#[must_use]
pub fn unused(source: Source<'_>, code: &str) -> Vec<Finding> {
    let folder = source.path.trim_end_matches("Cargo.toml").trim_end_matches('/');
    let is_used = |name: &str| {
        let library = LIBRARIES.iter().find(|(package, _)| *package == name).map_or(name, |(_, library)| library);
        folder == FEATURES || name == "stoa-features" || contains_word(code, &library.replace('-', "_"))
    };
    // Tests select the features that the workspace gives to its own crates.
    let selects_features = |line: usize, section: &str| {
        let text = source.text.lines().nth(line).unwrap_or_default();
        section == "dev-dependencies" && text.starts_with("stoa-") && text.contains("features = [")
    };
    let unused = listed(source.text)
        .into_iter()
        .filter(|(line, section, name)| !folder.is_empty() && !is_used(name) && !selects_features(*line, section));
    unused.map(|(line, _, name)| source.finding(line, format!("{name} is not used in {folder}/: remove it"))).collect()
}

/// The dependencies of a manifest: line, section and name.
fn listed(manifest: &str) -> Vec<(usize, &str, &str)> {
    let mut section = "";
    let mut found = Vec::new();
    for (number, line) in manifest.lines().enumerate() {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
            continue;
        }
        let name = line.split(['=', '.', ' ']).next().unwrap_or_default();
        if section.ends_with("dependencies") && !name.is_empty() && !name.starts_with('#') {
            found.push((number, section, name));
        }
    }
    found
}

/// Why a crate may not use another. Tests may use other crates of the workspace, so only `run_time` looks at those.
fn forbidden(folder: &str, allowed: &[&str], name: &str, run_time: bool) -> Option<String> {
    let own = if name == "stoa" { Some("cli") } else { name.strip_prefix("stoa-") };
    if let Some(own) = own {
        return (run_time && !allowed.contains(&own)).then(|| format!("{folder} may not use {name}"));
    }
    if folder == "kernels" && run_time {
        return Some(format!("kernels uses no other crate, not {name}"));
    }
    let reserved = RESERVED.iter().find(|(prefix, _)| name.starts_with(prefix));
    let (prefix, users) = reserved?;
    (!users.contains(&folder)).then(|| format!("{folder} may not use {name}: {prefix} is for {users:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(path: &str, text: &str) -> Vec<String> {
        table(Source { path, text }).into_iter().map(|finding| finding.problem).collect()
    }

    #[test]
    fn a_crate_may_use_what_is_below_it() {
        assert!(problems("exec/Cargo.toml", "[dependencies]\nstoa-plan = { workspace = true }\n").is_empty());
        assert_eq!(
            problems("query/plan/Cargo.toml", "[dependencies]\nstoa-sql.workspace = true\n"),
            ["query/plan may not use stoa-sql"]
        );
        assert_eq!(problems("exec/Cargo.toml", "[dependencies]\nstoa = { path = \"../cli\" }\n").len(), 1);
        assert!(problems("query/plan/Cargo.toml", "[dev-dependencies]\nstoa-sql = { workspace = true }\n").is_empty());
    }

    #[test]
    fn reserved_crates_stay_where_they_belong() {
        assert_eq!(problems("exec/Cargo.toml", "[dependencies]\ntokio = \"1\"\n").len(), 1);
        assert_eq!(problems("exec/Cargo.toml", "[dev-dependencies]\ntokio-util = \"1\"\n").len(), 1);
        assert_eq!(problems("exec/Cargo.toml", "[dependencies]\nsqlparser = \"0.62\"\n").len(), 1);
        assert!(problems("query/sql/Cargo.toml", "[dependencies]\nsqlparser = \"0.62\"\n").is_empty());
        assert_eq!(problems("kernels/Cargo.toml", "[dependencies]\nlibc = \"1\"\n").len(), 1);
    }

    #[test]
    fn a_dependency_that_no_source_names_is_found() {
        let manifest = Source {
            path: "exec/Cargo.toml",
            text: "[dependencies]\nstoa-plan = {}\nfsst-rs = {}\n\n[dev-dependencies]\nrand = {}\n",
        };
        assert!(unused(manifest, "use stoa_plan::Query;\nfsst::train();\nrand::random();").is_empty());
        let found: Vec<usize> =
            unused(manifest, "use stoa_planner;\nlet brand = 1;").iter().map(|finding| finding.line).collect();
        assert_eq!(found, [2, 3, 6]);
    }

    #[test]
    fn a_crate_without_a_row_is_found() {
        assert_eq!(problems("helpful/Cargo.toml", "").len(), 1);
        assert!(problems("Cargo.toml", "[workspace.dependencies]\ntokio = \"1\"\n").is_empty());
    }
}
