//! The names that a query can see.

use super::Origin;
use super::{Analyzer, Typed};
use crate::routine::Conflict;
use crate::schema::{Column, Table};
use crate::sql::quoted;
use crate::tree::Sql;
use orion_sql_types::Value;
use orion_sql_types::{Base, Error, Result, state};
use sqlparser::ast::WindowSpec;

/// A named value: a column of a table, of a result or of a record.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub name: String,
    pub value: Typed,
    /// SQLite's or MySQL's dialect has named it, where case does not count.
    pub ignores_case: bool,
    /// In MySQL's dialect, the relation that has it.
    pub table: String,
}

impl Field {
    pub fn new(name: impl Into<String>, value: Typed) -> Field {
        Field {
            name: name.into(),
            value,
            ignores_case: false,
            table: String::new(),
        }
    }

    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || (self.ignores_case && self.name.eq_ignore_ascii_case(name))
    }
}

/// A table, a subquery or a function in FROM.
#[derive(Clone, Default)]
pub(crate) struct Relation {
    pub name: String,
    pub columns: Vec<Field>,
    /// The name in SQLite of the table that it is.
    pub table: Option<String>,
    /// The qualifier of the table's columns in SQL, with its dot. A view has none, as it has no rowid.
    pub prefix: Option<String>,
    /// Set once an outer join can make it NULL: the SQL of a column that is NULL only then, if it has one.
    pub witness: Option<Option<Sql>>,
    /// It is a function with one column, so its name stands for that value and not for a record.
    pub is_value: bool,
    pub oid: Option<u32>,
}

impl Relation {
    /// A column that `*` leaves out.
    fn system_column(&self, name: &str, depth: usize, is_qualified: bool) -> Option<Field> {
        let rowid = |base: Base| {
            Some(Typed::new(
                Sql::column(format!("{}rowid", self.prefix.as_ref()?), depth),
                base.ty(),
            ))
        };
        let value = match name {
            "rowid" if is_qualified => rowid(Base::Int8),
            "ctid" => rowid(Base::Tid),
            "tableoid" => self
                .oid
                .map(|oid| Typed::constant(Value::Integer(oid.into()), Base::Oid.ty())),
            _ => None,
        };
        value.map(|value| Field::new(name, value))
    }
}

/// A use of a column outside of an aggregate and of a grouped expression.
pub(crate) struct Use {
    pub name: String,
    pub sql: Sql,
}

#[derive(Default)]
pub(crate) struct Scope {
    pub relations: Vec<Relation>,
    /// The columns that need no qualifier, in the order of `*`.
    pub columns: Vec<Field>,
    /// How many of the first relations and columns cannot be seen at present.
    pub hidden: (usize, usize),
    pub aliases: usize,
    /// The SQL of the expressions in GROUP BY.
    pub groups: Vec<Sql>,
    pub uses: Vec<Use>,
    /// Whether the clause that is being analyzed may have aggregates, and window or set-returning functions.
    pub allows_aggregates: bool,
    pub allows_windows: bool,
    pub aggregates: usize,
    pub windows: usize,
    pub named_windows: Vec<(String, WindowSpec)>,
    /// The arrays of the set-returning functions in the result list.
    pub sets: Vec<Sql>,
    /// The calls that a spatial index or a vector index may serve.
    pub searches: Vec<super::searches::Search>,
    /// In MySQL's dialect, the text of each item of the result list.
    pub labels: Vec<String>,
    /// In MySQL's dialect, the items so far that have an alias, which subqueries can use.
    pub named_items: Vec<Field>,
    /// In MySQL's dialect, the result list, once HAVING and ORDER BY may use its names.
    pub items: Vec<Field>,
}

impl Scope {
    pub fn position(&self) -> (usize, usize) {
        (self.relations.len(), self.columns.len())
    }

    pub fn add(&mut self, relation: Relation) -> Result<()> {
        if !relation.name.is_empty() && self.relations.iter().any(|other| other.name == relation.name) {
            let message = format_args!("table name \"{}\" specified more than once", relation.name);
            return Err(Error::new(state::DUPLICATE_ALIAS, message));
        }
        self.columns.extend(relation.columns.iter().cloned());
        self.relations.push(relation);
        Ok(())
    }

