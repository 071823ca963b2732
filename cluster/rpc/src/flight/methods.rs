//! The methods of the gRPC service: they hand blocking calls to the session, beside the I/O thread.

use std::pin::Pin;
use std::task::{Context, Poll};

use arrow::ipc::writer::IpcWriteOptions;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::{
    Action, ActionType, Criteria, Empty, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, HandshakeResponse, PollInfo,
    PutResult, Result as ActionResult, SchemaAsIpc, SchemaResult, Ticket,
};
use futures_util::stream::{self, Stream};
use tokio::sync::mpsc::{Receiver, channel};
use tonic::codegen::BoxStream;
use tonic::{Code, Extensions, Request, Response, Status, Streaming, async_trait};

use super::connection::Caller;
use super::{FlightError, FlightReply, FlightResult, FlightRows, FlightSession};
use crate::FailureKind;
use crate::io::blocking;
use crate::listen::Calls;
use crate::peer::server::CancelOnDrop;
use crate::session::Cancelled;

/// Pieces of a response that wait for the client.
const WAITING: usize = 4;
/// Characters of an error: it is a header, of which clients take a few thousand bytes.
const ERROR_LENGTH: usize = 1500;

/// See the module.
pub(super) struct Methods {
    pub calls: Calls,
}

/// An error as clients get it.
#[allow(clippy::needless_pass_by_value, reason = "it is what map_err hands over")]
pub(super) fn status(error: FlightError) -> Status {
    let code = match &error {
        FlightError::Unsupported(_) => Code::Unimplemented,
        FlightError::NoLogin(_) => Code::Unauthenticated,
        FlightError::Failed(failure) => match failure.kind {
            FailureKind::User if matches!(failure.cause, crate::Cause::StatementTimeout | crate::Cause::MaxStatementTime) => {
                Code::DeadlineExceeded
            }
            FailureKind::User => Code::InvalidArgument,
            FailureKind::Denied => Code::PermissionDenied,
            FailureKind::DuplicateKey => Code::AlreadyExists,
            FailureKind::Conflict => Code::Aborted,
            FailureKind::Cancelled => Code::Cancelled,
            FailureKind::Memory => Code::ResourceExhausted,
            FailureKind::Retryable | FailureKind::Altered => Code::Unavailable,
            FailureKind::Fatal => Code::Internal,
        },
    };
    let message = error.to_string();
    let short = message.char_indices().nth(ERROR_LENGTH).map(|(end, _)| format!("{}...", &message[..end]));
    Status::new(code, short.unwrap_or(message))
}

fn unsupported<T>(what: &str) -> Result<T, Status> {
    Err(Status::unimplemented(format!("{what} is not supported: this server implements only Flight SQL")))
}

fn one<T: Send + 'static>(item: Option<T>) -> BoxStream<T> {
    Box::pin(stream::iter(item.map(Ok)))
}

fn caller(extensions: &Extensions) -> Result<Caller, Status> {
    extensions.get::<Caller>().cloned().ok_or_else(|| Status::unauthenticated("this call has no session"))
}

impl Methods {
    /// Runs a blocking call, which is cancelled when its client is gone.
    async fn call<T: Send + 'static>(
        &self,
        Caller(session): Caller,
        work: impl FnOnce(&dyn FlightSession, &Cancelled) -> FlightResult<T> + Send + 'static,
    ) -> Result<T, Status> {
        let (cancelled, call) = (Cancelled::default(), self.calls.begin());
        let _gone = CancelOnDrop(cancelled.clone());
        let ran = blocking(move || {
            let _call = call;
            Ok(work(&*session, &cancelled))
        });
        ran.await.unwrap_or_else(|failure| Err(failure.into())).map_err(status)
    }
}

#[async_trait]
impl FlightService for Methods {
    type HandshakeStream = BoxStream<HandshakeResponse>;
    type ListFlightsStream = BoxStream<FlightInfo>;
    type DoGetStream = BoxStream<FlightData>;
    type DoPutStream = BoxStream<PutResult>;
    type DoActionStream = BoxStream<ActionResult>;
    type ListActionsStream = BoxStream<ActionType>;
    type DoExchangeStream = BoxStream<FlightData>;

    /// The headers of the response have the token already.
    async fn handshake(&self, _request: Request<Streaming<HandshakeRequest>>) -> Result<Response<Self::HandshakeStream>, Status> {
        Ok(Response::new(one(None)))
    }

    async fn list_flights(&self, _request: Request<Criteria>) -> Result<Response<Self::ListFlightsStream>, Status> {
        unsupported("ListFlights")
    }

