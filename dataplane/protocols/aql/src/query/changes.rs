//! `INSERT`, `UPDATE`, `REPLACE`, `REMOVE` and `UPSERT`.

use super::compile::Compiler;
use super::syntax::Change;
use crate::error::{BAD_DOCUMENT, fail};
use crate::store::{Collection, Filter, WriteOptions, Written};
use crate::value::{entries, equals, get, text, truth};
use orion_graph::{Context, Expr, Flow, Kind, Op, Result, Row, Slot, Value};
use std::rc::Rc;

struct Writer {
    collection: Collection,
    options: WriteOptions,
    verb: &'static str,
    upsert: Option<[Expr; 2]>,
    key: Option<Expr>,
    document: Expr,
    old: Slot,
}

impl Compiler<'_, '_> {
    pub fn change(&mut self, change: &Change) -> Result<Op> {
        let (options, old, new) = (self.constant(&change.options)?, self.slot()?, self.slot()?);
        let upsert = change
            .upsert
            .as_ref()
            .map(|[example, inserted]| Ok([self.expr(example)?, self.expr(inserted)?]))
            .transpose()?;
        self.scope.extend(upsert.is_some().then(|| ("OLD".into(), old)));
        let (key, document) = (
            change.key.as_ref().map(|key| self.expr(key)).transpose()?,
            self.expr(&change.document)?,
        );
        let collection = self
            .name_of(&change.collection)
            .and_then(|name| self.collection(&name))?;
        self.changed.insert(collection.name.clone());
        self.scope.extend([("OLD".into(), old), ("NEW".into(), new)]);
        let (ignores_errors, stats) = (truth(&get(&options, "ignoreErrors")), Rc::clone(&self.stats));
        let options = WriteOptions::read(|name| {
            Some(get(&options, name))
                .filter(|value| !value.is_null())
                .map(|value| text(&value).to_string())
        })?;
        let writer = Writer {
            collection,
            options,
            verb: change.verb,
            upsert,
            key,
            document,
            old,
        };
        Ok(Op::Produce(Box::new(move |context, row, next| {
            match writer.write(context, row)? {
                Ok(written) => {
                    stats.written.update(|count| count + 1);
                    (row[old], row[new]) = (written.old, written.new);
                    next(context, row)
                }
                Err(error) if ignores_errors && matches!(error.kind, Kind::Numbered(_)) => {
                    stats.ignored.update(|count| count + 1);
                    Ok(Flow::Continue)
                }
                Err(error) => Err(error),
            }
        })))
    }
}

impl Writer {
    /// The outer error is one of an expression, and the inner one of the write.
    fn write(&self, context: &mut Context<'_>, row: &mut Row) -> Result<Result<Written>> {
        let Writer {
            collection,
            options,
            verb,
            ..
        } = self;
        if let Some([example, inserted]) = &self.upsert {
            let example = example.eval(context, row)?;
            row[self.old] = self.find(context, &example)?;
            if row[self.old].is_null() {
                return inserted
                    .eval(context, row)
                    .map(|document| collection.insert(context, &document, options));
            }
            return self.document.eval(context, row).map(|document| {
                collection.change(
                    context,
                    row[self.old].clone(),
                    &document,
                    *verb == "UPDATE",
                    options,
                )
            });
        }
        let (key, document) = (
            self.key.as_ref().map(|key| key.eval(context, row)).transpose()?,
            self.document.eval(context, row)?,
        );
        if *verb == "INSERT" {
            return Ok(collection.insert(context, &document, options));
        }
        Ok(collection
            .existing(context, key.as_ref().unwrap_or(&document), options)
            .and_then(|old| match *verb {
                "REMOVE" => collection.remove(context, old),
                _ => collection.change(context, old, &document, *verb == "UPDATE", options),
            }))
    }

    /// The first document that has the example's attributes, or null.
    fn find(&self, context: &mut Context<'_>, example: &Value) -> Result<Value> {
        if !matches!(example, Value::Map(_)) {
            return fail(BAD_DOCUMENT, "the search value of an UPSERT must be an object");
        }
        let (wanted, mut found) = (entries(example), Value::Null);
        let filters = Vec::from_iter(
            wanted
                .iter()
                .filter(|(key, _)| !key.contains('.'))
                .map(|(key, value)| Filter::equal(key, value.clone())),
        );
        self.collection.scan(context, &filters, |_, document| {
            found = wanted
                .iter()
                .all(|(key, value)| equals(&get(&document, key), value))
                .then_some(document)
                .into();
            Ok(if found.is_null() {
                Flow::Continue
            } else {
                Flow::Stop
            })
        })?;
        Ok(found)
    }
}
