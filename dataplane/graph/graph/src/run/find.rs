//! The operator that finds the entities at which a pattern starts.

use super::{Sink, each, pass};
use crate::expr::eval_all;
use crate::store::Bounds;
use crate::{Context, Expr, Flow, Lookup, Result, Row, Slot, Source, Value};
use std::collections::HashSet;

pub(super) fn find(
    slot: Slot,
    source: &Source,
    context: &mut Context<'_>,
    row: &mut Row,
    next: &mut Sink<'_>,
) -> Result<Flow> {
    let mut found = Vec::new();
    match source {
        Source::Nodes(label) => {
            // A small first page keeps a query with a low limit cheap.
            let (mut first, mut count) = (Some(i64::MIN), 32);
            while let Some(from) = first {
                let page = context.nodes_from(label.as_ref(), from, count)?;
                first = page
                    .last()
                    .filter(|_| page.len() == count)
                    .and_then(|last| last.checked_add(1));
                count = (count * 4).min(8192);
                for node in page {
                    row[slot] = Value::Node(node);
                    pass!(next(context, row));
                }
            }
        }
        Source::Ids(table, ids) => {
            for id in ids.eval(context, row)?.elements() {
                match *id {
                    Value::Integer(id) => found.extend(context.find(*table, id)?),
                    Value::Float(id) => found.extend(context.find(*table, id as i64)?),
                    _ => {}
                }
            }
        }
        Source::Index(index, lookup) => {
            for bounds in bounds(lookup, context, row)? {
                found.extend(context.seek(index, &bounds)?);
            }
        }
    }
    if found.len() > 1 {
        let mut seen = HashSet::new();
        found.retain(|entity| seen.insert(entity.entity()));
    }
    each(found, context, |context, entity| {
        row[slot] = entity;
        next(context, row)
    })
}

fn bounds(lookup: &Lookup, context: &mut Context<'_>, row: &mut Row) -> Result<Vec<Bounds>> {
    let equal = |equal| Bounds {
        equal,
        ..Bounds::default()
    };
    let mut eval = |expr: Option<&Expr>| expr.map(|expr| expr.eval(context, row)).transpose();
    Ok(match lookup {
        Lookup::Between(least, most) => vec![Bounds {
            least: eval(least.as_ref())?,
            most: eval(most.as_ref())?,
            ..Bounds::default()
        }],
        Lookup::Prefix(prefix) => vec![Bounds {
            prefix: eval(Some(prefix))?,
            ..Bounds::default()
        }],
        Lookup::In(list) => list
            .eval(context, row)?
            .elements()
            .iter()
            .map(|value| equal(vec![value.clone()]))
            .collect(),
        Lookup::Equal(values) => vec![equal(eval_all(values, context, row)?)],
    })
}
