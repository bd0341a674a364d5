//! `/_api/document` and `/_api/edges`.

use super::unknown;
use crate::call::{Call, Reply};
use crate::error::{self, BAD_DOCUMENT, BAD_HANDLE, CONFLICT, WRONG_COLLECTION_TYPE, fail};
use crate::json;
use crate::store::{Collection, WriteOptions, Written, split_id};
use crate::value::{entries, get, text, with};
use orion_graph::value::map;
use orion_graph::{Context, Kind, Result, Value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::collections::BTreeMap;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// What a request does with one document.
pub(super) struct Operation<'a> {
    pub call: &'a Call,
    pub collection: &'a Collection,
    pub options: WriteOptions,
}

pub(super) fn identity(document: &Value) -> Value {
    map(["_id", "_key", "_rev"].map(|name| (name, get(document, name))))
}

pub(super) fn tagged(reply: Reply, document: &Value) -> Reply {
    reply.header("etag", format!("\"{}\"", text(&get(document, "_rev"))))
}

impl<'a> Operation<'a> {
    pub fn new(call: &'a Call, collection: &'a Collection) -> Result<Operation<'a>> {
        Ok(Operation {
            call,
            collection,
            options: WriteOptions::read(|name| call.option(name).map(str::to_owned))?,
        })
    }

    fn is_read(&self) -> bool {
        matches!(&*self.call.method, "GET" | "HEAD") || self.call.flag("onlyget")
    }

    /// ArangoDB says 202 for a write that is not on its disk yet. Clients expect that, although Orion's
    /// always is.
    pub fn status(&self) -> u16 {
        match &*self.call.method {
            _ if self.is_read() => 200,
            _ if !self.collection.waits_for_sync && !self.call.flag("waitForSync") => 202,
            "DELETE" => 200,
            _ => 201,
        }
    }

    /// The stored document with a key, or the reply if a precondition says that there is nothing to do.
    pub fn target(
        &self,
        context: &mut Context<'_>,
        key: &str,
        body: &Value,
    ) -> Result<std::result::Result<Value, Reply>> {
        let old = self.collection.existing(context, &key.into(), &self.options)?;
        let (own, given) = (text(&get(&old, "_rev")), get(body, "_rev"));
        let header = |name| self.call.option(name).map(|tag| tag.trim_matches('"'));
        let expected = header("if-match").or(given.as_str().filter(|_| self.options.checks_revisions));
        if expected.is_some_and(|expected| expected != &*own) {
            let error = with(
                &identity(&old),
                [
                    ("errorNum", i64::from(CONFLICT).into()),
                    ("errorMessage", "conflict, _rev values do not match".into()),
                ],
            );
            return Ok(Err(tagged(Reply::envelope(412, error), &old)));
        }
        let is_unchanged = self.is_read() && header("if-none-match") == Some(&*own);
        Ok(if is_unchanged {
            Err(tagged(
                Reply {
                    status: 304,
                    ..Reply::default()
                },
                &old,
            ))
        } else {
            Ok(old)
        })
    }

    /// Does what the method says. `old` is null for an insert.
    pub fn apply(&self, context: &mut Context<'_>, old: Value, body: &Value) -> Result<Written> {
        match &*self.call.method {
            _ if self.is_read() => Ok(Written {
                new: old,
                old: Value::Null,
            }),
            "POST" => self.collection.insert(context, body, &self.options),
            "DELETE" => self.collection.remove(context, old),
            method => self
                .collection
                .change(context, old, body, method == "PATCH", &self.options),
        }
    }

    /// The identity of the document, and apart from that the versions that the client has asked for.
    pub fn outcome(&self, Written { old, new }: &Written) -> (Value, Vec<(&'static str, Value)>) {
        if self.is_read() {
            return (new.clone(), Vec::new());
        }
        let own = with(
            &identity(if new.is_null() { old } else { new }),
            (!old.is_null() && !new.is_null()).then(|| ("_oldRev", get(old, "_rev"))),
        );
        let is_ignored = self.call.method == "POST" && new.is_null();
        let asked = [("returnOld", "old", old), ("returnNew", "new", new)]
            .into_iter()
            .filter(|(flag, _, document)| self.call.flag(flag) && !document.is_null() && !is_ignored);
        (
            own,
            asked
                .map(|(_, name, document)| (name, document.clone()))
                .collect(),
        )
    }

    fn one(&self, context: &mut Context<'_>, old: Value, body: &Value) -> Result<Reply> {
        let (own, versions) = self.outcome(&self.apply(context, old, body)?);
        let shown = if self.call.flag("silent") && !self.is_read() {
            map([])
        } else {
            with(&own, versions)
        };
        let (database, key) = (
            utf8_percent_encode(&self.call.database, ESCAPED),
            text(&get(&own, "_key")),
        );
        let reply = tagged(Reply::new(self.status(), &shown), &own);
        Ok(if self.is_read() {
            reply
        } else {
            reply.header(
                "location",
                format!(
                    "/_db/{database}/_api/document/{}/{}",
                    self.collection.name,
                    utf8_percent_encode(&key, ESCAPED)
                ),
            )
        })
    }

    fn each(&self, context: &mut Context<'_>, item: &Value) -> Result<Value> {
        let key = item
            .as_str()
            .and_then(split_id)
            .map_or_else(|| item.clone(), |(_, key)| key.into());
        let old = match &*self.call.method {
            "POST" => Value::Null,
            "PUT" | "PATCH" if !self.is_read() && !matches!(item, Value::Map(_)) => {
                return fail(BAD_DOCUMENT, "invalid document type");
            }
            _ if key.as_str().is_none() && get(&key, "_key").as_str().is_none() => {
                return fail(BAD_HANDLE, "illegal document identifier");
            }
            _ => self.collection.existing(context, &key, &self.options)?,
        };
        let (own, versions) = self.outcome(&self.apply(context, old, item)?);
        Ok(with(&own, versions))
    }

    /// A document that fails has its error in its place, and does not stop the others.
    fn many(&self, context: &mut Context<'_>, items: &[Value]) -> Result<Reply> {
        let (mut results, mut errors) = (Vec::new(), BTreeMap::<String, i64>::new());
        for item in items {
            let result = match self.each(context, item) {
                Ok(_) if self.call.flag("silent") && !self.is_read() => continue,
                Err(cause) if matches!(cause.kind, Kind::Numbered(_)) => {
                    *errors.entry(error::number(&cause).to_string()).or_default() += 1;
                    map([
                        ("error", true.into()),
                        ("errorNum", i64::from(error::number(&cause)).into()),
                        ("errorMessage", cause.message.into()),
                    ])
                }
                result => result?,
            };
            context.reserve(2 * json::size(&result))?;
            results.push(result);
        }
        let body = if results.is_empty() && self.call.flag("silent") {
            map([])
        } else {
            results.into()
        };
        let reply = Reply::new(
            if errors.is_empty() || self.is_read() {
                self.status()
            } else {
                202
            },
            &body,
        );
        Ok(if errors.is_empty() {
            reply
        } else {
            reply.header(
                "x-arango-error-codes",
                serde_json::to_string(&errors).unwrap_or_default(),
            )
        })
    }
}

