//! What a database does besides answering requests. All state is in tables of the database, so it commits, moves
//! and restores with the data.
//!
//! - `live` streams the changes of a query's result, and `notifications` carries PostgreSQL's NOTIFY. Both stand on
//!   `watch`.
//! - `definitions` has procedures, schedules, times to live and webhooks.
//! - [`locks`] has leases with fencing tokens.
//! - `transactions` and `sagas` change several databases.
//! - `keeper` runs on the leader, and does the work that no request asks for.
//! - `calls` carries the steps of all these to the node that has their database.

mod calls;
mod definitions;
mod keeper;
mod live;
pub mod locks;
mod metrics;
pub mod notifications;
mod request;
mod rows;
mod sagas;
mod statements;
mod transactions;
mod watch;

pub use metrics::Metrics;

use orion_api::{Code, Kind};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_core::tasks::Tasks;
use orion_engine::database::{Admission, Database, Databases, RequestOptions};
use orion_engine::node::Node;
use orion_feed::Permits;
use orion_session::{Called, Error, Gateway, Job};
use orion_storage::owner::Chains;
use orion_web::Routes;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OnceCell, Semaphore};
use url::Url;
use uuid::Uuid;

/// LIMIT: the databases that a node's keepers look at at a time.
const VISITS_MAX: usize = 32;

/// LIMIT: the webhook requests, and the sagas, that a node works on at a time.
const TASKS_MAX: usize = 256;

/// LIMIT: the results that a node keeps for its live queries.
const LIVE_BYTES_MAX: u64 = 256 << 20;

/// What the actions need from their server.
pub struct Parts {
    /// Reaches other databases.
    pub gateway: Gateway,
    /// Limits the subscribers of live queries together with those of the change feed.
    pub subscribers: Arc<Permits>,
    /// The prefixes under which a webhook's URL must lie.
    pub webhook_urls: Vec<Url>,
    /// Sends webhooks.
    pub outbound: orion_session::outbound::Outbound,
    /// Owns the background work. Its stop also ends all streams.
    pub tasks: Tasks,
}

/// The actions of a node.
pub struct Server {
    /// What they have done.
    pub metrics: Arc<Metrics>,
    parts: Parts,
    node: Weak<Node>,
    databases: Arc<Databases>,
    chains: Chains,
    root_id: OnceCell<Uuid>,
    waits: locks::AllWaits,
    live_memory: Arc<MemoryPool>,
    visits: Semaphore,
    deliveries: Semaphore,
    sagas: Semaphore,
}

impl Server {
    /// Starts the background work.
    pub fn start(node: &Arc<Node>, parts: Parts) -> Arc<Server> {
        let server = Arc::new(Server {
            parts,
            node: Arc::downgrade(node),
            databases: Arc::clone(&node.databases),
            chains: Chains::new(node.store().clone()),
            root_id: OnceCell::new(),
            waits: Default::default(),
            metrics: Arc::default(),
            live_memory: MemoryPool::new(LIVE_BYTES_MAX, 0, Duration::ZERO),
            visits: Semaphore::new(VISITS_MAX),
            deliveries: Semaphore::new(TASKS_MAX),
            sagas: Semaphore::new(TASKS_MAX),
        });
        let shared = Arc::clone(&server);
        server
            .parts
            .tasks
            .spawn(node.while_leading(move |group| Box::pin(keeper::lead(Arc::clone(&shared), group))));
        server
    }

    /// Returns the HTTP routes.
    pub fn routes(self: &Arc<Self>) -> Routes {
        let (server, routes) = (Arc::clone(self), Routes::default());
        let mut table = request::Table { server, routes };
        for add in [
            definitions::add_routes,
            live::add_routes,
            locks::add_routes,
            sagas::add_routes,
            transactions::add_routes,
        ] {
            add(&mut table);
        }
        table.routes
    }
}

/// Runs the server's own bookkeeping, which counts as no usage and passes a block.
async fn run<T: Send + 'static>(database: &Database, job: Job<T>) -> Result<Called<T>, Error> {
    run_with(database, job, &RequestOptions::default()).await
}

/// Runs work that the database's owner has asked for earlier, and that counts like a request.
async fn run_metered<T: Send + 'static>(database: &Database, job: Job<T>) -> Result<Called<T>, Error> {
    let (keys, recheck) = (database.token_keys(), None);
    let options = RequestOptions {
        admission: Admission::Token { keys, recheck },
        ..RequestOptions::default()
    };
    run_with(database, job, &options).await
}

async fn run_with<T: Send + 'static>(
    database: &Database,
    job: Job<T>,
    options: &RequestOptions,
) -> Result<Called<T>, Error> {
    orion_session::call(database, job, options, Reservation::of(&MemoryPool::unlimited())).await
}

/// Whether the same work may succeed later without a change of the data.
fn is_transient(error: &Error) -> bool {
    let is_limited = matches!(error.code, Code::Quota | Code::Blocked | Code::RequestTimeout);
    is_limited || orion_web::status(error.kind()).is_server_error() || error.kind() == Kind::Unauthenticated
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(Code::InvalidRequest, message)
}

/// The wall clock, in Unix milliseconds.
fn now_ms() -> i64 {
    orion_core::clock::now_ms().cast_signed()
}
