//! The functions of lists, maps, nodes, relationships and paths.

use super::{builtins, cases, otherwise, temporal};
use crate::Type as T;
use orion_graph::Value::{self, Boolean, Bytes, Edge, Integer, List, Map, Node, Null, Path, String};
use orion_graph::store::{EntityId, Table};
use orion_graph::value::Properties;
use orion_graph::{Context, Kind, Result};

const SIZED: T = T::LIST.or(T::STRING);

builtins! {
    "[]"(T::ANY, T::ANY) -> T::ANY => |context, args| match args {
        [List(list), Integer(index)] => {
            let index = if *index < 0 { index.checked_add(list.len() as i64) } else { Some(*index) };
            Ok(index.and_then(|index| list.get(usize::try_from(index).ok()?)).cloned().into())
        }
        [Map(_) | Node(_) | Edge(_), String(_)] => property(context, args),
        _ => otherwise(args),
    };
    "[..]"(T::LIST, T::INTEGER, T::INTEGER) -> T::LIST => cases!([List(list), Integer(from), Integer(to)] => {
        let length = list.len() as i64;
        let place = |index: i64| (if index < 0 { index + length } else { index }).clamp(0, length) as usize;
        list.get(place(*from)..place(*to)).unwrap_or_default().to_vec()
    });
    "{.}"(T::KEYED, T::BOOLEAN, T::MAP) -> T::MAP => |context, args| match args {
        [Null, ..] => Ok(Null),
        [subject, Boolean(true), Map(entries)] => {
            let mut all = entries_of(context, subject)?;
            all.extend(Properties::clone(entries));
            Ok(all.into())
        }
        _ => Ok(args[2].clone()),
    };
    ":"(T::ENTITY; T::STRING) -> T::BOOLEAN => cases!(context:
        [Node(id), String(label)] => !context.is_deleted((Table::Nodes, *id)) && context.entity((Table::Nodes, *id))?.labels.contains(label),
        [Edge(edge), String(label)] => edge.label == *label,
        [Node(id)] => !context.entity((Table::Nodes, *id))?.labels.is_empty(),
        [Edge(_)] => true,
    );
    "LABELS"(SIZED) -> T::LIST => |_, args| {
        Ok(args.iter().flat_map(|arg| if arg.is_null() { &[Null] } else { arg.elements() }).cloned().collect())
    };
    "size"(SIZED) -> T::INTEGER => cases!(
        [List(list)] => list.len() as i64,
        [Bytes(bytes)] => bytes.len() as i64,
        [String(text)] => text.chars().count() as i64,
    );
    "isempty"(SIZED.or(T::MAP)) -> T::BOOLEAN => cases!([List(list)] => list.is_empty(), [Map(map)] => map.is_empty(), [String(text)] => text.is_empty());
    "head"(T::LIST) -> T::ANY => cases!([List(list)] => list.first().cloned());
    "last"(T::LIST) -> T::ANY => cases!([List(list)] => list.last().cloned());
    "tail"(T::LIST) -> T::LIST => cases!([List(list)] => list.get(1..).unwrap_or_default().to_vec());
    "reverse"(SIZED) -> SIZED => cases!(
        [List(list)] => Vec::from_iter(list.iter().rev().cloned()),
        [String(text)] => text.chars().rev().collect::<std::string::String>(),
    );
    "range"(T::ANY, T::ANY; T::ANY) -> T::INTEGER.list() => range;
    "keys"(T::KEYED) -> T::STRING.list() => cases!(context: [subject] if !subject.is_null() => Value::from_iter(entries_of(context, subject)?.into_keys()));
    "properties"(T::KEYED) -> T::MAP => cases!(context: [subject] if !subject.is_null() => entries_of(context, subject)?);
    "labels"(T::NODE) -> T::STRING.list() => cases!(context: [Node(id)] => Value::from_iter(context.entity((Table::Nodes, *id))?.labels.clone()));
    "type"(T::EDGE) -> T::STRING => cases!([Edge(edge)] => edge.label.clone());
    "startnode"(T::EDGE) -> T::NODE => cases!([Edge(edge)] => Node(edge.source));
    "endnode"(T::EDGE) -> T::NODE => cases!([Edge(edge)] => Node(edge.target));
    "id"(T::ENTITY) -> T::INTEGER => cases!([subject] if subject.entity().is_some() => subject.entity().map(|(_, id)| id));
    "elementid"(T::ENTITY) -> T::STRING => cases!([subject] if subject.entity().is_some() => subject.entity().map(element_id));
    "length"(T::PATH) -> T::INTEGER => cases!([Path(path)] => path.edges.len() as i64);
    "nodes"(T::PATH) -> T::NODE.list() => cases!([Path(path)] => Value::from_iter(path.nodes().map(Node)));
    "relationships"(T::PATH) -> T::EDGE.list() => cases!([Path(path)] => Value::from_iter(path.edges.clone()));
    "#node"(T::ANY) -> T::BOOLEAN => cases!([Node(_)] => true);
    "#ends"(T::EDGE) -> T::LIST => cases!(
        [Edge(edge)] if edge.source == edge.target => vec![Node(edge.source)],
        [Edge(edge)] => vec![Node(edge.source), Node(edge.target)],
    );
    "#ids"(T::LIST) -> T::LIST => cases!([ids] => Value::from_iter(ids.elements().iter().map(|id| match id {
        String(text) => text.rsplit(':').next().and_then(|number| number.parse::<i64>().ok()).into(),
        other => other.clone(),
    })));
    "#merged"(T::MAP) -> T::MAP => |_, args| match args {
        [Map(map)] if let Some((key, _)) = map.iter().find(|(_, value)| value.is_null()) => {
            Kind::Semantic.fail(format!("MERGE cannot take null for the property `{key}`"))
        }
        _ => Ok(args[0].clone()),
    };
    "#first"(T::ANY, T::ANY) -> T::ANY => cases!([Null, next] => next.clone(), [first, _] => first.clone());
    "#min"(T::ANY, T::ANY) -> T::ANY => cases!([least, next] => if next.order(least).is_lt() { next } else { least }.clone());
    "#max"(T::ANY, T::ANY) -> T::ANY => cases!([most, next] => if most.is_null() || next.order(most).is_gt() { next } else { most }.clone());
}

