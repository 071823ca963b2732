//! Random ALTER TABLE and DML against a model. A statement with a failing clause changes nothing.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{embedded_and_on_leaves, ok, run, table_names};

const NAMES: [&str; 6] = ["a", "year", "\"q\"\"\"\"x\"", "\"it's -- ü\"", "\"select\"", "\"a$new\""];

#[derive(Clone)]
struct Column {
    name: &'static str,
    default: Option<i32>,
    not_null: bool,
    /// Its values are below this, by the CHECK `bound`.
    bound: Option<i32>,
    values: Vec<Option<i32>>,
    /// A clause of the current statement changed its type.
    converted: bool,
}

#[derive(Clone, Default)]
struct Model {
    ids: Vec<i32>,
    columns: Vec<Column>,
}

impl Model {
    fn is_valid(&self) -> bool {
        let fits = |column: &Column, value: &Option<i32>| {
            value.map_or(!column.not_null, |value| column.bound.is_none_or(|bound| value < bound))
        };
        self.columns.iter().all(|column| column.values.iter().all(|value| fits(column, value)))
    }

    fn rows(&self) -> Vec<String> {
        let value = |column: &Column, row: usize| column.values[row].map_or(",".to_owned(), |value| format!(",{value}"));
        let row = |(row, id): (usize, &i32)| self.columns.iter().fold(id.to_string(), |text, column| text + &value(column, row));
        self.ids.iter().enumerate().map(row).collect()
    }

    /// Applies a random clause and returns its text.
    fn clause(&mut self, rng: &mut StdRng) -> String {
        let [name, other] = [(); 2].map(|()| NAMES[rng.random_range(0..NAMES.len())]);
        let (number, is_free) = (rng.random_range(0..20), self.columns.iter().all(|column| column.name != other));
        let Some(at) = self.columns.iter().position(|column| column.name == name) else {
            let default = rng.random_bool(0.7).then_some(number);
            let values = vec![default; self.ids.len()];
            self.columns.push(Column { name, default, not_null: false, bound: None, values, converted: false });
            return format!("ADD COLUMN {name} INT DEFAULT {}", literal(default));
        };
        let column = &mut self.columns[at];
        match rng.random_range(0..7) {
            0 if column.bound.is_none() => format!("DROP COLUMN {}", self.columns.remove(at).name),
            1 if is_free => format!("RENAME COLUMN {} TO {other}", std::mem::replace(&mut column.name, other)),
            2 | 3 if !std::mem::replace(&mut column.converted, true) => {
                let ty = ["SMALLINT", "BIGINT", "DECIMAL(9,0)"][rng.random_range(0..3)];
                let adds = rng.random_bool(0.5);
                column.values.iter_mut().flatten().for_each(|value| *value += i32::from(adds));
                format!("ALTER {name} TYPE {ty} {}", if adds { format!("USING {name} + 1") } else { String::new() })
            }
            4 => {
                column.not_null ^= true;
                format!("ALTER {name} {} NOT NULL", if column.not_null { "SET" } else { "DROP" })
            }
            5 => {
                self.columns.iter_mut().for_each(|column| column.bound = (column.name == name).then_some(number + 10));
                format!("DROP CONSTRAINT IF EXISTS bound, ADD CONSTRAINT bound CHECK (t.{name} < {})", number + 10)
            }
            _ => {
                column.default = Some(number);
                format!("ALTER {name} SET DEFAULT {number}")
            }
        }
    }

    /// Applies a random statement and returns its text.
    fn statement(&mut self, rng: &mut StdRng, step: i32) -> String {
        self.columns.iter_mut().for_each(|column| column.converted = false);
        let (row, at) = (rng.random_range(0..self.ids.len().max(1)), rng.random_range(0..self.columns.len().max(1)));
        match rng.random_range(0..10) {
            0 | 1 => {
                self.ids.push(step);
                self.columns.iter_mut().for_each(|column| column.values.push(column.default));
                format!("INSERT INTO t (id) VALUES ({step})")
            }
            2 | 3 if !self.ids.is_empty() && !self.columns.is_empty() => {
                let value = rng.random_bool(0.8).then(|| rng.random_range(0..25));
                self.columns[at].values[row] = value;
                format!("UPDATE t SET {} = {} WHERE id = {}", self.columns[at].name, literal(value), self.ids[row])
            }
            4 if !self.ids.is_empty() => {
                for column in &mut self.columns {
                    column.values.remove(row);
                }
                format!("DELETE FROM t WHERE id = {}", self.ids.remove(row))
            }
            _ => {
                format!("ALTER TABLE t {}", (0..rng.random_range(1..5)).map(|_| self.clause(rng)).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

fn literal(value: Option<i32>) -> String {
    value.map_or("NULL".to_owned(), |value| value.to_string())
}

#[test]
fn random_statements_agree_with_a_model() {
    embedded_and_on_leaves(|session| {
        for seed in 0..3 {
            let (mut rng, mut model) = (StdRng::seed_from_u64(seed), Model::default());
            ok(session, "CREATE OR REPLACE TABLE t (id INT PRIMARY KEY)");
            for step in 0..60 {
                let mut next = model.clone();
                let sql = next.statement(&mut rng, step);
                let result = run(session, &sql);
                assert_eq!(result.is_ok(), next.is_valid(), "seed {seed}, {sql}: {result:?}");
                if result.is_ok() {
                    model = next;
                }
                assert_eq!(ok(session, "SELECT * FROM t ORDER BY id"), model.rows(), "seed {seed}, {sql}");
                assert_eq!(table_names(session), ["t"]);
            }
        }
    });
}
