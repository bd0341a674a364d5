//! The rules by which the first request for a missing name creates its database from a template.

use crate::Error;
use orion_api::client::{self, Client};
use orion_api::{Code, DatabaseId, DatabaseName};
use std::sync::OnceLock;

/// Names that start with `prefix` are created from `template`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TemplateRule {
    /// What the names start with.
    pub prefix: String,
    /// The database that they start as a branch of.
    pub template: DatabaseName,
}

/// The rules of a server.
#[derive(Debug, Default)]
pub struct Templates {
    rules: Vec<TemplateRule>,
    /// The create goes through the admin API, which takes it to the right group and its leader.
    server: OnceLock<Client>,
}

impl Templates {
    /// The rules create nothing until [`Templates::connect`].
    pub fn new(rules: Vec<TemplateRule>) -> Templates {
        Templates {
            rules,
            server: OnceLock::new(),
        }
    }

    /// Sets the client, without a token, by which this server reaches itself.
    pub fn connect(&self, server: Client) {
        self.server.get_or_init(|| server);
    }

    /// The template for a name. The longest prefix decides. A token that names an id is never for a new
    /// database.
    pub fn of(&self, name: &str) -> Option<&DatabaseName> {
        let rules = self.rules.iter().filter(|rule| name.starts_with(&rule.prefix));
        let template = &rules.max_by_key(|rule| rule.prefix.len())?.template;
        (template.as_str() != name && name.parse::<DatabaseId>().is_err()).then_some(template)
    }

    /// All rules.
    pub fn rules(&self) -> &[TemplateRule] {
        &self.rules
    }

    /// Creates a database on behalf of the holder of `token`.
    pub(crate) async fn create(&self, name: &DatabaseName, token: Option<&str>) -> Result<(), Error> {
        let server = self
            .server
            .get()
            .ok_or_else(|| Error::new(Code::Unavailable, "the server is starting"))?;
        let authorization = token.and_then(|token| format!("Bearer {token}").try_into().ok());
        match server
            .with_authorization(authorization)
            .create_by_rule(name)
            .await
        {
            Ok(_) => Ok(()),
            // The client's own request has not run, whatever became of the create.
            Err(error) => Err(
                match (error.code().filter(|code| *code != Code::CommitUnknown), error) {
                    (Some(code), client::Error::Refused { message, .. }) => Error::new(code, message),
                    (_, error) => Error::new(
                        Code::Unavailable,
                        format!("cannot create database {name} yet: {error}"),
                    ),
                },
            ),
        }
    }
}
