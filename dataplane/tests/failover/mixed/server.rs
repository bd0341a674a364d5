//! A [`Server`] of a round: one or three nodes that run the same groups.

use super::deck::is_enabled;
use super::ledger;
use super::model::Database;
use super::protocols::Ports;
use super::tokens::Tokens;
use crate::actions::Api;
use crate::s3::FaultRates;
use crate::site::{Root, Site, eventually, until, value};
use orion_api::admin::{CreateGroup, Group};
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{DatabaseName, GroupName, Value};
use orion_simulator::control::Simulation;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub const ARCHIVE_INTERVAL_MS: u64 = 500;

/// The name for `ORION_WITHOUT` of the faults that a simulated store has all the time.
pub const FLAKY_STORE: &str = "flaky-store";

/// What the servers of a round have in common.
#[derive(Clone)]
pub struct Setup {
    /// More lines of configuration.
    pub features: String,
    pub members: usize,
    pub tokens: Option<Tokens>,
    pub retention: Retention,
}

/// How long the servers keep the past.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// How far back a restore reaches.
    pub history: Duration,
    /// How long a dropped database can be undropped.
    pub dropped: Duration,
}

impl Default for Retention {
    fn default() -> Retention {
        let week = Duration::from_hours(7 * 24);
        Retention {
            history: week,
            dropped: week,
        }
    }
}

/// The sizes are so small that a round has flushes, large commits, and databases that outgrow their packs.
fn storage_configuration(retention: Retention) -> String {
    format!(
        "materialize: {{flush_bytes: 65536, pack_bytes: 262144, dropped_retention_seconds: {}}}\n\
         archive: {{interval_ms: {ARCHIVE_INTERVAL_MS}, retention_hours: {}}}\n\
         limits: {{large_transaction_bytes: 65536}}\n",
        retention.dropped.as_secs(),
        retention.history.as_secs() / 3600
    )
}

impl Setup {
    /// One node that requires no token.
    pub fn plain(features: String) -> Setup {
        Setup {
            features,
            members: 1,
            tokens: None,
            retention: Retention::default(),
        }
    }
}

pub struct Server {
    pub site: Site,
    /// Its admin requests stay with this server.
    pub client: Client,
    /// Those of its first node.
    pub ports: Ports,
    pub tokens: Option<Tokens>,
    /// The home group comes first.
    pub groups: Vec<GroupName>,
    /// Cancelled before the server is lost for good.
    pub lost: CancellationToken,
    /// How often it has recovered from a fault.
    pub recoveries: usize,
    /// Whether one of its groups has ended.
    pub has_ended_group: bool,
}

impl Server {
    pub async fn start(root: &Root, groups: Vec<GroupName>, setup: &Setup) -> Server {
        let (ports, tokens) = (Ports::free(), setup.tokens.clone());
        let auth = String::from_iter(tokens.as_ref().map(Tokens::configuration));
        let storage = storage_configuration(setup.retention);
        let mut settings = vec![format!("{storage}{}{auth}", setup.features); setup.members];
        settings[0] += &ports.configuration();
        let admin = tokens.as_ref().map(Tokens::admin);
        let site = root.site_of(groups[0].as_str(), &settings, admin).await;
        let server = Server {
            client: site.admin().local(),
            site,
            ports,
            tokens,
            groups,
            lost: CancellationToken::new(),
            recoveries: 0,
            has_ended_group: false,
        };
        server.calm_store();
        for group in &server.groups[1..] {
            server.create_group(group).await;
        }
        server
    }

    pub async fn create_group(&self, group: &GroupName) {
        let request = CreateGroup {
            name: group.clone(),
            mode: Default::default(),
            members: Default::default(),
            standby_targets: Vec::new(),
        };
        self.client
            .create_group(&request)
            .await
            .expect("a group is created");
        self.await_group(group).await;
    }

    /// Changes the configuration files. The nodes read them at their next start.
    pub fn change_retention(&self, old: Retention, new: Retention) {
        for node in &self.site.nodes {
            node.configure(&storage_configuration(old), &storage_configuration(new));
        }
    }

