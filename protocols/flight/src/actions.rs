//! Actions: prepared statements, transactions, cancels and options of the session.

use arrow_flight::sql::{
    ActionBeginTransactionResult, ActionCancelQueryRequest, ActionCancelQueryResult, ActionClosePreparedStatementRequest,
    ActionCreatePreparedStatementRequest, ActionEndTransactionRequest, Any, ProstMessageExt,
};
use arrow_flight::{CancelFlightInfoRequest, CancelFlightInfoResult, CancelStatus, FlightInfo};
use prost::Message;
use stoa_rpc::session::Cancelled;
use stoa_rpc::{Failure, FailureKind, FlightError, FlightResult};

use crate::logins::Login;
use crate::options::{CloseSessionResult, SetSessionOptionsRequest};

fn wrong(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(FailureKind::User, format!("invalid action message: {error}"))
}

fn packed<M: ProstMessageExt>(body: &[u8]) -> FlightResult<M> {
    let message = Any::decode(body).map_err(|error| wrong(&error))?.unpack().map_err(|error| wrong(&error))?;
    Ok(message.ok_or_else(|| wrong(&"it belongs to another action"))?)
}

fn plain<M: Message + Default>(body: &[u8]) -> FlightResult<M> {
    Ok(M::decode(body).map_err(|error| wrong(&error))?)
}

impl Login {
    /// Does what an action asks for; what the client gets, if anything.
    pub fn action(&self, action: &str, body: &[u8], cancelled: &Cancelled) -> FlightResult<Option<Vec<u8>>> {
        Ok(match action {
            "CreatePreparedStatement" => {
                let request: ActionCreatePreparedStatementRequest = packed(body)?;
                self.inner.admit(cancelled)?;
                Some(self.prepare(&request)?.as_any().encode_to_vec())
            }
            "ClosePreparedStatement" => {
                let request: ActionClosePreparedStatementRequest = packed(body)?;
                self.unbind(&request.prepared_statement_handle);
                None
            }
            "BeginTransaction" => {
                Some(ActionBeginTransactionResult { transaction_id: self.begin()?.into() }.as_any().encode_to_vec())
            }
            "EndTransaction" => {
                let request: ActionEndTransactionRequest = packed(body)?;
                self.end(&request.transaction_id, request.action, cancelled)?;
                None
            }
            "CancelFlightInfo" => {
                let request: CancelFlightInfoRequest = plain(body)?;
                let status = self.cancel_info(&request.info.unwrap_or_default());
                Some(CancelFlightInfoResult { status: status as i32 }.encode_to_vec())
            }
            "CancelQuery" => {
                let request: ActionCancelQueryRequest = packed(body)?;
                let status = self.cancel_info(&plain(&request.info)?);
                Some(ActionCancelQueryResult { result: status as i32 }.as_any().encode_to_vec())
            }
            "GetSessionOptions" => Some(self.options().encode_to_vec()),
            "SetSessionOptions" => {
                let request: SetSessionOptionsRequest = plain(body)?;
                Some(self.set_options(&request).encode_to_vec())
            }
            "CloseSession" => {
                self.cancel(|_| true);
                self.end_transactions(cancelled);
                Some(CloseSessionResult::closed().encode_to_vec())
            }
            other => return Err(FlightError::Unsupported(format!("the action {other} is not supported"))),
        })
    }

    /// Cancels what runs for the tickets of a response.
    fn cancel_info(&self, info: &FlightInfo) -> CancelStatus {
        let tickets: Vec<&[u8]> = info.endpoint.iter().flat_map(|end| &end.ticket).map(|ticket| &ticket.ticket[..]).collect();
        if self.cancel(|ticket| tickets.contains(&ticket)) { CancelStatus::Cancelled } else { CancelStatus::NotCancellable }
    }
}
