//! Hrana over WebSocket.
//!
//! A socket is a client of the same code that serves HTTP. Each request on one of its streams becomes a
//! pipeline with that stream's baton, and is authorized, limited and forwarded by the session layer. So
//! a socket stays connected to its node across a change of leader or a move.
//!
//! `handshake` accepts the upgrade. `session` is the socket's event loop: it takes messages from `reader`,
//! queues them in `streams`, runs them, and puts the responses into `outbox`. `cursors`
//! keeps the results of cursors, and `stored_sql` resolves the ids of stored SQL texts.

mod cursors;
mod handshake;
mod outbox;
mod reader;
mod session;
mod stored_sql;
mod streams;

pub(super) use handshake::{accept, is_handshake};

use orion_api::Code;
use orion_api::hrana::Error;
use tungstenite::protocol::frame::coding::CloseCode;

/// Why the server closes a socket.
#[derive(Debug)]
struct Closing {
    code: CloseCode,
    reason: String,
}

impl Closing {
    fn new(code: CloseCode, reason: impl ToString) -> Closing {
        Closing {
            code,
            reason: reason.to_string(),
        }
    }

    /// The client broke the protocol.
    fn protocol(reason: impl ToString) -> Closing {
        Closing::new(CloseCode::Protocol, reason)
    }
}

/// The error for a request that is wrong, but leaves the socket usable.
fn invalid(message: String) -> Error {
    Error::new(Code::HranaProtoError, message)
}
