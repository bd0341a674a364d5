//! Proposes indexes by trying them out on an empty copy of the schema.
//!
//! The advisor does not analyze SQL. It builds an index one column at a time from the columns that a
//! statement reads, and keeps a column only if SQLite's planner then finds a better [`Plan`].
//!
//! LIMIT: the copy has no statistics, because a new index would lack them and lose every comparison. So the
//! advisor does not know how selective a column is.

use crate::sql::vector::VectorIndex;
use crate::sql::{ScriptRunner, quoted};
use crate::vfs::is_keyword;
use parking_lot::Mutex;
use rusqlite::Connection;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const COLUMNS_MAX: usize = 4;

/// The ways in which a column can be a part of an index. Among equals the first wins.
const VARIANTS: [&str; 3] = ["", " DESC", " COLLATE NOCASE"];

/// An index that the planner would use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Advice {
    /// The statement that creates the index.
    pub create: String,
    /// The statements that have a worse plan without it.
    pub improves: Vec<Improvement>,
}

/// The effect of the proposed indexes on one statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Improvement {
    /// The normalized statement.
    pub statement: String,
    /// The lines of `EXPLAIN QUERY PLAN` with the present indexes.
    pub before: Vec<String>,
    /// The same with all proposed indexes.
    pub after: Vec<String>,
}

/// Proposes indexes for `statements`, the costliest first. `schema` has the CREATE statements of the database
/// in their order. A statement that cannot be planned, such as one on a TEMP table, is ignored.
pub fn advise(schema: &[String], statements: &[&str]) -> rusqlite::Result<Vec<Advice>> {
    let copy = SchemaCopy::new(schema)?;
    let planned = Vec::from_iter(
        statements
            .iter()
            .filter_map(|sql| Some((*sql, copy.plan(sql).ok()?))),
    );
    let mut proposed = Vec::new();
    for (sql, _) in &planned {
        while let Some(index) = copy.best_index(sql)? {
            let name = copy.free_name(&index)?;
            copy.sqlite.execute(&index.statement(&name), [])?;
            proposed.push((index.statement(&name), name));
        }
    }
    // An index for a later statement can make an earlier one redundant.
    let mut needed = Vec::new();
    for (create, name) in proposed {
        let costs = || Result::<Vec<_>, _>::from_iter(planned.iter().map(|(sql, _)| copy.cost(sql)));
        let with = costs()?;
        copy.sqlite
            .execute(&format!("DROP INDEX {}", quoted(&name)), [])?;
        let without = costs()?;
        let improved = Vec::from_iter((0..planned.len()).filter(|at| with[*at] < without[*at]));
        if !improved.is_empty() {
            copy.sqlite.execute(&create, [])?;
            needed.push((create, improved));
        }
    }
    let improvement = |at: usize| {
        let (sql, Plan(before)) = &planned[at];
        Ok(Improvement {
            statement: (*sql).to_owned(),
            before: before.clone(),
            after: copy.plan(sql)?.0,
        })
    };
    let advice = needed.into_iter().map(|(create, improved)| {
        let improves = improved
            .into_iter()
            .map(improvement)
            .collect::<rusqlite::Result<_>>()?;
        Ok(Advice { create, improves })
    });
    advice.collect()
}

/// The exact vector indexes among the CREATE statements of `schema` that could be approximate. Each comes as the
/// name of its table, and the advice to replace it.
pub fn advise_on_vectors(schema: &[String]) -> Vec<(String, Advice)> {
    let definitions = schema.iter().filter(|it| it.starts_with("CREATE INDEX "));
    let indexes = definitions.filter_map(|it| VectorIndex::parse(it).ok().flatten());
    let advice = indexes.filter_map(|index| {
        let improves = vec![Improvement {
            statement: format!("vector_top_k('{}', ...)", index.definition.name),
            before: vec![format!("SCAN {}", index.table())],
            after: vec!["SEARCH the nearest lists, which can miss a few of the nearest rows".to_owned()],
        }];
        let (table, create) = (index.table().to_owned(), index.replacement()?);
        Some((table, Advice { create, improves }))
    });
    advice.collect()
}

/// The lines of `EXPLAIN QUERY PLAN`.
struct Plan(Vec<String>);

impl Plan {
    /// A rank among the plans of one statement. A scan costs most, and a search less with each constraint.
    fn cost(&self) -> u64 {
        const SCAN: u64 = 1 << 16;
        const SEARCH: u64 = 1 << 12;
        const SORT: u64 = 1 << 7;
        let cost = |line: &String| match line.split(' ').next() {
            Some("SEARCH") if line.contains(" USING ") && !line.contains(" AUTOMATIC ") => {
                let halvings = 2 * line.matches("=?").count() + usize::from(line.contains(['<', '>']));
                SEARCH >> halvings.min(12)
            }
            Some("SCAN" | "SEARCH") => SCAN,
            Some("USE") if line.contains(" LAST TERM ") => SORT / 4,
            Some("USE") if line.contains(" LAST ") => SORT / 2,
            Some("USE") => SORT,
            _ => 0,
        };
        self.0.iter().map(cost).sum()
    }
}

