//! The calls for databases, their configuration and their usage.

use crate::{Call, DEFAULT_GROUP, Reply, invalid};
use orion_api::admin::{
    Block, BlockScope, ChangeDatabase, CreateDatabase, Database, DatabaseState, GetUsage, JobPhase,
    ListDatabases, OperationId, RestoreSource, StartRestore,
};
use orion_api::{Code, DatabaseName, Moment};
use orion_web::HttpError;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The name of a database's only instance.
pub(crate) const INSTANCE: &str = "primary";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    group: Option<String>,
    /// Orion has no schema databases, so these two select nothing.
    schema: Option<String>,
    r#type: Option<String>,
    parent: Option<String>,
}

#[derive(Deserialize)]
struct Create {
    name: DatabaseName,
    group: Option<String>,
    seed: Option<Seed>,
    size_limit: Option<String>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
struct Seed {
    r#type: String,
    name: Option<DatabaseName>,
    timestamp: Option<String>,
}

#[derive(Deserialize)]
struct Configure {
    size_limit: Option<String>,
    block_reads: Option<bool>,
    block_writes: Option<bool>,
    delete_protection: Option<bool>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Period {
    from: Option<String>,
    to: Option<String>,
}

impl Call {
    pub(crate) async fn live(&self, name: &DatabaseName) -> Result<Database, HttpError> {
        match self.client.get_database(name).await? {
            found if found.state == DatabaseState::Dropped => Err(HttpError::new(
                Code::DatabaseNotFound,
                format!("database \"{name}\" was dropped"),
            )),
            found => Ok(found),
        }
    }

    pub(crate) fn describe(&self, database: &Database) -> Value {
        let (block_reads, block_writes) = blocks(database);
        json!({
            "Name": database.name,
            "DbId": database.id,
            "Hostname": self.host,
            "group": database.group,
            "block_reads": block_reads,
            "block_writes": block_writes,
            "delete_protection": database.controls.delete_protection,
            "parent": database.parent,
            "regions": [],
            "type": "logical",
            "database_type": "libsql",
            "version": env!("CARGO_PKG_VERSION"),
            "allow_attach": false,
            "archived": false,
            "is_schema": false,
            "sleeping": false,
        })
    }

    pub(crate) async fn list(&self) -> Reply {
        let asked: List = self.query()?;
        let all = self.client.all_pages(ListDatabases::default()).await?.databases;
        let group = asked.group.filter(|group| group != DEFAULT_GROUP);
        let selected = all.iter().filter(|database| {
            let is_parent = |id: &String| {
                database
                    .parent
                    .as_ref()
                    .is_some_and(|it| it.id.to_string() == *id)
            };
            group
                .as_ref()
                .is_none_or(|group| database.group.as_str() == group)
                && asked.parent.as_ref().is_none_or(is_parent)
                && asked.schema.is_none()
                && asked.r#type.is_none()
        });
        Ok(json!({"databases": Vec::from_iter(selected.map(|database| self.describe(database)))}))
    }

    pub(crate) async fn create(&self) -> Reply {
        let mut asked: Create = self.body()?;
        // There is one release of the server.
        asked.others.remove("image");
        refuse_options(&asked.others)?;
        let group = asked.group.filter(|group| group != DEFAULT_GROUP);
        let mut request = CreateDatabase {
            group: group.map(|group| group.parse()).transpose().map_err(invalid)?,
            // With a new key, a name that exists is an error, as in Turso.
            idempotency_key: Some(OperationId::new_v4().to_string()),
            ..CreateDatabase::named(asked.name.clone())
        };
        request.limits.size_bytes = asked.size_limit.as_deref().map(size_limit).transpose()?.flatten();
        let time_ms = match asked.seed {
            None => None,
            Some(Seed {
                r#type,
                name: Some(name),
                timestamp,
            }) if r#type == "database" => {
                request.template = Some(name);
                timestamp.as_deref().map(unix_ms).transpose()?
            }
            Some(_) => {
                return Err(invalid(
                    "a seed must be of the type \"database\" and have a name; the server downloads nothing, so load a file with `orion db import`",
                ));
            }
        };
        let created = match request.template.take_if(|_| time_ms.is_some()) {
            Some(source) => self.restore(request, source, time_ms).await?,
            None => self.client.create_database(&request).await?,
        };
        Ok(json!({"database": self.describe(&created)}))
    }

