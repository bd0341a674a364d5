//! [`rehearse`] applies migrations to a database that may be thrown away, and finds out what they destroy.
//!
//! It compares counts from before and after: the rows of each table, the values of each column, and the
//! violations of each foreign key.
//!
//! LIMIT: counts do not show values that were changed, unless all became equal, or a deleted row that a new one makes up for.

use crate::effect::Tokens;
use crate::transaction::rows;
use crate::{Error, Executor, FileName, Migrations, Runner, is_transient};
use orion_api::Value::{Integer, Text};
use orion_api::admin::{Finding, FindingKind};
use orion_api::client;
use orion_api::hrana::{Batch, BatchResult, Statement, Step};
use orion_lexer::names::quoted;
use std::collections::BTreeMap;

/// Shadow tables have a type of their own. The columns of a virtual table are not read, because many are
/// derived.
const COLUMNS: &str = concat!(
    "SELECT t.name, c.name, t.type = 'table' AND c.hidden = 0 FROM pragma_table_list t \
     LEFT JOIN pragma_table_xinfo(iif(t.type = 'table', t.name, NULL)) c \
     WHERE t.schema = 'main' AND t.type IN ('table', 'virtual') AND NOT ",
    orion_lexer::is_internal!("t.name")
);

/// LIMIT: the columns of a table whose values are counted. A query has 2,000 aggregates at most.
const COUNTED_MAX: usize = 666;

/// What the migrations would do to a database.
#[derive(Debug, Default)]
pub struct Rehearsal {
    /// Whether the database has files to apply.
    pub has_pending: bool,
    /// The failure comes first, if there is one. The losses are those of the files before it.
    pub findings: Vec<Finding>,
}

/// Applies the pending files to `branch`. An error says nothing about the files, and a later attempt may
/// succeed.
pub async fn rehearse(branch: &dyn Executor, migrations: &Migrations) -> Result<Rehearsal, Error> {
    let mut rehearsal = Rehearsal::default();
    match rehearsal.run(branch, migrations).await {
        Err(error) if error.is_transient() => return Err(error),
        Err(error) => rehearsal
            .findings
            .insert(0, finding(FindingKind::Failure, error.to_string(), 0)),
        Ok(()) => {}
    }
    Ok(rehearsal)
}

impl Rehearsal {
    async fn run(&mut self, branch: &dyn Executor, migrations: &Migrations) -> Result<(), Error> {
        let mut runner = Runner::new(branch, migrations);
        self.has_pending = !runner.pending().await?.is_empty();
        if !self.has_pending {
            return Ok(());
        }
        let before = Census::take(branch).await?;
        let result = runner.run().await;
        if !runner.applied().is_empty() {
            let after = Census::take(branch).await?;
            self.findings = before.losses(&after, &Renames::of(migrations, runner.applied()));
        }
        result
    }
}

fn finding(kind: FindingKind, cause: String, rows: u64) -> Finding {
    Finding { kind, cause, rows }
}

/// The tables of a database, by their names in lower case.
struct Census(BTreeMap<String, Table>);

#[derive(Default)]
struct Table {
    name: String,
    /// `None` for a virtual table that cannot be scanned.
    rows: Option<u64>,
    /// The number of values in each column. A generated column has none of its own.
    columns: Vec<(String, Option<u64>)>,
    /// The counted columns that have different values, in lower case.
    varied: Vec<String>,
    /// The number of violations by the parent's name, or the error of the check.
    orphans: Option<Result<BTreeMap<String, u64>, String>>,
}

impl Census {
    async fn take(database: &dyn Executor) -> Result<Census, Error> {
        let listed = read(database, vec![Statement::new(COLUMNS)]).await?;
        if let Some(Some(error)) = listed.step_errors.first() {
            return Err(Error::Tables(error.clone().into()));
        }
        let mut tables = BTreeMap::<String, Table>::new();
        for row in rows(&listed, 0) {
            let [Text(name), column, is_stored] = &row[..] else {
                continue;
            };
            let table = tables.entry(name.to_ascii_lowercase()).or_default();
            table.name.clone_from(name);
            if let Text(column) = column {
                let is_counted = *is_stored == Integer(1) && table.columns.len() < COUNTED_MAX;
                table.columns.push((column.clone(), is_counted.then_some(0)));
            }
        }
        let counted = read(database, tables.values().flat_map(Table::queries).collect()).await?;
        for (table, step) in tables.values_mut().zip((0..).step_by(2)) {
            table.fill(&counted, step)?;
        }
        Ok(Census(tables))
    }

