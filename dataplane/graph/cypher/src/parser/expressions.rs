//! Expressions, from the operator that binds least to the atoms.

use super::{Parser, Token, unsupported};
use crate::ast::{Clause, Expr, Item, Projection, Query, SUBJECT};
use orion_graph::{Name, Quantifier, Result};

const COMPARISONS: [&str; 7] = ["=", "<>", "!=", "<", "<=", ">", ">="];
const PREDICATES: [&str; 5] = ["STARTS WITH", "ENDS WITH", "CONTAINS", "IN", "=~"];
const ARITHMETIC: [&[&str]; 3] = [&["+", "-", "||"], &["*", "/", "%"], &["^"]];

fn joined(mut all: Vec<Expr>, join: fn(Vec<Expr>) -> Expr) -> Expr {
    if all.len() == 1 { all.remove(0) } else { join(all) }
}

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        let conjunction =
            |parser: &mut Self| Ok(joined(parser.separated("AND", Parser::negation)?, Expr::And));
        let exclusion = |parser: &mut Self| parser.chain(&["XOR"], &conjunction);
        self.nested(|parser| Ok(joined(parser.separated("OR", exclusion)?, Expr::Or)))
    }

    /// Operands with operators that associate to the left.
    fn chain(
        &mut self,
        operators: &[&'static str],
        operand: &dyn Fn(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        self.stacking(|parser| {
            let mut left = operand(parser)?;
            while let Some(operator) = parser.eat_any(operators) {
                left = Expr::Operator(operator, vec![left, operand(parser)?]);
                parser.reach(parser.deepest + 1)?;
            }
            Ok(left)
        })
    }

    fn negation(&mut self) -> Result<Expr> {
        if self.eat("NOT") {
            return Ok(Expr::Operator("NOT", vec![self.nested(Parser::negation)?]));
        }
        let (mut left, mut all) = (self.predicate()?, Vec::new());
        while let Some(operator) = self.eat_any(&COMPARISONS) {
            let right = self.predicate()?;
            let is_chained = COMPARISONS.iter().any(|next| self.is_at(0, next));
            // The middle of `a < b < c` is copied, so nested chains would double at each level.
            if is_chained
                && right
                    .contains(&|part| matches!(part, Expr::And(_) | Expr::Subquery(..) | Expr::Pattern(_)))
            {
                return unsupported("a condition or a subquery in the middle of a chain of comparisons");
            }
            let next = if is_chained { right.clone() } else { Expr::Null };
            all.push(Expr::Operator(
                operator,
                vec![std::mem::replace(&mut left, next), right],
            ));
        }
        Ok(if all.is_empty() {
            left
        } else {
            joined(all, Expr::And)
        })
    }

    fn predicate(&mut self) -> Result<Expr> {
        self.stacking(|parser| parser.arithmetic(0).and_then(|operand| parser.test_of(operand)))
    }

    /// Applies the tests that follow, such as `IS NULL`.
    fn test_of(&mut self, mut operand: Expr) -> Result<Expr> {
        loop {
            operand = if let Some(operator) = self.eat_any(&["IS NULL", "IS NOT NULL"]) {
                Expr::Operator(operator, vec![operand])
            } else if let Some(operator) = self.eat_any(&PREDICATES) {
                Expr::Operator(operator, vec![operand, self.arithmetic(0)?])
            } else {
                return self.refuse(&["IS", "::"]).map(|()| operand);
            };
            self.reach(self.deepest + 1)?;
        }
    }

    fn arithmetic(&mut self, level: usize) -> Result<Expr> {
        match ARITHMETIC.get(level) {
            Some(operators) => self.chain(operators, &|parser| parser.arithmetic(level + 1)),
            None => self.signed(),
        }
    }

    fn signed(&mut self) -> Result<Expr> {
        if let (true, &Token::Integer(number @ 0..=0x8000_0000_0000_0000)) =
            (self.is_at(0, "-"), self.peek(1))
        {
            self.next += 2;
            return Ok(Expr::Integer(number.cast_signed().wrapping_neg()));
        }
        match self.eat_any(&["-", "+"]) {
            Some(sign) => Ok(Expr::Operator(
                if sign == "-" { "NEGATE" } else { "PLUS" },
                vec![self.nested(Parser::signed)?],
            )),
            None => {
                let operand = self.postfixed()?;
                Ok(match self.after(":", Parser::labels)? {
                    Some(labels) => Expr::HasLabels(Box::new(operand), labels),
                    None => operand,
                })
            }
        }
    }

    pub(super) fn postfixed(&mut self) -> Result<Expr> {
        self.stacking(Parser::accesses)
    }

    fn accesses(&mut self) -> Result<Expr> {
        let mut expr = self.atom()?;
        while let Some(opener) = self.eat_any(&[".", "["]) {
            self.reach(self.deepest + 1)?;
            if opener == "." {
                expr = Expr::Property(Box::new(expr), self.name()?);
                continue;
            }
            let first = if self.is_at(0, "..") {
                Expr::Integer(0)
            } else {
                self.expression()?
            };
            expr = match self.eat("..") {
                true if self.is_at(0, "]") => {
                    Expr::Operator("[..]", vec![expr, first, Expr::Integer(i64::MAX)])
                }
                true => Expr::Operator("[..]", vec![expr, first, self.expression()?]),
                false => Expr::Operator("[]", vec![expr, first]),
            };
            self.expect("]")?;
        }
        Ok(expr)
    }

    pub(super) fn atom(&mut self) -> Result<Expr> {
        let literal = match self.peek(0).clone() {
            Token::Integer(number) => {
                Expr::Integer(i64::try_from(number).or_else(|_| self.invalid("the integer is too large"))?)
            }
            Token::Float(number) => Expr::Float(number),
            Token::String(text) => Expr::String(text),
            Token::Word | Token::Quoted(_) => return self.named(),
            _ if self.is_at_pattern(0) => return Ok(Expr::Pattern(Box::new(self.pattern()?))),
            _ => return self.bracketed(),
        };
        self.next += 1;
        Ok(literal)
    }

    fn bracketed(&mut self) -> Result<Expr> {
        match self.eat_any(&["$", "(", "{", "["]) {
            Some("$") => match *self.peek(0) {
                Token::Integer(_) => Ok(Expr::Parameter(
                    self.count().unwrap_or_default().to_string().into(),
                )),
                _ => self.name().map(Expr::Parameter),
            },
            Some("(") => self.closed(")", Parser::expression),
            Some("{") => self.until("}", Parser::entry).map(Expr::Map),
            Some(_) => self.list(),
            None => self.expected("an expression"),
        }
    }

    fn closed<T>(&mut self, closer: &str, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let parsed = parse(self)?;
        self.expect(closer).map(|()| parsed)
    }

    fn entry(&mut self) -> Result<(Name, Expr)> {
        // A map, unlike an entity, may have an empty key.
        let key = match self.peek(0).clone() {
            Token::Quoted(key) => {
                self.next += 1;
                key
            }
            _ => self.name()?,
        };
        self.expect(":")?;
        Ok((key, self.expression()?))
    }

    /// `x IN list`.
    pub(super) fn binding(&mut self) -> Result<(Name, Expr)> {
        let name = self.name()?;
        self.expect("IN")?;
        Ok((name, self.expression()?))
    }

    /// Whether one of these symbols is within the present brackets, and not within deeper ones.
    fn has_ahead(&self, symbols: &[&str]) -> bool {
        let mut ahead = 0;
        while !matches!(self.peek(ahead), Token::End | Token::Symbol(")" | "]" | "}")) {
            if symbols.iter().any(|symbol| self.is_at(ahead, symbol)) {
                return true;
            }
            ahead = self.after_bracket(ahead).unwrap_or(ahead + 1);
        }
        false
    }

    fn list(&mut self) -> Result<Expr> {
        let is_literal = ["TRUE", "FALSE", "NULL"].iter().any(|word| self.is_at(0, word));
        if self.is_name(0)
            && self.is_at(1, "IN")
            && !is_literal
            && (!self.has_ahead(&[","]) || self.has_ahead(&["WHERE", "|"]))
        {
            let (name, list) = self.binding()?;
            let filter = self.comprehension_filter()?.unwrap_or(Expr::Boolean(true));
            let result = self
                .after("|", Parser::expression)?
                .unwrap_or(Expr::Variable(name.clone()));
            return self
                .expect("]")
                .map(|()| Expr::Comprehension(name, Box::new([list, filter, result])));
        }
        if self.is_at_pattern(if self.is_at(1, "=") { 2 } else { 0 }) && self.has_ahead(&["|"]) {
            let matching = Clause::Match(vec![self.pattern()?], self.comprehension_filter()?);
            self.expect("|")?;
            let items = vec![Item {
                expr: self.closed("]", Parser::expression)?,
                name: "\0".into(),
                has_alias: true,
            }];
            let clauses = vec![
                matching,
                Clause::Return(Projection {
                    items,
                    ..Projection::default()
                }),
            ];
            return Ok(Expr::Subquery("COLLECT", Box::new(Query::of(clauses))));
        }
        self.until("]", Parser::expression).map(Expr::List)
    }

    /// In `[x IN list WHERE x:A | x.name]`, the last bar does not belong to the labels.
    fn comprehension_filter(&mut self) -> Result<Option<Expr>> {
        let (mut ahead, mut last_bar) = (0, None);
        while !matches!(self.peek(ahead), Token::End | Token::Symbol("]")) {
            last_bar = self.is_at(ahead, "|").then_some(self.next + ahead).or(last_bar);
            ahead = self.after_bracket(ahead).unwrap_or(ahead + 1);
        }
        self.result_bars.extend(last_bar);
        self.filter()
    }

    fn named(&mut self) -> Result<Expr> {
        for (word, literal) in [
            ("TRUE", Expr::Boolean(true)),
            ("FALSE", Expr::Boolean(false)),
            ("NULL", Expr::Null),
        ] {
            if self.eat(word) {
                return Ok(literal);
            }
        }
        for (word, float) in [
            ("NaN", f64::NAN),
            ("Inf", f64::INFINITY),
            ("Infinity", f64::INFINITY),
        ] {
            if self.eat(word) {
                return Ok(Expr::Float(float));
            }
        }
        if let Some(keyword) = ["EXISTS", "COUNT", "COLLECT"]
            .into_iter()
            .find(|word| self.is_at(0, word) && self.is_at(1, "{"))
        {
            self.next += 2;
            let is_pattern = self.is_at(0, "(") || self.is_at(1, "=");
            let body = |parser: &mut Self| {
                if is_pattern {
                    parser.matching().map(|it| Query::of(vec![it]))
                } else {
                    parser.query()
                }
            };
            return Ok(Expr::Subquery(keyword, Box::new(self.closed("}", body)?)));
        }
        let quantifiers = [
            ("all (", Quantifier::All),
            ("any (", Quantifier::Any),
            ("none (", Quantifier::None),
            ("single (", Quantifier::Single),
        ];
        if let Some((_, quantifier)) = quantifiers.into_iter().find(|(words, _)| self.eat(words)) {
            let (name, list) = self.binding()?;
            self.expect("WHERE")?;
            return Ok(Expr::Quantified(
                quantifier,
                name,
                Box::new([list, self.closed(")", Parser::expression)?]),
            ));
        }
        if self.is_at(0, "shortestPath (") || self.is_at(0, "allShortestPaths (") {
            return Ok(Expr::Pattern(Box::new(self.pattern()?)));
        }
        if self.eat("CASE") {
            return self.case();
        }
        if self.eat("reduce (") {
            let total = self.closed("=", Parser::name)?;
            let first = self.closed(",", Parser::expression)?;
            let (name, list) = self.closed("|", Parser::binding)?;
            return Ok(Expr::Reduce(
                [total, name],
                Box::new([first, list, self.closed(")", Parser::expression)?]),
            ));
        }
        let dots = (0..)
            .take_while(|dot| self.is_at(2 * dot + 1, ".") && self.is_name(2 * dot + 2))
            .count();
        if self.is_at(2 * dots + 1, "(") {
            let name = self.closed("(", Parser::dotted_name)?;
            if name == "trim" && (self.has_ahead(&["FROM"])) {
                return unsupported("trim(… FROM …); use ltrim, rtrim or btrim");
            }
            let is_distinct = self.eat("DISTINCT");
            let args = match name == "count" && !is_distinct && self.eat("* )") {
                true => vec![Expr::Boolean(true)],
                false => self.until(")", Parser::expression)?,
            };
            return Ok(Expr::Function {
                name,
                is_distinct,
                args,
            });
        }
        let variable = Expr::Variable(self.name()?);
        if self.eat("{") {
            self.map_projection(variable)
        } else {
            Ok(variable)
        }
    }

    fn map_projection(&mut self, subject: Expr) -> Result<Expr> {
        let entries = self.until("}", |parser| match parser.eat_any(&[". *", "."]) {
            Some(".") => parser
                .name()
                .map(|key| Some((key.clone(), Expr::Property(Box::new(subject.clone()), key)))),
            Some(_) => Ok(None),
            None if parser.is_at(1, ":") => parser.entry().map(Some),
            None => parser
                .name()
                .map(|name| Some((name.clone(), Expr::Variable(name)))),
        })?;
        let has_star = entries.contains(&None);
        Ok(Expr::MapProjection(
            Box::new(subject),
            has_star,
            entries.into_iter().flatten().collect(),
        ))
    }

    fn case(&mut self) -> Result<Expr> {
        let subject = (!self.is_at(0, "WHEN")).then(|| self.expression()).transpose()?;
        let alternative = |parser: &mut Self| {
            let (subject, start) = (Expr::Variable(SUBJECT.into()), parser.next);
            let test = match parser.eat_any(&COMPARISONS) {
                Some(operator) => Expr::Operator(operator, vec![subject, parser.predicate()?]),
                None => parser.test_of(subject)?,
            };
            Ok(if parser.next > start {
                test
            } else {
                Expr::Operator("=", vec![test, parser.expression()?])
            })
        };
        let mut arms = Vec::new();
        while arms.is_empty() || self.is_at(0, "WHEN") {
            self.expect("WHEN")?;
            let condition = if subject.is_some() {
                joined(self.separated(",", alternative)?, Expr::Or)
            } else {
                self.expression()?
            };
            self.expect("THEN")?;
            arms.push((condition, self.expression()?));
        }
        arms.extend(
            self.after("ELSE", Parser::expression)?
                .map(|result| (Expr::Boolean(true), result)),
        );
        self.expect("END")
            .map(|()| Expr::Case(subject.map(Box::new), arms))
    }
}
