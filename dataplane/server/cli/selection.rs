//! A [`Selection`]: the databases that a command for many of them works on.

use anyhow::ensure;
use orion_api::admin::{Database, DatabaseState, ListDatabases};
use orion_api::client::{Client, Error};
use orion_api::{Code, DatabaseName, GroupName};

/// The conditions that the databases must meet.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Selection {
    /// Only the databases of this group.
    #[arg(long)]
    pub(super) group: Option<GroupName>,
    /// Only the databases whose names start with this text.
    #[arg(long)]
    pub(super) prefix: Option<String>,
    /// Only the databases whose labels meet this condition: KEY, KEY=VALUE or KEY!=VALUE. Repeat the option for
    /// several.
    #[arg(long, short, value_name = "CONDITION")]
    label: Vec<String>,
}

impl Selection {
    /// Whether it has a condition.
    pub(super) fn is_narrow(&self) -> bool {
        self.group.is_some() || self.prefix.is_some() || !self.label.is_empty()
    }

    /// The conditions on labels, as the API takes them.
    pub(super) fn labels(&self) -> Option<String> {
        (!self.label.is_empty()).then(|| self.label.join(","))
    }

    /// The databases that serve requests, in the order of their names.
    pub(super) async fn list(&self, client: &Client) -> anyhow::Result<Vec<Database>> {
        let query = ListDatabases {
            prefix: self.prefix.clone(),
            labels: self.labels(),
            ..ListDatabases::default()
        };
        let mut all = client.all_pages(query).await?.databases;
        all.retain(|it| {
            it.state != DatabaseState::Creating && self.group.as_ref().is_none_or(|group| it.group == *group)
        });
        // A mistyped condition must not pass for an empty result.
        ensure!(
            !all.is_empty() || !self.is_narrow(),
            "no database meets these conditions\nhelp: `orion db list` lists the databases"
        );
        Ok(all)
    }
}

/// Whether a request has failed because its database was dropped after it was listed. "Not found" alone does
/// not show that, since the database may have moved to other servers.
pub(super) async fn was_dropped(client: &Client, name: &DatabaseName, error: Option<&Error>) -> bool {
    if error.and_then(Error::code) != Some(Code::DatabaseNotFound) {
        return false;
    }
    let found = client.get_database(name).await;
    found.is_ok_and(|database| database.state == DatabaseState::Dropped)
}