pub(super) fn answer(call: &Call, path: &[&str], context: &mut Context<'_>) -> Result<Reply> {
    let collection = Collection::named(
        context,
        path.first()
            .copied()
            .or(call.option("collection"))
            .unwrap_or_default(),
    )?;
    let operation = Operation::new(call, &collection)?;
    let has_body = matches!(&*call.method, "POST" | "PUT" | "PATCH") || path.len() < 2;
    let body = if has_body {
        call.json(context)?
    } else {
        Value::Null
    };
    match (&*call.method, path, &body) {
        ("POST" | "PUT" | "PATCH" | "DELETE", [] | [_], Value::List(items)) => operation.many(context, items),
        ("POST", [] | [_], _) => operation.one(context, Value::Null, &body),
        ("PUT" | "PATCH" | "DELETE", [_], _) => {
            fail(BAD_DOCUMENT, "invalid document type: expected an array")
        }
        ("GET" | "HEAD" | "PUT" | "PATCH" | "DELETE", [_, key], _) => operation
            .target(context, key, &body)?
            .map_or_else(Ok, |old| operation.one(context, old, &body)),
        _ => unknown(call),
    }
}

pub(super) fn edges(call: &Call, name: &str, context: &mut Context<'_>) -> Result<Reply> {
    let (collection, vertex) = (
        Collection::named(context, name)?,
        call.option("vertex").unwrap_or_default(),
    );
    if !collection.has_edges || split_id(vertex).is_none() {
        return fail(
            if collection.has_edges {
                BAD_HANDLE
            } else {
                WRONG_COLLECTION_TYPE
            },
            "this needs an edge collection and the _id of a vertex",
        );
    }
    let mut all = BTreeMap::new();
    for (_, end) in [("in", "_from"), ("out", "_to")]
        .into_iter()
        .filter(|(excluded, _)| {
            !call
                .option("direction")
                .is_some_and(|own| own.starts_with(excluded))
        })
    {
        all.extend(
            collection
                .edges(context, end, vertex)?
                .into_iter()
                .map(|edge| (text(&get(&edge, "_key")), entries(&edge))),
        );
    }
    let stats = map([
        ("filtered", 0.into()),
        ("scannedIndex", (all.len() as i64).into()),
    ]);
    Ok(Reply::envelope(
        200,
        map([("edges", all.into_values().collect()), ("stats", stats)]),
    ))
}
