//! The indexes and unique constraints of the graph.
//!
//! Each is a row of `cypher_indexes`, and objects of SQLite whose names start with `cypher_index_<id>`. So
//! they stay right when a user changes the tables with SQL. An index on properties is a partial index on
//! expressions. A vector or full-text index is a table that triggers fill.

use super::{Bounds, Entity, EntityId, Table, integer, text};
use crate::value::Key;
use crate::{Context, Error, Kind, Name, Result, Value};
use orion_api::Value as Cell;
use serde::{Deserialize, Serialize};

/// The definition of an index, which is stored as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Index {
    /// The id of its row.
    #[serde(skip)]
    pub id: i64,
    /// Its name.
    #[serde(skip)]
    pub name: String,
    /// What it can find.
    #[serde(flatten)]
    pub kind: IndexKind,
    /// What it covers.
    pub table: Table,
    /// The labels or types. Only a full-text index has more than one.
    pub labels: Vec<Name>,
    /// The properties.
    pub keys: Vec<Name>,
}

/// The kinds of indexes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum IndexKind {
    /// Finds equal values and ranges.
    Range,
    /// The same, under the name that users have for strings.
    Text,
    /// The same, and refuses a second entity with equal values.
    Unique,
    /// Finds words.
    FullText,
    /// Finds the nearest lists of numbers.
    Vector {
        /// The length of the lists.
        dimensions: u32,
        /// How nearness is measured.
        similarity: Similarity,
    },
}

/// The measures of a vector index.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Similarity {
    /// By the angle.
    Cosine,
    /// By the distance.
    Euclidean,
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl Index {
    /// The name of its index or table in SQLite.
    pub fn object(&self) -> String {
        format!("cypher_index_{}", self.id)
    }

    /// Whether it finds values of properties.
    pub fn is_ordered(&self) -> bool {
        matches!(self.kind, IndexKind::Range | IndexKind::Text | IndexKind::Unique)
    }

    /// The condition that a row has one of the labels. `row` is empty, `new.` or `old.`.
    pub(super) fn condition(&self, row: &str) -> String {
        let tests = self.labels.iter().map(|label| match self.table {
            Table::Nodes => format!("instr({row}labels, {})", literal(&format!("\"{label}\""))),
            Table::Relationships => format!("{row}type = {}", literal(label)),
        });
        format!("({})", Vec::from_iter(tests).join(" OR "))
    }

    fn path(&self, position: usize) -> String {
        literal(&format!("$.\"{}\"", self.keys[position]))
    }

    pub(super) fn key(&self, row: &str, position: usize) -> String {
        format!("{row}properties ->> {}", self.path(position))
    }

    fn statements(&self) -> Vec<String> {
        let (object, table, positions) = (self.object(), self.table.name(), 0..self.keys.len());
        let mut condition = self.condition("new.");
        let (mut statements, columns, values) = match self.kind {
            IndexKind::Range | IndexKind::Text | IndexKind::Unique => {
                let mut keys = Vec::from_iter(positions.clone().map(|position| self.key("", position)));
                // `->>` gives the same for true and 1, and for a list and its text.
                let types = positions.map(|position| {
                    format!(
                        "json_type(properties, {}) IN ('true', 'false', 'array', 'object')",
                        self.path(position)
                    )
                });
                let unique = if self.kind == IndexKind::Unique {
                    "UNIQUE "
                } else {
                    ""
                };
                keys.extend(types.filter(|_| self.kind == IndexKind::Unique));
                return vec![format!(
                    "CREATE {unique}INDEX {object} ON {table} ({}) WHERE {}",
                    keys.join(", "),
                    self.condition("")
                )];
            }
            IndexKind::FullText => {
                let columns =
                    Vec::from_iter(positions.clone().map(|position| format!("c{position}"))).join(", ");
                let values = positions.map(|position| {
                    format!("(SELECT group_concat(atom, ' ') FROM json_each(new.properties, {}) WHERE type = 'text' AND typeof(key) != 'text')", self.path(position))
                });
                let statements = vec![
                    format!(
                        "CREATE VIRTUAL TABLE {object} USING fts5({columns}, content='', contentless_delete=1, tokenize='unicode61 remove_diacritics 0')"
                    ),
                    format!("CREATE VIRTUAL TABLE {object}_terms USING fts5vocab({object}, row)"),
                ];
                (statements, columns, Vec::from_iter(values).join(", "))
            }
            IndexKind::Vector {
                dimensions,
                similarity,
            } => {
                let (metric, least) = if similarity == Similarity::Cosine {
                    ("cosine", "> 0")
                } else {
                    ("l2", ">= 0")
                };
                condition += &format!(
                    " AND (SELECT count(*) = {dimensions} AND min(typeof(key) = 'integer' AND type IN ('integer', 'real') AND abs(atom * 1.0) < 3e38) \
                     AND total(atom * 1.0 * atom) {least} FROM json_each(new.properties, {}))",
                    self.path(0)
                );
                let statements = vec![
                    format!(
                        "CREATE TABLE {object} (id INTEGER PRIMARY KEY, embedding F32_BLOB({dimensions}))"
                    ),
                    format!(
                        "CREATE INDEX {object}_near ON {object} (libsql_vector_idx(embedding, 'type=ivf', 'metric={metric}'))"
                    ),
                ];
                (
                    statements,
                    "embedding".to_owned(),
                    format!("vector32({})", self.key("new.", 0)),
                )
            }
        };
        let insert = format!("INSERT INTO {object} (rowid, {columns}) SELECT new.id, {values}");
        let delete = format!("DELETE FROM {object} WHERE rowid = old.id");
        let state = |row| {
            let keys =
                (0..self.keys.len()).map(|position| format!("{row}properties -> {}", self.path(position)));
            format!(
                "({row}id, {}, {})",
                self.condition(row),
                Vec::from_iter(keys).join(", ")
            )
        };
        statements.extend([
            format!("{insert} FROM {table} AS new WHERE {condition}"),
            // `INSERT OR REPLACE` fires no trigger for the row that it replaces.
            format!("CREATE TRIGGER {object}_insert AFTER INSERT ON {table} BEGIN DELETE FROM {object} WHERE rowid = new.id; {insert} WHERE {condition}; END"),
            format!(
                "CREATE TRIGGER {object}_update AFTER UPDATE ON {table} WHEN {} IS NOT {} BEGIN {delete}; {insert} WHERE {condition}; END",
                state("new."),
                state("old.")
            ),
            format!("CREATE TRIGGER {object}_delete AFTER DELETE ON {table} BEGIN {delete}; END"),
        ]);
        statements
    }
}

