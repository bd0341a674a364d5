//! Connection management: limits the number of connections, and closes idle or slow ones.
//!
//! A connection is in one of four phases ([`Phase`](slot::Phase)):
//!
//! ```text
//! Idle ──first byte──▶ Head ──head complete──▶ Request ──handler answered──▶ Reply ──all written──▶ Idle
//! ```
//!
//! | phase | limit |
//! |---|---|
//! | Idle | [`Limits::idle`], or eviction for a new connection |
//! | Head | [`Limits::head`], counted from the first byte, so that trickling bytes does not extend it |
//! | Request | none here: the body has its own [`Pace`](crate::Pace), and statements have their own limits |
//! | Reply | [`Limits::reply`], for a client that does not read |
//!
//! Each connection publishes its progress in a `slot`, as two atomic numbers, so a request needs no timer.
//! `table` samples all slots periodically and records when each last changed. `stream` (between hyper and the
//! socket) and `served` (between hyper and the routes) detect the phase changes. `accept` admits connections,
//! and `load_shedding` rejects those over the limit. A WebSocket reports its phases itself (`upgrade`).
//!
//! A small request that has arrived whole takes the `straight` path, and hyper serves all others.
//!
//! Each connection runs on one of several event loops (`loops`). A single client that sends requests back to
//! back is served with busy polling (`busy_poll`).
//!
//! At [`Limits::most`], an idle connection is evicted, preferably one that never sent anything. Clients
//! reconnect silently after an idle connection closes, whereas a rejection is an error for their user. A new
//! connection gets `ORION_OVERLOADED` only if all others are busy.
//!
//! The server has its own accept loop because `axum::serve` neither counts connections nor times them out.
//!
//! INVARIANT: only a connection's own task closes it, after checking that it is still in the phase that timed
//! out. So a request that arrives at that moment is served. Tested by
//! `a_request_in_the_last_moment_is_answered`.

mod accept;
mod busy_poll;
#[cfg(test)]
mod fixture;
mod limits;
mod load_shedding;
mod loops;
mod relayed;
mod served;
mod service;
mod simple;
mod slot;
mod straight;
mod stream;
mod table;
#[cfg(test)]
mod tests;
mod upgrade;

pub(super) use accept::accept_all;
pub use accept::{Accept, serve};
pub use limits::Limits;
pub use loops::Loops;
pub use relayed::RelayStreams;
pub use served::{Routes, SharedRoutes};
pub(super) use service::RawService;
pub use straight::Answered;
pub use table::Connections;
pub use upgrade::{Activity, Presence, Transport, Upgrade, Upgraded};