    fn relation(&self, name: &str) -> Option<&Relation> {
        self.relations[self.hidden.0..]
            .iter()
            .find(|relation| relation.name == name)
    }

    /// Records a use of a column, and returns its value.
    pub fn note_use(&mut self, field: Field) -> Typed {
        if field.value.value().is_some() {
            return field.value;
        }
        if self.allows_aggregates || self.allows_windows || self.aggregates > 0 || !self.groups.is_empty() {
            let (name, sql) = (field.name, field.value.sql.clone());
            self.uses.push(Use { name, sql });
        }
        field.value
    }
}

pub(crate) fn only<'f>(fields: &'f [Field], name: &str) -> Result<Option<&'f Field>> {
    let mut found = fields.iter().filter(|field| field.is_named(name));
    match (found.next(), found.next()) {
        (Some(_), Some(_)) => Err(Error::new(
            state::AMBIGUOUS_COLUMN,
            format_args!("column reference \"{name}\" is ambiguous"),
        )),
        (first, _) => Ok(first),
    }
}

impl Analyzer<'_> {
    pub(crate) fn scope(&mut self) -> &mut Scope {
        self.scopes
            .last_mut()
            .expect("the statement's scope is never removed")
    }

    /// Runs `work` in the scope of a new query.
    pub(crate) fn scoped<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.scopes.push(Scope::default());
        let result = work(self);
        self.scopes.pop();
        result
    }

    /// Runs `work` with the first relations and columns of the current query hidden.
    pub(crate) fn hiding<T>(
        &mut self,
        hidden: (usize, usize),
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let before = std::mem::replace(&mut self.scope().hidden, hidden);
        let result = work(self);
        self.scope().hidden = before;
        result
    }

    pub(crate) fn new_alias(&mut self) -> String {
        self.scope().aliases += 1;
        // A conversion may expand a function around a value whose own query has ended, at the same depth.
        let prefix = if self.expansion.is_some() { "_in" } else { "" };
        format!("{prefix}_{}_{}", self.scopes.len(), self.scope().aliases)
    }

    /// Resolves `column`, `table.column` or `schema.table.column`, or a table's name as its whole row.
    pub(crate) fn column(&mut self, path: &[String]) -> Result<Typed> {
        if let Some(value) = self.domain_value.as_ref().filter(|_| path == ["value"]) {
            return Ok(value.clone());
        }
        let Some(environment) = self.environment else {
            return self.table_column(path);
        };
        let (uses, variable) = (self.scope().uses.len(), self.named_variable(path));
        match (variable, self.table_column(path), environment.conflict) {
            (Ok(Some(_)), Ok(_), Conflict::Error) => {
                let message = format_args!(
                    "column reference \"{}\" is ambiguous: it is a variable too",
                    path.join(".")
                );
                Err(Error::new(state::AMBIGUOUS_COLUMN, message))
            }
            (Ok(None), column, _)
            | (_, column @ Ok(_), Conflict::UseColumn)
            | (Err(_), column @ Ok(_), _) => column,
            (Ok(Some(variable)), ..) => {
                self.scope().uses.truncate(uses);
                Ok(variable)
            }
            (Err(error), ..) => Err(error),
        }
    }

    fn table_column(&mut self, path: &[String]) -> Result<Typed> {
        let missing = || no_column(path);
        let Some((name, qualifier)) = path.split_last() else {
            return Err(missing());
        };
        for (index, scope) in self.scopes.iter_mut().enumerate().rev() {
            let relations = match qualifier.last() {
                None => &scope.relations[scope.hidden.0..],
                Some(table) => scope.relation(table).map_or(&[][..], std::slice::from_ref),
            };
            let system = match relations {
                [relation] => relation.system_column(name, index + 1, !qualifier.is_empty()),
                _ => None,
            };
            let found = match (qualifier, relations) {
                ([], _) => only(&scope.columns[scope.hidden.1..], name)?.or(system.as_ref()),
                (_, [relation]) => Some(
                    only(&relation.columns, name)?
                        .or(system.as_ref())
                        .ok_or_else(missing)?,
                ),
                _ => None,
            };
            if let Some(field) = found.cloned() {
                return Ok(scope.note_use(field));
            }
        }
        match qualifier.last() {
            Some(_) => Err(self.dialect.no_relation(path)),
            None if self.rules().types_literals => Err(missing()),
            None => {
                let relation = self.scopes.iter().rev().find_map(|scope| scope.relation(name));
                let is_value = relation.is_some_and(|it| it.is_value);
                relation.ok_or_else(missing)?;
                let mut row = self.whole_row(name)?;
                Ok(if is_value { row.fields.remove(0).value } else { row })
            }
        }
    }

    /// The record of a relation's columns. Its `stored` is what is NULL if the whole row is.
    pub(crate) fn whole_row(&mut self, name: &str) -> Result<Typed> {
        let found = self
            .scopes
            .iter_mut()
            .rev()
            .find_map(|scope| Some((scope.relation(name)?.clone(), scope)));
        let Some((relation, scope)) = found else {
            let record = self
                .named_variable(&[name.to_owned()])?
                .filter(|value| value.ty.is(Base::Record));
            return record.ok_or_else(|| no_relation(name));
        };
        relation
            .columns
            .iter()
            .for_each(|field| drop(scope.note_use(field.clone())));
        Ok(Typed {
            is_never_null: relation.witness.is_none(),
            stored: relation.witness.flatten(),
            ..Typed::record(relation.columns)
        })
    }

    /// Makes the columns of a table visible without a qualifier in SQL, as a check or an index needs them.
    pub(crate) fn enter_table(&mut self, table: &Table) -> Result<()> {
        let relation = self.relation_of(table, &table.columns, "");
        self.scope().add(relation)
    }

    /// `prefix` is the qualifier of the columns in SQL, with its dot.
    pub(crate) fn relation_of(&self, table: &Table, columns: &[Column], prefix: &str) -> Relation {
        let field = |(position, column): (usize, &Column)| Field {
            name: column.name.clone(),
            value: Typed {
                origin: Origin::Column(table.oid, position),
                ..read_column(
                    column,
                    table.view.is_some(),
                    Sql::column(format!("{prefix}{}", quoted(&column.name)), self.scopes.len()),
                )
            },
            ignores_case: !column.heeds_case,
            table: String::new(),
        };
        Relation {
            name: self.schema.split(&table.name).1.to_owned(),
            columns: columns.iter().enumerate().map(field).collect(),
            table: Some(table.name.clone()),
            prefix: table.view.is_none().then(|| prefix.to_owned()),
            witness: None,
            is_value: false,
            oid: Some(table.oid),
        }
    }
}

