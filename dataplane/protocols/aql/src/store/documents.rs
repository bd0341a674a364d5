//! Reads and writes the documents of a collection. Each write is one statement, so a failed one changes
//! nothing.

use super::{Collection, Filter, tick};
use crate::error::{
    BAD_DOCUMENT, BAD_EDGE, BAD_KEY, CONFLICT, MISSING_KEY, NO_DOCUMENT, NOT_UNIQUE, UNEXPECTED_KEY, fail,
};
use crate::json;
use crate::value::{entries, get, merge};
use orion_api::Value as Cell;
use orion_graph::store::{integer, text};
use orion_graph::value::Properties;
use orion_graph::{Context, Flow, Kind, Result, Value};

/// LIMIT: the rows and about the bytes that one statement reads.
const PAGE_ROWS_MAX: usize = 512;
const PAGE_BYTES: usize = 1 << 20;

/// What an insert does if its key exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Overwrite {
    #[default]
    Conflict,
    Ignore,
    Replace,
    Update,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct WriteOptions {
    pub overwrite: Overwrite,
    pub removes_nulls: bool,
    pub replaces_objects: bool,
    /// Whether a `_rev` in the given document must be the stored one.
    pub checks_revisions: bool,
}

impl WriteOptions {
    /// `option` gives the text of an option of a request or a query.
    pub fn read(option: impl Fn(&str) -> Option<String>) -> Result<WriteOptions> {
        let is = |name: &str, truth: bool| {
            option(name)
                .is_some_and(|text| ["true", "1", "yes", "on"].contains(&&*text.to_lowercase()) == truth)
        };
        if option("versionAttribute").is_some() {
            return crate::error::unsupported("versionAttribute");
        }
        let overwrite = match option("overwriteMode").as_deref() {
            Some("ignore") => Overwrite::Ignore,
            Some("update") => Overwrite::Update,
            Some("replace") => Overwrite::Replace,
            None if is("overwrite", true) => Overwrite::Replace,
            _ => Overwrite::Conflict,
        };
        Ok(WriteOptions {
            overwrite,
            removes_nulls: is("keepNull", false),
            replaces_objects: is("mergeObjects", false),
            checks_revisions: is("ignoreRevs", false),
        })
    }
}

/// A document before and after a write. Each is null if it does not exist.
pub(crate) struct Written {
    pub old: Value,
    pub new: Value,
}

fn is_key(key: &str) -> bool {
    (1..=254).contains(&key.len())
        && key
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-:.@()+,=;$!*'%".contains(&byte))
}

/// The collection and the key of a valid `_id`.
pub(crate) fn split_id(id: &str) -> Option<(&str, &str)> {
    id.split_once('/')
        .filter(|(collection, key)| !collection.is_empty() && is_key(key))
}

