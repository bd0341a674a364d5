//! `/{database}/live`: the rows of a query, and then the changes of its result, as server-sent events.
//!
//! A subscription runs its query only when its connection has taken the last event. A slow subscriber thus gets fewer
//! and larger events, and costs the database less.

mod difference;

use crate::request::{self, Reply};
use crate::rows::encode;
use crate::statements::{Arguments, Named, Statement};
use crate::watch::{Rows, Step, Watch};
use crate::{Server, invalid};
use futures::{StreamExt, stream};
use http::Method;
use orion_api::Code;
use orion_core::memory_pool::Reservation;
use orion_feed::Permit;
use orion_session::Error;
use orion_web::Body;
use orion_web::Call;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// LIMIT: the query with its arguments.
const QUERY_BYTES_MAX: u64 = 64 << 10;

/// LIMIT: a subscription pauses this many times as long as its query took, and at least for [`PAUSE_MIN`].
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A comment is sent after this time without an event, which keeps proxies from closing the stream.
const SILENCE_MAX: Duration = Duration::from_secs(4);

pub(crate) fn add_routes(table: &mut request::Table) {
    table.open(Method::GET, "/{database}/live", subscribe);
    table.open(Method::POST, "/{database}/live", subscribe);
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Query {
    sql: Option<String>,
    procedure: Option<String>,
    args: Option<Arguments>,
}

impl Query {
    fn of_parameters(parameters: &str) -> Result<Query, Error> {
        let mut query = Query::default();
        for (name, value) in url::form_urlencoded::parse(parameters.as_bytes()) {
            match &*name {
                "sql" => query.sql = Some(value.into_owned()),
                "procedure" => query.procedure = Some(value.into_owned()),
                "args" => {
                    query.args = orion_api::json::from_str(&value)
                        .map_err(|error| invalid(format!("invalid args: {error}")))?
                }
                _ => {
                    return Err(invalid(format!(
                        "unknown parameter {name:?}; the parameters are sql, procedure and args"
                    )));
                }
            }
        }
        Ok(query)
    }

    fn into_step(self) -> Result<Step, Error> {
        match (self.sql, self.procedure, self.args) {
            (Some(sql), None, args) => Ok(Step::Query(Statement::Full {
                sql,
                args,
                must_change: None,
            })),
            (None, Some(name), None) => Ok(Step::Procedure {
                name,
                args: Named::new(),
            }),
            (None, Some(name), Some(Arguments::Named(args))) => Ok(Step::Procedure { name, args }),
            (None, Some(_), Some(_)) => Err(invalid(
                "the args of a procedure must be an object of values by name",
            )),
            (None, None, _) => Err(invalid(
                "the parameter sql is missing; give it, or name a procedure",
            )),
            (Some(_), Some(_), _) => Err(invalid("give either sql or procedure")),
        }
    }
}

async fn subscribe(server: Arc<Server>, mut call: Call) -> Reply {
    let database = call.segment("database");
    let query: Query = match call.parts.method {
        Method::POST => request::parse(&call.read_small(QUERY_BYTES_MAX).await?)?,
        _ => Query::of_parameters(call.query())?,
    };
    let query = query.into_step()?;
    let session = server.live_session(&database, call.token());
    let mut watch = Watch::new(Arc::clone(&server), session);
    // The first result comes before the headers, so that a refusal has its own status.
    let rows = watch.read(query.clone()).await?;
    let mut subscription = Subscription {
        _permit: server.parts.subscribers.take(&database)?,
        memory: Reservation::of(&server.live_memory),
        next_read: Instant::now(),
        watch,
        query,
        rows,
    };
    subscription.reserve()?;
    let first = all_rows(&subscription.rows);
    let rest = stream::unfold(Some(subscription), |subscription| async move {
        let mut subscription = subscription?;
        Some(match subscription.next().await {
            Ok(text) => (text.into_bytes(), Some(subscription)),
            Err(error) => (orion_feed::error_event(error.into()), None),
        })
    });
    let all = stream::iter([first.into_bytes()]).chain(rest);
    let all = all.take_until(server.parts.tasks.stop_token().clone().cancelled_owned());
    Ok(orion_feed::event_stream(Body::from_stream(
        all.map(Ok::<_, Infallible>),
    )))
}

struct Subscription {
    watch: Watch,
    query: Step,
    /// The result that the client has.
    rows: Rows,
    next_read: Instant,
    memory: Reservation,
    _permit: Permit,
}

impl Subscription {
    fn reserve(&mut self) -> Result<(), Error> {
        let bytes: usize = self.rows.rows.iter().map(|row| row.get().len() + 32).sum();
        self.memory = self.memory.another();
        match self.memory.try_take(bytes as u64) {
            true => Ok(()),
            false => Err(Error::new(
                Code::Overloaded,
                "the node has no memory left for the results of live queries",
            )),
        }
    }

    async fn next(&mut self) -> Result<String, Error> {
        let began = Instant::now();
        while began.elapsed() < SILENCE_MAX && self.watch.has_changed().await? {
            sleep_until(self.next_read).await;
            let asked = Instant::now();
            let rows = self.watch.read(self.query.clone()).await?;
            self.next_read = Instant::now() + (asked.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
            let before = std::mem::replace(&mut self.rows, rows);
            self.reserve()?;
            if before.columns != self.rows.columns {
                return Ok(all_rows(&self.rows));
            }
            if let Some(changes) = difference::between(&before.rows, &self.rows.rows) {
                return Ok(event("changes", &changes));
            }
        }
        Ok(":\n\n".to_owned())
    }
}

fn all_rows(Rows { columns, rows, .. }: &Rows) -> String {
    #[derive(Serialize)]
    struct All<'a> {
        columns: &'a [String],
        rows: &'a [Box<RawValue>],
    }
    event("rows", &All { columns, rows })
}

fn event(name: &str, data: &impl Serialize) -> String {
    format!("event: {name}\ndata: {}\n\n", encode(data))
}
