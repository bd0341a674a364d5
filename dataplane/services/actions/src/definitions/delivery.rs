//! A [`Sender`] posts the change feed to one webhook, as the Standard Webhooks specification describes.
//!
//! INVARIANT: the stored position never passes an event that the receiver has not acknowledged. Tested by
//! `actions_miss_nothing_through_kills_and_a_move`.

use super::webhooks::{Webhook, secret};
use super::{Row, State, job};
use crate::metrics::Pending;
use crate::rows::{decode, encode};
use crate::{Server, now_ms, run};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use hmac::{Hmac, KeyInit, Mac};
use http::{Request, StatusCode, header};
use orion_api::hrana::Statement;
use orion_api::{Code, Value};
use orion_core::backoff::Pauses;
use orion_engine::database::{Access, Database};
use orion_feed::{Item, Reader, Source, Start};
use orion_session::{Error, Job, outbound};
use orion_web::HttpError;
use sha2::Sha256;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// LIMIT: the events in one request.
const EVENTS_MAX: usize = 100;

/// LIMIT: the bytes of the events in one request, unless it has only one. Common receivers take 100 KiB.
const BYTES_MAX: usize = 64 << 10;

/// LIMIT: the longest `Retry-After` that is heeded in full.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// How often the position is stored. That is a write, which makes an open transaction that has only read fail at its
/// first write. So it waits longer while a client may have one.
const STORE_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// The pause after the end of the feed, in which events gather.
const PAUSE: Duration = Duration::from_millis(10);

struct Feed(Arc<Database>);

impl Source for Feed {
    fn query(&self, statement: Statement) -> BoxFuture<'_, Result<Vec<Vec<Value>>, HttpError>> {
        let read = Job::new("webhooks: read", Access::Read, &[], move |transaction| {
            let is_on = !transaction
                .query("SELECT 1 FROM _orion_changes LIMIT 1", [])?
                .is_empty();
            let rows = transaction.query(
                statement.sql.as_deref().unwrap_or_default(),
                statement.args.clone(),
            )?;
            Ok(is_on.then_some(rows))
        });
        Box::pin(async move {
            run(&self.0, read)
                .await?
                .output
                .ok_or_else(|| orion_feed::off(self.0.name()))
        })
    }
}

/// An event's share of a body, with its id.
fn size(item: &Item) -> usize {
    item.event.as_ref().map_or(0, Vec::len) + 50
}

/// The header has seconds or a date (RFC 9110, 10.2.3).
fn retry_after(headers: &http::HeaderMap) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    let until_date = || {
        let date = jiff::fmt::rfc2822::parse(text).ok()?.timestamp();
        date.duration_since(jiff::Timestamp::now()).try_into().ok()
    };
    let pause = text.parse().ok().map(Duration::from_secs).or_else(until_date)?;
    Some(pause.min(RETRY_AFTER_MAX))
}

/// Why events were not delivered.
enum Failure {
    /// The database cannot be read now.
    Database(Error),
    Receiver(String),
    /// The receiver has refused a request for its size.
    TooLarge,
    Lasting(String),
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Failure {
        match error.code {
            Code::PositionGone => Failure::Lasting(
                "the change feed no longer has the next event: it has expired, or the feed was turned off"
                    .to_owned(),
            ),
            Code::ChangeFeedOff | Code::InvalidRequest => Failure::Lasting(error.message),
            _ => Failure::Database(error.into()),
        }
    }
}

pub(crate) struct Sender {
    server: Arc<Server>,
    database: Arc<Database>,
    /// As it is stored.
    row: Row,
    stored_at: Instant,
    /// After the last event that was acknowledged.
    position: Option<String>,
    /// A request that has failed is repeated with the same events, and so with the same id.
    batch_events: usize,
    /// It shrinks when the receiver finds a request too large.
    batch_bytes: usize,
    /// The receiver's last `Retry-After`.
    pause: Duration,
    /// Reports the age of the first event that was not acknowledged.
    pending: Option<Pending>,
}

impl Sender {
    pub fn new(server: Arc<Server>, database: Arc<Database>, row: Row) -> Sender {
        Sender {
            position: row.position.clone(),
            stored_at: Instant::now(),
            batch_events: EVENTS_MAX,
            batch_bytes: BYTES_MAX,
            pause: Duration::ZERO,
            pending: None,
            server,
            database,
            row,
        }
    }

