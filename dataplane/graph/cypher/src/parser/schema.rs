//! The commands that create, drop and show indexes and constraints.

use super::{Parser, unsupported};
use crate::ast::{Call, Clause, Definition, Expr, Item, Labels, Projection, Query, Statement};
use crate::procedures::shown;
use orion_graph::store::Table;
use orion_graph::{Name, Result};

impl Parser<'_> {
    pub(super) fn schema_command(&mut self) -> Result<Option<Statement>> {
        if self.eat("SHOW") {
            return self
                .show()
                .map(|clauses| Some(Statement::Query(Query::of(clauses))));
        }
        if let Some(words) = self.eat_any(&["DROP INDEX", "DROP CONSTRAINT"]) {
            self.writes = true;
            let (name, is_optional) = (self.object_name()?, self.eat("IF EXISTS"));
            return Ok(Some(Statement::Drop {
                is_constraint: words == "DROP CONSTRAINT",
                name,
                is_optional,
            }));
        }
        // `CREATE index = ()` is a query.
        if self.is_at(2, "=") {
            return Ok(None);
        }
        self.refuse(&[
            "DROP",
            "CREATE DATABASE",
            "CREATE OR",
            "CREATE USER",
            "CREATE ROLE",
            "CREATE POINT INDEX",
            "CREATE LOOKUP INDEX",
        ])?;
        let kinds = [
            ("CREATE INDEX", "RANGE"),
            ("CREATE RANGE INDEX", "RANGE"),
            ("CREATE TEXT INDEX", "TEXT"),
            ("CREATE VECTOR INDEX", "VECTOR"),
            ("CREATE FULLTEXT INDEX", "FULLTEXT"),
            ("CREATE CONSTRAINT", "UNIQUE"),
        ];
        let kind = kinds.into_iter().find(|(words, _)| self.eat(words));
        kind.map(|(_, kind)| Ok(Statement::Create(Box::new(self.definition(kind)?))))
            .transpose()
    }

    fn object_name(&mut self) -> Result<Expr> {
        if self.is_at(0, "$") {
            self.atom()
        } else {
            self.name().map(Expr::String)
        }
    }

    fn definition(&mut self, kind: &'static str) -> Result<Definition> {
        self.writes = true;
        if self.is_at(0, "ON :") || self.is_at(0, "ON (") {
            return self.invalid("this is the syntax of Neo4j 4; use FOR (n:Label) ON (n.key), or FOR (n:Label) REQUIRE n.key IS UNIQUE");
        }
        let is_unnamed = self.is_at(0, "FOR (") || self.is_at(0, "IF NOT");
        let name = (!is_unnamed).then(|| self.object_name()).transpose()?;
        let is_optional = self.eat("IF NOT EXISTS");
        self.expect("FOR")?;
        let mut pattern = self.pattern()?;
        let (table, element) = match pattern.edges.pop() {
            Some(edge) => (Table::Relationships, edge.element),
            None => (Table::Nodes, pattern.nodes.remove(0)),
        };
        let labels = match element.labels {
            Some(Labels::One(label)) => Some(vec![label]),
            Some(Labels::Or(all)) if kind == "FULLTEXT" => Labels::names(&all),
            _ => None,
        };
        let (Some(variable), Some(labels), None, true) =
            (element.name, labels, element.properties, pattern.edges.is_empty())
        else {
            return self.invalid("FOR needs one variable with one label or type");
        };
        self.expect(if kind == "UNIQUE" { "REQUIRE" } else { "ON" })?;
        let key = |parser: &mut Self| -> Result<Name> {
            if parser.name()? != variable {
                return parser.invalid(&format!("expected a property of {variable}"));
            }
            parser.expect(".").and_then(|()| parser.name())
        };
        let keys = match self.eat_any(&["EACH [", "("]) {
            Some(opener) => self.until(if opener == "(" { ")" } else { "]" }, key)?,
            None => vec![key(self)?],
        };
        let is_repeated = keys
            .iter()
            .enumerate()
            .any(|(index, key)| keys[..index].contains(key));
        if keys.is_empty() || is_repeated || (keys.len() > 1 && matches!(kind, "TEXT" | "VECTOR")) {
            return self.invalid("the properties must differ, and a text or vector index has exactly one");
        }
        if kind == "UNIQUE"
            && self
                .eat_any(&[
                    "IS UNIQUE",
                    "IS NODE UNIQUE",
                    "IS REL UNIQUE",
                    "IS RELATIONSHIP UNIQUE",
                ])
                .is_none()
        {
            return unsupported("other constraints than IS UNIQUE");
        }
        Ok(Definition {
            kind,
            name,
            is_optional,
            table,
            labels,
            keys,
            options: self.after("OPTIONS", Parser::expression)?,
        })
    }

    /// `SHOW` is the call of a hidden procedure, and `YIELD` is a `WITH`.
    fn show(&mut self) -> Result<Vec<Clause>> {
        let kind = self.eat_any(&[
            "ALL",
            "RANGE",
            "TEXT",
            "VECTOR",
            "FULLTEXT",
            "POINT",
            "LOOKUP",
            "UNIQUE",
            "UNIQUENESS",
        ]);
        let Some(noun) = self.eat_any(&["INDEX", "INDEXES", "CONSTRAINT", "CONSTRAINTS"]) else {
            return unsupported("SHOW for anything but indexes and constraints");
        };
        let (name, all_columns, brief) = shown(noun.starts_with("INDEX"));
        let first = |count| {
            Vec::from_iter(
                all_columns
                    .iter()
                    .take(count)
                    .map(|name| (Name::from(*name), Name::from(*name))),
            )
        };
        let is_of_kind = kind.filter(|kind| *kind != "ALL" && noun.starts_with("INDEX"));
        let filter = is_of_kind.map(|kind| {
            Expr::Operator(
                "=",
                vec![Expr::Variable("type".into()), Expr::String(kind.into())],
            )
        });
        let mut clauses = vec![Clause::Call(Call {
            name: name.to_owned(),
            args: Some(Vec::new()),
            yields: Some(first(usize::MAX)),
            filter,
        })];
        let yields = self.after("YIELD", Parser::yields)?;
        let columns = match &yields {
            Some(yields) if !yields.is_empty() => yields.clone(),
            _ => first(if yields.is_some() { usize::MAX } else { brief }),
        };
        let item = |(column, name): &(Name, Name)| Item {
            expr: Expr::Variable(column.clone()),
            name: name.clone(),
            has_alias: true,
        };
        let with = self.arrangement(Projection {
            items: columns.iter().map(item).collect(),
            ..Projection::default()
        })?;
        clauses.push(Clause::With(Projection {
            filter: self.filter()?,
            ..with
        }));
        let all = || Projection {
            items: columns
                .iter()
                .map(|(_, name)| item(&(name.clone(), name.clone())))
                .collect(),
            ..Projection::default()
        };
        clauses.push(Clause::Return(
            self.after("RETURN", Parser::projection)?.unwrap_or_else(all),
        ));
        Ok(clauses)
    }
}
