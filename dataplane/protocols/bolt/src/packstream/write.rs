//! Writes values. Nodes and relationships get their labels and properties from the running query.

use super::{BYTES, FALSE, FLOAT, INTEGER, LIST, MAP, NULL, STRING, STRUCTURE, Sized, TRUE, times};
use crate::version::Dialect;
use orion_cypher::element_id;
use orion_graph::store::{Entity, EntityId, Table};
use orion_graph::value::{Edge, Path, Properties};
use orion_graph::{Context, Kind, Result, Value};
use std::collections::HashMap;
use std::sync::Arc;

pub(crate) struct Writer {
    pub bytes: Vec<u8>,
    dialect: Dialect,
}

/// The bytes of a value without entities and times.
pub(crate) fn packed(value: impl Into<Value>) -> Vec<u8> {
    let mut writer = Writer::new(Dialect::Current);
    // Only an entity can fail.
    let _ = writer.value(&value.into(), None);
    writer.bytes
}

/// As in Neo4j, an entity that the query has deleted has no labels and no properties.
fn content(id: EntityId, context: &mut Context<'_>) -> Result<Arc<Entity>> {
    if context.is_deleted(id) {
        Ok(Arc::default())
    } else {
        context.entity(id)
    }
}

impl Writer {
    pub fn new(dialect: Dialect) -> Writer {
        Writer {
            bytes: Vec::with_capacity(64),
            dialect,
        }
    }

    fn head(&mut self, (tiny, marker): Sized, length: usize) {
        match (tiny, length) {
            (Some(tiny), ..16) => self.bytes.push(tiny | length as u8),
            (_, ..0x100) => self.number(marker, 0, length as u64),
            (_, ..0x1_0000) => self.number(marker, 1, length as u64),
            _ => self.number(marker, 2, length as u64),
        }
    }

    /// Writes the low `2 ^ size` bytes of a number.
    fn number(&mut self, marker: u8, size: u8, number: u64) {
        self.bytes.push(marker + size);
        self.bytes
            .extend_from_slice(&number.to_be_bytes()[8 - (1 << size)..]);
    }

    pub fn structure(&mut self, tag: u8, fields: usize) {
        self.bytes.extend([STRUCTURE | fields as u8, tag]);
    }

    fn integer(&mut self, integer: i64) {
        let size = match integer {
            -16..0x80 => return self.bytes.push(integer as u8),
            -0x80..0x80 => 0,
            -0x8000..0x8000 => 1,
            -0x8000_0000..0x8000_0000 => 2,
            _ => 3,
        };
        self.number(INTEGER, size, integer.cast_unsigned());
    }

    fn text(&mut self, text: &str) {
        self.head(STRING, text.len());
        self.bytes.extend_from_slice(text.as_bytes());
    }

    /// Writes a map of values that are packed already, without its nulls.
    pub fn entries(&mut self, entries: &[(&str, &[u8])]) {
        let entries = entries.iter().filter(|(_, value)| *value != [NULL]);
        self.head(MAP, entries.clone().count());
        for (key, value) in entries {
            self.text(key);
            self.bytes.extend_from_slice(value);
        }
    }

    pub fn list(&mut self, all: &[Value], mut context: Option<&mut Context<'_>>) -> Result<()> {
        self.head(LIST, all.len());
        all.iter()
            .try_for_each(|value| self.value(value, context.as_deref_mut()))
    }

    fn map(&mut self, map: &Properties, mut context: Option<&mut Context<'_>>) -> Result<()> {
        self.head(MAP, map.len());
        map.iter().try_for_each(|(key, value)| {
            context
                .as_deref_mut()
                .map_or(Ok(()), |context| context.reserve(key.len()))?;
            self.text(key);
            self.value(value, context.as_deref_mut())
        })
    }

    fn fields(&mut self, (tag, fields): (u8, Vec<Value>)) -> Result<()> {
        self.structure(tag, fields.len());
        fields.iter().try_for_each(|field| self.value(field, None))
    }

