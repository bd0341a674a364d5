//! The tables, views and indexes of a database.
//!
//! SQLite has no schemas in PostgreSQL's sense. The table `t` of the schema `s` is SQLite's table `s.t`, and
//! the empty view `s.` records that the schema exists. The tables of `public` have no prefix.

pub(crate) mod definitions;
mod index;
mod lookup;
mod search_key;
mod table;
pub(crate) mod tokens;

pub(crate) use index::{Index, Options, Part, Role};
pub(crate) use search_key::SearchKey;
pub(crate) use table::{ACTIONS, Clause, Column, Extras, Numbering, PRIVATE, Rule, Table, View};

pub use lookup::Counter;

use crate::Dialect;
use definitions::{Definition, Trigger, from_note};
use orion_sql_types::text::NAME_BYTES_MAX;
use orion_sql_types::{Base, Error, Fingerprint, Result, state};
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) const PUBLIC: &str = "public";

/// Each row of `sqlite_schema` has this many oids, for itself and for its constraints.
pub(crate) const OIDS_PER_OBJECT: u32 = 1000;
const FIRST_OID: u32 = 100_000;

/// A row of `sqlite_schema`.
#[derive(Clone, Debug, Default)]
pub struct Object {
    /// Its column `type`.
    pub kind: String,
    /// Its column `name`.
    pub name: String,
    /// Its column `tbl_name`.
    pub table: String,
    /// Its column `sql`.
    pub sql: String,
    /// Its rowid.
    pub rowid: i64,
    /// Whether it is a row of the temporary schema.
    pub is_temporary: bool,
    /// The names and declared types of its columns, if it [needs](Object::needs_columns) them.
    pub columns: Vec<(String, String)>,
}

impl Object {
    fn is_virtual(&self) -> bool {
        self.sql.starts_with("CREATE VIRTUAL")
    }

    /// Whether its definition does not show its columns, so that SQLite must be asked for them.
    pub fn needs_columns(&self) -> bool {
        self.is_virtual()
            || (self.kind == "view"
                && !orion_lexer::names::is_internal(&self.name)
                && !Table::parse_view("", &self.sql, Vec::new()).is_own())
    }
}

/// The definitions in a database at one time, as a connection sees them.
#[derive(Clone, Debug)]
pub struct Schema {
    stored: Arc<Stored>,
    /// The schemas of the search path, unless that is only `public`.
    path: Path,
    /// The same definitions without that path.
    plain: Option<Box<Schema>>,
}

type Path = Option<Arc<[String]>>;

/// The rows of the catalog's relations.
type Catalog = Arc<[Arc<str>]>;

impl Deref for Schema {
    type Target = Stored;

    fn deref(&self) -> &Stored {
        &self.stored
    }
}

impl DerefMut for Schema {
    fn deref_mut(&mut self) -> &mut Stored {
        Arc::make_mut(&mut self.stored)
    }
}

/// What all connections see alike.
#[derive(Clone, Debug)]
pub struct Stored {
    fingerprint: Fingerprint,
    size: usize,
    /// By their names in lower case, as SQLite compares them.
    pub(crate) tables: BTreeMap<String, Table>,
    pub(crate) indexes: Vec<Index>,
    /// The table and the definition of each trigger in SQLite's dialect.
    pub(crate) triggers: Vec<(String, String)>,
    /// The schemas other than `public`, with their oids.
    pub(crate) namespaces: BTreeMap<String, u32>,
    pub(crate) own_triggers: Vec<Trigger>,
    /// By the names of their views.
    pub(crate) definitions: BTreeMap<String, Definition>,
    has_sequences: bool,
    /// Whether transactions are concurrent by default.
    pub is_concurrent: bool,
    /// For the two search paths that have last asked.
    catalogs: Arc<Mutex<Vec<(Path, Catalog)>>>,
    /// The name of the database, if the schema is for MySQL's dialect.
    database: Option<String>,
}

/// A constraint under the name that PostgreSQL would give it.
pub(crate) struct Constraint<'a> {
    pub name: String,
    pub oid: u32,
    pub clause: &'a Clause,
}

