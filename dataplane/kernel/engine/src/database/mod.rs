//! Databases as the transports see them: units of work go in, and results come out once they are durable.
//!
//! The path of a write: [`Database::run`] → commit queue (`queue`) → SQLite, inline or on an SQL thread
//! (`threads`) → the transaction's pages (`backend`, `head`) → one entry (`queue`) → Raft →
//! `Queue::completed` → reply.

mod account;
mod answer;
mod backend;
mod chunked_commit;
mod counters;
mod databases;
mod deadline;
mod deprecated;
mod error;
mod handle;
mod head;
mod hints;
mod idempotency;
mod inline;
mod interrupt;
mod lane;
mod options;
mod overrun;
mod past;
mod pins;
mod queue;
mod request;
mod session;
mod settings;
mod stream;
#[cfg(test)]
mod tests;
mod threads;
mod throttle;
mod unpublished;
mod view_scope;
mod wait_queue;
mod work;

pub use account::Account;
pub use counters::{CodeLabel, Counters};
pub use databases::Databases;
pub use deprecated::Elsewhere;
pub use error::{Error, ForwardTo, Redirect};
pub use handle::{Content, Database, PagePrefix, Pull, ReadSet, Revision, Sandbox, Transfer};
pub use options::{Admission, Audit, IdempotencyKey, Purpose, Recheck, RequestOptions};
pub use orion_sqlite::sql::{Access, Allowance, Rights};
pub use settings::Options;
pub use stream::Stream;
pub use threads::SqlThreads;
pub use view_scope::ViewScope;
pub use work::{Finished, Position, Progress, Recorded, Work, WorkResult};
