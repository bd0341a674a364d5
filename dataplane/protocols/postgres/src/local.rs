//! A connection without a socket, for a client in the server's own process.

use crate::copy::{Insertion, Rows};
use crate::error::Error;
use crate::executor::Executor;
use crate::settings::Settings;
use crate::sql::Script;
use crate::{Dialect, Server};
use orion_session::Login;
use orion_sql_executor::{Belief, Limits, Stream};
use std::sync::Arc;

/// A connection in PostgreSQL's dialect that discards its results.
pub struct LocalConnection(Executor);

impl LocalConnection {
    /// Logs in without a token.
    pub async fn open(server: &Server, database: &str) -> Result<LocalConnection, Error> {
        let login = Login {
            protocol: "PostgreSQL",
            database: Some(database),
            token: None,
            address: None,
        };
        let session = server.gateway.log_in(login).await?;
        let registration = server.registry.register();
        let limits = Limits::new(session.work_limits().await);
        let belief = Belief::new(Arc::clone(&server.caches), database, limits);
        let (user, pid) = ("orion".to_owned(), registration.key.0);
        let settings = Settings::new(
            user,
            database.to_owned(),
            pid,
            Dialect::Postgres,
            Default::default(),
        )?;
        let stream = Stream::new(session, registration);
        Ok(LocalConnection(Executor::new(stream, settings, belief, server)))
    }

    /// Runs one statement. A COPY FROM reads `data`, and the `step` of its error is the number of the row.
    pub async fn run(&mut self, text: &str, data: impl Iterator<Item = Vec<u8>>) -> Result<(), Error> {
        let outcome = self.attempt(text, data).await;
        if outcome.is_err() {
            self.0.fail().await?;
        }
        outcome
    }

    async fn attempt(&mut self, text: &str, data: impl Iterator<Item = Vec<u8>>) -> Result<(), Error> {
        let mut script = Script::new(text);
        let command = script.next(Dialect::Postgres, &[])?;
        if !script.is_done(Dialect::Postgres) {
            return Err(Error::unsupported(
                "BEGIN ATOMIC, or a rule with several actions, is not supported",
            ));
        }
        let output = self.0.run(&command, Vec::new(), true).await?;
        if let Some((translation, _)) = &output.typed
            && let Some(copy) = &translation.plan.copy
            && let Some(insert) = &copy.insert
        {
            let rows = Rows::new(copy, &translation.plan.columns, usize::MAX);
            let mut insertion = Insertion::new(insert, copy, rows);
            for part in data {
                insertion.push(&mut self.0, &part).await?;
            }
            insertion.finish(&mut self.0).await?;
        }
        self.0.end_implicit().await
    }
}