    /// A list can hold one large value many times, so the context is asked for each part.
    pub fn value(&mut self, value: &Value, mut context: Option<&mut Context<'_>>) -> Result<()> {
        if let Some(context) = &mut context {
            context.reserve(
                64 * if matches!(value, Value::List(_) | Value::Map(_)) {
                    1
                } else {
                    value.weight()
                },
            )?;
        }
        match (value, context) {
            (Value::Null, _) => self.bytes.push(NULL),
            (&Value::Boolean(truth), _) => self.bytes.push(if truth { TRUE } else { FALSE }),
            (&Value::Integer(integer), _) => self.integer(integer),
            (Value::Float(float), _) => {
                self.bytes.push(FLOAT);
                self.bytes.extend(float.to_be_bytes());
            }
            (Value::String(text), _) => self.text(text),
            (Value::Bytes(bytes), _) => {
                self.head(BYTES, bytes.len());
                self.bytes.extend_from_slice(bytes);
            }
            (Value::List(list), context) => self.list(list, context)?,
            (Value::Map(map), context) => self.map(map, context)?,
            (Value::Moment(moment), _) => self.fields(times::structure(moment, self.dialect))?,
            (Value::Duration(duration), _) => {
                let (seconds, nanos) = duration.seconds();
                self.fields((
                    b'E',
                    [duration.months, duration.days, seconds, nanos]
                        .map(Value::Integer)
                        .into(),
                ))?;
            }
            (&Value::Node(id), Some(context)) => self.node(id, context)?,
            (Value::Edge(edge), Some(context)) => self.edge(edge, &[edge.source, edge.target], context)?,
            (Value::Path(path), Some(context)) => self.path(path, context)?,
            (_, None) => return Kind::Type.fail("only a record can have a node or a relationship"),
        }
        Ok(())
    }

    fn node(&mut self, id: i64, context: &mut Context<'_>) -> Result<()> {
        let (node, has_ids) = (
            content((Table::Nodes, id), context)?,
            self.dialect == Dialect::Current,
        );
        self.structure(b'N', 3 + usize::from(has_ids));
        self.integer(id);
        self.list(
            &Vec::from_iter(node.labels.iter().cloned().map(Value::String)),
            Some(context),
        )?;
        self.map(&node.properties, Some(context))?;
        if has_ids {
            self.text(&element_id((Table::Nodes, id)));
        }
        Ok(())
    }

    /// In a path, a relationship has no `ends`.
    fn edge(&mut self, edge: &Edge, ends: &[i64], context: &mut Context<'_>) -> Result<()> {
        let (id, has_ids) = ((Table::Relationships, edge.id), self.dialect == Dialect::Current);
        let ids = std::iter::once(id).chain(ends.iter().map(|end| (Table::Nodes, *end)));
        self.structure(
            if ends.is_empty() { b'r' } else { b'R' },
            2 + (1 + ends.len()) * (1 + usize::from(has_ids)),
        );
        ids.clone().for_each(|(_, id)| self.integer(id));
        self.value(&edge.label.clone().into(), Some(context))?;
        self.map(&content(id, context)?.properties, Some(context))?;
        ids.filter(|_| has_ids).for_each(|id| self.text(&element_id(id)));
        Ok(())
    }

    /// Each node is there once. The last field has the place of each step's relationship, and that of its
    /// node.
    fn path(&mut self, path: &Path, context: &mut Context<'_>) -> Result<()> {
        let (mut nodes, mut places) = (Vec::new(), HashMap::new());
        for node in path.nodes() {
            places.entry(node).or_insert_with(|| {
                nodes.push(Value::Node(node));
                nodes.len() as i64 - 1
            });
        }
        self.structure(b'P', 3);
        self.list(&nodes, Some(context))?;
        self.head(LIST, path.edges.len());
        path.edges
            .iter()
            .try_for_each(|edge| self.edge(edge, &[], context))?;
        self.head(LIST, 2 * path.edges.len());
        for ((edge, node), place) in path.edges.iter().zip(path.nodes().skip(1)).zip(1..) {
            self.integer(if edge.target == node { place } else { -place });
            self.integer(places[&node]);
        }
        Ok(())
    }
}