impl Schema {
    /// The query for the rows of `sqlite_schema`, in the order that [`Schema::new`] needs.
    pub fn query(is_temporary: bool) -> String {
        let schema = if is_temporary { "temp" } else { "main" };
        format!(
            "SELECT type, name, tbl_name, sql, rowid FROM {schema}.sqlite_schema WHERE sql NOT NULL ORDER BY rowid"
        )
    }

    /// Reads the objects of the main schema, followed by those of the temporary one.
    pub fn new(objects: &[Object]) -> Schema {
        let stored = Stored {
            fingerprint: Fingerprint::of(objects.iter().map(|object| object.sql.as_str())),
            size: objects.iter().map(|object| 1024 + 16 * object.sql.len()).sum(),
            tables: BTreeMap::new(),
            indexes: Vec::new(),
            triggers: Vec::new(),
            namespaces: BTreeMap::new(),
            own_triggers: Vec::new(),
            definitions: BTreeMap::new(),
            has_sequences: false,
            is_concurrent: (objects.iter())
                .any(|object| object.name == orion_lexer::names::CONCURRENT_DEFAULT),
            catalogs: Arc::default(),
            database: None,
        };
        let mut schema = Schema {
            stored: Arc::new(stored),
            path: None,
            plain: None,
        };
        let views = objects
            .iter()
            .filter(|object| object.name.starts_with(orion_lexer::names::DEFINITION));
        let definitions =
            views.filter_map(|view| from_note::<Definition>(&view.sql).filter(|own| own.key() == view.name));
        schema.definitions = definitions
            .map(|definition| (definition.key(), definition))
            .collect();
        for object in objects
            .iter()
            .filter(|it| !orion_lexer::names::is_internal(&it.table))
        {
            let Object { name, sql, .. } = object;
            let oid = FIRST_OID
                + (object.rowid as u32 % 1_000_000 + u32::from(object.is_temporary) * 1_000_000)
                    * OIDS_PER_OBJECT;
            // A virtual table without types is a full-text index.
            let described = object.columns.iter().map(|(name, declared)| {
                Column::declared(
                    name,
                    if declared.is_empty() && object.is_virtual() {
                        "TEXT"
                    } else {
                        declared
                    },
                )
            });
            let table = match (&*object.kind, name.strip_suffix('.')) {
                ("view", Some(namespace)) => {
                    schema.namespaces.insert(namespace.to_owned(), oid);
                    continue;
                }
                ("view", None) => Table::parse_view(name, sql, described.collect()),
                ("table", _) if object.is_virtual() => Table {
                    name: name.clone(),
                    columns: described.collect(),
                    is_virtual: true,
                    ..Table::default()
                },
                ("table", _) => Table::parse(name, sql),
                ("index", _) => {
                    schema.indexes.push(Index {
                        oid,
                        ..Index::parse(name, &object.table, sql)
                    });
                    continue;
                }
                _ if let Some(trigger) = from_note::<Trigger>(sql) => {
                    let is_it = |own: &&mut Trigger| own.name == trigger.name && own.table == object.table;
                    match schema.own_triggers.iter_mut().find(is_it) {
                        Some(known) => known.stored_names.push(name.clone()),
                        None => schema.own_triggers.push(Trigger {
                            table: object.table.clone(),
                            oid,
                            stored_names: vec![name.clone()],
                            ..trigger
                        }),
                    }
                    continue;
                }
                _ => {
                    schema.triggers.push((object.table.clone(), sql.clone()));
                    continue;
                }
            };
            let is_temporary = object.is_temporary;
            schema.insert(Table {
                oid,
                is_temporary,
                ..table
            });
        }
        schema
    }

    /// Makes it the schema that MySQL's dialect sees, in which the case of names does not count.
    pub fn for_mysql(mut self, database: &str) -> Schema {
        self.catalogs = Arc::default();
        let columns = self.tables.values_mut().flat_map(|table| &mut table.columns);
        columns.for_each(|column| column.heeds_case = false);
        self.namespaces.clear();
        self.database = Some(database.to_owned());
        self
    }

    pub(crate) fn dialect(&self) -> Dialect {
        match self.database {
            Some(_) => &crate::Mysql,
            None => &crate::Postgres,
        }
    }