    /// Returns when everything is delivered and recorded, or when the webhook has changed or stopped.
    pub async fn run(mut self) {
        let (database, mut backoff) = (Arc::clone(&self.database), Pauses::up_to(RETRY_MAX));
        loop {
            let changed = database.changed();
            let delivered = self.deliver().await;
            let is_due = self.stored_at.elapsed() >= STORE_INTERVALS[usize::from(database.has_streams())];
            let goes_on = match &delivered {
                Ok(_) if is_due => self.store(State::Active, None).await,
                Ok(_) => Ok(true),
                Err(Failure::Database(error)) => Err(error.clone()),
                Err(Failure::Receiver(why)) => self.store(State::Active, Some(why)).await,
                Err(Failure::TooLarge) => {
                    let why =
                        "the receiver returned 413 Payload Too Large for a single event; raise its limit";
                    self.store(State::Active, Some(&why.to_owned())).await
                }
                Err(Failure::Lasting(why)) => {
                    tracing::warn!(
                        database = database.name(),
                        webhook = self.row.name,
                        why,
                        "a webhook has stopped"
                    );
                    self.store(State::Stopped, Some(why)).await.map(|_| false)
                }
            };
            match (goes_on, delivered) {
                (Ok(false), _) => return,
                (Ok(true), Err(_)) => {
                    tokio::join!(backoff.wait(), sleep(std::mem::take(&mut self.pause)));
                }
                (Ok(true), Ok(is_at_end)) => {
                    backoff.reset();
                    if is_at_end
                        && timeout(STORE_INTERVALS[0], changed).await.is_err()
                        && self.position == self.row.position
                    {
                        return;
                    }
                    sleep(PAUSE).await;
                }
                (Err(error), _) => {
                    sleep(std::mem::take(&mut self.pause)).await;
                    tracing::debug!(database = database.name(), %error, "a webhook cannot use its database; retrying");
                    sleep(STORE_INTERVALS[0]).await;
                }
            }
        }
    }

    /// Delivers about a page of the feed. Returns whether that was its end.
    async fn deliver(&mut self) -> Result<bool, Failure> {
        let server = Arc::clone(&self.server);
        let _turn = server.deliveries.acquire().await;
        if let Some(why) = super::History::of(&self.database).break_since(self.row.restored) {
            return Err(Failure::Lasting(why.to_owned()));
        }
        let webhook: Webhook = decode(&self.row.definition).map_err(HttpError::from)?;
        let position = self
            .position
            .as_deref()
            .ok_or_else(|| orion_feed::off(self.database.name()))?;
        let start: Start = position.parse()?;
        let mut reader = Reader::open(
            Box::new(Feed(Arc::clone(&self.database))),
            start,
            webhook.tables.clone(),
        )
        .await?;
        let mut items = reader.read().await?;
        // The first item is the start. An event can be larger than a page.
        while items.len() < 2 && !reader.is_at_end() {
            items.extend(reader.read().await?);
        }
        let events = Vec::from_iter(items.iter().filter(|it| it.event.is_some()));
        let mut rest = &events[..];
        while let Some(batch @ [first, ..]) = rest.get(..self.count_next(rest)) {
            let last = batch.last().unwrap_or(first);
            self.batch_events = batch.len();
            self.pending = Some(server.metrics.undelivered.since(first.time_ms));
            let posted = self.post(&webhook, batch, last).await;
            server
                .metrics
                .webhook_requests
                .count(if posted.is_ok() { "delivered" } else { "failed" });
            match posted {
                Err(Failure::TooLarge) if batch.len() > 1 => {
                    self.batch_bytes = batch.iter().map(|it| size(it)).sum::<usize>() / 2;
                    continue;
                }
                posted => posted?,
            }
            server.metrics.webhook_events.inc_by(batch.len() as u64);
            (self.position, self.batch_events) = (Some(last.position.to_string()), EVENTS_MAX);
            rest = &rest[batch.len()..];
        }
        self.pending.take_if(|_| reader.is_at_end());
        self.position = items
            .last()
            .map(|it| it.position.to_string())
            .or(self.position.take());
        Ok(reader.is_at_end())
    }

