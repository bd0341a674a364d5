//! The [`Readers`]: one client of each kind that follows a database, and records in its ledger each row that
//! it is shown.

use super::ledger::{self, Ledger};
use super::model::Database;
use super::server::Server;
use crate::actions::Api;
use crate::site::eventually;
use crate::{replicas, sync};
use axum::Router;
use axum::routing::post;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_testkit::event_stream::EventStream;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

const NEWEST_ROWS: &str = "SELECT n FROM ledger ORDER BY rowid DESC LIMIT 8";

/// The pause between two requests of a reader.
const PAUSE: Duration = Duration::from_millis(60);

pub struct Readers {
    tasks: JoinSet<()>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reader {
    StrongRead,
    ChangeFeed,
    LiveQuery,
    EmbeddedReplica,
    SyncReplica,
    Webhook,
}

const KINDS: usize = 6;

/// The database that is read.
struct Subject {
    name: String,
    ledger: Arc<Ledger>,
    /// The readers that have seen a row.
    served: Mutex<BTreeSet<Reader>>,
}

impl Subject {
    fn show(&self, reader: Reader, rows: impl IntoIterator<Item = i64>) {
        for row in rows {
            self.ledger.show(row, reader);
            self.served.lock().insert(reader);
        }
    }

    fn show_file(&self, reader: Reader, file: &[u8]) {
        let folder = tempfile::tempdir().expect("a folder");
        let copy = folder.path().join("copy");
        std::fs::write(&copy, file).expect("written");
        self.show(reader, ledger::rows_in(&copy).expect("an SQLite file"));
    }
}

impl Readers {
    /// Returns when every reader has seen a row, so the database needs writers.
    pub async fn start(server: &Server, database: &Database, receiver: &Receiver) -> Readers {
        let (url, name) = (server.site.url(), &database.name);
        let subject = Arc::new(Subject {
            name: name.to_string(),
            ledger: Arc::clone(&database.ledger),
            served: Mutex::default(),
        });
        let client = server.client.with_database(name.as_str());
        let switch = async || server.site.sql(name.as_str(), "PRAGMA change_feed = on").await;
        eventually("the feed is on", switch).await;
        receiver.subscribe(url, &subject).await;

        let feed = format!("{url}/{name}/changes?table=ledger&after=now");
        let live = format!("{url}/{name}/live?sql={}", NEWEST_ROWS.replace(' ', "+"));
        let mut tasks = JoinSet::new();
        tasks.spawn(read(Arc::clone(&subject), client));
        tasks.spawn(listen(Arc::clone(&subject), Reader::ChangeFeed, feed));
        tasks.spawn(listen(Arc::clone(&subject), Reader::LiveQuery, live));
        tasks.spawn(pull_frames(Arc::clone(&subject), format!("{url}/{name}")));
        tasks.spawn(pull_pages(Arc::clone(&subject), url.to_owned()));
        eventually("every reader sees a row", async || {
            let served = subject.served.lock().clone();
            (served.len() == KINDS).then_some(()).ok_or(served)
        })
        .await;
        Readers { tasks }
    }

    /// Ends them. A check that has failed in a reader fails here.
    pub async fn stop(mut self) {
        self.tasks.abort_all();
        while let Some(ended) = self.tasks.join_next().await {
            if let Err(Ok(panic)) = ended.map_err(JoinError::try_into_panic) {
                std::panic::resume_unwind(panic);
            }
        }
    }
}

async fn read(subject: Arc<Subject>, client: Client) {
    let options = SqlOptions::default();
    loop {
        if let Ok(result) = client.execute(Statement::new(NEWEST_ROWS), &options).await {
            let rows = result.rows.into_iter().flatten().map(|value| match value {
                Value::Integer(row) => row,
                other => panic!("{other:?} is no row number"),
            });
            subject.show(Reader::StrongRead, rows);
        }
        sleep(PAUSE).await;
    }
}

async fn listen(subject: Arc<Subject>, reader: Reader, url: String) {
    loop {
        if let Ok(mut stream) = EventStream::open(&url, &[]).await {
            while let Some(Ok(event)) = stream.next_event().await {
                subject.show(reader, rows_of(&serde_json::from_str(&event).expect("JSON")));
            }
        }
        sleep(PAUSE).await;
    }
}

/// The rows in an event of the change feed, or of a live query.
fn rows_of(event: &Json) -> Vec<i64> {
    let list = |field| event[field].as_array().into_iter().flatten();
    let result = list("rows").map(|row| &row[0]);
    let added = list("added").map(|change| &change["row"][0]);
    let values = result.chain(added).chain([&event["new"]["n"]]);
    values.filter_map(Json::as_i64).collect()
}

async fn pull_frames(subject: Arc<Subject>, url: String) {
    loop {
        if let Ok(mut replica) = replicas::Replica::download(&url).await {
            while replica.pull(&url).await.is_ok() {
                subject.show_file(Reader::EmbeddedReplica, &replica.file);
                sleep(2 * PAUSE).await;
            }
        }
        sleep(PAUSE).await;
    }
}

async fn pull_pages(subject: Arc<Subject>, url: String) {
    let mut replica = sync::Replica::default();
    loop {
        if let Ok(file) = replica.update(&url, &subject.name).await {
            subject.show_file(Reader::SyncReplica, file);
        }
        sleep(2 * PAUSE).await;
    }
}

/// The receiver of all webhooks of a round. It ignores those of databases that have no readers.
pub struct Receiver {
    url: String,
    subject: Arc<Mutex<Weak<Subject>>>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

impl Receiver {
    pub async fn start() -> Receiver {
        let subject = Arc::<Mutex<Weak<Subject>>>::default();
        let current = Arc::clone(&subject);
        let receive = async move |body: String| {
            let data = &serde_json::from_str::<Json>(&body).expect("JSON")["data"];
            let subject = current.lock().upgrade();
            if let Some(subject) = subject.filter(|subject| data["database"] == subject.name) {
                let events = data["events"].as_array().expect("events");
                subject.show(Reader::Webhook, events.iter().flat_map(rows_of));
            }
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/hook", listener.local_addr().expect("an address"));
        let server = axum::serve(listener, Router::new().route("/hook", post(receive)));
        Receiver {
            url,
            subject,
            _server: AbortOnDropHandle::new(tokio::spawn(server.into_future())),
        }
    }

    /// The configuration that lets a server send to it.
    pub fn configuration(&self) -> String {
        format!("webhooks: {{urls: ['{}']}}\n", self.url)
    }

    /// Defines the database's webhook. An earlier loss or a branch may have stopped it, so it is resumed too.
    async fn subscribe(&self, server_url: &str, subject: &Arc<Subject>) {
        *self.subject.lock() = Arc::downgrade(subject);
        let (api, path) = (Api::at(server_url, None), format!("/{}/webhooks/w", subject.name));
        let definition = json!({"url": self.url, "tables": ["ledger"]});
        eventually("the webhook is defined", async || {
            api.send(&format!("PUT {path}"), &definition).await?;
            api.send(&format!("POST {path}/resume"), "").await
        })
        .await;
    }
}
