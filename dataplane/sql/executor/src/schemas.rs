//! The schemas and translations that a node remembers.
//!
//! Neither needs to be current. Each translation is bound to its schema, and SQLite's connection refuses it
//! for any other.

use crate::Limits;
use crate::error::Error;
use crate::stream::{Options, Stream};
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_heap::Charge;
use orion_sql_compiler::{Argument, Object, Plan, Schema};
use orion_sql_types::{Fingerprint, Type};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

/// LIMIT: the memory of each of the two caches.
const CACHE_BYTES: u64 = 32 << 20;

/// A node of an older release ignores the guard, but lacks this function.
const PROBE: &str = "SELECT pg('+ int4 int4 int4', 0, 0)";

/// LIMIT: how often a statement is translated while the schema keeps changing, or a follower lags.
const ATTEMPTS_MAX: u32 = 12;

/// The schemas and translations of one dialect. `C` is the front end's description of a result.
pub struct Caches<C> {
    /// Completes a schema for the dialect. It also gets the name of the database.
    complete: fn(Schema, &str) -> Schema,
    /// The schema that was last read, by the name of the database.
    schemas: Cache<Arc<str>, Arc<Schema>, BySize>,
    translations: Cache<u64, Arc<Translation<C>>, BySize>,
    hasher: RandomState,
}

/// A plan, with all that it depends on.
pub struct Translation<C> {
    /// How to run the statement.
    pub plan: Plan,
    /// The columns of its result.
    pub columns: C,
    database: Arc<str>,
    fingerprint: Fingerprint,
    settings: String,
    declared: Vec<Option<Type>>,
    text: String,
    _charge: Charge,
}

#[derive(Clone)]
struct BySize;

impl Weighter<Arc<str>, Arc<Schema>> for BySize {
    fn weight(&self, _: &Arc<str>, schema: &Arc<Schema>) -> u64 {
        schema.size() as u64
    }
}

impl<C> Weighter<u64, Arc<Translation<C>>> for BySize {
    fn weight(&self, _: &u64, translation: &Arc<Translation<C>>) -> u64 {
        (weight(&translation.plan) + translation.text.len()) as u64
    }
}

/// The memory of a plan with its part of the catalog.
pub(crate) fn weight(plan: &Plan) -> usize {
    let catalog = plan.arguments.iter().map(|argument| match argument {
        Argument::Text(rows) => rows.len(),
        _ => 0,
    });
    2 * plan.size() + catalog.sum::<usize>()
}

impl<C> Caches<C> {
    /// Creates empty caches.
    pub fn new(complete: fn(Schema, &str) -> Schema) -> Arc<Caches<C>> {
        Arc::new(Caches {
            complete,
            schemas: Cache::with_weighter(256, CACHE_BYTES, BySize),
            translations: Cache::with_weighter(16 << 10, CACHE_BYTES, BySize),
            hasher: RandomState::new(),
        })
    }
}

/// The schema that one connection believes its database to have.
pub struct Belief<C> {
    caches: Arc<Caches<C>>,
    database: Arc<str>,
    schema: Option<Arc<Schema>>,
    limits: Limits,
}

impl<C> Belief<C> {
    /// Starts with the schema that the node has last read.
    pub fn new(caches: Arc<Caches<C>>, database: &str, limits: Limits) -> Belief<C> {
        Belief {
            schema: caches.schemas.get(database),
            database: database.into(),
            caches,
            limits,
        }
    }

    pub(crate) fn database(&self) -> &str {
        &self.database
    }

    /// A belief about an earlier state. It has no schema until the token has been allowed to read one.
    pub(crate) fn of_state(&self, name: &str) -> Belief<C> {
        Belief {
            schema: None,
            ..Belief::new(Arc::clone(&self.caches), name, self.limits.clone())
        }
    }

    /// The limits of its translations.
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// The schema, once one has been read.
    pub fn schema(&self) -> Option<&Schema> {
        self.schema.as_deref()
    }

    /// Returns the remembered translation, or that of `translate`. `settings` stands for all else that it
    /// depends on. Without a schema, this fails as if it were outdated.
    pub fn translate(
        &self,
        text: &str,
        settings: &str,
        declared: &[Option<Type>],
        translate: impl Fn(&Schema) -> orion_sql_types::Result<(C, Plan)>,
    ) -> Result<Arc<Translation<C>>, Error> {
        let schema = self.schema().ok_or_else(Error::outdated)?;
        let key = (&*self.database, schema.fingerprint(), settings, declared, text);
        let hash = self.caches.hasher.hash_one(key);
        let known = self.caches.translations.get(&hash);
        if let Some(known) = known.filter(|it| {
            (
                &*it.database,
                it.fingerprint,
                &*it.settings,
                &it.declared[..],
                &*it.text,
            ) == key
        }) {
            return Ok(known);
        }
        let translate = || translate(schema).map_err(|error| Error::from(error).by_schema());
        let ((columns, plan), charge) = self.limits.run(text.len(), translate)?;
        // A translation in the cache would keep its part of the database's heap.
        let is_small = charge.is_free();
        let translation = Arc::new(Translation {
            columns,
            plan,
            database: Arc::clone(&self.database),
            fingerprint: schema.fingerprint(),
            settings: settings.to_owned(),
            declared: declared.to_vec(),
            text: if is_small { text.to_owned() } else { String::new() },
            _charge: charge,
        });
        if is_small {
            self.caches.translations.insert(hash, Arc::clone(&translation));
        }
        Ok(translation)
    }

