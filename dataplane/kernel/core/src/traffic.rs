//! Counts the requests, errors and connections of each client protocol in this process.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The counts of one protocol. Each has its own cache line, because all event loops write to them.
#[derive(Debug)]
#[repr(align(128))]
pub struct Traffic {
    /// The protocol's label in metrics.
    pub name: &'static str,
    /// The requests that clients have sent.
    pub requests: AtomicU64,
    /// The errors that clients have got.
    pub errors: AtomicU64,
    /// The open connections. Those of HTTP are all the others.
    pub connections: AtomicU64,
}

/// HTTP, with Hrana, the admin API and all other routes.
pub static HTTP: Traffic = Traffic::named("http");
/// Hrana over WebSocket.
pub static WEBSOCKET: Traffic = Traffic::named("websocket");
/// The PostgreSQL port.
pub static POSTGRES: Traffic = Traffic::named("postgres");
/// The MySQL port.
pub static MYSQL: Traffic = Traffic::named("mysql");
/// The Redis port.
pub static REDIS: Traffic = Traffic::named("redis");
/// The Bolt port.
pub static BOLT: Traffic = Traffic::named("bolt");
/// The CQL port.
pub static CQL: Traffic = Traffic::named("cql");
/// The AQL port.
pub static AQL: Traffic = Traffic::named("aql");
/// The gRPC port.
pub static GRPC: Traffic = Traffic::named("grpc");
/// The streams on which other groups relay requests. Those requests count as HTTP too.
pub static RELAY: Traffic = Traffic::named("relay");

/// All protocols.
pub static ALL: [&Traffic; 10] = [
    &HTTP, &WEBSOCKET, &POSTGRES, &MYSQL, &REDIS, &BOLT, &CQL, &AQL, &GRPC, &RELAY,
];

/// Counts as a connection until it is dropped.
#[derive(Debug)]
pub struct Connected(&'static Traffic);

impl Traffic {
    const fn named(name: &'static str) -> Traffic {
        Traffic {
            name,
            requests: AtomicU64::new(0),
            errors: AtomicU64::new(0),
            connections: AtomicU64::new(0),
        }
    }

    /// Counts a request.
    pub fn request(&self) {
        self.requests.fetch_add(1, Relaxed);
    }

    /// Counts an error.
    pub fn error(&self) {
        self.errors.fetch_add(1, Relaxed);
    }

    /// Counts a connection.
    pub fn connect(&'static self) -> Connected {
        self.connections.fetch_add(1, Relaxed);
        Connected(self)
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}
