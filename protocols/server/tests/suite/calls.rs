//! The calls of Stoa's own clients.

use std::sync::Arc;

use stoa_columnstore::Options;
use stoa_engine::{Embedded, Session};
use stoa_exec::Settings;
use stoa_rpc::ipc::{read_chunk, read_result};
use stoa_rpc::session::{Answer, AnswerPart, Cancelled};
use stoa_server::calls::execute;

struct Parts {
    packed: bool,
    parts: Vec<AnswerPart>,
}

impl Answer for Parts {
    fn part(&mut self, part: AnswerPart) -> stoa_rpc::Result<()> {
        self.parts.push(part);
        Ok(())
    }

    fn takes_packed(&self) -> bool {
        self.packed
    }
}

#[test]
fn rows_are_packed_for_clients_that_ask_for_it() {
    let folder = tempfile::tempdir().unwrap();
    let store = Embedded::open(folder.path(), Options::default(), Settings::default(), 1, 1 << 28).unwrap();
    let session = Session::new(Arc::new(store));
    let sql = "SELECT i, CASE WHEN i % 3 > 0 THEN 'a' || i % 7 END AS s FROM generate_series(1, 1000) g(i) ORDER BY i DESC";
    let [plain, packed] = [false, true].map(|packed| {
        let mut answer = Parts { packed, parts: vec![] };
        execute(&session, sql, &mut answer, &Cancelled::default()).unwrap();
        let [AnswerPart::Columns(columns), AnswerPart::Rows(rows), ..] = &answer.parts[..] else { panic!("no rows") };
        assert_eq!(read_chunk(rows.clone()).is_err(), packed, "other clients get Arrow IPC");
        (rows.len(), read_result(rows.clone(), &read_chunk(columns.clone()).unwrap().0).unwrap())
    });
    assert!(packed.0 * 4 < plain.0 && packed.1 == plain.1, "{} and {} bytes", packed.0, plain.0);
}
