//! Chooses what translates a statement, and handles those that need little.

use crate::Effect;
use crate::analyze::{Analyzer, Destination};
use crate::define::Change;
use crate::long_insert::LongInsert;
use crate::postgres::copy;
use crate::reader::{self, Reader, syntax};
use crate::routine::{Environment, Program};
use crate::sql::parameter_count;
use crate::{Column, Plan, Schema, Step};
use orion_sql_types::{Base, Error, Result, Type, Zone, state};
use sqlparser::ast::{Expr, Query, SelectItem, SetExpr, Statement};

/// A step that only checks the schema.
const NOTHING: &str = "SELECT 1";

/// The columns of SQLite's query plan before its text.
const PLAN_COLUMNS: usize = 3;

/// What to use in place of a statement that is refused.
const ADVICE: [(&str, &str); 3] = [
    ("GRANT", "; access is controlled by tokens"),
    ("REVOKE", "; access is controlled by tokens"),
    ("PRAGMA", " in this dialect; first run SET orion.dialect = sqlite"),
];

/// The other commands of PostgreSQL, by their first word.
const COMMANDS: &str = "ALTER CHECKPOINT CLUSTER CREATE DISCARD DROP EXECUTE IMPORT LOAD MERGE PREPARE REASSIGN REFRESH \
    RESET SECURITY SET TABLE";

/// Translates one statement. `parameters` has the types that the client has declared.
pub fn translate(text: &str, schema: &Schema, zone: &Zone, parameters: &[Option<Type>]) -> Result<Plan> {
    translate_in(text, schema, zone, parameters, None)
}

pub(crate) fn translate_in(
    text: &str,
    schema: &Schema,
    zone: &Zone,
    parameters: &[Option<Type>],
    environment: Option<&Environment>,
) -> Result<Plan> {
    let long = LongInsert::of(&crate::Postgres, text);
    let text = long.as_ref().map_or(text, |long| &long.text);
    reader::read(text, |reader| {
        let mut parameters = parameters.to_vec();
        if environment.is_none() {
            parameters.resize(parameters.len().max(reader.parameters), None);
        }
        let mut analyzer = Analyzer::new(schema, zone, Destination::Statement, parameters);
        analyzer.later_rows = long.as_ref().map_or(&[], |long| &long.rows);
        analyzer.environment = environment;
        let steps = statement(reader, &mut analyzer, schema, zone)?;
        Ok(bind(analyzer, steps))
    })
    .map_err(|error| crate::postgres::syntax::excused(error, text))
}

/// Gives a plan its steps, after those whose rows it keeps, and binds them to the schema.
pub(crate) fn bind(mut analyzer: Analyzer<'_>, steps: Vec<String>) -> Plan {
    let (schema, kept) = (analyzer.schema, std::mem::take(&mut analyzer.kept));
    let mut plan = analyzer.finish();
    plan.needs_context =
        !plan.defines && (plan.needs_context || (plan.effect == Effect::Writes && schema.has_hidden_calls()));
    let (kept_count, has_arguments) = (kept.len(), plan.parameters.len() + plan.arguments.len() > 0);
    let steps = kept
        .into_iter()
        .chain(steps.is_empty().then(|| NOTHING.to_owned()))
        .chain(steps);
    let step = |(index, mut sql): (usize, String)| {
        if index == 0 || plan.needs_context {
            sql.insert_str(0, &schema.fingerprint().guard().to_string());
        }
        Step {
            arguments: if has_arguments { parameter_count(&sql) } else { 0 },
            sql,
            is_kept: index < kept_count,
        }
    };
    plan.steps = steps.enumerate().map(step).collect();
    plan
}

/// Makes the plan that of an EXPLAIN of `sql`, and returns its steps.
pub(crate) fn explain(sql: &str, analyzer: &mut Analyzer<'_>) -> Vec<String> {
    analyzer.plan = Plan {
        tag: "EXPLAIN",
        hidden_columns: PLAN_COLUMNS,
        columns: vec![Column::new("QUERY PLAN", Base::Text.ty())],
        arguments: std::mem::take(&mut analyzer.plan.arguments),
        ..Plan::default()
    };
    vec![format!("EXPLAIN QUERY PLAN {sql}")]
}

