//! One-shot SQL calls. Each call is a single pipeline, outside any interactive transaction.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};

use super::{Client, Error, Stream};
use crate::hrana::{
    Batch, BatchResult, Outcome, PipelineReply, PipelineRequest, ReadPolicy, Request, Response, Statement,
    StatementResult,
};
use crate::insights::Insights;
use crate::procedures::ExposedProcedure;

/// Whether a database records its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeFeed {
    /// Changes are recorded.
    On,
    /// Changes are not recorded, and earlier events are deleted.
    Off,
}

impl ChangeFeed {
    /// The statement that sets a database's feed to this state.
    pub fn pragma(self) -> &'static str {
        match self {
            ChangeFeed::On => "PRAGMA change_feed = on",
            ChangeFeed::Off => "PRAGMA change_feed = off",
        }
    }
}

/// Per-request options, sent as HTTP headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SqlOptions {
    /// The read policy. `None` selects the database's default.
    pub read_policy: Option<ReadPolicy>,
    /// Reads see at least the state that this token represents.
    pub session_token: Option<String>,
    /// Maximum age of the data that reads may return.
    pub max_staleness: Option<Duration>,
    /// The same key and request are never applied twice.
    pub idempotency_key: Option<String>,
    /// The region that the request comes from, for groups with the mode `follow_the_tenant`.
    pub region: Option<String>,
    /// More time than the database's usual limit.
    pub statement_time: Option<StatementTime>,
    /// Allows results of any size. The caller must follow [`StatementResult::more_rows`] with
    /// [`Client::fetch_rows`].
    pub fetches_rows: bool,
}

/// The time that a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementTime {
    /// This long, up to the database's maximum.
    Of(Duration),
    /// For an admin, no limit on time or on the size of transactions. Other clients get the database's
    /// maximum.
    Unlimited,
}

impl SqlOptions {
    fn headers(&self) -> Result<HeaderMap, Error> {
        let staleness = self.max_staleness.map(|most| most.as_millis().to_string());
        let time = self.statement_time.map(|time| match time {
            StatementTime::Of(time) => time.as_millis().to_string(),
            StatementTime::Unlimited => "unlimited".to_owned(),
        });
        let fields = [
            ("x-orion-statement-time-ms", time.as_deref()),
            ("x-orion-more-rows", self.fetches_rows.then_some("true")),
            ("x-orion-max-staleness-ms", staleness.as_deref()),
            (
                "x-orion-read-policy",
                self.read_policy.map(|policy| policy.as_str()),
            ),
            ("x-orion-session-token", self.session_token.as_deref()),
            ("x-orion-idempotency-key", self.idempotency_key.as_deref()),
            ("x-orion-region", self.region.as_deref()),
        ];
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            if let Some(value) = value {
                let value = HeaderValue::from_bytes(value.as_bytes())
                    .map_err(|_| Error::Protocol(format!("invalid value {value:?} for header {name}")))?;
                headers.insert(HeaderName::from_static(name), value);
            }
        }
        Ok(headers)
    }
}

impl Client {
    /// Sends a pipeline as it is.
    pub async fn pipeline(
        &self,
        pipeline: &PipelineRequest,
        options: &SqlOptions,
    ) -> Result<PipelineReply, Error> {
        self.pipeline_at(&format!("{}{}", self.root, self.database), pipeline, options)
            .await
    }

    pub(super) async fn pipeline_at(
        &self,
        base: &str,
        pipeline: &PipelineRequest,
        options: &SqlOptions,
    ) -> Result<PipelineReply, Error> {
        let url = format!("{}/v2/pipeline", base.trim_end_matches('/'));
        let mut headers = options.headers()?;
        if let (Some(StatementTime::Unlimited), Some(admin)) = (options.statement_time, &self.admin) {
            headers.insert("x-orion-admin-authorization", admin.clone());
        }
        let reply: PipelineReply = self.json(Method::POST, url, headers, Some(pipeline)).await?;
        if reply.results.len() != pipeline.requests.len() {
            let (got, sent) = (reply.results.len(), pipeline.requests.len());
            return Err(Error::Protocol(format!("{got} results for {sent} requests")));
        }
        Ok(reply)
    }

