//! A [`Sender`] posts the change feed to one webhook, as the Standard Webhooks specification describes.
//!
//! INVARIANT: the stored position never passes an event that the receiver has not acknowledged. Tested by
//! `actions_miss_nothing_through_kills_and_a_move`.

use super::webhooks::{Webhook, secret};
use super::{Row, State, job};
use crate::rows::{decode, encode};
use crate::{Backoff, Server, now_ms, run};
use axum::body::{Body, to_bytes};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use hmac::{Hmac, KeyInit, Mac};
use http::{Request, StatusCode, header};
use orion_api::client::{Relay, Trust};
use orion_api::hrana::Statement;
use orion_api::{Code, Value};
use orion_core::error_chain;
use orion_engine::database::{Access, Database};
use orion_feed::{Item, Position, Reader, Source, Start};
use orion_http::http::HttpError;
use orion_session::{Error, Job};
use parking_lot::Mutex;
use sha2::Sha256;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use url::Url;

/// LIMIT: the events in one request.
const EVENTS_MAX: usize = 100;

const TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_MAX: Duration = Duration::from_secs(300);

/// How often the position is stored. That is a write, which makes an open transaction that has only read fail at its
/// first write. So it waits longer while a client may have one.
const STORE_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// The pause after the end of the feed, in which events gather.
const PAUSE: Duration = Duration::from_millis(10);

/// The connections to receivers, by origin. The allow list bounds their number.
#[derive(Default)]
pub(crate) struct Targets(Mutex<HashMap<String, Relay<Body>>>);

impl Targets {
    async fn of(&self, url: &Url) -> Result<Relay<Body>, String> {
        let origin = url.origin().ascii_serialization();
        if let Some(relay) = self.0.lock().get(&origin) {
            return Ok(relay.clone());
        }
        // This reads the platform's root certificates from disk.
        let root = origin.clone();
        let relay = tokio::task::spawn_blocking(move || Relay::new(&root, &Trust::default())).await;
        let relay = relay
            .map_err(|it| it.to_string())?
            .map_err(|it| error_chain::text(&it))?;
        Ok(self.0.lock().entry(origin).or_insert(relay).clone())
    }
}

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

/// Why events were not delivered.
enum Failure {
    /// The database cannot be read now.
    Database(Error),
    Receiver(String),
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
}

impl Sender {
    pub fn new(server: Arc<Server>, database: Arc<Database>, row: Row) -> Sender {
        Sender {
            position: row.position.clone(),
            stored_at: Instant::now(),
            batch_events: EVENTS_MAX,
            server,
            database,
            row,
        }
    }

    /// Returns when everything is delivered and recorded, or when the webhook has changed or stopped.
    pub async fn run(mut self) {
        let (database, mut backoff) = (Arc::clone(&self.database), Backoff::up_to(RETRY_MAX));
        loop {
            let changed = database.changed();
            let delivered = self.deliver().await;
            let is_due = self.stored_at.elapsed() >= STORE_INTERVALS[usize::from(database.has_streams())];
            let goes_on = match &delivered {
                Ok(_) if is_due => self.store(State::Active, None).await,
                Ok(_) => Ok(true),
                Err(Failure::Database(error)) => Err(error.clone()),
                Err(Failure::Receiver(why)) => self.store(State::Active, Some(why)).await,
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
                (Ok(true), Err(_)) => backoff.wait().await,
                (Ok(true), Ok(is_at_end)) => {
                    backoff = Backoff::up_to(RETRY_MAX);
                    if is_at_end
                        && timeout(STORE_INTERVALS[0], changed).await.is_err()
                        && self.position == self.row.position
                    {
                        return;
                    }
                    sleep(PAUSE).await;
                }
                (Err(error), _) => {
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
        while let Some(batch @ [.., last]) = rest.split_off(..self.batch_events.min(rest.len())) {
            self.batch_events = batch.len();
            self.post(&webhook, batch, last.position).await?;
            (self.position, self.batch_events) = (Some(last.position.to_string()), EVENTS_MAX);
        }
        self.position = items
            .last()
            .map(|it| it.position.to_string())
            .or(self.position.take());
        Ok(reader.is_at_end())
    }

    async fn post(&self, webhook: &Webhook, batch: &[&Item], last: Position) -> Result<(), Failure> {
        let url = webhook
            .target(&self.server)
            .map_err(|error| Failure::Receiver(error.message))?;
        let (body, seconds) = (self.body(batch), now_ms() / 1000);
        let id = format!(
            "msg_{}_{:x}_{last}_{}",
            self.database.id(),
            self.row.salt,
            batch.len()
        );
        let mac = Hmac::<Sha256>::new_from_slice(&secret(&self.database, &self.row));
        let mac = mac
            .expect("HMAC takes keys of any length")
            .chain_update(format!("{id}.{seconds}."));
        let signature = STANDARD.encode(mac.chain_update(&body).finalize().into_bytes());
        let request = Request::post(&url[url::Position::BeforePath..])
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::USER_AGENT, "Orion")
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", format!("v1,{signature}"))
            .body(Body::from(body));
        let exchange = async {
            let (relay, request) = (
                self.server.targets.of(&url).await?,
                request.map_err(|it| it.to_string())?,
            );
            let (head, body) = relay
                .send(request)
                .await
                .map_err(|it| error_chain::text(&it))?
                .into_parts();
            // Reading the body keeps the connection. It is not quoted, because it may not be meant for the tenant.
            drop(to_bytes(Body::new(body), 32 << 10).await);
            Ok(head.status)
        };
        let silent = |_| Err(format!("the receiver did not reply in {} s", TIMEOUT.as_secs()));
        match timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(silent)
            .map_err(Failure::Receiver)?
        {
            status if status.is_success() => Ok(()),
            status @ StatusCode::GONE => Err(Failure::Lasting(format!("the receiver returned {status}"))),
            status => Err(Failure::Receiver(format!("the receiver returned {status}"))),
        }
    }

    fn body(&self, batch: &[&Item]) -> Vec<u8> {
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
            jiff::Timestamp::now(),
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
