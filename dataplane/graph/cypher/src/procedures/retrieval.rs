//! The procedures of vector and full-text indexes.

use super::{Rows, lucene, options};
use crate::functions::vector;
use orion_graph::store::{Index, IndexKind, Similarity, Table};
use orion_graph::{Context, Kind, Result, Value};

pub(super) fn index(context: &mut Context<'_>, name: &Value, fits: impl Fn(&Index) -> bool) -> Result<Index> {
    let name = name.as_str().unwrap_or_default();
    let found = context
        .indexes()?
        .into_iter()
        .find(|index| index.name == name && fits(index));
    found.ok_or_else(|| {
        Kind::ProcedureFailed.error(format!(
            "there is no index {name:?} of the kind that this procedure needs"
        ))
    })
}

pub(super) fn nearest(table: Table, context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    let index = index(context, &args[0], |index| {
        index.table == table && matches!(index.kind, IndexKind::Vector { .. })
    })?;
    let (
        IndexKind::Vector {
            dimensions,
            similarity,
        },
        &Value::Integer(count @ 1..),
    ) = (index.kind, &args[1])
    else {
        return Kind::ProcedureFailed.fail("the number of neighbours must be at least 1");
    };
    let query = vector(&args[2])?;
    if query.len() != dimensions as usize
        || (similarity == Similarity::Cosine && query.iter().all(|number| *number == 0.0))
    {
        return Kind::ProcedureFailed.fail(format!(
            "the vector must have {dimensions} numbers, and for the cosine must not be zero"
        ));
    }
    let score = |distance: f64| match similarity {
        Similarity::Cosine => 1.0 - distance / 2.0,
        Similarity::Euclidean => 1.0 / (1.0 + distance * distance),
    };
    let found = context.nearest(&index, &query, count)?;
    Ok(found
        .into_iter()
        .map(|(entity, distance)| vec![entity, score(distance).clamp(0.0, 1.0).into()])
        .collect())
}

pub(super) fn matching(table: Table, context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    let index = index(context, &args[0], |index| {
        index.table == table && index.kind == IndexKind::FullText
    })?;
    let count = |value: Value, default: i64| match value {
        Value::Integer(count @ 0..) => Ok(count),
        Value::Null => Ok(default),
        _ => Kind::ProcedureFailed.fail("skip and limit must be integers that are not negative"),
    };
    let [skip, limit] = options(&args[2], ["skip", "limit"])?;
    let Some(query) = lucene::translate(context, &index, args[1].as_str().unwrap_or_default())? else {
        return Ok(Rows::new());
    };
    let found = context.matching(&index, &query, count(skip, 0)?, count(limit, -1)?)?;
    Ok(found
        .into_iter()
        .map(|(entity, score)| vec![entity, score.into()])
        .collect())
}

/// Stores the numbers with the precision of 32 bits.
pub(super) fn set_vector(context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    let (Some(entity), Value::String(key)) = (args[0].entity(), &args[1]) else {
        return Kind::ProcedureFailed.fail("the entity and the key must not be null");
    };
    let numbers = vector(&args[2])?
        .into_iter()
        .map(|number| f64::from(number as f32));
    context
        .set_property(entity, key, numbers.collect())
        .map(|()| Rows::new())
}
