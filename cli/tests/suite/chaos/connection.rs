//! A client session that lasts until its first error.

use std::cell::Cell;
use std::fmt;
use std::sync::mpsc;

use arrow::util::display::array_value_to_string;
use stoa_client::{Cancelled, Client, Login, Options, Output, Result, Security};

use super::LIMIT;
use crate::network::{Network, SECRET};

pub struct Connection {
    options: Options,
    client: Cell<Option<Client>>,
}

impl Connection {
    /// Uses the first of these coordinators that answers.
    pub fn new(network: &Network, coordinators: impl IntoIterator<Item = usize>) -> Connection {
        let addresses = coordinators.into_iter().map(|node| network.address(node)).collect();
        let login = Login { database: "stoa".into(), ..Login::default() };
        Connection { options: Options { addresses, login, security: Security::new(SECRET) }, client: Cell::new(None) }
    }

    /// The rows of statements, as comma-separated lines without a header. Panics if a statement hangs.
    pub fn sql(&self, sql: &str) -> std::result::Result<String, String> {
        let (client, options, text) = (self.client.take(), self.options.clone(), sql.to_owned());
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            let client = client.map_or_else(|| Client::connect(&options), Ok);
            let _ = sender.send(client.and_then(|client| Ok((lines(&client, &text)?, client))));
        });
        let reply = receiver.recv_timeout(LIMIT).unwrap_or_else(|why| panic!("{sql}: {why}"));
        let (rows, client) = reply.map_err(|failure| failure.to_string())?;
        self.client.set(Some(client));
        Ok(rows)
    }
}

impl fmt::Display for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.options.addresses.join(","))
    }
}

fn lines(client: &Client, sql: &str) -> Result<String> {
    let mut text = String::new();
    client.execute(sql, &Cancelled::default(), &mut |output| {
        let Output::Rows(rows) = output else { return Ok(()) };
        for batch in &rows.batches {
            for row in 0..batch.num_rows() {
                let values = batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap());
                text += &Vec::from_iter(values).join(",");
                text.push('\n');
            }
        }
        Ok(())
    })?;
    Ok(text)
}
