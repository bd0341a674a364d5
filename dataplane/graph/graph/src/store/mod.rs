//! Reads and changes the nodes and edges in the graph's tables.
//!
//! A query caches the entities that it has read. It holds back the changes of one entity until its next
//! statement, so that several changes of it take one `UPDATE`.

mod indexes;
mod schema;
mod search;

pub use indexes::{Index, IndexKind, Similarity};
pub use schema::SCHEMA;
pub(crate) use search::Bounds;

use crate::value::{Edge, Properties, json};
use crate::{Context, Kind, Name, Result, Value};
use orion_api::Value as Cell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// LIMIT: the cache is emptied when its entities had this much JSON.
const CACHED_BYTES_MAX: usize = 1 << 20;

/// Nodes or edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Table {
    /// `cypher_nodes`.
    Nodes,
    /// `cypher_relationships`.
    Relationships,
}

impl Table {
    fn name(self) -> &'static str {
        match self {
            Table::Nodes => "cypher_nodes",
            Table::Relationships => "cypher_relationships",
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Table::Nodes => "node",
            Table::Relationships => "relationship",
        }
    }
}

/// Identifies a node or an edge.
pub type EntityId = (Table, i64);

impl Value {
    /// The id of a node or an edge.
    pub fn entity(&self) -> Option<EntityId> {
        match self {
            Value::Node(id) => Some((Table::Nodes, *id)),
            Value::Edge(edge) => Some((Table::Relationships, edge.id)),
            _ => None,
        }
    }
}

/// The parts of a node or an edge that can change.
#[derive(Clone, Debug, Default)]
pub struct Entity {
    /// A node's labels, or an edge's type.
    pub labels: Vec<Name>,
    /// Its properties.
    pub properties: Properties,
}

/// What a query has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field names what it counts")]
pub struct Counters {
    pub nodes_created: i64,
    pub nodes_deleted: i64,
    pub edges_created: i64,
    pub edges_deleted: i64,
    pub properties_set: i64,
    pub labels_added: i64,
    pub labels_removed: i64,
    pub indexes_added: i64,
    pub indexes_removed: i64,
    pub constraints_added: i64,
    pub constraints_removed: i64,
}

#[derive(Default)]
pub(crate) struct State {
    cache: HashMap<EntityId, Arc<Entity>>,
    cached_bytes: usize,
    unsaved: Option<(EntityId, Arc<Entity>)>,
    deleted: HashSet<EntityId>,
    /// The deleted nodes that may still have edges.
    undetached: Vec<i64>,
    pub(crate) counters: Counters,
}

/// The integer in a column. SQL may have put anything there.
pub fn integer(cell: &Cell) -> i64 {
    if let Cell::Integer(integer) = cell {
        *integer
    } else {
        0
    }
}

/// The text in a column.
pub fn text(cell: &Cell) -> &str {
    if let Cell::Text(text) = cell { text } else { "" }
}

