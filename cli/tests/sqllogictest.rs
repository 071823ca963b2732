//! Runs every file of `tests/slt/` on every shape of the engine: as shipped, and under hostile settings that make each collision,
//! boundary and merge path run. Each file on each shape is a test of its own. The files of `tests/slt/large/` run on some shapes.
//! `skipif` and `onlyif` take `embedded`, `cluster` or the name of a shape.
//!
//! By default a file runs embedded, through a follower coordinator, and on one more shape. `--include-ignored` runs it on all.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};
use sqllogictest::{DBOutput, DefaultColumnType, Record};
use stoa::engine::{Engine, Outcome, Setup};
use stoa_allocator as _;
use stoa_exec::{CancelToken, Progress, Settings};
use stoa_plan::optimizer::PASSES;

mod leaves;
mod stored_values;

/// A shape of the engine.
struct Shape {
    name: &'static str,
    setup: fn() -> Setup,
    /// Leaves of a cluster; 0: a data directory in this process.
    leaves: usize,
}

fn plain() -> Setup {
    // No node crashes in these tests.
    let storage = stoa_columnstore::Options { fsync: false, ..stoa_columnstore::Options::default() };
    Setup { memory_limit: 1 << 30, threads: 2, settings: Settings::default(), storage }
}

/// The shape whose session is on a coordinator that is not the leader.
const FOLLOWER: &str = "follower";
/// The shape without optional optimizer passes.
const PASSES_OFF: &str = "passes_off";
/// The shape with the cost gates of the optimizer forced open.
const PASSES_FORCED: &str = "passes_forced";
/// The shape in which every join changes the plan of its query while it runs.
const REPLANNED: &str = "replanned";

