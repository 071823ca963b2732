//! `stoa demo`: a server on a temporary directory, where a pipeline loads generated events.

mod events;

use std::ffi::OsString;
use std::io::Write as _;
use std::path::Path;

use clap::CommandFactory;
use stoa_exec::CancelToken;

use super::serve;
use crate::args::{Cli, Command, DemoArgs};
use crate::{Error, Result};
use events::Generator;

const TABLE: &str =
    "CREATE TABLE events (id BIGINT PRIMARY KEY, ts TIMESTAMP NOT NULL, country TEXT, page TEXT, ms INT, SORT KEY (ts))
    TTL ts + INTERVAL 1 HOUR";
const VIEW: &str = "CREATE MATERIALIZED VIEW traffic AS
    SELECT date_trunc('minute', ts) AS minute, country, page, count(*) AS views, avg(ms) AS ms, approx_percentile(ms, 0.99) AS p99
    FROM events GROUP BY ALL";
const QUERY: &str = "SELECT page, count(*) AS views, round(avg(ms)) AS ms FROM events GROUP BY 1 ORDER BY 2 DESC";

/// Runs the command until a signal ends it, and then removes its files.
///
/// # Errors
/// If the temporary directory cannot be written, or the server does not start.
pub fn run(args: &DemoArgs) -> Result<()> {
    let unwritable = |error| Error::Invalid(format!("cannot create a temporary directory: {error}"));
    let root = tempfile::tempdir().map_err(unwritable)?;
    let folder = root.path().join("events");
    std::fs::create_dir(&folder).map_err(unwritable)?;
    let mut line = Vec::from(["stoa", "serve", "--mysql-listen=127.0.0.1:0", "--flight=127.0.0.1:0"].map(OsString::from));
    line.extend(["--data".into(), root.path().join("data").into(), "--files".into(), folder.clone().into()]);
    line.extend(args.http.iter().map(|address| format!("--http={address}").into()));
    let (cli, further) = Cli::read_with_defaults(Cli::command(), line).map_err(|error| Error::Invalid(error.to_string()))?;
    let Command::Serve(server) = cli.command else { unreachable!("the arguments name `serve`") };
    let _generator = Generator::start(folder.clone())?;
    serve::run_then(&server, &further, &|engine, console| {
        engine.run(&setup(&folder), &CancelToken::default(), &mut |_| Ok(()))?;
        let query = QUERY.replace(' ', "%20");
        let mut out = std::io::stdout();
        writeln!(out, "\nThe pipeline 'clicks' is loading generated events from {}.", folder.display())?;
        writeln!(out, "Watch it:\n  {console}#/pipelines/stoa/clicks")?;
        writeln!(out, "Query the events (select Auto-refresh, then Run):\n  {console}#/sql/{query}")?;
        writeln!(out, "The materialized view 'traffic' speeds that query up. See its coverage and hits:\n  {console}#/views")?;
        Ok(writeln!(out, "Press Ctrl+C to end the demo and delete its data.")?)
    })
}

fn setup(folder: &Path) -> String {
    let folder = folder.to_string_lossy().replace('\'', "''");
    format!(
        "{TABLE};
        {VIEW};
        CREATE PIPELINE clicks AS LOAD DATA FS '{folder}' BATCH_INTERVAL 250 SKIP ALL ERRORS INTO TABLE events FORMAT JSON
        (id <- id, ts <- ts, country <- visitor::country, page <- page, ms <- ms);
        START PIPELINE clicks"
    )
}
