//! A connection without a socket, for a client in the server's own process.

use crate::Server;
use crate::executor::{Client, Executor};
use orion_core::memory_pool::Reservation;
use orion_sql_compiler::mysql::{Command, Script};
use orion_sql_executor::{Error, Memory};

/// A connection for loading a dump. It discards its results.
pub struct LocalConnection<'a>(Executor<'a>);

impl<'a> LocalConnection<'a> {
    /// Logs in without a token.
    pub async fn open(server: &'a Server, database: &str) -> Result<LocalConnection<'a>, Error> {
        let client = Client {
            handshake: Default::default(),
            user: "orion".to_owned(),
            token: String::new(),
        };
        let memory = Memory::new(Reservation::of(&server.gateway.sessions().bodies));
        let mut executor = Executor::new(server, client, None, memory);
        executor.variables.ignores_generated = true;
        executor.use_database(database).await?;
        Ok(LocalConnection(executor))
    }

    /// Runs statements until one fails.
    pub async fn run(&mut self, text: &[u8]) -> Result<(), Error> {
        let mut script = Script::new(text);
        while !script.is_done() {
            let statement = script.take()?;
            let command = Command::parse(&statement.text)?;
            self.0.run(&statement, &command, Vec::new()).await?;
        }
        Ok(())
    }
}