    /// Makes the schema the current one.
    pub async fn update(&mut self, stream: &mut Stream) -> Result<(), Error> {
        for attempt in 1..ATTEMPTS_MAX {
            match self.refresh(stream).await {
                Err(error) if error.is_outdated() => pause(attempt).await,
                refreshed => return refreshed.map(drop),
            }
        }
        Err(Error::outdated())
    }

    /// Handles the error of a statement's `attempt`, which counts from 1. Succeeds if another attempt should
    /// follow, because the statement has had no effect and the schema is another.
    pub async fn recover(&mut self, stream: &mut Stream, error: Error, attempt: u32) -> Result<(), Error> {
        if !error.depends_on_schema || attempt > ATTEMPTS_MAX {
            return Err(error);
        }
        match self.refresh(stream).await {
            Ok(true) => {}
            Ok(false) if !error.is_outdated() => return Err(error),
            Err(error) if !error.is_outdated() => return Err(error),
            // The node that answers reads is behind the leader.
            Ok(false) | Err(_) => pause(attempt).await,
        }
        Ok(())
    }

    /// Reads the schema again unless it is current. Returns whether it has changed.
    pub async fn refresh(&mut self, stream: &mut Stream) -> Result<bool, Error> {
        let before = self.schema().map(Schema::fingerprint);
        if let Some(fingerprint) = before
            && is_current(stream, fingerprint).await?
        {
            return Ok(false);
        }
        let mut objects = objects(stream, false).await?;
        if stream.is_pinned() {
            objects.extend(self::objects(stream, true).await?);
        }
        let fingerprint = Fingerprint::of(objects.iter().map(|object| object.sql.as_str()));
        let known = self
            .caches
            .schemas
            .get(&self.database)
            .filter(|schema| schema.fingerprint() == fingerprint);
        if known.is_some() {
            self.schema = known;
            return Ok(before != Some(fingerprint));
        }
        let names = objects
            .iter()
            .filter(|object| object.needs_columns())
            .map(|object| object.name.clone());
        let (_, described) = stream.describe("SELECT 1", names.collect()).await?;
        for object in &mut objects {
            let columns = described.get(&object.name).into_iter().flatten();
            object.columns = columns
                .map(|it| {
                    (
                        it.name.clone().unwrap_or_default(),
                        it.decltype.clone().unwrap_or_default(),
                    )
                })
                .collect();
        }
        // The descriptions may be of a later schema.
        if !is_current(stream, fingerprint).await? {
            return Err(Error::outdated());
        }
        let bytes = objects.iter().map(|object| object.sql.len()).sum();
        let (schema, _) = self.limits.run(bytes, || Ok::<_, Error>(Schema::new(&objects)))?;
        let schema = Arc::new((self.caches.complete)(schema, &self.database));
        if !stream.is_pinned() {
            self.caches
                .schemas
                .insert(Arc::clone(&self.database), Arc::clone(&schema));
        }
        self.schema = Some(schema);
        Ok(before != Some(fingerprint))
    }
}

async fn read(stream: &mut Stream, sql: String) -> Result<Vec<Vec<Value>>, Error> {
    let options = Options {
        stays_open: stream.is_open(),
        ..Options::default()
    };
    Ok(stream
        .execute(Vec::new(), Statement::new(sql), options)
        .await?
        .0
        .rows)
}

async fn is_current(stream: &mut Stream, fingerprint: Fingerprint) -> Result<bool, Error> {
    match read(stream, format!("{}{PROBE}", fingerprint.guard())).await {
        Err(error) if error.is_outdated() => Ok(false),
        Err(error) if error.state == crate::error::state::UNDEFINED_FUNCTION => Err(Error::unsupported(
            "this dialect needs format level 6; upgrade all members of the group",
        )),
        result => result.map(|_| true),
    }
}

async fn objects(stream: &mut Stream, is_temporary: bool) -> Result<Vec<Object>, Error> {
    let object = |row: Vec<Value>| match <[Value; 5]>::try_from(row).ok()? {
        [
            Value::Text(kind),
            Value::Text(name),
            Value::Text(table),
            Value::Text(sql),
            Value::Integer(rowid),
        ] => Some(Object {
            kind,
            name,
            table,
            sql,
            rowid,
            is_temporary,
            columns: Vec::new(),
        }),
        _ => None,
    };
    Ok(read(stream, Schema::query(is_temporary))
        .await?
        .into_iter()
        .filter_map(object)
        .collect())
}

async fn pause(attempt: u32) {
    let pauses = orion_core::backoff::Pauses::between(Duration::from_millis(1), Duration::from_millis(512));
    tokio::time::sleep(pauses.after(attempt)).await;
}
