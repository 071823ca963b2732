//! The leaf's side of direct calls.

use std::sync::Arc;

use super::{Method, clocks, periodic, with_clock};
use crate::leaf::LeafService;
use crate::query::open::OpenQueries;
use crate::replication::append;
use crate::statement::lookup;
use crate::statement::open::OpenTransactions;
use crate::transaction::resolution;
use crate::{Failure, FailureKind, Result};

/// Serves the direct calls of one connection, on any thread that may block.
pub(crate) struct Endpoint {
    pub service: Arc<dyn LeafService>,
    pub transactions: Arc<OpenTransactions>,
    pub queries: OpenQueries,
}

impl Endpoint {
    pub fn answer(&self, method: Method, message: &[u8]) -> Result<Vec<u8>> {
        match method {
            Method::EXECUTE => {
                let reply = self.transactions.execute(&*self.service, message)?;
                Ok(with_clock(reply, self.service.exchange_clocks(0)().unwrap_or(0)))
            }
            Method::OPERATOR => self.transactions.call_operator(&*self.service, message),
            Method::END_OPERATOR => self.transactions.end_operator(message),
            Method::CLOCK => clocks::serve_exchange(&*self.service, message),
            Method::HOLD_SNAPSHOTS => clocks::serve_hold(&*self.service, message),
            Method::HEARTBEAT => periodic::serve_heartbeat(&*self.service, message),
            Method::LATENCY => periodic::serve_latency(&*self.service),
            Method::RENEW_LEASES => periodic::serve_leases(&*self.service, message),
            Method::SETTINGS => self.service.settings(),
            Method::ARCHIVE => self.service.archive(message),
            Method::END_QUERY => self.end_query(message),
            Method::DELIVER => self.deliver(message),
            Method::LOOK_UP => lookup::serve(&*self.service, message),
            Method::LOAD_ROWS => crate::leaf::receivers::serve_rows(message),
            Method::FILE => crate::replication::files::serve(&*self.service, message),
            Method::RESYNC => crate::replication::resync::serve(&*self.service, message),
            Method::APPEND => append::serve(&*self.service, message),
            Method::RESOLVE => resolution::serve(&*self.service, message),
            Method::DROP_PURGED => crate::leaf::stale::serve_purged(&*self.service, message),
            Method::STATISTICS => crate::leaf::metadata::serve_statistics(&*self.service, message),
            Method::CHANGE => crate::leaf::metadata::serve_change(&*self.service, message),
            Method::DROP_TICKET => crate::leaf::drop_tickets::serve_request(&*self.service, message),
            Method::TICKETED_CHANGE => crate::leaf::drop_tickets::serve_change(&*self.service, message),
            Method::DROP_STALE => crate::leaf::stale::serve(&*self.service, message),
            Method(other) => Err(Failure::new(FailureKind::Fatal, format!("this leaf does not support direct call {other}"))),
        }
    }
}
