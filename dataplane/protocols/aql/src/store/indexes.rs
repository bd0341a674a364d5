//! The persistent indexes of a collection. Each is an index of SQLite on expressions.

use super::{Collection, Object, tick};
use crate::error::{BAD_PARAMETER, NOT_UNIQUE, fail, unsupported};
use orion_api::Value as Cell;
use orion_graph::store::integer;
use orion_graph::{Context, Kind, Result, Value};
use serde::{Deserialize, Serialize};

/// LIMIT: the values of `IN` for which an index is used.
const ALTERNATIVES_MAX: usize = 10_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Index {
    pub id: i64,
    pub name: String,
    /// The paths of its attributes, with points between their parts.
    pub fields: Vec<String>,
    pub is_unique: bool,
    /// Whether it leaves out the documents in which one of the attributes is null.
    pub is_sparse: bool,
}

/// A comparison of an attribute, by which an index can narrow a scan.
#[derive(Clone, Debug)]
pub(crate) struct Filter {
    pub field: String,
    /// `==`, `IN`, `>=` or `<=`.
    pub operator: &'static str,
    pub operand: Value,
}

impl Filter {
    pub fn equal(field: &str, operand: Value) -> Filter {
        Filter {
            field: field.to_owned(),
            operator: "==",
            operand,
        }
    }

    /// What the index has for each value that the attribute may have. Equal objects can have different texts.
    fn alternatives(&self) -> Option<Vec<Cell>> {
        let values = match (self.operator, &self.operand) {
            ("==", value) => std::slice::from_ref(value),
            ("IN", Value::List(list)) if list.len() <= ALTERNATIVES_MAX => list,
            _ => return None,
        };
        values.iter().map(cell).collect()
    }
}

fn cell(value: &Value) -> Option<Cell> {
    Some(match value {
        Value::Null => Cell::Blob(Default::default()),
        &Value::Boolean(truth) => Cell::Integer(truth.into()),
        &Value::Integer(integer) => Cell::Integer(integer),
        &Value::Float(float) => Cell::Real(float),
        Value::String(text) => Cell::Text(text.to_string()),
        _ => return None,
    })
}

fn path(field: &str) -> String {
    format!("'$.\"{}\"'", field.replace('\'', "''").replace('.', "\".\""))
}

impl Collection {
    fn has_column(&self, field: &str) -> bool {
        field == "_key" || (self.has_edges && matches!(field, "_from" | "_to"))
    }

    /// Null is an empty blob, so a unique index has at most one.
    fn key(&self, field: &str) -> String {
        if self.has_column(field) {
            field.to_owned()
        } else {
            format!("coalesce(body ->> {}, x'')", path(field))
        }
    }

    fn coverage(&self, index: &Index) -> String {
        let tests = index
            .fields
            .iter()
            .filter(|_| index.is_sparse)
            .map(|field| format!(" AND {} != x''", self.key(field)));
        String::from_iter(tests)
    }

    pub fn create_index(&mut self, mut index: Index, context: &mut Context<'_>) -> Result<Index> {
        if index.fields.is_empty()
            || index
                .fields
                .iter()
                .any(|field| field.split('.').any(str::is_empty) || field == "_id")
        {
            return fail(
                BAD_PARAMETER,
                "an index needs the names of attributes, and cannot have _id",
            );
        }
        if index.fields.len() > 64
            || index.fields.iter().any(|field| {
                field == "_rev"
                    || field.contains(|letter: char| "[\"\\".contains(letter) || letter.is_control())
            })
        {
            return unsupported(
                "an index on the elements of an array, on _rev, or on a name with a quote or a backslash",
            );
        }
        index.id = tick(context);
        index.name = Some(index.name)
            .filter(|name| !name.is_empty())
            .unwrap_or_else(|| format!("idx_{}", index.id));
        let mut keys = Vec::from_iter(index.fields.iter().map(|field| self.key(field)));
        // `->>` gives the same for true and 1, and for an array and its text.
        let kinds = index.fields.iter().map(|field| {
            format!(
                "coalesce(json_type(body, {}) IN ('true', 'false', 'array', 'object'), 0)",
                path(field)
            )
        });
        keys.extend(kinds.filter(|_| index.is_unique));
        let (unique, condition) = (
            if index.is_unique { "UNIQUE " } else { "" },
            self.coverage(&index).replacen(" AND", " WHERE", 1),
        );
        match context.execute(
            &format!(
                "CREATE {unique}INDEX \"aql index {}\" ON {} ({}){condition}",
                index.id,
                self.table(),
                keys.join(", ")
            ),
            &[],
        ) {
            Err(error) if error.kind == Kind::Constraint => {
                return fail(NOT_UNIQUE, "unique constraint violated");
            }
            created => created?,
        }
        self.indexes.push(index.clone());
        self.save(context).map(|()| index)
    }