/// Converts what a column stores to the working form.
///
/// Other clients write times in many forms. Only our own columns have a check that keeps them to one, so only
/// these are compared as they are stored, and can use an index.
pub(crate) fn read_column(column: &Column, is_of_view: bool, sql: Sql) -> Typed {
    let ty = column.ty;
    let loaded = crate::tree::call(&format!("_load {ty} {ty}"), [&sql]);
    let typed = match ty.scalar() {
        _ if column.is_own && is_of_view => Typed::new(sql, ty),
        _ if !column.extras.members.is_empty() => Typed {
            members: Some(column.extras.members.as_slice().into()),
            ..Typed::new(sql, ty)
        },
        Some(Base::Numeric) => Typed {
            stored: Some(sql),
            ..Typed::new(loaded, ty)
        },
        Some(base) if !column.is_own && (base.is_temporal() || matches!(base, Base::Json | Base::Jsonb)) => {
            Typed::new(loaded, ty)
        }
        _ => Typed::new(sql, ty),
    };
    Typed {
        is_never_null: column.is_required(),
        ..typed
    }
}

pub(crate) fn no_column(path: &[String]) -> Error {
    Error::new(
        state::UNDEFINED_COLUMN,
        format_args!("column \"{}\" does not exist", path.join(".")),
    )
}

pub(crate) fn no_relation(name: &str) -> Error {
    Error::new(
        state::UNDEFINED_TABLE,
        format_args!("missing FROM-clause entry for table \"{name}\""),
    )
}