    async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> Result<Response<FlightInfo>, Status> {
        let (caller, descriptor) = (caller(request.extensions())?, request.into_inner());
        let info = self
            .call(caller, move |session, cancelled| Ok(session.info(&descriptor.cmd, cancelled)?.with_descriptor(descriptor)));
        Ok(Response::new(info.await?))
    }

    async fn poll_flight_info(&self, _request: Request<FlightDescriptor>) -> Result<Response<PollInfo>, Status> {
        unsupported("PollFlightInfo")
    }

    async fn get_schema(&self, request: Request<FlightDescriptor>) -> Result<Response<SchemaResult>, Status> {
        let (caller, descriptor) = (caller(request.extensions())?, request.into_inner());
        let columns = self.call(caller, move |session, cancelled| session.columns(&descriptor.cmd, cancelled)).await?;
        let result = SchemaAsIpc::new(&columns, &IpcWriteOptions::default()).try_into();
        Ok(Response::new(result.map_err(|error: arrow::error::ArrowError| Status::internal(error.to_string()))?))
    }

    async fn do_get(&self, request: Request<Ticket>) -> Result<Response<Self::DoGetStream>, Status> {
        let (Caller(session), ticket) = (caller(request.extensions())?, request.into_inner().ticket);
        let (sender, rows) = channel(WAITING);
        let (cancelled, call) = (Cancelled::default(), self.calls.begin());
        let gone = CancelOnDrop(cancelled.clone());
        let run = blocking(move || {
            let _call = call;
            let mut reply = FlightReply::new(sender, cancelled.clone());
            Ok(session.get(&ticket, &mut reply, &cancelled))
        });
        let run = async move { run.await.unwrap_or_else(|failure| Err(failure.into())).map_err(status) };
        Ok(Response::new(Box::pin(Rows { run: Some(Box::pin(run)), rows, end: None, _gone: gone })))
    }

    async fn do_put(&self, request: Request<Streaming<FlightData>>) -> Result<Response<Self::DoPutStream>, Status> {
        let (caller, mut messages) = (caller(request.extensions())?, request.into_inner());
        // The ADBC driver sends no message at all for a table without batches.
        let what = "the client sent neither a command nor rows: for an empty table, pass the driver a RecordBatch";
        let nothing = || Status::invalid_argument(what);
        let mut first = messages.message().await?.ok_or_else(nothing)?;
        let Some(descriptor) = first.flight_descriptor.take() else {
            return Err(Status::invalid_argument("the first message of the stream has no command"));
        };
        let answer = self
            .call(caller, move |session, cancelled| {
                session.put(&descriptor.cmd, &mut FlightRows::new(first, messages, cancelled.clone()), cancelled)
            })
            .await?;
        Ok(Response::new(one(Some(PutResult { app_metadata: answer.into() }))))
    }

    async fn do_exchange(&self, _request: Request<Streaming<FlightData>>) -> Result<Response<Self::DoExchangeStream>, Status> {
        unsupported("DoExchange")
    }

    async fn do_action(&self, request: Request<Action>) -> Result<Response<Self::DoActionStream>, Status> {
        let (caller, action) = (caller(request.extensions())?, request.into_inner());
        let result = self.call(caller, move |session, cancelled| session.act(&action.r#type, &action.body, cancelled)).await?;
        Ok(Response::new(one(result.map(|body| ActionResult { body: body.into() }))))
    }

    async fn list_actions(&self, _request: Request<Empty>) -> Result<Response<Self::ListActionsStream>, Status> {
        unsupported("ListActions")
    }
}

/// The rows of a response, and how the call that makes them ends.
struct Rows<F> {
    run: Option<Pin<Box<F>>>,
    rows: Receiver<FlightData>,
    end: Option<Status>,
    _gone: CancelOnDrop,
}

impl<F: Future<Output = Result<(), Status>>> Stream for Rows<F> {
    type Item = Result<FlightData, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(run) = &mut self.run
            && let Poll::Ready(ended) = run.as_mut().poll(context)
        {
            (self.run, self.end) = (None, ended.err());
        }
        match self.rows.poll_recv(context) {
            Poll::Ready(None) if self.run.is_some() => Poll::Pending,
            Poll::Ready(None) => Poll::Ready(self.end.take().map(Err)),
            Poll::Ready(Some(rows)) => Poll::Ready(Some(Ok(rows))),
            Poll::Pending => Poll::Pending,
        }
    }
}