    fn losses(&self, after: &Census, renames: &Renames) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut earlier = BTreeMap::new();
        for (key, table) in &self.0 {
            let names = renames.names_of_table(key);
            // A rebuild leaves a new table under the old name, whatever has become of the old one.
            match after
                .0
                .get_key_value(key)
                .or(names.last().and_then(|last| after.0.get_key_value(last)))
            {
                Some((key, successor)) => {
                    earlier.insert(key, table);
                    table.add_losses(successor, |column| renames.column(&names, column), &mut findings);
                }
                None => findings.extend(table.rows.filter(|rows| *rows > 0).map(|rows| {
                    finding(
                        FindingKind::LostRows,
                        format!("table \"{}\" is dropped with its rows", table.name),
                        rows,
                    )
                })),
            }
        }
        for (key, table) in &after.0 {
            table.add_violations(earlier.get(key).copied(), &mut findings);
        }
        findings
    }
}

impl Table {
    fn queries(&self) -> [Statement; 2] {
        let counted = self.columns.iter().filter(|(_, values)| values.is_some());
        let counts: String = counted
            .map(|(name, _)| {
                format!(
                    ", count({0}), min({0} COLLATE BINARY) IS NOT max({0} COLLATE BINARY)",
                    quoted(name)
                )
            })
            .collect();
        [
            Statement::new(format!(
                "SELECT count(*){counts} FROM main.{}",
                quoted(&self.name)
            )),
            Statement::new("SELECT parent, count(*) FROM pragma_foreign_key_check(?) GROUP BY 1")
                .with_args(vec![Text(self.name.clone())]),
        ]
    }

    /// Takes the results of [`Table::queries`], which begin at `step`.
    fn fill(&mut self, result: &BatchResult, step: u32) -> Result<(), Error> {
        let error = |step: u32| result.step_errors.get(step as usize).and_then(Option::as_ref);
        let is_virtual = self.columns.is_empty();
        if let Some(error) = error(step).filter(|_| !is_virtual) {
            return Err(Error::Tables(error.clone().into()));
        }
        let number = |value: &orion_api::Value| match value {
            Integer(number) => number.cast_unsigned(),
            _ => 0,
        };
        let mut counts = rows(result, step).iter().flatten().map(number);
        self.rows = counts.next();
        for (name, values) in self.columns.iter_mut().filter(|(_, values)| values.is_some()) {
            *values = counts.next();
            self.varied
                .extend((counts.next() == Some(1)).then(|| name.to_ascii_lowercase()));
        }
        let orphans = rows(result, step + 1).iter().filter_map(|row| match &row[..] {
            [Text(parent), count] => Some((parent.clone(), number(count))),
            _ => None,
        });
        self.orphans =
            Some(error(step + 1).map_or_else(|| Ok(orphans.collect()), |it| Err(it.message.clone())));
        Ok(())
    }

    fn add_losses(&self, after: &Table, renamed: impl Fn(&str) -> String, findings: &mut Vec<Finding>) {
        let table = &self.name;
        let fewer =
            |before: Option<u64>, after: Option<u64>| before?.checked_sub(after?).filter(|lost| *lost > 0);
        let lost_rows = fewer(self.rows, after.rows);
        findings.extend(lost_rows.map(|rows| {
            finding(
                FindingKind::LostRows,
                format!("table \"{table}\" loses rows"),
                rows,
            )
        }));
        if let (Some(rows), None) = (self.rows, after.rows) {
            findings.push(finding(
                FindingKind::LostRows,
                format!("table \"{table}\" can no longer be read"),
                rows,
            ));
        }
        let is_varied = |table: &Table, column: &str| table.varied.contains(&column.to_ascii_lowercase());
        let find = |name: &str| {
            after
                .columns
                .iter()
                .find(|(other, _)| other.eq_ignore_ascii_case(name))
        };
        for (column, values) in self.columns.iter().filter(|_| !after.columns.is_empty()) {
            match find(&renamed(column)).or_else(|| find(column)) {
                None => findings.extend(values.map(|values| {
                    finding(
                        FindingKind::LostColumn,
                        format!("table \"{table}\" loses the column \"{column}\""),
                        values,
                    )
                })),
                Some((name, left @ Some(_)))
                    if lost_rows.is_none()
                        && left >= values
                        && is_varied(self, column)
                        && !is_varied(after, name) =>
                {
                    let cause =
                        format!("column \"{column}\" of table \"{table}\" gets the same value in all rows");
                    findings.push(finding(FindingKind::LostValues, cause, values.unwrap_or(0)));
                }
                Some((_, left)) if lost_rows.is_none() => {
                    findings.extend(fewer(*values, *left).map(|lost| {
                        let cause = format!("column \"{column}\" of table \"{table}\" loses values to NULL");
                        finding(FindingKind::LostValues, cause, lost)
                    }))
                }
                Some(_) => {}
            }
        }
    }