    pub fn drop_index(&mut self, id: i64, context: &mut Context<'_>) -> Result<()> {
        self.indexes.retain(|index| index.id != id);
        context.execute(&format!("DROP INDEX IF EXISTS \"aql index {id}\""), &[])?;
        self.save(context)
    }

    /// The condition and the arguments with which an index serves the filters, and a rank that is lowest for
    /// the best.
    fn seek(&self, index: &Index, filters: &[Filter]) -> Option<(usize, String, Vec<Cell>)> {
        let (mut condition, mut args, mut equalities) = (String::new(), Vec::new(), 0);
        for field in &index.fields {
            let own = || filters.iter().filter(|filter| filter.field == *field);
            if let Some(cells) = own()
                .find_map(Filter::alternatives)
                .filter(|cells| args.len() + cells.len() <= ALTERNATIVES_MAX)
            {
                condition += &format!(
                    " AND {} IN ({})",
                    self.key(field),
                    vec!["?"; cells.len()].join(", ")
                );
                args.extend(cells);
                equalities += 1;
                continue;
            }
            // SQLite orders only numbers as AQL does, and takes booleans for numbers.
            let bound = |operator| {
                own()
                    .filter(|filter| filter.operator == operator)
                    .find_map(|filter| filter.operand.as_float().and(cell(&filter.operand)))
            };
            if let (Some(least), false) = (bound(">="), self.has_column(field)) {
                for (operator, value) in [(">=", Some(least)), ("<=", bound("<="))] {
                    condition.extend(
                        value
                            .is_some()
                            .then(|| format!(" AND {} {operator} ?", self.key(field))),
                    );
                    args.extend(value);
                }
            }
            break;
        }
        let tested = equalities + usize::from(condition.contains(">= ?"));
        let is_complete = !index.is_sparse
            || (tested == index.fields.len() && !args.contains(&Cell::Blob(Default::default())));
        let rank = if index.is_unique && equalities == index.fields.len() {
            0
        } else {
            200 - equalities - tested
        };
        (!condition.is_empty() && is_complete).then(|| (rank, condition + &self.coverage(index), args))
    }

    /// The rows that the best index finds, in their order. `None` if no index helps.
    pub(super) fn candidates(
        &self,
        context: &mut Context<'_>,
        filters: &[Filter],
    ) -> Result<Option<Vec<i64>>> {
        let key_of = |id: &Value| {
            id.as_str().map_or_else(
                || id.clone(),
                |id| id.rsplit('/').next().unwrap_or_default().into(),
            )
        };
        let by_key = filters
            .iter()
            .map(|filter| match (filter.field.as_str(), &filter.operand) {
                ("_id", Value::List(ids)) => Filter {
                    field: "_key".to_owned(),
                    operand: ids.iter().map(key_of).collect(),
                    ..*filter
                },
                ("_id", id) => Filter {
                    field: "_key".to_owned(),
                    operand: key_of(id),
                    ..*filter
                },
                _ => filter.clone(),
            });
        let filters = Vec::from_iter(by_key);
        let own = ["_key", "_from", "_to"]
            .into_iter()
            .filter(|field| self.has_column(field) && filters.iter().any(|filter| filter.field == *field));
        let own = Vec::from_iter(own.map(|field| Index {
            id: 0,
            name: String::new(),
            fields: vec![field.to_owned()],
            is_unique: field == "_key",
            is_sparse: false,
        }));
        let Some((_, condition, args)) = own
            .iter()
            .chain(&self.indexes)
            .filter_map(|index| self.seek(index, &filters))
            .min_by_key(|(rank, ..)| *rank)
        else {
            return Ok(None);
        };
        let mut ids = context.select_all(
            &format!("SELECT id FROM {} WHERE 1{condition}", self.table()),
            &args,
            |row| integer(&row[0]),
        )?;
        ids.sort_unstable();
        Ok(Some(ids))
    }
}