/// What `elementId()` returns. It has the three parts that Neo4j's has.
pub fn element_id((table, id): EntityId) -> std::string::String {
    format!("{}:graph:{id}", if table == Table::Nodes { 4 } else { 5 })
}

pub(crate) fn property(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    match (args, args[0].entity()) {
        ([_, String(key)], Some(id)) => Ok(context.entity(id)?.properties.get(key).cloned().into()),
        ([Map(map), String(key)], _) => Ok(map.get(key).cloned().into()),
        ([Value::Moment(moment), String(key)], _) => temporal::field(moment, key),
        ([Value::Duration(duration), String(key)], _) => temporal::duration_field(duration, key),
        ([Null, _], _) => Ok(Null),
        _ => args[0].mismatch("a map, a node or a relationship"),
    }
}

fn entries_of(context: &mut Context<'_>, subject: &Value) -> Result<Properties> {
    match (subject, subject.entity()) {
        (Map(map), _) => Ok(Properties::clone(map)),
        (_, Some(id)) => Ok(context.entity(id)?.properties.clone()),
        _ => subject.mismatch("a map, a node or a relationship"),
    }
}

fn range(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    let [first, last, step] = match *args {
        [Integer(first), Integer(last)] => [first, last, 1].map(i128::from),
        [Integer(first), Integer(last), Integer(step)] if step != 0 => [first, last, step].map(i128::from),
        _ => return Kind::Argument.fail("range() takes integers, and its step must not be 0"),
    };
    let count = ((last - first + step) / step).max(0);
    if count >= Value::WEIGHT_MAX as i128 {
        return Kind::Memory.fail(format!("a range may have {} elements", Value::WEIGHT_MAX));
    }
    context.reserve(count as usize * size_of::<Value>())?;
    Ok((0..count as usize)
        .map(|index| (first + index as i128 * step) as i64)
        .collect())
}