const SHAPES: &[Shape] = &[
    Shape { name: "plain", setup: plain, leaves: 0 },
    Shape { name: FOLLOWER, setup: plain, leaves: 2 },
    Shape {
        name: "tiny_vectors",
        setup: || {
            let mut setup = plain();
            setup.settings.vector_size = 2;
            setup.storage.segment_rows = 64;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "equal_hashes",
        setup: || {
            let mut setup = plain();
            setup.settings.hash_zero = true;
            setup.settings.serialize_states = true;
            setup.storage.default_partitions = 5;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "no_fast_paths",
        setup: || {
            let mut setup = plain();
            setup.settings.no_fast_paths = true;
            setup.storage.default_partitions = 1;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "eager_maintenance",
        setup: || {
            let mut setup = plain();
            setup.storage.eager_maintenance = true;
            setup.storage.flush_rows = 4;
            setup.storage.segment_rows = 32;
            setup.storage.default_partitions = 3;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "shredded_json",
        setup: || {
            let mut setup = plain();
            // Every commit becomes a segment, which is shredded however small it is.
            setup.storage.eager_maintenance = true;
            setup.storage.flush_rows = 1;
            setup.storage.default_partitions = 1;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "unshredded_json",
        setup: || {
            let mut setup = plain();
            // Too few rows for shredding.
            setup.storage.segment_rows = 1000;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "all_in_memory",
        setup: || {
            let mut setup = plain();
            setup.storage.flush_rows = usize::MAX;
            setup.storage.flush_bytes = usize::MAX;
            setup.storage.default_partitions = 2;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "on_disk",
        setup: || {
            let mut setup = plain();
            setup.settings.spill = true;
            setup
        },
        leaves: 0,
    },
    Shape {
        name: "leaves_on_disk",
        setup: || {
            let mut setup = plain();
            setup.settings.spill = true;
            setup
        },
        leaves: 2,
    },
    Shape {
        name: "one_leaf",
        setup: || {
            let mut setup = plain();
            setup.storage.default_partitions = 1;
            setup
        },
        leaves: 1,
    },
    Shape {
        name: "two_leaves",
        setup: || {
            let mut setup = plain();
            setup.storage.default_partitions = 5;
            setup.settings.vector_size = 3;
            setup
        },
        leaves: 2,
    },
    Shape {
        name: "four_leaves",
        setup: || {
            let mut setup = plain();
            setup.storage.default_partitions = 16;
            setup.settings.no_fast_paths = true;
            setup
        },
        leaves: 4,
    },
    Shape {
        name: "shuffled",
        setup: || {
            let mut setup = plain();
            setup.storage.default_partitions = 7;
            setup.settings.always_shuffle = true;
            setup
        },
        leaves: 3,
    },
    Shape { name: PASSES_OFF, setup: plain, leaves: 0 },
    Shape { name: REPLANNED, setup: plain, leaves: 0 },
    // Some passes apply only to clusters.
    Shape { name: PASSES_FORCED, setup: plain, leaves: 2 },
];

/// The shapes that read large tables quickly: with equal hashes or vectors of two rows each file would take minutes.
const FOR_LARGE: [&str; 4] = ["plain", FOLLOWER, "four_leaves", "shuffled"];

/// Whether `file` runs on `shape` by default. The sampled shape depends only on the file's name, so a run is repeatable.
fn is_default(shape: &Shape, file: &str) -> bool {
    let (always, sampled) = SHAPES.split_at(2);
    let hash: usize = file.bytes().map(usize::from).sum();
    always.iter().chain([&sampled[hash % sampled.len()]]).any(|default| default.name == shape.name)
}

/// One engine, or cluster, on a folder of its own.
struct Connection {
    place: Place,
    asks_twice: bool,
    _follower: Option<leaves::CoordinatorNode>,
    _folder: tempfile::TempDir,
}

enum Place {
    Embedded(Box<Engine>),
    Cluster(Box<leaves::Leaves>),
}

impl Connection {
    fn open(shape: &Shape) -> Connection {
        let (setup, leaves) = (&(shape.setup)(), shape.leaves);
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut follower = None;
        let place = if leaves == 0 {
            Place::Embedded(Box::new(Engine::with_setup(folder.path(), setup).expect("an empty data directory opens")))
        } else {
            let (settings, storage) = (&setup.settings, &setup.storage);
            let mut cluster = leaves::Leaves::start(folder.path(), leaves, storage.default_partitions, settings, storage);
            follower = (shape.name == FOLLOWER).then(|| cluster.move_to_follower(folder.path()));
            Place::Cluster(Box::new(cluster))
        };
        let connection = Connection { place, asks_twice: leaves == 1, _follower: follower, _folder: folder };
        let optional: Vec<_> = PASSES.iter().filter(|pass| !pass.required).map(|pass| pass.name).collect();
        let setting = match shape.name {
            PASSES_OFF => format!("SET disabled_optimizers = '{}', adaptive_joins = OFF", optional.join(",")),
            PASSES_FORCED => "SET debug_force_optimizers = ON, debug_force_adaptive_joins = ON".to_owned(),
            REPLANNED => "SET debug_force_adaptive_joins = ON".to_owned(),
            _ => return connection,
        };
        connection.output(&setting).expect("a valid setting");
        connection
    }
}

impl sqllogictest::DB for Connection {
    type Error = stoa::Error;
    type ColumnType = DefaultColumnType;

    fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, stoa::Error> {
        // The second time a query has a plan. If it reads a few rows, it runs without workers, and as a whole on the leaf that has them.
        if self.asks_twice && sql.starts_with("SELECT") && !["val(", ";", "insert_id"].iter().any(|effect| sql.contains(effect)) {
            self.output(sql)?;
        }
        self.output(sql)
    }

    fn engine_name(&self) -> &'static str {
        "stoa"
    }
}

impl Connection {
    fn output(&self, sql: &str) -> Result<DBOutput<DefaultColumnType>, stoa::Error> {
        let mut output = DBOutput::StatementComplete(0);
        let mut each = |outcome| {
            match (outcome, &mut output) {
                (Outcome::Rows { schema, batches }, output) => {
                    let types = vec![DefaultColumnType::Any; schema.fields().len()];
                    *output = DBOutput::Rows { types, rows: rows(&batches) };
                }
                (Outcome::More(batches), DBOutput::Rows { rows: all, .. }) => all.extend(rows(&batches)),
                _ => {}
            }
            Ok(())
        };
        self.execute(sql, &mut each)?;
        Ok(output)
    }

    fn execute(&self, sql: &str, each: &mut dyn FnMut(Outcome) -> Result<(), stoa::Error>) -> Result<(), stoa::Error> {
        match &self.place {
            Place::Embedded(engine) => engine.run(sql, &CancelToken::default(), each),
            Place::Cluster(leaves) => leaves.session.run(sql, &CancelToken::default(), &Progress::default(), each),
        }
    }

    /// The optimizer passes that change the plan of a query.
    fn fired(&self, sql: &str) -> Result<Vec<String>, stoa::Error> {
        let mut fired = Vec::new();
        self.execute(&format!("EXPLAIN (OPTIMIZERS) {sql}"), &mut |outcome| {
            if let Outcome::Plan(text) = outcome {
                fired.extend(text.lines().filter_map(|line| Some(line.split_once(" fired ")?.0.trim().to_owned())));
            }
            Ok(())
        })?;
        Ok(fired)
    }
}

/// The values as text: NULL, `(empty)`, floats to 9 significant digits.
fn rows(batches: &[arrow::array::RecordBatch]) -> Vec<Vec<String>> {
    use arrow::array::Array;
    use arrow::util::display::{ArrayFormatter, FormatOptions};
    let options = FormatOptions::new().with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
    let mut rows = Vec::new();
    for batch in batches {
        let batch = stoa_files::printable(batch).expect("printable values");
        let columns: Vec<_> =
            batch.columns().iter().map(|c| ArrayFormatter::try_new(c.as_ref(), &options).expect("a formatter")).collect();
        for row in 0..batch.num_rows() {
            let cells = columns.iter().zip(batch.columns()).map(|(column, array)| {
                if array.is_null(row) || array.data_type() == &arrow::datatypes::DataType::Null {
                    return "NULL".to_owned();
                }
                let text = column.value(row).to_string();
                if text.is_empty() {
                    return "(empty)".to_owned();
                }
                if array.data_type().is_floating() { float(&text) } else { text }
            });
            rows.push(cells.collect());
        }
    }
    rows
}

/// Nine significant digits, so that the order of additions does not show.
fn float(text: &str) -> String {
    let value: f64 = text.parse().unwrap_or(f64::NAN);
    if !value.is_finite() || value == 0.0 {
        return if value == 0.0 { "0".to_owned() } else { value.to_string() };
    }
    let digits = (8 - value.abs().log10().floor() as i32).clamp(0, 17) as usize;
    let text = format!("{value:.digits$}");
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

fn run_file(path: &Path, shape: &Shape) -> Result<(), Failed> {
    let mut runner = sqllogictest::Runner::new(|| async { Ok(Connection::open(shape)) });
    runner.add_label(if shape.leaves == 0 { "embedded" } else { "cluster" });
    runner.add_label(shape.name);
    runner.run_file(path).map_err(|e| Failed::from(e.to_string()))
}

/// Each pass changes the plan of a query in `optimizer_passes.slt`, and disabling that pass alone keeps the result.
fn every_pass_fires() -> Result<(), Failed> {
    let connection = Connection::open(SHAPES.iter().find(|shape| shape.name == PASSES_FORCED).expect("the shape"));
    let rows =
        |sql: &str| connection.output(sql).map(|output| if let DBOutput::Rows { rows, .. } = output { rows } else { vec![] });
    let mut idle: Vec<_> = PASSES.iter().map(|pass| pass.name).collect();
    for record in sqllogictest::parse::<DefaultColumnType>(include_str!("slt/optimizer_passes.slt"))? {
        match record {
            Record::Statement { sql, .. } => drop(rows(&sql)?),
            Record::Query { sql, .. } => {
                let (fired, expected) = (connection.fired(&sql)?, rows(&sql)?);
                let has_fired = |name: &str| fired.iter().any(|fired| fired == name);
                idle.retain(|name| !has_fired(name));
                for name in PASSES.iter().filter(|pass| !pass.required && has_fired(pass.name)).map(|pass| pass.name) {
                    rows(&format!("SET disabled_optimizers = '{name}'"))?;
                    assert!(connection.fired(&sql)?.iter().all(|fired| fired != name), "{name} is disabled: {sql}");
                    assert_eq!(rows(&sql)?, expected, "without {name}: {sql}");
                }
                rows("SET disabled_optimizers = DEFAULT")?;
            }
            _ => {}
        }
    }
    if idle.is_empty() { Ok(()) } else { Err(format!("no query in optimizer_passes.slt fires {idle:?}").into()) }
}

/// The output of EXPLAIN ANALYZE contains the text of the `# plan:` comment before each query in `materialized_rewrite.slt`.
fn materialized_rewrite_plans() -> Result<(), Failed> {
    let (connection, mut expected) = (Connection::open(&SHAPES[0]), None);
    for record in sqllogictest::parse::<DefaultColumnType>(include_str!("slt/materialized_rewrite.slt"))? {
        match record {
            Record::Statement { sql, .. } => drop(connection.output(&sql)?),
            Record::Comment(lines) => {
                expected = lines.iter().find_map(|line| line.split_once("plan: ")).map(|(_, text)| text.to_owned());
            }
            Record::Query { sql, .. } => {
                let (Some(expected), mut plan) = (expected.take(), String::new()) else { continue };
                connection.execute(&sql.replacen("SELECT", "EXPLAIN ANALYZE SELECT", 1), &mut |outcome| {
                    if let Outcome::Plan(text) = outcome {
                        plan.push_str(&text);
                    }
                    Ok(())
                })?;
                let reads_states = plan.contains(" from states") && !plan.contains(" 0 from states, 0 corrected");
                assert!(plan.contains(&expected) && reads_states != expected.contains("not used"), "{sql}: {expected}\n{plan}");
            }
            _ => {}
        }
    }
    Ok(())
}

fn files(folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder).expect("the folder").filter_map(|e| Some(e.ok()?.path())).collect();
    files.retain(|f| f.extension().is_some_and(|e| e == "slt"));
    files.sort();
    files
}

/// The instruction set is chosen once a process: the lower levels run in processes of their own.
fn run_with_isa(level: &str) -> Result<(), Failed> {
    let this = std::env::current_exe().map_err(|e| e.to_string())?;
    let output = Command::new(this).env("STOA_ISA", level).arg("plain::").output().map_err(|e| e.to_string())?;
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stdout).into_owned().into()) }
}

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let mut trials = vec![
        Trial::test("every_pass_fires", every_pass_fires),
        Trial::test("materialized_rewrite_plans", materialized_rewrite_plans),
    ];
    trials.extend(files("tests/slt").into_iter().map(stored_values::trial));
    for shape in SHAPES {
        let large = FOR_LARGE.contains(&shape.name).then(|| files("tests/slt/large"));
        let has_json = |file: &PathBuf| std::fs::read_to_string(file).is_ok_and(|text| text.contains(" JSON"));
        let relevant = files("tests/slt").into_iter().filter(|file| !shape.name.ends_with("_json") || has_json(file));
        for file in relevant.chain(large.unwrap_or_default()) {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            let trial = Trial::test(format!("{}::{stem}", shape.name), move || run_file(&file, shape));
            trials.push(trial.with_ignored_flag(!is_default(shape, &stem)));
        }
    }
    if std::env::var_os("STOA_ISA").is_none() {
        for level in ["scalar", "avx2"] {
            trials.push(Trial::test(format!("isa::{level}"), move || run_with_isa(level)).with_ignored_flag(true));
        }
    }
    libtest_mimic::run(&arguments, trials).exit_code()
}