    /// The rows of the catalog's relations.
    pub(crate) fn catalog(&self) -> Catalog {
        let lock = || self.catalogs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, rows)) = lock().iter().find(|(path, _)| *path == self.path) {
            return Arc::clone(rows);
        }
        let rows = Catalog::from(self.dialect().catalog_rows(self));
        let mut known = lock();
        known.insert(0, (self.path.clone(), Arc::clone(&rows)));
        known.truncate(2);
        rows
    }

    /// The same definitions under a value of `search_path`.
    pub fn with_path(&self, setting: &str) -> Schema {
        let name = |part: &str| match part.trim().strip_prefix('"') {
            Some(quoted) => quoted.trim_end_matches('"').to_owned(),
            None => part.trim().to_ascii_lowercase(),
        };
        let mut schemas = Vec::from_iter(setting.split(',').map(name));
        // SQLite's own name for it.
        schemas
            .iter_mut()
            .filter(|schema| *schema == "main" && !self.namespaces.contains_key("main"))
            .for_each(|schema| PUBLIC.clone_into(schema));
        schemas.retain(|schema| !matches!(schema.as_str(), "" | "$user" | "pg_catalog" | "pg_temp"));
        let plain = Schema {
            stored: Arc::clone(&self.stored),
            path: None,
            plain: None,
        };
        match schemas == [PUBLIC] {
            true => plain,
            false => Schema {
                stored: Arc::clone(&self.stored),
                path: Some(schemas.into()),
                plain: Some(Box::new(plain)),
            },
        }
    }

    /// What a translation depends on besides the fingerprint.
    pub fn view(&self) -> impl std::hash::Hash {
        (&self.path, &self.database)
    }

    /// The definitions as stored texts see them.
    pub(crate) fn without_path(&self) -> &Schema {
        self.plain.as_deref().unwrap_or(self)
    }

    /// Lets [`Schema::without_path`] see the changes of this copy.
    pub(crate) fn refreshed(&self) -> Schema {
        let plain = self.plain.as_ref().map(|_| {
            Box::new(Schema {
                stored: Arc::clone(&self.stored),
                path: None,
                plain: None,
            })
        });
        Schema {
            plain,
            ..self.clone()
        }
    }

    /// The schemas of the search path that exist.
    pub(crate) fn search_path(&self) -> Vec<&str> {
        let named = self
            .path
            .as_ref()
            .map_or(vec![PUBLIC], |path| path.iter().map(String::as_str).collect());
        named
            .into_iter()
            .filter(|schema| *schema == PUBLIC || self.namespaces.contains_key(*schema))
            .collect()
    }

    pub(crate) fn has_own_path(&self) -> bool {
        self.path.is_some()
    }

    pub(crate) fn database(&self) -> &str {
        self.database.as_deref().unwrap_or_default()
    }

    /// What identifies it.
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// The approximate memory that it needs, with its catalog.
    pub fn size(&self) -> usize {
        self.size + (32 << 10)
    }

    /// The name of the unique index or key that has these columns, as SQLite's message lists them.
    pub fn violated_key(&self, listed: &str) -> Option<(String, String)> {
        let is_listed = |key: &Index| match key.columns() {
            Some(columns) => {
                crate::sql::list(columns.iter().map(|column| format!("{}.{column}", key.table))) == listed
            }
            None => listed == format!("index '{}'", key.name),
        };
        let key = self
            .tables
            .values()
            .flat_map(|table| self.keys(table))
            .find(|key| key.is_unique && is_listed(key))?;
        Some((
            self.split(&key.table).1.to_owned(),
            self.dialect().key_name(self, &key).to_owned(),
        ))
    }

    pub(crate) fn insert(&mut self, table: Table) {
        self.has_sequences |= table.extras.sequence.is_some();
        self.tables.insert(table.name.to_ascii_lowercase(), table);
    }

    /// A table or a view by its name in SQLite, in any case.
    pub(crate) fn get(&self, name: &str) -> Option<&Table> {
        self.tables.get(&name.to_ascii_lowercase())
    }

    /// SQLite's name for a name that may have a schema.
    pub(crate) fn name_of(&self, path: &[String]) -> Result<String> {
        match path {
            [name] if self.path.is_none() || self.get(name).is_some_and(|table| table.is_temporary) => {
                Ok(name.clone())
            }
            [name] => {
                let names = self.candidates(path);
                let found = names
                    .iter()
                    .find(|name| self.has_relation(name))
                    .or(names.first());
                let message = format_args!("relation \"{name}\" does not exist");
                found
                    .cloned()
                    .ok_or_else(|| Error::new(state::UNDEFINED_TABLE, message))
            }
            [database, name] if let Some(own) = &self.database => match database.eq_ignore_ascii_case(own) {
                true => Ok(name.clone()),
                false => Err(Error::unsupported(format_args!(
                    "a table of the other database '{database}'"
                ))),
            },
            [schema, name] if schema == PUBLIC || schema == "pg_temp" => Ok(name.clone()),
            [schema, name] if self.namespaces.contains_key(schema) => Ok(format!("{schema}.{name}")),
            [schema, _] => Err(Error::new(
                state::INVALID_SCHEMA_NAME,
                format_args!("schema \"{schema}\" does not exist"),
            )),
            _ => Err(Error::unsupported(format_args!(
                "the name of a database in \"{}\"",
                path.join(".")
            ))),
        }
    }

    /// The schema and the rest of a name in SQLite.
    pub fn split<'a>(&self, name: &'a str) -> (&'a str, &'a str) {
        name.split_once('.')
            .filter(|(schema, _)| self.namespaces.contains_key(*schema))
            .unwrap_or((PUBLIC, name))
    }

    /// SQLite's name for an object in the same schema as `table`.
    pub(crate) fn beside(&self, table: &str, name: &str) -> String {
        format!("{}{name}", &table[..table.len() - self.split(table).1.len()])
    }

    pub(crate) fn find(&self, path: &[String]) -> Option<&Table> {
        let name = self.name_of(path).ok()?;
        self.get(&name)
            .filter(|table| table.name == name || !table.is_own() || self.database.is_some())
    }

    pub(crate) fn table(&self, path: &[String]) -> Result<&Table> {
        if self.database.is_some() {
            self.name_of(path)?;
        }
        let missing = || match &self.database {
            Some(database) if path.len() == 1 => format!("Table '{database}.{}' doesn't exist", path[0]),
            Some(_) => format!("Table '{}' doesn't exist", path.join(".")),
            None => format!("relation \"{}\" does not exist", path.join(".")),
        };
        self.find(path)
            .ok_or_else(|| Error::new(state::UNDEFINED_TABLE, missing()))
    }

    pub(crate) fn indexes_of<'a>(&'a self, table: &'a str) -> impl Iterator<Item = &'a Index> {
        self.indexes
            .iter()
            .filter(move |index| index.table.eq_ignore_ascii_case(table))
    }

    /// The keys and checks in a table's own definition.
    pub(crate) fn constraints<'a>(&self, table: &'a Table) -> Vec<Constraint<'a>> {
        let mut constraints = Vec::<Constraint<'_>>::new();
        for clause in table.clauses().filter(|clause| !clause.is_private()) {
            let (columns, suffix) = match clause.rule {
                Rule::Primary => (&[][..], "pkey"),
                Rule::Unique => (&clause.columns[..], "key"),
                Rule::Foreign(_) => (&clause.columns[..], "fkey"),
                Rule::Check => (&[][..], "check"),
                _ => continue,
            };
            let is_taken = |name: &str| constraints.iter().any(|other| other.name == name);
            let name = clause
                .name
                .clone()
                .unwrap_or_else(|| new_name(self.split(&table.name).1, columns, suffix, &is_taken));
            let oid = table.oid + 2 + constraints.len() as u32;
            constraints.push(Constraint { name, oid, clause });
        }
        constraints
    }

    /// The indexes of a table, with those of the keys in its own definition.
    pub(crate) fn keys(&self, table: &Table) -> Vec<Index> {
        let key = |constraint: Constraint<'_>| {
            let role = match constraint.clause.rule {
                Rule::Primary => Role::Primary,
                Rule::Unique => Role::Unique,
                _ => return None,
            };
            let name = self.beside(&table.name, &constraint.name);
            let index = Index::of_key(&name, &table.name, role, &constraint.clause.columns);
            Some(Index {
                oid: constraint.oid,
                ..index
            })
        };
        self.constraints(table)
            .into_iter()
            .filter_map(key)
            .chain(self.indexes_of(&table.name).cloned())
            .collect()
    }

    /// The name and the columns of what PostgreSQL would call the primary key.
    pub(crate) fn primary_key(&self, table: &Table) -> Option<(String, Vec<String>)> {
        let key = self
            .keys(table)
            .into_iter()
            .find(|key| key.role == Role::Primary)?;
        Some((self.split(&key.name).1.to_owned(), key.columns()?))
    }

    /// The foreign keys that refer to a table, each with the table that has it.
    pub(crate) fn references_to<'a>(
        &'a self,
        parent: &'a str,
    ) -> impl Iterator<Item = (&'a Table, &'a Clause)> {
        let clauses = self
            .tables
            .values()
            .flat_map(|table| table.clauses().map(move |clause| (table, clause)));
        clauses.filter(move |(_, clause)| {
            clause
                .reference()
                .is_some_and(|it| it.table.eq_ignore_ascii_case(parent))
        })
    }

    /// The columns that a foreign key refers to.
    pub(crate) fn referenced_columns(&self, clause: &Clause) -> Vec<String> {
        let primary = |table: &str| Some(self.get(table)?.primary()?.columns.clone());
        let columns = clause.reference().and_then(|it| {
            if it.columns.is_empty() {
                primary(&it.table)
            } else {
                Some(it.columns.clone())
            }
        });
        columns.unwrap_or_default()
    }

    /// The name of the sequence that PostgreSQL would have for a table's numbered column.
    pub(crate) fn sequence_name(&self, table: &Table) -> Option<String> {
        let column = table.columns.iter().find(|column| column.numbering.is_some())?;
        let name = new_name(
            self.split(&table.name).1,
            std::slice::from_ref(&column.name),
            "seq",
            &|_| false,
        );
        Some(self.beside(&table.name, &name))
    }

    /// Whether a table is only a part of a virtual one.
    pub(crate) fn is_shadow(&self, table: &Table) -> bool {
        let suffixes = [
            "data", "idx", "content", "docsize", "config", "node", "rowid", "parent", "segments", "segdir",
            "stat",
        ];
        let owner = table
            .name
            .rsplit_once('_')
            .filter(|(_, suffix)| suffixes.contains(suffix));
        owner
            .and_then(|(owner, _)| self.get(owner))
            .is_some_and(|owner| owner.is_virtual)
    }
}

