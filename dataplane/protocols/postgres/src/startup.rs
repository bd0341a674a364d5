//! The start of a connection: TLS, the startup message and the login.
//!
//! The password is a token, which the server must see to verify it. So the method is `password`, and not
//! SCRAM. A server with a certificate refuses to ask for it without TLS.

use crate::Server;
use crate::error::{Error, state};
use crate::executor::Executor;
use crate::settings::Settings;
use crate::wire::Wire;
use orion_session::cancel::Registry;
use orion_session::{Gateway, Login, Session};
use orion_sql_executor::{Belief, Stream};
use pgwire::messages::response::{GssEncResponse, SslResponse};
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{PgWireFrontendMessage as Received, SslNegotiationMetaMessage as Encryption};
use std::sync::Arc;

const ALPN: Option<&[u8]> = Some(b"postgresql");

/// The first byte of a TLS handshake, which clients with `sslnegotiation=direct` send at once.
const TLS_HANDSHAKE: u8 = 0x16;

/// Negotiates encryption, and reads the startup message. Returns `None` after a cancel request.
pub(crate) async fn negotiate(wire: &mut Wire, registry: &Registry) -> Result<Option<Startup>, Error> {
    wire.socket.fill().await?;
    if wire.socket.input().first() == Some(&TLS_HANDSHAKE) {
        wire.socket.start_tls(ALPN).await?;
    }
    // A client may ask for each of the two kinds of encryption.
    for _ in 0..2 {
        match wire.receive().await? {
            Received::SslNegotiation(Encryption::PostgresSsl(_)) if wire.socket.offers_tls() => {
                wire.put(&SslResponse::Accept)?;
                wire.flush().await?;
                wire.socket.start_tls(ALPN).await?;
                break;
            }
            Received::SslNegotiation(Encryption::PostgresSsl(_)) => wire.put(&SslResponse::Refuse)?,
            Received::SslNegotiation(Encryption::PostgresGss(_)) => wire.put(&GssEncResponse::Refuse)?,
            _ => break,
        }
        wire.flush().await?;
    }
    wire.context.awaiting_frontend_ssl = false;
    let message = wire.receive().await?;
    wire.context.awaiting_frontend_startup = false;
    match message {
        // Most clients send this without TLS.
        Received::CancelRequest(request) => {
            if let Some(secret) = request.secret_key.as_i32() {
                registry.cancel((request.pid, secret)).await;
            }
            Ok(None)
        }
        Received::Startup(_) if wire.socket.needs_tls() => Err(Error::new(
            state::INVALID_AUTHORIZATION_SPECIFICATION,
            "this server requires TLS; connect with sslmode=verify-full or sslmode=require",
        )),
        Received::Startup(startup) => Ok(Some(startup)),
        _ => Err(Error::protocol("expected a startup message")),
    }
}

pub(crate) async fn log_in(wire: &mut Wire, startup: Startup, server: &Server) -> Result<Executor, Error> {
    let mut parameters = startup.parameters;
    let extensions = parameters.extract_if(.., |name, _| name.starts_with("_pq_."));
    let extensions: Vec<String> = extensions.map(|(name, _)| name).collect();
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        wire.put(&NegotiateProtocolVersion::new(
            Startup::PROTOCOL_VERSION_3_0,
            extensions,
        ))?;
    }
    let user = parameters.remove("user").unwrap_or_default();
    let database = parameters.remove("database").filter(|name| !name.is_empty());
    let database = database.unwrap_or_else(|| user.clone());
    let session = authenticate(wire, &server.gateway, &database).await?;
    wire.socket.log_in(&session);
    wire.put(&Authentication::Ok)?;

    let registration = server.registry.register();
    let (pid, secret) = registration.key;
    let limits = orion_sql_executor::Limits::new(session.work_limits().await);
    let belief = Belief::new(Arc::clone(&server.caches), &database, limits);
    let settings = Settings::new(user, database, pid, server.dialect, parameters)?;
    wire.put(&BackendKeyData::new(pid, SecretKey::I32(secret)))?;
    Ok(Executor::new(
        Stream::new(session, registration),
        settings,
        belief,
        server,
    ))
}

async fn authenticate(wire: &mut Wire, gateway: &Gateway, database: &str) -> Result<Session, Error> {
    let address = wire.socket.address();
    let login = |token| Login {
        protocol: "PostgreSQL",
        database: Some(database),
        token,
        address,
    };
    if !gateway.needs_tokens() {
        match gateway.log_in(login(None)).await.map_err(Error::from) {
            // The database has keys of its own.
            Err(error) if error.state == state::INVALID_PASSWORD => {}
            result => return result,
        }
    }
    wire.put(&Authentication::CleartextPassword)?;
    wire.flush().await?;
    let Received::PasswordMessageFamily(message) = wire.receive().await? else {
        return Err(Error::protocol("expected a password"));
    };
    let password = message.into_password().map_err(crate::error::malformed)?.password;
    Ok(gateway.log_in(login(Some(&password))).await?)
}
