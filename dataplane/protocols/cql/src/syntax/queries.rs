//! The statements that read and write rows.

use super::lexer::{Literal, Token};
use super::parser::Parser;
use super::{
    Action, Assignment, BatchKind, Condition, Operator, Relation, Select, Statement, Subject, Term, Write,
};
use crate::error::{invalid, unsupported};
use orion_graph::Result;

const OPERATORS: [(&str, Operator); 9] = [
    ("=", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<", Operator::Less),
    ("<=", Operator::AtMost),
    (">", Operator::Greater),
    (">=", Operator::AtLeast),
    ("IN", Operator::In),
    ("CONTAINS KEY", Operator::ContainsKey),
    ("CONTAINS", Operator::Contains),
];

impl Parser<'_> {
    pub(super) fn select(&mut self) -> Result<Select> {
        // Each of these words can also be a column.
        let mut modifier =
            |word: &str| !["FROM", ",", "AS", "("].iter().any(|next| self.is_at(1, next)) && self.eat(word);
        let (is_json, is_distinct) = (modifier("JSON"), modifier("DISTINCT"));
        let item = |parser: &mut Self| {
            let term = parser.term()?;
            if parser.is_at(0, "[") || parser.is_at(0, ".") {
                return unsupported("the selection of an element or a field");
            }
            Ok((term, parser.after("AS", Parser::name)?))
        };
        let items = if self.eat("*") {
            Vec::new()
        } else {
            self.separated(",", item)?
        };
        self.expect("FROM")?;
        Ok(Select {
            is_json,
            is_distinct,
            items,
            table: self.qualified()?,
            relations: self.after("WHERE", Parser::relations)?.unwrap_or_default(),
            groups: self
                .after("GROUP BY", |parser| parser.separated(",", Parser::name))?
                .unwrap_or_default(),
            order: self
                .after("ORDER BY", |parser| parser.separated(",", Parser::ordering))?
                .unwrap_or_default(),
            partition_limit: self.after("PER PARTITION LIMIT", Parser::count)?,
            limit: self.after("LIMIT", Parser::count)?,
            allows_filtering: self.eat("ALLOW FILTERING"),
        })
    }

    fn count(&mut self) -> Result<Term> {
        let is_count = matches!(self.peek(0), Token::Constant(Literal::Integer, _))
            || self.is_at(0, "?")
            || self.is_at(0, ":");
        if is_count {
            self.operand()
        } else {
            self.expected("an integer")
        }
    }

    /// A column, and whether it descends.
    pub(super) fn ordering(&mut self) -> Result<(String, bool)> {
        let name = self.name()?;
        self.refuse(&["ANN"])?;
        Ok((name, self.eat_any(&["ASC", "DESC"]) == Some("DESC")))
    }

    fn relations(&mut self) -> Result<Vec<Relation>> {
        self.separated("AND", Parser::relation)
    }

    fn relation(&mut self) -> Result<Relation> {
        if self.is_at(0, "(") && self.is_name(1) && !self.is_at(2, ",") && !self.is_at(2, ")") {
            self.expect("(")?;
            return self
                .relation()
                .and_then(|relation| self.expect(")").map(|()| relation));
        }
        let subject = match (self.eat("token"), self.is_at(0, "(")) {
            (true, _) => Subject::Token(self.names()?),
            (false, true) => Subject::Tuple(self.names()?),
            (false, false) => self.subject()?,
        };
        self.refuse(&["LIKE", "IS NOT", "NOT", "BETWEEN"])?;
        let Some(&(_, operator)) = OPERATORS.iter().find(|(words, _)| self.eat(words)) else {
            return self.expected("an operator");
        };
        let operand = match operator == Operator::In && self.eat("(") {
            true => Term::Tuple(self.until(")", Parser::term)?),
            false => self.term()?,
        };
        if operator == Operator::In && !matches!(operand, Term::Tuple(_) | Term::Marker(..)) {
            return self.expected("values in parentheses, or a marker, after IN");
        }
        Ok(Relation {
            subject,
            operator,
            operand,
        })
    }

    fn subject(&mut self) -> Result<Subject> {
        let name = self.name()?;
        match self.after("[", Parser::term)? {
            Some(key) => self.expect("]").map(|()| Subject::Element(name, key)),
            None => Ok(Subject::Column(name)),
        }
    }

    /// Returns the time to live.
    fn using(&mut self) -> Result<Option<Term>> {
        let option = |parser: &mut Self| match parser.eat_any(&["TTL", "TIMESTAMP"]) {
            Some("TTL") => parser.count(),
            Some(_) => {
                unsupported("USING TIMESTAMP, because writes take effect in the order of their commits")
            }
            None => parser.expected("TTL"),
        };
        Ok(self
            .after("USING", |parser| parser.separated("AND", option))?
            .and_then(|mut all| all.pop()))
    }

    fn condition(&mut self) -> Result<Option<Condition>> {
        self.after("IF", |parser| {
            if parser.eat("EXISTS") {
                Ok(Condition::Exists)
            } else {
                parser.relations().map(Condition::Holds)
            }
        })
    }

    pub(super) fn write(&mut self) -> Result<Write> {
        let (table, ttl, action) = match self.eat_any(&["INSERT INTO", "UPDATE", "DELETE"]) {
            Some("INSERT INTO") => return self.insert(),
            Some("UPDATE") => {
                let (table, ttl) = (self.qualified()?, self.using()?);
                self.expect("SET")?;
                (
                    table,
                    ttl,
                    Action::Update(self.separated(",", Parser::assignment)?),
                )
            }
            Some(_) => {
                let subjects = self.until("FROM", Parser::subject)?;
                let table = self.qualified()?;
                if self.using()?.is_some() {
                    return self.expected("no TTL in a DELETE");
                }
                (table, None, Action::Delete(subjects))
            }
            None => return self.expected("INSERT INTO, UPDATE or DELETE"),
        };
        self.expect("WHERE")?;
        Ok(Write {
            table,
            action,
            ttl,
            relations: self.relations()?,
            condition: self.condition()?,
        })
    }

    fn insert(&mut self) -> Result<Write> {
        let table = self.qualified()?;
        let action = match self.after("JSON", Parser::term)? {
            Some(json) => Action::InsertJson(
                json,
                self.eat_any(&["DEFAULT NULL", "DEFAULT UNSET"]) == Some("DEFAULT UNSET"),
            ),
            None => {
                let names = self.names()?;
                self.expect("VALUES (")?;
                Action::Insert(names, self.until(")", Parser::term)?)
            }
        };
        let condition = self.eat("IF NOT EXISTS").then_some(Condition::NotExists);
        Ok(Write {
            table,
            action,
            ttl: self.using()?,
            relations: Vec::new(),
            condition,
        })
    }

    fn assignment(&mut self) -> Result<(Subject, Assignment, Term)> {
        let subject = self.subject()?;
        let (assignment, term) = match (self.eat_any(&["=", "+=", "-="]), &subject) {
            (Some("="), Subject::Column(name)) => self.sum(name)?,
            (Some("="), _) => (Assignment::Set, self.term()?),
            (Some(sign), Subject::Column(_)) => (
                if sign == "+=" {
                    Assignment::Add
                } else {
                    Assignment::Subtract
                },
                self.term()?,
            ),
            _ => return self.expected("'='"),
        };
        Ok((subject, assignment, term))
    }

    /// A term, or the sum or difference of a term and the column `name`.
    fn sum(&mut self, name: &str) -> Result<(Assignment, Term)> {
        let first = self.operand()?;
        let is_negative =
            matches!(self.peek(0), Token::Constant(Literal::Integer, text) if text.starts_with('-'));
        let Some(sign) = self.eat_any(&["+", "-"]).or(is_negative.then_some("+")) else {
            return Ok((Assignment::Set, first));
        };
        match (first, sign, self.term()?) {
            (Term::Column(own), "+", term) if own == name => Ok((Assignment::Add, term)),
            (Term::Column(own), "-", term) if own == name => Ok((Assignment::Subtract, term)),
            (term, "+", Term::Column(own)) if own == name => Ok((Assignment::Prepend, term)),
            _ => invalid(
                "only expressions of the form X = X + <value>, X = X - <value> and X = <value> + X are supported",
            ),
        }
    }

    pub(super) fn batch(&mut self) -> Result<Statement> {
        let kind = match self.eat_any(&["UNLOGGED", "COUNTER"]) {
            Some("UNLOGGED") => BatchKind::Unlogged,
            Some(_) => BatchKind::Counter,
            None => BatchKind::Logged,
        };
        self.expect("BATCH")?;
        if self.using()?.is_some() {
            return invalid("a batch cannot have a TTL; give one to each of its statements");
        }
        let mut writes = Vec::new();
        while !self.eat("APPLY BATCH") {
            writes.push(self.write()?);
            self.eat(";");
        }
        Ok(Statement::Batch(kind, writes))
    }
}