impl Context<'_> {
    /// All indexes, the oldest first.
    pub fn indexes(&mut self) -> Result<Vec<Index>> {
        let read = |row: &[Cell]| {
            let (id, name) = (integer(&row[0]), text(&row[1]).to_owned());
            match serde_json::from_str::<Index>(text(&row[2])) {
                Ok(index) if !index.keys.is_empty() && !index.labels.is_empty() => {
                    Ok(Index { id, name, ..index })
                }
                _ => Kind::Malformed.fail(format!("this release cannot read the row {id} of cypher_indexes")),
            }
        };
        self.select(
            "SELECT id, name, definition FROM cypher_indexes ORDER BY id",
            &[],
            read,
        )?
        .into_iter()
        .collect()
    }

    /// Creates and fills an index.
    pub fn create_index(&mut self, mut index: Index) -> Result<()> {
        let is_odd =
            |name: &&Name| name.contains(|letter: char| letter.is_control() || "\"\\".contains(letter));
        if let Some(name) = index.labels.iter().chain(&index.keys).find(is_odd) {
            return Kind::Unsupported.fail(format!(
                "Orion cannot index {name:?}, because it has a quote, a backslash or a control character"
            ));
        }
        let args = [
            index.name.clone(),
            serde_json::to_string(&index).unwrap_or_default(),
        ]
        .map(Cell::Text);
        let sql = "INSERT INTO cypher_indexes (name, definition) VALUES (?, ?) RETURNING id";
        index.id = self
            .select(sql, &args, |row| integer(&row[0]))?
            .pop()
            .unwrap_or_default();
        for sql in index.statements() {
            self.execute(&sql, &[]).map_err(|error| match error.kind {
                Kind::Constraint => Kind::ConstraintCreation.error(format!(
                    "cannot create the constraint, because two {} already",
                    sharing(&index)
                )),
                _ => error,
            })?;
        }
        let counters = &mut self.store.counters;
        *if index.kind == IndexKind::Unique {
            &mut counters.constraints_added
        } else {
            &mut counters.indexes_added
        } += 1;
        Ok(())
    }

    /// Drops an index.
    pub fn drop_index(&mut self, index: &Index) -> Result<()> {
        let objects: &[_] = match index.is_ordered() {
            true => &[("INDEX", "")],
            false => &[
                ("TRIGGER", "_insert"),
                ("TRIGGER", "_update"),
                ("TRIGGER", "_delete"),
                ("TABLE", "_terms"),
                ("TABLE", ""),
            ],
        };
        for (kind, end) in objects {
            self.execute(&format!("DROP {kind} IF EXISTS {}{end}", index.object()), &[])?;
        }
        let counters = &mut self.store.counters;
        *if index.kind == IndexKind::Unique {
            &mut counters.constraints_removed
        } else {
            &mut counters.indexes_removed
        } += 1;
        self.execute(
            "DELETE FROM cypher_indexes WHERE id = ?",
            &[Cell::Integer(index.id)],
        )
    }

    /// The entities that are nearest to a vector, with their distances.
    pub fn nearest(&mut self, index: &Index, vector: &[f64], count: i64) -> Result<Vec<(Value, f64)>> {
        let vector = Cell::Blob(
            vector
                .iter()
                .flat_map(|number| (*number as f32).to_le_bytes())
                .collect(),
        );
        let sql = format!(
            "SELECT id, vector_distance FROM vector_top_k('{}_near', ?, ?)",
            index.object()
        );
        self.scored(index, &sql, &[vector, Cell::Integer(count)])
    }

    /// The entities that match a query of FTS5, the best first, with their scores.
    pub fn matching(
        &mut self,
        index: &Index,
        query: &str,
        skip: i64,
        limit: i64,
    ) -> Result<Vec<(Value, f64)>> {
        let sql = format!(
            "SELECT rowid, -rank FROM {}(?) ORDER BY rank LIMIT ? OFFSET ?",
            index.object()
        );
        self.scored(
            index,
            &sql,
            &[
                Cell::Text(query.to_owned()),
                Cell::Integer(limit),
                Cell::Integer(skip),
            ],
        )
    }

    fn scored(&mut self, index: &Index, sql: &str, args: &[Cell]) -> Result<Vec<(Value, f64)>> {
        let read = |row: &[Cell]| {
            (
                integer(&row[0]),
                if let Cell::Real(score) = row[1] {
                    score
                } else {
                    0.0
                },
            )
        };
        let mut found = Vec::new();
        for (id, score) in self.select(sql, args, read)? {
            found.extend(self.find(index.table, id)?.map(|entity| (entity, score)));
        }
        Ok(found)
    }

    /// Names the constraint that an entity violates. Object mappers look for the words of this message.
    pub(super) fn explain_violation(&mut self, error: Error, id: EntityId, entity: &Entity) -> Error {
        let applies = |index: &Index| {
            (index.kind, index.table) == (IndexKind::Unique, id.0) && entity.labels.contains(&index.labels[0])
        };
        let indexes = if error.kind == Kind::Constraint {
            self.indexes().unwrap_or_default()
        } else {
            Vec::new()
        };
        for index in indexes.into_iter().filter(applies) {
            let values = |entity: &Entity| {
                Vec::from_iter(
                    index
                        .keys
                        .iter()
                        .map(|key| entity.properties.get(key).cloned().unwrap_or_default()),
                )
            };
            let found = self
                .seek(
                    &index,
                    &Bounds {
                        equal: values(entity),
                        ..Bounds::default()
                    },
                )
                .unwrap_or_default();
            let is_twin = |other: &EntityId| {
                *other != id
                    && self
                        .entity(*other)
                        .is_ok_and(|other| Key(values(&other)) == Key(values(entity)))
            };
            if let Some((table, other)) = found.iter().filter_map(Value::entity).find(is_twin) {
                let (noun, word) = if table == Table::Nodes {
                    ("Node", "label")
                } else {
                    ("Relationship", "type")
                };
                let (label, keys) = (&index.labels[0], index.keys.join("`, `"));
                return Kind::Constraint.error(format!(
                    "{noun}({other}) already exists with {word} `{label}` and the same property `{keys}`"
                ));
            }
        }
        error
    }
}

fn sharing(index: &Index) -> String {
    format!(
        "{}s of `{}` have the same `{}`",
        index.table.noun(),
        index.labels[0],
        index.keys.join("` and `")
    )
}
