//! Cypher for the graph of `orion-graph`, with the meaning that Neo4j 5 gives it.
//!
//! The `parser` makes a syntax tree, which needs no database. Within the query's transaction, `compile`
//! checks its variables and types and plans it with the indexes at hand. `orion-graph` runs the plan, and
//! calls this crate's `functions` and `procedures`.

mod ast;
mod compile;
mod explain;
mod functions;
mod parser;
mod procedures;
mod schema;
mod types;

pub use explain::Step;
pub use functions::element_id;
pub use parser::TEXT_BYTES_MAX;
pub use procedures::{NEO4J_VERSION, Signature};
pub use types::Type;

use compile::Compiler;
use orion_graph::{Context, Flow, Kind, Name, Result, Value};

/// A parsed statement.
#[derive(Debug)]
pub struct Statement(parser::Parsed);

/// What a statement returns besides its rows.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The names of the columns.
    pub columns: Vec<Name>,
    /// For `EXPLAIN`, the last step of the plan.
    pub plan: Option<Step>,
}

/// Takes each row of a result.
pub type Rows<'a> = dyn FnMut(&mut Context<'_>, &[Value]) -> Result<()> + 'a;

impl Statement {
    /// Parses one statement.
    pub fn parse(text: &str) -> Result<Statement> {
        parser::parse(text).map(Statement)
    }

    /// Whether it may change the database.
    pub fn writes(&self) -> bool {
        self.0.writes
    }

    /// Whether it creates or drops an index or a constraint.
    pub fn is_of_schema(&self) -> bool {
        !matches!(self.0.statement, ast::Statement::Query(_))
    }

    /// Runs the statement, which can call these procedures besides the built-in ones. The caller must then
    /// [finish](Context::finish) the context. This needs a stack of some MiB.
    pub fn run(
        &self,
        context: &mut Context<'_>,
        procedures: &[Signature],
        rows: &mut Rows<'_>,
    ) -> Result<Outcome> {
        let query = match &self.0.statement {
            ast::Statement::Query(query) => query,
            _ if self.0.is_explained => return parser::unsupported("EXPLAIN for indexes and constraints"),
            command => return schema::run(command, context).map(|()| Outcome::default()),
        };
        let compiled = Compiler::new(context, procedures).statement(query)?;
        let columns = Vec::from_iter(compiled.columns.iter().map(|(name, _)| name.clone()));
        if self.0.is_explained {
            return Ok(Outcome {
                columns,
                plan: Some(explain::explain(&compiled)),
            });
        }
        require(&compiled.parameters, context)?;
        let mut row = vec![Value::Null; compiled.names.len()];
        orion_graph::run(&compiled.plan, context, &mut row, &mut |context, row| {
            if !columns.is_empty() {
                rows(
                    context,
                    &Vec::from_iter(
                        compiled
                            .columns
                            .iter()
                            .map(|(_, variable)| row[variable.slot].clone()),
                    ),
                )?;
            }
            Ok(Flow::Continue)
        })?;
        Ok(Outcome { columns, plan: None })
    }
}

fn require(parameters: &[Name], context: &Context<'_>) -> Result<()> {
    match parameters
        .iter()
        .find(|name| !context.parameters.contains_key(*name))
    {
        Some(name) => Kind::ParameterMissing.fail(format!("expected the parameter ${name}")),
        None => Ok(()),
    }
}
