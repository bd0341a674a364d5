//! The start of a connection: the greeting, TLS and the login.
//!
//! The password is a token, which the server must see to verify it. So `caching_sha2_password` always asks
//! for its full authentication, in which the client sends the password within TLS. A server without a
//! certificate asks for `mysql_clear_password`, which most clients allow only if they are told to.

use crate::Server;
use crate::error::own;
use crate::executor::{Client, Executor};
use crate::rows::UTF8;
use crate::variables::VERSION;
use crate::wire::{Fields, Wire};
use bytes::{BufMut, Bytes};
use orion_sql_executor::{Error, state};

pub(crate) const FOUND_ROWS: u32 = 1 << 1;
const CONNECT_WITH_DB: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const SSL: u32 = 1 << 11;
const SECURE_CONNECTION: u32 = 1 << 15;
pub(crate) const MULTI_STATEMENTS: u32 = 1 << 16;
const PLUGIN_AUTH: u32 = 1 << 19;
const LONG_AUTH_DATA: u32 = 1 << 21;
/// Without this, Connector/J 9.6 finds no rows in the result of a prepared statement.
const DEPRECATE_EOF: u32 = 1 << 24;

/// Long passwords and flags, transactions, several results, and attributes of the connection.
const OTHER_CAPABILITIES: u32 = 1 | 1 << 2 | 1 << 13 | 1 << 17 | 1 << 18 | 1 << 20;

/// Without LOCAL_FILES, no client offers its files to LOAD DATA.
const CAPABILITIES: u32 = OTHER_CAPABILITIES
    | FOUND_ROWS
    | CONNECT_WITH_DB
    | PROTOCOL_41
    | SECURE_CONNECTION
    | MULTI_STATEMENTS
    | PLUGIN_AUTH
    | LONG_AUTH_DATA
    | DEPRECATE_EOF;

/// The part of a client's first message before its user name. A request for TLS has only this.
const HEAD_BYTES: u64 = 32;

/// The place of the collation's number in that part.
const COLLATION_AT: usize = 8;

const SHA2: &str = "caching_sha2_password";
const FAST_SUCCESS: [u8; 2] = [1, 3];
const FULL_AUTHENTICATION: [u8; 2] = [1, 4];

/// What stays the same when the client changes its user.
#[derive(Clone, Copy, Default)]
pub(crate) struct Handshake {
    pub id: i32,
    pub capabilities: u32,
    /// The number of the collation that the client has asked for.
    pub collation: u8,
    has_tls: bool,
    /// The client computes a scramble from it, which nothing checks.
    nonce: [u8; 20],
}

/// What a client says to log in.
pub(crate) struct Hello {
    user: String,
    scramble: Bytes,
    database: String,
    plugin: String,
}

impl Hello {
    /// Reads the response to the greeting, and returns it with the client's capabilities.
    pub fn read(mut fields: Fields) -> Result<(Hello, u32), Error> {
        let capabilities = Fields(fields.bytes(HEAD_BYTES)?).integer(4)? as u32;
        if !capabilities & (PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH) != 0 {
            return Err(Error::protocol(
                "the client is too old: it needs protocol 4.1 with authentication plugins",
            ));
        }
        let hello = Hello {
            user: fields.text()?,
            scramble: match capabilities & LONG_AUTH_DATA {
                0 => fields.integer(1).and_then(|count| fields.bytes(count))?,
                _ => fields.counted()?,
            },
            database: if capabilities & CONNECT_WITH_DB == 0 {
                String::new()
            } else {
                fields.text()?
            },
            plugin: fields.text()?,
        };
        Ok((hello, capabilities))
    }

    /// Reads COM_CHANGE_USER. Its scramble is never final, so that every client expects a new request.
    pub fn read_change(mut fields: Fields) -> Result<Hello, Error> {
        Ok(Hello {
            user: fields.text()?,
            scramble: fields.integer(1).and_then(|count| fields.bytes(count))?,
            database: fields.text()?,
            plugin: String::new(),
        })
    }
}

pub(crate) async fn greet(wire: &mut Wire, server: &Server) -> Result<(Handshake, Hello), Error> {
    let id = server.registry.new_process_id();
    let nonce = [(); 20].map(|()| rand::random_range(b'a'..=b'z'));
    let offered = if wire.socket.offers_tls() {
        CAPABILITIES | SSL
    } else {
        CAPABILITIES
    };
    let mut greeting = [
        &[10],
        VERSION.as_bytes(),
        &[0],
        &id.to_le_bytes(),
        &nonce[..8],
        &[0],
    ]
    .concat();
    greeting.put_u16_le(offered as u16);
    greeting.put_u8(UTF8 as u8);
    greeting.put_u16_le(crate::executor::AUTOCOMMIT);
    greeting.put_u16_le((offered >> 16) as u16);
    wire.put(
        &[
            &greeting[..],
            &[21],
            &[0; 10],
            &nonce[8..],
            &[0],
            SHA2.as_bytes(),
            &[0],
        ]
        .concat(),
    );
    let mut message = wire.receive().await?;
    let has_tls = wire.socket.offers_tls() && message.clone().integer(4)? as u32 & SSL != 0;
    if !has_tls && wire.socket.needs_tls() {
        let advice = "this server requires TLS, because the password is a token; turn it on in the client";
        return Err(Error::new(own::INSECURE_TRANSPORT, advice));
    }
    if has_tls {
        wire.socket.start_tls(None).await?;
        message = wire.receive().await?;
    }
    let collation = message.0.get(COLLATION_AT).copied().unwrap_or_default();
    let (hello, capabilities) = Hello::read(message)?;
    wire.deprecates_eof = capabilities & DEPRECATE_EOF != 0;
    let handshake = Handshake {
        id,
        capabilities,
        collation,
        has_tls,
        nonce,
    };
    Ok((handshake, hello))
}

impl Handshake {
    pub async fn log_in<'a>(
        self,
        wire: &mut Wire,
        server: &'a Server,
        hello: Hello,
    ) -> Result<Executor<'a>, Error> {
        let client = |token| Client {
            handshake: self,
            user: hello.user.clone(),
            token,
        };
        let is_empty = |scramble: &[u8]| matches!(scramble, [] | [0]);
        let switch = |plugin: &str, data: &[u8]| [&[0xfe], plugin.as_bytes(), &[0], data].concat();
        // A client whose plugin the server does not have waits to be told another.
        let is_native = hello.plugin == "mysql_native_password" && !self.has_tls;
        let mut scramble = hello.scramble.clone();
        if hello.plugin != SHA2 && !is_native && (self.has_tls || !server.gateway.needs_tokens()) {
            wire.put(&switch(SHA2, &[&self.nonce[..], &[0]].concat()));
            scramble = wire.receive().await?.0;
        }
        if self.has_tls {
            if is_empty(&scramble) {
                return Executor::open(wire, server, client(String::new()), &hello.database).await;
            }
            wire.put(&FULL_AUTHENTICATION);
        } else {
            if !server.gateway.needs_tokens() {
                match Executor::open(wire, server, client(String::new()), &hello.database).await {
                    // The database has keys of its own.
                    Err(error) if error.state == state::INVALID_PASSWORD => {}
                    Ok(executor) if !is_native && !is_empty(&scramble) => {
                        wire.put(&FAST_SUCCESS);
                        return Ok(executor);
                    }
                    result => return result,
                }
            }
            wire.put(&switch("mysql_clear_password", &[]));
        }
        let token = wire.receive().await?.text()?;
        Executor::open(wire, server, client(token), &hello.database).await
    }
}