    /// How many of the events go into the next request.
    fn count_next(&self, events: &[&Item]) -> usize {
        let mut bytes = 0;
        let fits = |(index, item): &(usize, &&Item)| {
            bytes += size(item);
            *index == 0 || bytes <= self.batch_bytes
        };
        events
            .iter()
            .take(self.batch_events)
            .enumerate()
            .take_while(fits)
            .count()
    }

    async fn post(&mut self, webhook: &Webhook, batch: &[&Item], last: &Item) -> Result<(), Failure> {
        let url = webhook
            .target(&self.server)
            .map_err(|error| Failure::Receiver(error.message))?;
        let (body, seconds) = (self.body(batch, last.time_ms), now_ms() / 1000);
        let id = format!(
            "msg_{}_{:x}_{}_{}",
            self.database.first_id(),
            self.row.salt,
            last.position,
            batch.len()
        );
        let mac = Hmac::<Sha256>::new_from_slice(&secret(&self.database, &self.row));
        let mac = mac
            .expect("HMAC takes keys of any length")
            .chain_update(format!("{id}.{seconds}."));
        let signature = STANDARD.encode(mac.chain_update(&body).finalize().into_bytes());
        let request = Request::post(url.as_str())
            .header(header::CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", format!("v1,{signature}"))
            .body(body);
        let exchange = async {
            let reply = self
                .server
                .parts
                .outbound
                .send(request.map_err(|it| it.to_string())?)
                .await?;
            let answer = (reply.status(), retry_after(reply.headers()));
            // Reading the body keeps the connection. It is not quoted, because it may not be meant for the tenant.
            drop(outbound::read_body(reply, 32 << 10).await);
            Ok(answer)
        };
        let silent = |_| Err(format!("the receiver did not reply in {} s", TIMEOUT.as_secs()));
        let (status, pause) = timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(silent)
            .map_err(Failure::Receiver)?;
        self.pause = pause.filter(|_| !status.is_success()).unwrap_or_default();
        match status {
            status if status.is_success() => Ok(()),
            StatusCode::PAYLOAD_TOO_LARGE => Err(Failure::TooLarge),
            status @ StatusCode::GONE => Err(Failure::Lasting(format!("the receiver returned {status}"))),
            status => Err(Failure::Receiver(format!("the receiver returned {status}"))),
        }
    }

    fn body(&self, batch: &[&Item], time_ms: i64) -> Vec<u8> {
        let with_id = |item: &&Item| {
            let fields = item
                .event
                .as_deref()
                .and_then(|it| it.strip_prefix(b"{"))
                .unwrap_or(b"}");
            [format!("{{\"id\":\"{}\",", item.position).as_bytes(), fields].concat()
        };
        let head = format!(
            r#"{{"type":"database.changed","timestamp":"{:.3}","data":{{"database":{},"webhook":{},"events":["#,
            jiff::Timestamp::from_millisecond(time_ms).unwrap_or_default(),
            encode(&self.database.name()),
            encode(&self.row.name)
        );
        [
            head.as_bytes(),
            &Vec::from_iter(batch.iter().map(with_id)).join(&b','),
            b"]}}",
        ]
        .concat()
    }

    /// Records the progress. Returns false if the stored webhook is no longer this sender's.
    async fn store(&mut self, state: State, error: Option<&String>) -> Result<bool, Error> {
        let (before, position, error) = (self.row.clone(), self.position.clone(), error.cloned());
        if (before.state, &before.position, &before.error) == (state, &position, &error) {
            return Ok(true);
        }
        if let (State::Active, None, Some(error)) = (state, &before.error, &error) {
            tracing::warn!(
                database = self.database.name(),
                webhook = before.name,
                error,
                "a webhook's receiver has failed; retrying"
            );
        }
        self.row = Row {
            state,
            position,
            error,
            ..before.clone()
        };
        let after = self.row.clone();
        let earlier = before.clone();
        let store = job("webhooks: store", Access::Write, move |transaction| {
            let is_ours = earlier
                .current(transaction)?
                .is_some_and(|it| it.position == earlier.position);
            is_ours
                .then(|| after.store(transaction))
                .transpose()
                .map(|it| it.is_some())
        });
        self.stored_at = Instant::now();
        let stored = run(&self.database, store).await;
        stored.map(|it| it.output).inspect_err(|_| self.row = before)
    }
}
