//! The methods that run statements, as pipelines of the session.

use crate::call::{Call, Replies};
use crate::status;
use futures::{StreamExt, stream};
use orion_api::hrana::{Error, Outcome, PipelineRequest, Request, Response, Statement, StatementResult};
use orion_api::{Code, Value};
use orion_session::{Reply, Session};
use orion_wire::{Malformed, parts};
use tonic::Status;

/// A part of a result ends once it has about this size. Clients refuse a message above 4 MiB by default.
const PART_BYTES: usize = 256 << 10;

fn malformed(why: Malformed) -> Status {
    status::of(Code::InvalidRequest, format!("invalid message: {why}"))
}

fn no_result() -> Status {
    status::of(Code::Internal, "the reply has no result")
}

/// Runs one request on a stream of its own.
async fn run(session: &Session, request: Request, bytes: usize) -> Result<Response, Status> {
    let (baton, requests) = (None, vec![request, Request::Close]);
    let reply = session
        .pipeline(PipelineRequest { baton, requests }, bytes as u64)
        .await;
    match reply.map_err(status::of_error)?.outcomes.into_iter().next() {
        Some(Outcome::Ok(response)) => Ok(response),
        Some(Outcome::Error(error)) => Err(status::of_error(error)),
        None => Err(no_result()),
    }
}

async fn run_statement(call: &mut Call) -> Result<StatementResult, Status> {
    let message = call.only().await?;
    let statement = parts::decode_statement(&message).map_err(malformed)?;
    if begins(&statement) {
        let message = "a transaction would end with this call; use the method Transaction or Batch";
        return Err(status::of(Code::InvalidRequest, message));
    }
    match run(&call.session, Request::Execute(statement), message.len()).await? {
        Response::Execute(result) => Ok(result),
        _ => Err(no_result()),
    }
}

fn begins(statement: &Statement) -> bool {
    let sql = statement.sql.as_deref().unwrap_or_default();
    (orion_lexer::tokens(sql).next()).is_some_and(|(at, _)| sql[at].eq_ignore_ascii_case("BEGIN"))
}

pub(crate) async fn execute(mut call: Call) -> Result<Vec<u8>, Status> {
    run_statement(&mut call).await.map(parts::encode_result)
}

pub(crate) async fn batch(mut call: Call) -> Result<Vec<u8>, Status> {
    let message = call.only().await?;
    let batch = parts::decode_batch(&message).map_err(malformed)?;
    match run(&call.session, Request::Batch(batch), message.len()).await? {
        Response::Batch(result) => Ok(parts::encode_batch_result(result)),
        _ => Err(no_result()),
    }
}

pub(crate) async fn query(mut call: Call) -> Result<Replies, Status> {
    call.session = call.session.fetching_rows();
    let mut result = run_statement(&mut call).await?;
    let more = call.session.more_rows(&mut result);
    let rows = std::mem::take(&mut result.rows).into_iter();
    let parts = stream::try_unfold((Some(result), rows, more), async |(first, mut rows, mut more)| {
        while rows.len() == 0 && first.is_none() {
            let Some(more) = more.as_mut().filter(|it| !it.is_done()) else {
                return Ok(None);
            };
            rows = more.fetch().await.map_err(status::of_error)?.0.into_iter();
        }
        let (mut part, mut bytes): (StatementResult, _) = (first.unwrap_or_default(), 0);
        while bytes < PART_BYTES
            && let Some(row) = rows.next()
        {
            bytes += row.iter().map(bytes_of).sum::<usize>();
            part.rows.push(row);
        }
        Ok(Some((parts::encode_result(part), (None, rows, more))))
    });
    Ok(parts.boxed())
}

fn bytes_of(value: &Value) -> usize {
    12 + match value {
        Value::Text(text) => text.len(),
        Value::Blob(blob) => blob.len(),
        _ => 0,
    }
}

/// An interactive transaction. Dropping it rolls it back.
struct Transaction {
    call: Call,
    baton: Option<String>,
    has_ended: bool,
}

pub(crate) fn transaction(call: Call) -> Replies {
    let transaction = Transaction {
        call,
        baton: None,
        has_ended: false,
    };
    let next = async |mut it: Transaction| Ok(it.next().await?.map(|reply| (reply, it)));
    stream::try_unfold(transaction, next).boxed()
}

impl Transaction {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, Status> {
        if self.has_ended {
            return Ok(None);
        }
        let rolled_back = || {
            status::of(
                Code::StreamExpired,
                "the transaction was rolled back, because the call ended without COMMIT",
            )
        };
        let message = self.call.next().await?.ok_or_else(rolled_back)?;
        let statement = parts::decode_statement(&message).map_err(malformed)?;
        if self.baton.is_none() && !begins(&statement) {
            match self.run(Statement::new("BEGIN IMMEDIATE"), 0).await {
                // The token may only read.
                Err(refusal) if refusal.code() == tonic::Code::PermissionDenied => {
                    self.run(Statement::new("BEGIN"), 0).await
                }
                begun => begun,
            }?
            .map_err(status::of_error)?;
        }
        Ok(Some(parts::encode_outcome(
            self.run(statement, message.len()).await?,
        )))
    }

    /// INVARIANT: no statement runs after the transaction has ended, because it would commit by itself.
    async fn run(
        &mut self,
        statement: Statement,
        bytes: usize,
    ) -> Result<Result<StatementResult, Error>, Status> {
        let (baton, requests) = (
            self.baton.clone(),
            vec![Request::Execute(statement), Request::GetAutocommit],
        );
        let reply = self
            .call
            .session
            .pipeline(PipelineRequest { baton, requests }, bytes as u64)
            .await;
        let Reply {
            baton, mut outcomes, ..
        } = reply.map_err(status::of_error)?;
        self.baton = baton;
        self.has_ended = !matches!(
            outcomes.pop(),
            Some(Outcome::Ok(Response::GetAutocommit { is_autocommit: false }))
        );
        match outcomes.pop() {
            Some(Outcome::Ok(Response::Execute(result))) => Ok(Ok(result)),
            Some(Outcome::Error(error))
                if self.has_ended || error.known_code() == Some(Code::TransactionTimeout) =>
            {
                Err(status::of_error(error))
            }
            Some(Outcome::Error(error)) => Ok(Err(error)),
            _ => Err(no_result()),
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let Some(baton) = self.baton.take() {
            self.call.session.close_later(baton);
        }
    }
}