impl Context<'_> {
    /// Runs a statement that sees all changes so far, and converts its rows.
    pub fn select<T>(
        &mut self,
        sql: &str,
        args: &[Cell],
        mut read: impl FnMut(&[Cell]) -> T,
    ) -> Result<Vec<T>> {
        self.save()?;
        let mut rows = Vec::new();
        self.host.run(sql, args, &mut |row| rows.push(read(row)))?;
        self.tick(16 + rows.len()).map(|()| rows)
    }

    /// Runs a statement without rows.
    pub fn execute(&mut self, sql: &str, args: &[Cell]) -> Result<()> {
        self.select(sql, args, |_| ()).map(drop)
    }

    /// Whether this query has deleted the entity.
    pub fn is_deleted(&self, id: EntityId) -> bool {
        self.store.deleted.contains(&id)
    }

    /// The labels and properties of a node or an edge.
    pub fn entity(&mut self, id: EntityId) -> Result<Arc<Entity>> {
        if let Some(entity) = self.store.cache.get(&id) {
            return Ok(Arc::clone(entity));
        }
        let sql = match id.0 {
            Table::Nodes => "SELECT labels, properties FROM cypher_nodes WHERE id = ?",
            Table::Relationships => {
                "SELECT json_array(type), properties FROM cypher_relationships WHERE id = ?"
            }
        };
        let read = |row: &[Cell]| -> serde_json::Result<_> {
            let (labels, properties) = (serde_json::from_str(text(&row[0]))?, json::decode(text(&row[1]))?);
            Ok((Arc::new(Entity { labels, properties }), text(&row[1]).len()))
        };
        let (noun, number) = (id.0.noun(), id.1);
        let found = self.select(sql, &[Cell::Integer(number)], read)?.pop();
        let found = found
            .ok_or_else(|| Kind::EntityNotFound.error(format!("the {noun} {number} has been deleted")))?;
        let (entity, bytes) = found.map_err(|why| {
            Kind::Malformed.error(format!(
                "the row {number} of {} has invalid JSON: {why}",
                id.0.name()
            ))
        })?;
        self.remember(id, &entity, bytes);
        self.reserve(bytes).map(|()| entity)
    }

    fn remember(&mut self, id: EntityId, entity: &Arc<Entity>, bytes: usize) {
        let store = &mut self.store;
        if store.cached_bytes > CACHED_BYTES_MAX {
            store.cache.clear();
            store.cached_bytes = 0;
        }
        store.cached_bytes += bytes + 64;
        store.cache.insert(id, Arc::clone(entity));
    }

    pub(crate) fn create_node(&mut self, entity: Entity) -> Result<Value> {
        self.store.counters.nodes_created += 1;
        self.store.counters.labels_added += entity.labels.len() as i64;
        let sql = "INSERT INTO cypher_nodes (labels, properties) VALUES (?, ?) RETURNING id";
        self.insert(Table::Nodes, sql, vec![labels_of(&entity)], entity)
            .map(Value::Node)
    }

    pub(crate) fn create_edge(
        &mut self,
        source: i64,
        label: &Name,
        target: i64,
        properties: Properties,
    ) -> Result<Value> {
        if let Some(node) = [source, target]
            .into_iter()
            .find(|node| self.is_deleted((Table::Nodes, *node)))
        {
            return Kind::EntityNotFound.fail(format!("the node {node} has been deleted"));
        }
        self.store.counters.edges_created += 1;
        let sql = "INSERT INTO cypher_relationships (source, target, type, properties) VALUES (?, ?, ?, ?) RETURNING id";
        let args = vec![
            Cell::Integer(source),
            Cell::Integer(target),
            Cell::Text(label.to_string()),
        ];
        let entity = Entity {
            labels: vec![Arc::clone(label)],
            properties,
        };
        let id = self.insert(Table::Relationships, sql, args, entity)?;
        Ok(Arc::new(Edge {
            id,
            source,
            target,
            label: Arc::clone(label),
        })
        .into())
    }

    fn insert(&mut self, table: Table, sql: &str, mut args: Vec<Cell>, entity: Entity) -> Result<i64> {
        self.save()?;
        let properties = json::encode(&entity.properties);
        let bytes = properties.len();
        self.store.counters.properties_set += entity.properties.len() as i64;
        args.push(Cell::Text(properties));
        let ids = self.select(sql, &args, |row| integer(&row[0]));
        let id = ids
            .map_err(|error| self.explain_violation(error, (table, 0), &entity))?
            .pop()
            .unwrap_or_default();
        self.remember((table, id), &Arc::new(entity), bytes);
        Ok(id)
    }

    /// Sets a property, or removes it if the value is null.
    pub fn set_property(&mut self, id: EntityId, key: &Name, value: Value) -> Result<()> {
        let value = json::storable(value)?;
        self.change(id, |entity, counters| {
            let is_change = match value {
                Value::Null => entity.properties.remove(key).is_some(),
                value => {
                    entity.properties.insert(Arc::clone(key), value);
                    true
                }
            };
            counters.properties_set += i64::from(is_change);
        })
    }

    pub(crate) fn change(
        &mut self,
        id: EntityId,
        change: impl FnOnce(&mut Entity, &mut Counters),
    ) -> Result<()> {
        if self
            .store
            .unsaved
            .take_if(|(unsaved, _)| *unsaved == id)
            .is_none()
        {
            self.save()?;
        }
        let mut entity = self.entity(id)?;
        self.store.cache.remove(&id);
        change(Arc::make_mut(&mut entity), &mut self.store.counters);
        self.store.cache.insert(id, Arc::clone(&entity));
        self.store.unsaved = Some((id, entity));
        Ok(())
    }

    /// INVARIANT: the unsaved entity is in the cache, because every statement saves it first, and only a
    /// statement's result can empty the cache.
    fn save(&mut self) -> Result<()> {
        let Some(((table, number), entity)) = self.store.unsaved.take() else {
            return Ok(());
        };
        let (id, properties) = (Cell::Integer(number), json::encode(&entity.properties));
        self.store.cached_bytes += properties.len();
        let saved = match table {
            Table::Nodes => self.execute(
                "UPDATE cypher_nodes SET labels = ?, properties = ? WHERE id = ?",
                &[labels_of(&entity), Cell::Text(properties), id],
            ),
            Table::Relationships => self.execute(
                "UPDATE cypher_relationships SET properties = ? WHERE id = ?",
                &[Cell::Text(properties), id],
            ),
        };
        saved.map_err(|error| self.explain_violation(error, (table, number), &entity))
    }

    /// A node's edges must be gone by the end of the query.
    pub(crate) fn delete(&mut self, id: EntityId) -> Result<()> {
        if !self.store.deleted.insert(id) {
            return Ok(());
        }
        let (sql, counter) = match id.0 {
            Table::Nodes => (
                "DELETE FROM cypher_nodes WHERE id = ?",
                &mut self.store.counters.nodes_deleted,
            ),
            Table::Relationships => (
                "DELETE FROM cypher_relationships WHERE id = ?",
                &mut self.store.counters.edges_deleted,
            ),
        };
        *counter += 1;
        self.execute(sql, &[Cell::Integer(id.1)])?;
        self.store.cache.remove(&id);
        self.store
            .undetached
            .extend((id.0 == Table::Nodes).then_some(id.1));
        Ok(())
    }

    /// Ends the query, and returns what it has changed.
    pub fn finish(mut self) -> Result<Counters> {
        self.save()?;
        for node in std::mem::take(&mut self.store.undetached) {
            let sql = "SELECT 1 FROM cypher_relationships WHERE source = ?1 OR target = ?1 LIMIT 1";
            if !self.select(sql, &[Cell::Integer(node)], |_| ())?.is_empty() {
                let message = format!(
                    "cannot delete the node {node}, because it still has relationships; delete them first, or use DETACH DELETE"
                );
                return Kind::Constraint.fail(message);
            }
        }
        Ok(self.store.counters)
    }
}

fn labels_of(entity: &Entity) -> Cell {
    Cell::Text(serde_json::to_string(&entity.labels).unwrap_or_default())
}