fn statement(
    reader: &mut Reader,
    analyzer: &mut Analyzer<'_>,
    schema: &Schema,
    zone: &Zone,
) -> Result<Vec<String>> {
    if ["SELECT", "INSERT", "UPDATE", "DELETE", "WITH", "VALUES", "("]
        .iter()
        .any(|word| reader.sees(word))
    {
        return rows(reader, analyzer);
    }
    if reader.take("DO") {
        let language =
            |reader: &mut Reader| match reader.take("LANGUAGE").then(|| reader.constant()).transpose()? {
                Some(name) if name != "plpgsql" => {
                    Err(Error::unsupported(format_args!("the language {name}")))
                }
                _ => Ok(()),
            };
        let body = language(reader).and_then(|()| reader.constant())?;
        language(reader).and_then(|()| Program::of_block(&body))?;
        (analyzer.plan.tag, analyzer.plan.block) = ("DO", Some(body));
        return Ok(Vec::new());
    }
    if reader.take("CALL") {
        return analyzer.call_procedure(&reader.expr()?).map(|sql| vec![sql]);
    }
    if analyzer.environment.is_some() && reader.take("NOTIFY") {
        let channel = crate::sql::string(&reader.name()?);
        let payload = reader
            .take(",")
            .then(|| reader.constant())
            .transpose()?
            .unwrap_or_default();
        return reader::read(
            &format!("SELECT pg_notify({channel}, {})", crate::sql::string(&payload)),
            |reader| rows(reader, analyzer),
        )
        .inspect(|_| analyzer.plan.tag = "NOTIFY");
    }
    if reader.take("COPY") {
        return copy::translate(reader, analyzer, schema);
    }
    if reader.take("EXPLAIN") {
        if reader.sees("ANALYZE") || reader.sees("VERBOSE") || reader.sees("(") {
            return Err(Error::unsupported("EXPLAIN with options"));
        }
        let steps = rows(reader, analyzer)?;
        if steps.len() > 1 || !analyzer.kept.is_empty() {
            return Err(Error::unsupported(
                "EXPLAIN of a statement that takes several steps",
            ));
        }
        return Ok(explain(&steps[0], analyzer));
    }
    if let Some(steps) = Change::translate(reader, analyzer, schema, zone)? {
        return Ok(steps);
    }
    let first = reader
        .name()
        .map_err(|_| reader.unexpected())?
        .to_ascii_uppercase();
    if let Some((_, advice)) = ADVICE.iter().find(|(word, _)| *word == first) {
        return Err(Error::new(
            state::FEATURE_NOT_SUPPORTED,
            format_args!("{first} is not supported{advice}"),
        ));
    }
    if !COMMANDS.split(' ').any(|word| word == first) {
        return Err(Error::new(
            state::SYNTAX_ERROR,
            format_args!("syntax error at or near \"{first}\""),
        ));
    }
    let modifier = reader
        .take_any(&["OR REPLACE", "MATERIALIZED", "UNLOGGED"])
        .map(|words| format!("{words} "));
    let object = matches!(&*first, "CREATE" | "ALTER" | "DROP")
        .then(|| reader.name().unwrap_or_default().to_ascii_uppercase());
    Err(Error::unsupported(
        format!(
            "{first} {}{}",
            modifier.unwrap_or_default(),
            object.unwrap_or_default()
        )
        .trim_end(),
    ))
}

/// Translates a query, or a write of rows.
fn rows(reader: &mut Reader, analyzer: &mut Analyzer<'_>) -> Result<Vec<String>> {
    let mut query = match reader.parser.parse_statement().map_err(syntax)? {
        Statement::Query(query) => query,
        statement => return analyzer.write(&statement, None),
    };
    if let SetExpr::Insert(write) | SetExpr::Update(write) | SetExpr::Delete(write) = &*query.body {
        if query.order_by.is_some() || query.limit_clause.is_some() || query.fetch.is_some() {
            return Err(Error::new(
                state::SYNTAX_ERROR,
                "a write cannot have ORDER BY or LIMIT",
            ));
        }
        return analyzer.write(write, query.with.as_ref());
    }
    analyzer.plan.tag = "SELECT";

    analyzer.plan.unseen_results = inline_setting(&mut query).map_or(0, |()| 1);
    analyzer.keep_writes(
        query
            .with
            .take_if(|with| crate::analyze::kept::has_write(with))
            .as_ref(),
    )?;
    let rows = analyzer.query(&query)?;
    let sql = analyzer.result(rows)?;
    analyzer.plan.columns.drain(..analyzer.plan.unseen_results);
    analyzer.plan.tag = "SELECT";
    Ok(vec![sql])
}

/// Turns `WITH s AS (SELECT set_config(…)) SELECT … FROM s` into one SELECT that starts with that call.
/// Kysely sets the timeout of its lock in this way.
fn inline_setting(query: &mut Query) -> Option<()> {
    let ([shared], SetExpr::Select(select)) = (&query.with.as_ref()?.cte_tables[..], &mut *query.body) else {
        return None;
    };
    let item = shared.query.body.as_select()?.projection.first()?;
    let (SelectItem::UnnamedExpr(Expr::Function(call))
    | SelectItem::ExprWithAlias {
        expr: Expr::Function(call),
        ..
    }) = item
    else {
        return None;
    };
    let is_plain = call.name.to_string().eq_ignore_ascii_case("set_config")
        && shared.query.to_string() == format!("SELECT {item}")
        && matches!(&select.from[..], [table] if table.to_string() == shared.alias.to_string())
        && query.order_by.is_none()
        && matches!(
            &select.projection[..],
            [SelectItem::UnnamedExpr(Expr::Function(_))]
        );
    is_plain.then_some(())?;
    select.projection.insert(0, item.clone());
    select.from.clear();
    query.with = None;
    Some(())
}
