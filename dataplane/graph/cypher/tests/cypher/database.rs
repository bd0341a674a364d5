//! A [`Database`] in memory, which runs each query as a transaction and writes its rows as text.

use orion_api::Value as Cell;
use orion_cypher::{Outcome, Signature, Statement};
use orion_functions as _;
use orion_graph::store::{SCHEMA, Table};
use orion_graph::testing;
pub use orion_graph::testing::with_stack;
use orion_graph::value::Properties;
use orion_graph::{Context, Result, Value};

/// Each value, and its text.
type Row = Vec<(Value, String)>;

pub struct Database {
    pub tables: testing::Database,
    pub parameters: Properties,
    pub procedures: Vec<Signature>,
    /// Whether the elements of lists are written in sorted order.
    pub sorts_lists: bool,
}

impl Database {
    pub fn new() -> Database {
        Database {
            tables: testing::Database::new(SCHEMA),
            parameters: Properties::new(),
            procedures: Vec::new(),
            sorts_lists: false,
        }
    }

    pub fn sql(&mut self, sql: &str) -> Vec<Vec<Cell>> {
        self.tables.sql(sql)
    }

    pub fn values(&mut self, text: &str) -> Result<(Outcome, Vec<Row>)> {
        let statement = Statement::parse(text)?;
        self.tables.transact(|host| {
            let (mut context, mut rows) = (
                Context::new(host, &self.parameters, jiff::Timestamp::now()),
                Vec::new(),
            );
            let outcome = statement.run(&mut context, &self.procedures, &mut |context, row| {
                rows.push(
                    row.iter()
                        .map(|value| Ok((value.clone(), show(context, value, self.sorts_lists)?)))
                        .collect::<Result<_>>()?,
                );
                Ok(())
            })?;
            context.finish().map(|_| (outcome, rows))
        })
    }

    /// The rows, each with `|` between its values.
    pub fn query(&mut self, text: &str) -> Result<Vec<String>> {
        let line =
            |row: Vec<(Value, String)>| Vec::from_iter(row.into_iter().map(|(_, text)| text)).join("|");
        Ok(self.values(text)?.1.into_iter().map(line).collect())
    }
}

/// Writes a value as the TCK does, with keys and labels in order.
fn show(context: &mut Context<'_>, value: &Value, sorts_lists: bool) -> Result<String> {
    let entries = |context: &mut Context<'_>, map: &Properties| {
        let all = map
            .iter()
            .map(|(key, value)| Ok(format!("{key}: {}", show(context, value, sorts_lists)?)));
        all.collect::<Result<Vec<_>>>()
            .map(|all| format!("{{{}}}", all.join(", ")))
    };
    Ok(match value {
        Value::Null => "null".to_owned(),
        Value::Boolean(truth) => truth.to_string(),
        Value::Integer(integer) => integer.to_string(),
        Value::Float(float) => format!("{:?}", float + 0.0),
        Value::String(text) => format!("'{text}'"),
        Value::Bytes(bytes) => format!("{bytes:?}"),
        Value::Moment(moment) => format!("'{}'", as_java(&moment.to_string())),
        Value::Duration(duration) => format!("'{duration}'"),
        Value::Map(map) => entries(context, map)?,
        Value::List(list) => {
            let mut all = list
                .iter()
                .map(|value| show(context, value, sorts_lists))
                .collect::<Result<Vec<_>>>()?;
            if sorts_lists {
                all.sort();
            }
            format!("[{}]", all.join(", "))
        }
        Value::Node(_) | Value::Edge(_) => {
            let id = value.entity().expect("an entity");
            let entity = if context.is_deleted(id) {
                Default::default()
            } else {
                context.entity(id)?
            };
            let mut labels = Vec::from_iter(entity.labels.iter().map(|label| format!(":{label}")));
            labels.sort();
            let text = labels.concat() + &entries(context, &entity.properties)?;
            if id.0 == Table::Nodes {
                format!("({text})")
            } else {
                format!("[{text}]")
            }
        }
        Value::Path(path) => {
            let mut text = show(context, &Value::Node(path.start), sorts_lists)?;
            for (edge, node) in path.edges.iter().zip(path.nodes().skip(1)) {
                let (left, right) = if edge.target == node {
                    ("-", "->")
                } else {
                    ("<-", "-")
                };
                let parts = [
                    show(context, &edge.clone().into(), sorts_lists)?,
                    show(context, &Value::Node(node), sorts_lists)?,
                ];
                text += &format!("{left}{}{right}{}", parts[0], parts[1]);
            }
            format!("<{text}>")
        }
    })
}

/// The TCK writes times as Java does: without zero seconds, and with fractions in groups of three digits.
fn as_java(text: &str) -> String {
    let time = regex::Regex::new(r"(^|T)(\d\d:\d\d):(\d\d)(\.\d+)?").expect("a pattern");
    let rewritten = time.replace(text, |parts: &regex::Captures<'_>| {
        match parts.get(4).map(|fraction| fraction.as_str()) {
            None if &parts[3] == "00" => format!("{}{}", &parts[1], &parts[2]),
            None => parts[0].to_owned(),
            Some(fraction) => format!("{}{}", &parts[0], "0".repeat(2 - (fraction.len() + 1) % 3)),
        }
    });
    rewritten.into_owned()
}