impl Collection {
    fn columns(&self) -> &'static [&'static str] {
        if self.has_edges {
            &["_key", "_rev", "_from", "_to"]
        } else {
            &["_key", "_rev"]
        }
    }

    fn select(&self, context: &mut Context<'_>, condition: &str, args: &[Cell]) -> Result<Vec<(i64, Value)>> {
        let sql = format!(
            "SELECT id, body, {} FROM {} WHERE {condition}",
            self.columns().join(", "),
            self.table()
        );
        let rows = context.select(&sql, args, <[Cell]>::to_vec)?;
        let read = |row: Vec<Cell>| match json::read(text(&row[1]).as_bytes(), context) {
            Ok(body @ Value::Map(_)) => {
                let mut document = entries(&body);
                document.extend(
                    self.columns()
                        .iter()
                        .zip(&row[2..])
                        .map(|(name, cell)| ((*name).into(), text(cell).into())),
                );
                document.insert("_id".into(), format!("{}/{}", self.name, text(&row[2])).into());
                Ok((integer(&row[0]), document.into()))
            }
            Err(error) if !matches!(error.kind, Kind::Numbered(_)) => Err(error),
            _ => Kind::Malformed.fail(format!(
                "the body of the row {} of {} is no JSON object",
                integer(&row[0]),
                self.table()
            )),
        };
        rows.into_iter().map(read).collect()
    }

    /// The document with a key, or null.
    pub fn get(&self, context: &mut Context<'_>, key: &str) -> Result<Value> {
        Ok(self
            .select(context, "_key = ?", &[Cell::Text(key.to_owned())])?
            .pop()
            .map(|(_, document)| document)
            .into())
    }

    /// Shows at least the documents that pass the filters, in the order in which they were inserted.
    pub fn scan(
        &self,
        context: &mut Context<'_>,
        filters: &[Filter],
        mut each: impl FnMut(&mut Context<'_>, Value) -> Result<Flow>,
    ) -> Result<Flow> {
        let (mut last, mut count) = (i64::MIN, 8);
        let mut ids = self.candidates(context, filters)?.map(Vec::into_iter);
        loop {
            let page = match &mut ids {
                Some(ids) => {
                    let some = Vec::from_iter(ids.take(count));
                    let list = Cell::Text(serde_json::to_string(&some).unwrap_or_default());
                    if some.is_empty() {
                        Vec::new()
                    } else {
                        self.select(
                            context,
                            "id IN (SELECT value FROM json_each(?)) ORDER BY id",
                            &[list],
                        )?
                    }
                }
                None => self.select(
                    context,
                    "id > ? ORDER BY id LIMIT ? + 0",
                    &[Cell::Integer(last), Cell::Integer(count as i64)],
                )?,
            };
            let (is_last, largest) = (
                page.len() < count,
                page.iter().map(|(_, document)| 64 * document.weight()).max(),
            );
            for (id, document) in page {
                last = id;
                if each(context, document)? == Flow::Stop {
                    return Ok(Flow::Stop);
                }
            }
            if is_last {
                return Ok(Flow::Continue);
            }
            count = (count * 4)
                .min(PAGE_ROWS_MAX)
                .min(1 + PAGE_BYTES / largest.unwrap_or(1));
        }
    }

    /// The edges whose `_from` or `_to`, as `end` says, is this vertex.
    pub fn edges(&self, context: &mut Context<'_>, end: &str, vertex: &str) -> Result<Vec<Value>> {
        let mut all = Vec::new();
        self.scan(context, &[Filter::equal(end, vertex.into())], |_, edge| {
            all.push(edge);
            Ok(Flow::Continue)
        })?;
        Ok(all)
    }

    /// Writes a document that has its key. `old` is the stored one, or null.
    fn store(&self, context: &mut Context<'_>, mut document: Properties, old: Value) -> Result<Written> {
        let revision = || data_encoding::BASE64URL_NOPAD.encode(&tick(context).to_be_bytes()[1..]);
        let revision = std::iter::repeat_with(revision)
            .map(|text| format!("_{text}"))
            .find(|text| get(&old, "_rev").as_str() != Some(text));
        document.insert("_rev".into(), revision.into());
        let own = Vec::from_iter(self.columns().iter().map(|name| {
            document
                .get(*name)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        }));
        if own[2..].iter().any(|end| split_id(end).is_none()) {
            return fail(BAD_EDGE, "edge attribute missing or invalid");
        }
        document.insert("_id".into(), format!("{}/{}", self.name, own[0]).into());
        let body = Properties::from_iter(
            document
                .iter()
                .filter(|(key, _)| &***key != "_id" && !self.columns().contains(&&***key))
                .map(|(key, value)| (key.clone(), value.clone())),
        );
        let body = context
            .admit(body.into())
            .and_then(|body| json::write_within(&body, context))?;
        let (columns, places) = (self.columns().join(", "), ", ?".repeat(own.len() - 1));
        let sql = match old {
            Value::Null => format!(
                "INSERT INTO {} ({columns}, body) VALUES (?{places}, ?)",
                self.table()
            ),
            _ => format!(
                "UPDATE {} SET ({}, body) = (?2{}) WHERE _key = ?1",
                self.table(),
                self.columns()[1..].join(", "),
                places
            ),
        };
        match context.execute(
            &sql,
            &Vec::from_iter(own.into_iter().chain([body]).map(Cell::Text)),
        ) {
            Err(error) if error.kind == Kind::Constraint => fail(
                NOT_UNIQUE,
                format!("unique constraint violated - in {}: {}", self.name, error.message),
            ),
            written => written.map(|()| Written {
                old,
                new: document.into(),
            }),
        }
    }

    pub fn insert(
        &self,
        context: &mut Context<'_>,
        document: &Value,
        options: &WriteOptions,
    ) -> Result<Written> {
        let mut own = object(document)?.clone();
        let key = match own.get("_key") {
            None if self.has_uuid_keys => uuid::Uuid::new_v4().to_string(),
            None => tick(context).to_string(),
            Some(_) if self.refuses_user_keys => return fail(UNEXPECTED_KEY, "unexpected document key"),
            Some(key) => key
                .as_str()
                .filter(|key| is_key(key))
                .map_or_else(|| fail(BAD_KEY, "illegal document key"), |key| Ok(key.to_owned()))?,
        };
        let old = if options.overwrite == Overwrite::Conflict {
            Value::Null
        } else {
            self.get(context, &key)?
        };
        own.insert("_key".into(), key.into());
        match (options.overwrite, &old) {
            (_, Value::Null) => self.store(context, own, old),
            (Overwrite::Ignore, _) => Ok(Written {
                old,
                new: Value::Null,
            }),
            (mode, _) => self.change(context, old, document, mode == Overwrite::Update, options),
        }
    }

    /// The stored document that a key or a document stands for.
    pub fn existing(
        &self,
        context: &mut Context<'_>,
        selector: &Value,
        options: &WriteOptions,
    ) -> Result<Value> {
        let key = if selector.as_str().is_some() {
            selector.clone()
        } else {
            object(selector)?.get("_key").cloned().into()
        };
        let Some(key) = key.as_str() else {
            return fail(MISSING_KEY, "missing document key");
        };
        let (old, expected) = (self.get(context, key)?, get(selector, "_rev"));
        match old {
            Value::Null => fail(NO_DOCUMENT, "document not found"),
            _ if options.checks_revisions
                && expected
                    .as_str()
                    .is_some_and(|text| get(&old, "_rev").as_str() != Some(text)) =>
            {
                fail(CONFLICT, "conflict, _rev values do not match")
            }
            _ => Ok(old),
        }
    }

    /// Patches or replaces the stored document `old`.
    pub fn change(
        &self,
        context: &mut Context<'_>,
        old: Value,
        new: &Value,
        is_patch: bool,
        options: &WriteOptions,
    ) -> Result<Written> {
        let new = object(new)?;
        let mut document = if is_patch {
            merge(
                entries(&old),
                new,
                !options.replaces_objects,
                !options.removes_nulls,
            )
        } else {
            new.clone()
        };
        document.insert("_key".into(), get(&old, "_key"));
        self.store(context, document, old)
    }

    pub fn remove(&self, context: &mut Context<'_>, old: Value) -> Result<Written> {
        let key = Cell::Text(get(&old, "_key").as_str().unwrap_or_default().to_owned());
        context
            .execute(&format!("DELETE FROM {} WHERE _key = ?", self.table()), &[key])
            .map(|()| Written {
                old,
                new: Value::Null,
            })
    }
}

fn object(value: &Value) -> Result<&Properties> {
    if let Value::Map(map) = value {
        Ok(map)
    } else {
        fail(BAD_DOCUMENT, "invalid document type")
    }
}