    /// Gives the store its usual faults. Slow requests widen the gaps between the steps of an operation.
    pub fn calm_store(&self) {
        let rate = if Simulation::current().is_some() && is_enabled(FLAKY_STORE) {
            5
        } else {
            0
        };
        self.site.store.make(FaultRates {
            slow: 30,
            throttled: rate,
            failed: rate,
            lost_request: rate,
            lost_reply: rate,
            ..FaultRates::default()
        });
    }

    /// Starts the nodes that do not run, and waits until each group has a leader that reaches all members.
    pub async fn recover(&mut self) {
        self.recoveries += 1;
        self.site.start().await;
        for group in &self.groups {
            self.await_group(group).await;
        }
    }

    async fn await_group(&self, group: &GroupName) {
        let is_whole = |group: &Group| {
            let reached = group
                .members
                .iter()
                .filter(|member| member.votes && member.reachable != Some(false));
            group.leader.is_some() && !group.changes_voters && reached.count() == self.site.nodes.len()
        };
        for node in &self.site.nodes {
            let admin = self.tokens.as_ref().map(Tokens::admin);
            let client = Client::new(&node.url, admin.as_deref())
                .expect("a client")
                .local();
            until(
                "the group is whole",
                async || client.get_group(group).await,
                is_whole,
            )
            .await;
        }
    }

    pub fn api(&self) -> Api {
        Api::at(
            self.site.url(),
            self.tokens.as_ref().map(Tokens::admin).as_deref(),
        )
    }

    /// The API for a user with a call-only token, if the server requires tokens.
    pub fn api_of_user(&self, database: &Database, user: &str) -> Option<Api> {
        let token = self.tokens.as_ref()?.calling(database.id, user);
        Some(Api::at(self.site.url(), Some(&token)))
    }

    /// The options that a command for another server needs to act on this one.
    pub fn target_options(&self) -> String {
        String::from_iter(
            self.tokens
                .iter()
                .map(|tokens| format!(" --target-token {}", tokens.admin())),
        )
    }

    /// The token of a database's own clients.
    pub fn token_of(&self, database: &Database) -> Option<String> {
        self.tokens.as_ref().map(|tokens| tokens.of(database.id))
    }

    /// A client of a database at each node.
    pub fn clients_of(&self, database: &Database) -> Vec<Client> {
        let token = self.token_of(database);
        let clients = self
            .site
            .nodes
            .iter()
            .map(|node| Client::new(&node.url, token.as_deref()));
        Vec::from_iter(clients.map(|client| client.expect("a client").with_database(database.name.as_str())))
    }

    pub async fn value(&self, database: &DatabaseName, sql: &str) -> Value {
        let client = self.client.with_database(database.as_str());
        value(&client, sql, &SqlOptions::default()).await.expect(sql)
    }

    pub async fn rows(&self, database: &DatabaseName) -> Vec<i64> {
        self.rows_of(database.as_str()).await
    }

    /// The same for a database whose level may be out of reach for a moment, so that a strong read fails.
    pub async fn durable_rows(&self, database: &DatabaseName) -> Vec<i64> {
        eventually("the database is read", async || {
            self.try_rows(database.as_str()).await
        })
        .await
    }

    /// The same for a name that may select a view of the past.
    pub async fn rows_of(&self, database: &str) -> Vec<i64> {
        let rows = self.try_rows(database).await;
        rows.unwrap_or_else(|error| panic!("{database} cannot be read: {error}"))
    }

    pub async fn try_rows(&self, database: &str) -> Result<Vec<i64>, Error> {
        let (client, options) = (self.client.with_database(database), SqlOptions::default());
        let result = client.execute(Statement::new(ledger::ROWS), &options).await?;
        if value(&client, ledger::IS_INDEXED, &options).await? == Value::Integer(1) {
            let misindexed = value(&client, ledger::MISINDEXED, &options).await?;
            assert_eq!(misindexed, Value::Integer(0), "the indexes of {database}");
        }
        let integer = |value| match value {
            Value::Integer(row) => row,
            other => panic!("{other:?} is no row number"),
        };
        Ok(result.rows.into_iter().flatten().map(integer).collect())
    }
}