    async fn restore(
        &self,
        mut database: CreateDatabase,
        source: DatabaseName,
        time_ms: Option<u64>,
    ) -> Result<Database, HttpError> {
        // As a template does, the source passes these on.
        let controls = self.client.get_database(&source).await?.controls;
        (database.labels, database.quotas) = (controls.labels, controls.quotas);
        let source = RestoreSource::Name(source);
        let request = StartRestore {
            database,
            source,
            time_ms,
            version: None,
            copy: false,
            ttl_ms: None,
            schema_only: false,
            durability: None,
        };
        loop {
            // Each call waits briefly for the end of the job.
            let job = self.client.restore(&request).await?;
            if let Some(error) = job.error {
                return Err(HttpError::new(
                    Code::from_name(&error.code).unwrap_or(Code::Internal),
                    error.message,
                ));
            }
            if job.phase == JobPhase::Completed {
                return self.live(&request.database.name).await;
            }
        }
    }

    pub(crate) async fn delete(&self, name: &DatabaseName) -> Reply {
        self.client
            .drop_database_by_id(name, self.live(name).await?.id)
            .await?;
        Ok(json!({"database": name}))
    }

    pub(crate) async fn configure(&self, name: &DatabaseName) -> Reply {
        let asked: Configure = self.body()?;
        refuse_options(&asked.others)?;
        let before = self.live(name).await?;
        let (reads, writes) = blocks(&before);
        // A block of reads includes writes. Those stay blocked after it if they were blocked by themselves.
        let kept = before.controls.block.as_ref().is_some_and(|it| it.keeps_writes);
        let reads_now = asked.block_reads.unwrap_or(reads);
        let writes_now = asked.block_writes.unwrap_or(kept || (writes && !reads));
        let keeps_writes = reads_now && writes_now;
        let scope = match (reads_now, writes_now) {
            (true, _) => Some(BlockScope::All),
            (false, true) => Some(BlockScope::Writes),
            (false, false) => None,
        };
        let reason = before.controls.block.map(|it| it.reason).unwrap_or_default();
        let mut change = ChangeDatabase {
            block: asked.block_reads.or(asked.block_writes).map(|_| {
                scope.map(|scope| Block {
                    scope,
                    reason,
                    keeps_writes,
                })
            }),
            delete_protection: asked.delete_protection,
            ..ChangeDatabase::default()
        };
        change.limits.size_bytes = asked.size_limit.as_deref().map(size_limit).transpose()?;
        Ok(configuration(
            &self
                .client
                .change_database_by_id(name, before.id, &change)
                .await?,
        ))
    }

    pub(crate) async fn usage(&self, name: &DatabaseName) -> Reply {
        let Period { from, to } = self.query()?;
        let query = GetUsage {
            from_ms: from.as_deref().map(unix_ms).transpose()?,
            to_ms: to.as_deref().map(unix_ms).transpose()?,
            id: None,
        };
        let usage = self.client.usage(name, query).await?;
        let (id, total) = (usage.database_id, usage.total);
        let total = json!({
            "rows_read": total.rows_read,
            "rows_written": total.rows_written,
            "storage_bytes": total.stored_bytes,
        });
        // Turso's reference calls the sum `total`, and its clients call it `usage`.
        Ok(
            json!({"database": {"uuid": id, "instances": [{"uuid": id, "usage": total}], "total": total, "usage": total}}),
        )
    }

    pub(crate) async fn instance(&self, name: &DatabaseName) -> Reply {
        let database = self.live(name).await?;
        Ok(
            json!({"uuid": database.id, "name": INSTANCE, "type": "primary", "region": "", "hostname": self.host}),
        )
    }
}

pub(crate) fn configuration(database: &Database) -> Value {
    let (block_reads, block_writes) = blocks(database);
    json!({
        "size_limit": database.limits.size_bytes.unwrap_or(0).to_string(),
        "allow_attach": false,
        "block_reads": block_reads,
        "block_writes": block_writes,
        "delete_protection": database.controls.delete_protection,
    })
}

/// Whether reads are blocked, and whether writes are.
fn blocks(database: &Database) -> (bool, bool) {
    let scope = database.controls.block.as_ref().map(|block| block.scope);
    (scope == Some(BlockScope::All), scope.is_some())
}

fn refuse_options(options: &Map<String, Value>) -> Result<(), HttpError> {
    match options
        .iter()
        .find(|(_, value)| !matches!(value, Value::Null | Value::Bool(false)))
    {
        Some((key, _)) => Err(invalid(format!(
            "the option {key} is not supported; nothing was done"
        ))),
        None => Ok(()),
    }
}

/// Zero stands for the server's default.
fn size_limit(text: &str) -> Result<Option<u64>, HttpError> {
    let bytes = parse_size::parse_size(text).map_err(|why| invalid(format!("size_limit: {why}")))?;
    Ok(Some(bytes).filter(|bytes| *bytes > 0))
}

fn unix_ms(text: &str) -> Result<u64, HttpError> {
    let time_ms = text.parse().ok().and_then(Moment::time_ms);
    time_ms.ok_or_else(|| {
        invalid(format!(
            "{text:?} is not a time with its zone, such as 2027-01-31T09:30:00Z"
        ))
    })
}