    /// Runs one statement in a transaction of its own.
    pub async fn execute(
        &self,
        statement: Statement,
        options: &SqlOptions,
    ) -> Result<StatementResult, Error> {
        match self.once(Request::Execute(statement), options).await? {
            Response::Execute(result) => Ok(result),
            other => Err(unexpected(&other)),
        }
    }

    /// Runs statements under conditions.
    pub async fn batch(&self, batch: Batch, options: &SqlOptions) -> Result<BatchResult, Error> {
        match self.once(Request::Batch(batch), options).await? {
            Response::Batch(result) => Ok(result),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the next rows of a large result, whose `more_rows` was `baton`.
    pub async fn fetch_rows(&self, baton: String) -> Result<StatementResult, Error> {
        let (baton, requests) = (Some(baton), vec![Request::FetchRows]);
        let options = SqlOptions::default();
        match first(
            self.pipeline(&PipelineRequest { baton, requests }, &options)
                .await?
                .results,
        )? {
            Response::Execute(result) => Ok(result),
            other => Err(unexpected(&other)),
        }
    }

    /// Frees the rest of a large result. Otherwise the server keeps it until it expires.
    pub async fn discard_rows(&self, baton: String) -> Result<(), Error> {
        let (baton, requests) = (Some(baton), vec![Request::Close]);
        let options = SqlOptions::default();
        self.pipeline(&PipelineRequest { baton, requests }, &options)
            .await
            .map(drop)
    }

    /// Turns the database's change feed on or off. The call is idempotent, and needs a token that may write.
    pub async fn set_change_feed(&self, feed: ChangeFeed) -> Result<(), Error> {
        let options = SqlOptions::default();
        self.execute(Statement::new(feed.pragma()), &options)
            .await
            .map(drop)
    }

    /// Returns what the database's statements cost, summed over the members of its group.
    pub async fn insights(&self) -> Result<Insights, Error> {
        let url = format!("{}{}/insights", self.root, self.database);
        self.json(Method::GET, url, HeaderMap::new(), None::<&()>).await
    }

    /// Lists the exposed procedures that the token may call.
    pub async fn exposed_procedures(&self) -> Result<Vec<ExposedProcedure>, Error> {
        let url = format!("{}{}/exposed", self.root, self.database);
        self.json(Method::GET, url, HeaderMap::new(), None::<&()>).await
    }

    /// Calls a procedure with an object of arguments, and returns the reply.
    pub async fn call_procedure(
        &self,
        name: &str,
        args: serde_json::Value,
    ) -> Result<serde_json::Value, Error> {
        let body = serde_json::json!({"args": args});
        self.action(
            Method::POST,
            crate::actions::ActionKind::Procedures,
            name,
            "",
            Some(&body),
        )
        .await
    }

    /// Begins a stream: a connection that lasts over several calls, for transactions.
    pub fn stream(&self) -> Stream {
        Stream::new(self.clone())
    }

    /// Gives the database as SQL to `take`, piece by piece.
    pub async fn dump(&self, take: impl FnMut(Bytes) -> std::io::Result<()>) -> Result<(), Error> {
        self.download(format!("{}{}/dump", self.root, self.database), take)
            .await
    }

    /// Like [`Client::dump`], but only the tables whose names match one of these LIKE patterns.
    pub async fn dump_tables(
        &self,
        patterns: &[String],
        take: impl FnMut(Bytes) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let query = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(patterns.iter().map(|pattern| ("table", pattern)))
            .finish();
        self.download(format!("{}{}/dump?{query}", self.root, self.database), take)
            .await
    }

    async fn once(&self, request: Request, options: &SqlOptions) -> Result<Response, Error> {
        let pipeline = PipelineRequest {
            baton: None,
            requests: vec![request, Request::Close],
        };
        let reply = self.pipeline(&pipeline, options).await?;
        first(reply.results)
    }
}

/// The first result of a reply.
pub(super) fn first(results: Vec<Outcome>) -> Result<Response, Error> {
    match results.into_iter().next() {
        Some(Outcome::Ok(response)) => Ok(response),
        Some(Outcome::Error(error)) => Err(error.into()),
        None => Err(Error::Protocol("an empty reply".into())),
    }
}

pub(super) fn unexpected(response: &Response) -> Error {
    Error::Protocol(format!("unexpected result type: {response:?}"))
}