    fn add_violations(&self, before: Option<&Table>, findings: &mut Vec<Finding>) {
        let table = &self.name;
        let total = |orphans: &BTreeMap<String, u64>| orphans.values().sum::<u64>();
        match (&self.orphans, before.and_then(|before| before.orphans.as_ref())) {
            (None, _) | (Some(Err(_)), Some(Err(_))) => {}
            (Some(Err(error)), _) => {
                let cause = format!("the foreign keys of table \"{table}\" cannot be checked: {error}");
                findings.push(finding(FindingKind::ForeignKey, cause, 0));
            }
            (Some(Ok(orphans)), before) => {
                // The parents may have other names now, so only the sums are compared.
                let earlier = before.and_then(|before| before.as_ref().ok()).map_or(0, total);
                if total(orphans) > earlier {
                    let parents =
                        Vec::from_iter(orphans.keys().map(|parent| format!("\"{parent}\""))).join(" or ");
                    let cause = format!("rows of table \"{table}\" refer to missing rows of {parents}");
                    findings.push(finding(FindingKind::ForeignKey, cause, total(orphans) - earlier));
                }
            }
        }
    }
}

/// Runs all statements, also after one has failed.
pub(crate) async fn read(database: &dyn Executor, statements: Vec<Statement>) -> Result<BatchResult, Error> {
    let steps = statements
        .into_iter()
        .map(|stmt| Step {
            condition: None,
            stmt,
        })
        .collect();
    let result = database.batch(Batch { steps }).await.map_err(Error::Tables)?;
    let mut errors = result
        .step_errors
        .iter()
        .flatten()
        .cloned()
        .map(client::Error::from);
    errors
        .find(is_transient)
        .map_or(Ok(()), |error| Err(Error::Tables(error)))?;
    Ok(result)
}

/// The renames of some files, in order. All names are in lower case.
struct Renames(Vec<Rename>);

struct Rename {
    table: String,
    /// `None` if the table itself is renamed.
    column: Option<String>,
    to: String,
}

impl Renames {
    fn of(migrations: &Migrations, applied: &[FileName]) -> Renames {
        let files = migrations
            .files
            .iter()
            .filter(|file| applied.contains(&file.name));
        let renames = files.flat_map(|file| &file.statements).filter_map(|statement| {
            let mut tokens = Tokens::of(&statement.sql);
            let table = (tokens.eat(&["ALTER"]) && tokens.eat(&["TABLE"])).then(|| tokens.name())?;
            tokens.eat(&["RENAME"]).then_some(())?;
            let column = (!tokens.eat(&["TO"])).then(|| {
                tokens.eat(&["COLUMN"]);
                let column = tokens.identifier();
                tokens.eat(&["TO"]);
                column
            });
            let to = tokens.identifier();
            Some(Rename { table, column, to })
        });
        Renames(renames.collect())
    }

    /// All names that a table has had, the first one first.
    fn names_of_table(&self, first: &str) -> Vec<String> {
        let mut names = vec![first.to_owned()];
        for rename in self.0.iter().filter(|rename| rename.column.is_none()) {
            if names.last() == Some(&rename.table) {
                names.push(rename.to.clone());
            }
        }
        names
    }

    /// The last name of a column of the table that has had these names.
    fn column(&self, tables: &[String], first: &str) -> String {
        let of_table = self.0.iter().filter(|rename| tables.contains(&rename.table));
        of_table.fold(first.to_ascii_lowercase(), |name, rename| {
            match rename.column.as_ref() == Some(&name) {
                true => rename.to.clone(),
                false => name,
            }
        })
    }
}
