//! Interactive transactions. A [`Stream`] keeps one server-side connection across calls by passing a baton.

use super::sql::{first, unexpected};
use super::{Client, Error, SqlOptions};
use crate::hrana::{DescribeResult, Outcome, PipelineRequest, Request, Response, Statement, StatementResult};

/// A sequence of statements on one server-side connection. Call [`Stream::close`] when done: a dropped stream
/// stays open until the server times it out.
///
/// After any error other than a statement error, every call fails with [`Error::StreamLost`] until
/// [`Stream::forget`] or [`Stream::close`] is called. On a new stream, the remaining statements of the
/// transaction would autocommit.
#[derive(Debug)]
pub struct Stream {
    client: Client,
    baton: Option<String>,
    /// Where the server said that the stream lives.
    base: Option<String>,
    is_lost: bool,
    options: SqlOptions,
}

impl Stream {
    pub(super) fn new(client: Client) -> Stream {
        Stream {
            client,
            baton: None,
            base: None,
            is_lost: false,
            options: SqlOptions::default(),
        }
    }

    /// The options of the following calls.
    pub fn options(&mut self) -> &mut SqlOptions {
        &mut self.options
    }

    /// Whether the server holds a connection for it now.
    pub fn is_open(&self) -> bool {
        self.baton.is_some()
    }

    /// Runs one statement.
    pub async fn execute(&mut self, statement: Statement) -> Result<StatementResult, Error> {
        match self.request(Request::Execute(statement)).await? {
            Response::Execute(result) => Ok(result),
            other => Err(unexpected(&other)),
        }
    }

    /// Runs a script, without rows.
    pub async fn sequence(&mut self, sql: impl Into<String>) -> Result<(), Error> {
        let sql = Some(sql.into());
        self.request(Request::Sequence { sql, sql_id: None })
            .await
            .map(drop)
    }

    /// Describes a statement's parameters and columns without running it.
    pub async fn describe(&mut self, sql: impl Into<String>) -> Result<DescribeResult, Error> {
        let sql = Some(sql.into());
        match self.request(Request::Describe { sql, sql_id: None }).await? {
            Response::Describe(result) => Ok(result),
            other => Err(unexpected(&other)),
        }
    }

    /// Whether no transaction is open.
    pub async fn is_autocommit(&mut self) -> Result<bool, Error> {
        match self.request(Request::GetAutocommit).await? {
            Response::GetAutocommit { is_autocommit } => Ok(is_autocommit),
            other => Err(unexpected(&other)),
        }
    }

    /// Rolls back any open transaction and releases the server-side connection.
    pub async fn close(&mut self) -> Result<(), Error> {
        let closed = match self.baton.is_some() {
            true => self.request(Request::Close).await.map(drop),
            false => Ok(()),
        };
        self.forget();
        closed
    }

    /// Discards the stream's state without contacting the server.
    pub fn forget(&mut self) {
        self.baton = None;
        self.base = None;
        self.is_lost = false;
    }

    /// Sends several requests in one pipeline and returns the outcome of each.
    pub async fn requests(&mut self, requests: Vec<Request>) -> Result<Vec<Outcome>, Error> {
        if self.is_lost {
            return Err(Error::StreamLost);
        }
        let pipeline = PipelineRequest {
            baton: self.baton.clone(),
            requests,
        };
        let sent = match &self.base {
            Some(base) => self.client.pipeline_at(base, &pipeline, &self.options).await,
            None => self.client.pipeline(&pipeline, &self.options).await,
        };
        let reply = match sent {
            Ok(reply) => reply,
            Err(error) => {
                // A baton is single-use. After a transport error it is either used up or the stream is gone.
                self.is_lost = self.baton.take().is_some();
                return Err(error);
            }
        };
        self.baton = reply.baton;
        self.base = reply
            .base_url
            .filter(|base| self.client.follows_base_url && is_as_safe(base, self.client.root()));
        Ok(reply.results)
    }

    async fn request(&mut self, request: Request) -> Result<Response, Error> {
        first(self.requests(vec![request]).await?)
    }
}

/// Refuses a downgrade from HTTPS to HTTP, which would send the token in plain text. Ignoring `base` is safe
/// because any node forwards a baton to the node that holds the stream.
fn is_as_safe(base: &str, root: &str) -> bool {
    base.starts_with("https://") || !root.starts_with("https://")
}

#[cfg(test)]
mod tests {
    use super::is_as_safe;

    #[test]
    fn a_stream_that_began_with_https_does_not_continue_over_http() {
        assert!(is_as_safe("https://node-1/app/", "https://service"));
        assert!(!is_as_safe("http://node-1/app/", "https://service"));
        assert!(is_as_safe("http://node-1/app/", "http://service"));
    }
}