#[derive(Clone)]
struct Index {
    table: String,
    /// Each column with one of the [`VARIANTS`].
    keys: Vec<(String, &'static str)>,
}

impl Index {
    fn statement(&self, name: &str) -> String {
        let keys = Vec::from_iter(
            self.keys
                .iter()
                .map(|(column, variant)| identifier(column) + variant),
        );
        format!(
            "CREATE INDEX {} ON {} ({})",
            identifier(name),
            identifier(&self.table),
            keys.join(", ")
        )
    }
}

fn identifier(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c == '_' || c.is_ascii_alphanumeric());
    match is_plain && !is_keyword(name) {
        true => name.to_owned(),
        false => quoted(name),
    }
}

struct SchemaCopy {
    sqlite: Connection,
    /// The columns that prepared statements read, by table.
    read: Arc<Mutex<BTreeMap<String, BTreeSet<String>>>>,
}

impl SchemaCopy {
    fn new(schema: &[String]) -> rusqlite::Result<SchemaCopy> {
        let mut copy = SchemaCopy {
            sqlite: Connection::open_in_memory()?,
            read: Arc::default(),
        };
        let read = Arc::clone(&copy.read);
        copy.sqlite.authorizer(Some(move |context: AuthContext<'_>| {
            if let AuthAction::Read {
                table_name,
                column_name,
            } = context.action
                && !table_name.starts_with(orion_lexer::names::RESERVED)
            {
                read.lock()
                    .entry(table_name.to_owned())
                    .or_default()
                    .insert(column_name.to_owned());
            }
            Authorization::Allow
        }))?;
        let runner = ScriptRunner::on(&copy.sqlite)?;
        for statement in schema.iter().filter(|it| it.starts_with("CREATE ")) {
            // This fails for the tables that SQLite and its modules create themselves.
            let _ = runner.run(statement);
        }
        Ok(copy)
    }

    fn plan(&self, sql: &str) -> rusqlite::Result<Plan> {
        let mut explained = self.sqlite.prepare(&format!("EXPLAIN QUERY PLAN {sql}"))?;
        let lines = explained.raw_query().mapped(|row| row.get("detail"));
        lines.collect::<Result<_, _>>().map(Plan)
    }

    fn cost(&self, sql: &str) -> rusqlite::Result<u64> {
        Ok(self.plan(sql)?.cost())
    }

    /// The index that improves the statement's plan most, if one does.
    fn best_index(&self, sql: &str) -> rusqlite::Result<Option<Index>> {
        self.read.lock().clear();
        let present = self.cost(sql)?;
        let read = std::mem::take(&mut *self.read.lock());
        let mut best = (present, None);
        for (table, columns) in read {
            for start in self.starting_points(table)? {
                let (cost, index) = self.extend(start, &columns, sql, present)?;
                if cost < best.0 {
                    best = (cost, Some(index));
                }
            }
        }
        Ok(best.1)
    }

    /// An index without columns, and each prefix of the table's indexes. The search would not find those by
    /// itself, because they improve nothing.
    fn starting_points(&self, table: String) -> rusqlite::Result<Vec<Index>> {
        let mut keys = self.sqlite.prepare(
            "SELECT k.seqno, k.name FROM pragma_index_list(?) i, pragma_index_info(i.name) k \
             WHERE k.name NOT NULL ORDER BY i.seq, k.seqno",
        )?;
        let keys = keys.query_map([&table], |row| <(u32, String)>::try_from(row))?;
        let mut index = Index {
            table: table.clone(),
            keys: Vec::new(),
        };
        let mut all = vec![index.clone()];
        for key in keys {
            let (position, column) = key?;
            index.keys.truncate(position as usize);
            index.keys.push((column, ""));
            all.push(index.clone());
        }
        Ok(all)
    }

    /// Adds the best of `columns` to the index, for as long as that lowers the statement's cost.
    fn extend(
        &self,
        mut index: Index,
        columns: &BTreeSet<String>,
        sql: &str,
        mut cost: u64,
    ) -> rusqlite::Result<(u64, Index)> {
        while index.keys.len() < COLUMNS_MAX {
            let prefix = index.clone();
            for column in columns
                .iter()
                .filter(|it| prefix.keys.iter().all(|(key, _)| key != *it))
            {
                for variant in VARIANTS {
                    let mut candidate = prefix.clone();
                    candidate.keys.push((column.clone(), variant));
                    if let Some(lower) = self.cost_with(&candidate, sql)?.filter(|it| *it < cost) {
                        (cost, index) = (lower, candidate);
                    }
                }
            }
            if index.keys.len() == prefix.keys.len() {
                break;
            }
        }
        Ok((cost, index))
    }

    /// `None` if the index is impossible, as on a view.
    fn cost_with(&self, index: &Index, sql: &str) -> rusqlite::Result<Option<u64>> {
        if self
            .sqlite
            .execute(&index.statement("_orion_candidate"), [])
            .is_err()
        {
            return Ok(None);
        }
        let cost = self.cost(sql)?;
        self.sqlite.execute("DROP INDEX _orion_candidate", [])?;
        Ok(Some(cost))
    }

    fn free_name(&self, index: &Index) -> rusqlite::Result<String> {
        let columns = Vec::from_iter(index.keys.iter().map(|(column, _)| column.as_str()));
        let stem = format!("{}_{}_idx", index.table, columns.join("_"));
        let mut taken = self
            .sqlite
            .prepare("SELECT 1 FROM sqlite_schema WHERE name = ? COLLATE NOCASE")?;
        let (mut name, mut number) = (stem.clone(), 1);
        while taken.exists([&name])? {
            number += 1;
            name = format!("{stem}{number}");
        }
        Ok(name)
    }
}