/// The name that PostgreSQL gives a constraint or an index: the longer part is cut until it fits.
pub(crate) fn new_name(
    table: &str,
    columns: &[String],
    suffix: &str,
    is_taken: &dyn Fn(&str) -> bool,
) -> String {
    let columns = columns.join("_");
    let numbered = |number: usize| {
        let suffix = if number == 0 {
            suffix.to_owned()
        } else {
            format!("{suffix}{number}")
        };
        let mut parts = [table.to_owned(), columns.clone(), suffix];
        while parts
            .iter()
            .filter(|it| !it.is_empty())
            .map(|it| it.len() + 1)
            .sum::<usize>()
            > NAME_BYTES_MAX + 1
        {
            parts[usize::from(parts[1].len() >= parts[0].len())].pop();
        }
        parts
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("_")
    };
    (0..)
        .map(numbered)
        .find(|name| !is_taken(name))
        .unwrap_or_default()
}

/// The error for a column that a table lacks.
pub(crate) fn no_column(table: &Table, name: &str) -> Error {
    let message = format_args!("column \"{name}\" of relation \"{}\" does not exist", table.name);
    Error::new(state::UNDEFINED_COLUMN, message)
}

/// Whether a column of this type can be created.
pub(crate) fn is_storable(base: Base) -> bool {
    base < Base::Record && (!base.is_oid() || base == Base::Oid) && base != Base::Tid
}
