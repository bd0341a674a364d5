//! Queries and their clauses.

use super::{Parser, Token};
use crate::ast::{Call, Clause, Expr, Imports, Item, Projection, Query, Update};
use orion_graph::Result;

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        let (mut parts, mut is_distinct) = (vec![self.clauses()?], None);
        while self.eat("UNION") {
            let keeps_all = self.eat_any(&["ALL", "DISTINCT"]) == Some("ALL");
            if is_distinct.replace(!keeps_all) == Some(keeps_all) {
                return self.invalid("a query cannot have both UNION and UNION ALL");
            }
            parts.push(self.clauses()?);
        }
        Ok(Query {
            parts,
            is_distinct: is_distinct.unwrap_or(false),
        })
    }

    fn clauses(&mut self) -> Result<Vec<Clause>> {
        let mut all = Vec::new();
        while let Some(clause) = self.nested(Parser::clause)? {
            all.push(clause);
        }
        if all.is_empty() {
            self.expected("a clause, such as MATCH, CREATE or RETURN")
        } else {
            Ok(all)
        }
    }

    fn clause(&mut self) -> Result<Option<Clause>> {
        self.refuse(&["LOAD CSV", "USE", "INSERT", "USING", "SEARCH"])?;
        if self.is_at(0, "OPTIONAL MATCH") || self.is_at(0, "OPTIONAL CALL") {
            self.next += 1;
            return Ok(self.clause()?.map(|clause| Clause::Optional(Box::new(clause))));
        }
        if ["ORDER BY", "SKIP", "OFFSET", "LIMIT"]
            .iter()
            .any(|words| self.is_at(0, words))
        {
            return Ok(Some(Clause::With(self.arrangement(Projection {
                has_star: true,
                ..Projection::default()
            })?)));
        }
        let reading = ["MATCH", "UNWIND", "WITH", "RETURN", "FINISH", "CALL"];
        let writing = [
            "CREATE",
            "MERGE",
            "SET",
            "REMOVE",
            "DELETE",
            "NODETACH DELETE",
            "DETACH DELETE",
            "FOREACH",
        ];
        let Some(keyword) = self.eat_any(&reading).or_else(|| self.eat_any(&writing)) else {
            return Ok(None);
        };
        self.writes |= writing.contains(&keyword);
        Ok(Some(match keyword {
            "MATCH" => self.matching()?,
            "UNWIND" => {
                let list = self.expression()?;
                self.expect("AS")?;
                Clause::Unwind(list, self.name()?)
            }
            "WITH" => {
                let projection = self.projection()?;
                Clause::With(Projection {
                    filter: self.filter()?,
                    ..projection
                })
            }
            "RETURN" => Clause::Return(self.projection()?),
            "FINISH" => Clause::Finish,
            "CALL" if self.is_name(0) => Clause::Call(self.call()?),
            "CALL" => self.subquery()?,
            "CREATE" => Clause::Create(self.separated(",", Parser::pattern)?),
            "MERGE" => {
                let (pattern, mut on_create, mut on_match) = (self.pattern()?, Vec::new(), Vec::new());
                while let Some(event) = self.eat_any(&["ON CREATE SET", "ON MATCH SET"]) {
                    let updates = if event == "ON CREATE SET" {
                        &mut on_create
                    } else {
                        &mut on_match
                    };
                    updates.extend(self.separated(",", Parser::assignment)?);
                }
                Clause::Merge {
                    pattern,
                    on_create,
                    on_match,
                }
            }
            "SET" => Clause::Update(self.separated(",", Parser::assignment)?),
            "REMOVE" => Clause::Update(self.separated(",", Parser::removal)?),
            "FOREACH" => {
                self.expect("(")?;
                let (name, list) = self.binding()?;
                self.expect("|")?;
                let body = self.clauses()?;
                self.expect(")")?;
                Clause::Foreach(name, list, body)
            }
            _ => Clause::Delete {
                targets: self.separated(",", Parser::expression)?,
                detaches: keyword == "DETACH DELETE",
            },
        }))
    }

    pub(super) fn matching(&mut self) -> Result<Clause> {
        self.refuse(&["REPEATABLE", "DIFFERENT"])?;
        let patterns = self.separated(",", Parser::pattern)?;
        Ok(Clause::Match(patterns, self.filter()?))
    }

    pub(super) fn filter(&mut self) -> Result<Option<Expr>> {
        self.after("WHERE", Parser::expression)
    }

    pub(super) fn projection(&mut self) -> Result<Projection> {
        let (is_distinct, has_star) = (self.eat("DISTINCT"), self.eat("*"));
        let items = if !has_star || self.eat(",") {
            self.separated(",", Parser::item)?
        } else {
            Vec::new()
        };
        self.arrangement(Projection {
            is_distinct,
            has_star,
            items,
            ..Projection::default()
        })
    }

    fn item(&mut self) -> Result<Item> {
        let start = self.token(0).1.start;
        let expr = self.expression()?;
        let text = &self.text[start..self.tokens[self.next - 1].1.end];
        Ok(match (self.after("AS", Parser::name)?, &expr) {
            (Some(name), _) => Item {
                expr,
                name,
                has_alias: true,
            },
            (None, Expr::Variable(name)) => Item {
                name: name.clone(),
                expr,
                has_alias: true,
            },
            (None, _) => Item {
                expr,
                name: text.into(),
                has_alias: false,
            },
        })
    }

    /// Adds `ORDER BY`, `SKIP` and `LIMIT`.
    pub(super) fn arrangement(&mut self, projection: Projection) -> Result<Projection> {
        let key = |parser: &mut Self| {
            let key = parser.expression()?;
            let order = parser.eat_any(&["ASC", "ASCENDING", "DESC", "DESCENDING"]);
            Ok((key, matches!(order, Some("DESC" | "DESCENDING"))))
        };
        Ok(Projection {
            order: self
                .after("ORDER BY", |parser| parser.separated(",", key))?
                .unwrap_or_default(),
            skip: self
                .eat_any(&["SKIP", "OFFSET"])
                .map(|_| self.expression())
                .transpose()?,
            limit: self.after("LIMIT", Parser::expression)?,
            ..projection
        })
    }

    fn call(&mut self) -> Result<Call> {
        let name = self.dotted_name()?;
        self.writes |= crate::procedures::writes(&name);
        let args = self.after("(", |parser| parser.until(")", Parser::expression))?;
        let yields = self.after("YIELD", Parser::yields)?;
        let filter = if yields.is_some() { self.filter()? } else { None };
        Ok(Call {
            name,
            args,
            yields,
            filter,
        })
    }

    pub(super) fn yields(&mut self) -> Result<Vec<(orion_graph::Name, orion_graph::Name)>> {
        if self.eat("*") {
            return Ok(Vec::new());
        }
        self.separated(",", |parser| {
            let column = parser.name()?;
            Ok((
                column.clone(),
                parser.after("AS", Parser::name)?.unwrap_or(column),
            ))
        })
    }

    fn subquery(&mut self) -> Result<Clause> {
        let imports = match self.eat_any(&["( * )", "("]) {
            None => Imports::ByWith,
            Some("(") => Imports::Named(self.until(")", Parser::name)?),
            Some(_) => Imports::All,
        };
        self.expect("{")?;
        let query = self.query()?;
        self.expect("}")?;
        // All batches share the query's transaction, so only the outcome of a failure differs.
        if self.eat("IN") {
            self.count();
            self.eat("CONCURRENT");
            self.expect("TRANSACTIONS")?;
            if self.after("OF", Parser::expression)?.is_some() && self.eat_any(&["ROWS", "ROW"]).is_none() {
                return self.expected("'ROWS'");
            }
            self.eat("ON ERROR FAIL");
            self.refuse(&["ON ERROR", "REPORT STATUS"])?;
        }
        Ok(Clause::Subquery(imports, query))
    }

    /// A variable with labels, each of which is a name or `$(expression)`.
    fn labelled(&mut self) -> Result<Option<(Expr, Expr)>> {
        if !self.is_name(0) || !(self.is_at(1, ":") || self.is_at(1, "IS")) {
            return Ok(None);
        }
        let node = Expr::Variable(self.name()?);
        self.next += 1;
        let labels = self.separated(":", |parser| match parser.eat("$") && parser.is_at(0, "(") {
            true => parser.atom(),
            false if parser.tokens[parser.next - 1].0 == Token::Symbol("$") => parser.expected("'('"),
            false => parser.name().map(Expr::String),
        })?;
        Ok(Some((node, Expr::Operator("LABELS", labels))))
    }

    fn assignment(&mut self) -> Result<Update> {
        if let Some((node, labels)) = self.labelled()? {
            return Ok(Update::AddLabels(node, labels));
        }
        let target = self.postfixed()?;
        match (self.eat_any(&["=", "+="]), target) {
            (Some("="), entity @ Expr::Variable(_)) => Ok(Update::Replace(entity, self.expression()?)),
            (Some(_), entity @ Expr::Variable(_)) => Ok(Update::Add(entity, self.expression()?)),
            (Some("="), target) => {
                let value = self.expression()?;
                self.property_update(target, value)
            }
            _ => self.expected("'='"),
        }
    }

    fn removal(&mut self) -> Result<Update> {
        if let Some((node, labels)) = self.labelled()? {
            return Ok(Update::RemoveLabels(node, labels));
        }
        let target = self.postfixed()?;
        self.property_update(target, Expr::Null)
    }

    fn property_update(&self, target: Expr, value: Expr) -> Result<Update> {
        match target {
            Expr::Property(entity, key) => Ok(Update::Property(*entity, Expr::String(key), value)),
            Expr::Operator("[]", parts) => Ok(Update::Property(parts[0].clone(), parts[1].clone(), value)),
            _ => self.invalid("expected a property or a label to change"),
        }
    }
}
