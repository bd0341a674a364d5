//! The database that a connection has selected.

use super::Client;
use crate::Server;
use crate::variables::Typed;
use orion_session::Login;
use orion_session::cancel::secret_of;
use orion_sql_compiler::Column;
use orion_sql_compiler::mysql::{self, Modes};
use orion_sql_executor::{Belief, Error, Limits, Present, Stream, Translation};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) struct Database {
    /// Empty if the client has named none, and this node does not have the one that its token selects.
    pub name: String,
    pub stream: Stream,
    pub belief: Belief<()>,
}

impl Database {
    pub async fn open(
        server: &Server,
        client: &Client,
        address: Option<IpAddr>,
        name: &str,
    ) -> Result<Database, Error> {
        let login = Login {
            protocol: "MySQL",
            database: Some(name).filter(|it| !it.is_empty()),
            token: Some(&client.token),
            address,
        };
        let session = server.gateway.log_in(login).await?;
        let name = match name {
            "" => session
                .authorize()
                .await
                .map(|it| it.name().to_owned())
                .unwrap_or_default(),
            name => name.to_owned(),
        };
        // KILL QUERY has no secret, so the token stands in for one.
        let registration = server
            .registry
            .register_with(client.handshake.id, secret_of(&client.token));
        let limits = Limits::new(session.work_limits().await);
        Ok(Database {
            stream: Stream::new(session, registration),
            belief: Belief::new(Arc::clone(&server.caches), &name, limits),
            name,
        })
    }

    pub fn leave_present(&mut self, moment: &str) -> Result<Present<()>, Error> {
        Present::leave(&mut self.stream, &mut self.belief, moment)
    }

    pub fn restore(&mut self, present: Present<()>) {
        present.restore(&mut self.stream, &mut self.belief);
    }

    /// Translates a statement for the schema that the connection last saw.
    pub fn translate(
        &self,
        text: &str,
        modes: Modes,
        values: &[Typed],
    ) -> Result<Arc<Translation<()>>, Error> {
        let types = Vec::from_iter(values.iter().map(|it| Some(it.ty)));
        let settings = Some(modes)
            .filter(|it| *it != Modes::default())
            .map(|it| format!("{it:?}"));
        self.belief
            .translate(text, &settings.unwrap_or_default(), &types, |schema| {
                Ok(((), mysql::translate(text, schema, modes, &types)?))
            })
    }

    /// Asks the database only if the statement is wrong for that schema. Each execution describes its result
    /// again.
    pub async fn describe(
        &mut self,
        text: &str,
        modes: Modes,
        values: &[Typed],
    ) -> Result<Vec<Column>, Error> {
        if self.translate(text, modes, values).is_err() {
            self.belief.update(&mut self.stream).await?;
        }
        Ok(self.translate(text, modes, values)?.plan.columns.clone())
    }
}
