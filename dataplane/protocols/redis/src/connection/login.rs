//! `AUTH` and `HELLO`. The user name is a database, and the password is a token.

use super::Connection;
use super::introspection::{REDIS_VERSION, client_name};
use crate::commands::arguments::Options;
use crate::error::Error;
use crate::resp::{Reply, Version};
use bytes::Bytes;
use orion_api::Kind;
use orion_session::{Login, Session};

pub(super) fn required() -> Error {
    Error::Redis(
        "NOAUTH",
        "Authentication required. Send AUTH <database> <token>".into(),
    )
}

fn is_denied(error: &Error) -> bool {
    matches!(
        error.kind(),
        Some(Kind::Unauthenticated | Kind::Forbidden | Kind::NotFound)
    )
}

impl Connection {
    pub(super) fn needs_login(&self) -> bool {
        self.session.is_none() && (self.has_failed_login || self.server.gateway.needs_tokens())
    }

    /// Returns the session. If the server needs no tokens, it starts one for the default database.
    pub(super) async fn session(&mut self) -> Result<&Session, Error> {
        if self.session.is_none() && !self.needs_login() {
            Box::pin(self.log_in(None, None)).await?;
        }
        self.session.as_ref().ok_or_else(required)
    }

    async fn log_in(&mut self, database: Option<&str>, token: Option<&str>) -> Result<(), Error> {
        let login = Login {
            protocol: "Redis",
            database,
            token,
            address: self.socket.address(),
        };
        let session = self.server.gateway.log_in(login).await.map_err(|mut error| {
            let is_unnamed = matches!(
                error.known_code().map(|code| code.kind()),
                Some(Kind::NotFound | Kind::Invalid)
            );
            // The gateway's message is about URLs and headers.
            if database.is_none() && is_unnamed {
                error.message = "found no database to use; name one with AUTH <database> <token>".into();
            }
            error
        })?;
        self.socket.log_in(&session);
        (self.session, self.database_name) = (Some(session), None);
        self.has_failed_login = false;
        Ok(())
    }

    pub(super) async fn auth(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        let words = Vec::from_iter(args.iter().map(|word| String::from_utf8_lossy(word)));
        let (database, token) = match &words[..] {
            [token] => (None, token),
            [database, token] => (Some(&**database).filter(|name| !name.is_empty()), token),
            _ => return Err(Error::syntax()),
        };
        let mut result = self.log_in(database, Some(token)).await;
        // Many clients send this name when they have only a password.
        if database == Some("default") && result.as_ref().is_err_and(is_denied) {
            result = self.log_in(None, Some(token)).await;
        }
        result.map(|()| Reply::OK).map_err(|error| {
            // Commands that were pipelined behind this one must not run in the previous database.
            (self.session, self.has_failed_login) = (None, true);
            match &error {
                Error::Orion(cause) if is_denied(&error) => Error::Redis("WRONGPASS", cause.message.clone()),
                _ => error,
            }
        })
    }

    pub(super) async fn hello(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        let (mut options, mut login, mut name) = (Options(args), None, self.name.clone());
        let version = options
            .value()
            .map_or(Some(self.version), |word| Version::parse(word));
        let version =
            version.ok_or_else(|| Error::Redis("NOPROTO", "the protocol version must be 2 or 3".into()))?;
        while let Some(option) = options.name() {
            match option.as_str() {
                "auth" => login = Some([options.value()?.clone(), options.value()?.clone()]),
                "setname" => name = client_name(options.value()?)?,
                _ => return Err(Error::syntax()),
            }
        }
        if let Some(login) = login {
            self.auth(&login).await?;
        }
        if self.needs_login() {
            return Err(required());
        }
        (self.version, self.name) = (version, name);
        let fields = [
            ("server", Reply::text("redis")),
            ("version", Reply::text(REDIS_VERSION)),
            ("proto", Reply::Integer(version as i64)),
            ("id", Reply::Integer(self.id)),
            ("mode", Reply::text("standalone")),
            ("role", Reply::text("master")),
            ("modules", Reply::Array(Vec::new())),
        ];
        Ok(Reply::Map(
            fields.map(|(name, value)| [Reply::text(name), value]).into(),
        ))
    }
}
