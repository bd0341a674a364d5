//! Parses a query by recursive descent.

use super::lexer::{self, Token, error_at};
use super::syntax::{Change, Clause, Collect, Expansion, Expr, Parsed, Traversal};
use crate::error::{EMPTY_QUERY, RESOURCE_LIMIT, fail, unsupported};
use orion_graph::{Direction, Name, Result, Value};

/// LIMIT: the size of a query's text. Its tokens and its tree take about fifty times as much.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// LIMIT: the depth of the syntax tree, which later steps walk by recursion.
const DEPTH_MAX: usize = 250;

/// The binary operators, from those that bind least.
const LEVELS: [&[&str]; 8] = [
    &["||", "OR"],
    &["&&", "AND"],
    &["==", "!=", "LIKE", "NOT LIKE", "=~", "!~"],
    &["IN", "NOT IN"],
    &["<", "<=", ">", ">="],
    &[".."],
    &["+", "-"],
    &["*", "/", "%"],
];

/// The variable for an element in the accesses after `[*]`. No user's variable is empty.
pub(super) const ELEMENT: &str = "";

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<(Token, &'a str)>,
    next: usize,
    depth: usize,
    /// The depth of the deepest part of the present chain of operators.
    deepest: usize,
    /// Whether an `IN` outside of brackets names the collection of a change.
    is_in_change: bool,
    writes: bool,
    has_inner_changes: bool,
}

pub(crate) fn parse(text: &str) -> Result<Parsed> {
    if text.len() > TEXT_BYTES_MAX {
        return fail(
            RESOURCE_LIMIT,
            format!("a query may have at most {TEXT_BYTES_MAX} bytes; pass its data as parameters"),
        );
    }
    let mut parser = Parser {
        text,
        tokens: lexer::tokens(text)?,
        next: 0,
        depth: 0,
        deepest: 0,
        is_in_change: false,
        writes: false,
        has_inner_changes: false,
    };
    if parser.tokens.len() == 1 {
        return fail(EMPTY_QUERY, "query is empty");
    }
    // Only a cluster of ArangoDB needs to be told the collections.
    parser.after("WITH", |parser| parser.separated(Parser::name))?;
    let clauses = parser.clauses()?;
    if matches!(parser.token(0).0, Token::End) {
        Ok(Parsed {
            clauses,
            writes: parser.writes,
            has_inner_changes: parser.has_inner_changes,
        })
    } else {
        parser.expected("the end of the query")
    }
}

impl Parser<'_> {
    fn token(&self, ahead: usize) -> &(Token, &str) {
        &self.tokens[(self.next + ahead).min(self.tokens.len() - 1)]
    }

    /// Whether the next tokens from `ahead` on are these words or symbols, which spaces separate.
    fn is_at(&self, ahead: usize, words: &str) -> bool {
        words.split(' ').zip(ahead..).all(|(word, ahead)| matches!(self.token(ahead), (Token::Keyword | Token::Word, text) if text.eq_ignore_ascii_case(word)))
    }

    fn eat(&mut self, words: &str) -> bool {
        let is_there = self.is_at(0, words);
        self.next += if is_there { words.split(' ').count() } else { 0 };
        is_there
    }

    fn eat_any(&mut self, all: &[&'static str]) -> Option<&'static str> {
        all.iter().copied().find(|words| self.eat(words))
    }

    fn expect(&mut self, words: &str) -> Result<()> {
        if self.eat(words) {
            Ok(())
        } else {
            self.expected(&format!("'{words}'"))
        }
    }

    fn expected<T>(&self, what: &str) -> Result<T> {
        error_at(
            self.text,
            self.text.len() - (self.token(0).1.as_ptr().addr() - self.text.as_ptr().addr()),
            &format!("expecting {what}"),
        )
    }

    /// Fails if one of these follows. Each is valid AQL.
    fn refuse(&self, all: &[&str]) -> Result<()> {
        all.iter()
            .find(|words| self.is_at(0, words))
            .map_or(Ok(()), |words| unsupported(words))
    }

    fn name(&mut self) -> Result<Name> {
        let name = match self.token(0) {
            (Token::Word, word) => Name::from(*word),
            (Token::Quoted(name), _) if !name.is_empty() => name.clone(),
            _ => return self.expected("a name"),
        };
        self.next += 1;
        Ok(name)
    }

    fn separated<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut all = vec![item(self)?];
        while self.eat(",") {
            all.push(item(self)?);
        }
        Ok(all)
    }

    /// Any number of items, each with a comma after it unless it is the last, and then `closer`.
    fn until<T>(&mut self, closer: &str, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut all = Vec::new();
        while !self.eat(closer) {
            all.push(item(self)?);
            if !self.is_at(0, closer) {
                self.expect(",")?;
            }
        }
        Ok(all)
    }

    /// Parses what follows `words`, if they are next.
    fn after<T>(&mut self, words: &str, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.eat(words).then(|| parse(self)).transpose()
    }

    fn reach(&mut self, depth: usize) -> Result<()> {
        self.deepest = self.deepest.max(depth);
        if depth > DEPTH_MAX {
            unsupported(&format!(
                "more than {DEPTH_MAX} levels of nesting or operators in a row"
            ))
        } else {
            Ok(())
        }
    }

    /// Parses one level deeper.
    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        self.reach(self.depth)?;
        let parsed = stacker::maybe_grow(128 << 10, 1 << 20, || parse(self));
        self.depth -= 1;
        parsed
    }

    /// Parses operators that each go on top of all before them. `deepest` covers only these meanwhile.
    fn stacking<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = std::mem::replace(&mut self.deepest, self.depth);
        let parsed = parse(self);
        self.deepest = self.deepest.max(outer);
        parsed
    }

    fn with_in<T>(&mut self, is_in_change: bool, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = std::mem::replace(&mut self.is_in_change, is_in_change);
        let parsed = parse(self);
        self.is_in_change = outer;
        parsed
    }

    fn is_at_clause(&self) -> bool {
        [
            "FOR", "LET", "FILTER", "SORT", "LIMIT", "COLLECT", "RETURN", "INSERT", "UPDATE", "REPLACE",
            "REMOVE", "UPSERT",
        ]
        .iter()
        .any(|word| self.is_at(0, word))
    }

    fn clauses(&mut self) -> Result<Vec<Clause>> {
        let mut all = Vec::new();
        while self.is_at_clause() && !matches!(all.last(), Some(Clause::Return(..))) {
            all.push(self.nested(Parser::clause)?);
            self.refuse(&["WINDOW", "SEARCH"])?;
        }
        if matches!(all.last(), Some(Clause::Return(..) | Clause::Change(_))) {
            Ok(all)
        } else {
            self.expected("RETURN, or another operation")
        }
    }

    fn clause(&mut self) -> Result<Clause> {
        Ok(
            match self.eat_any(&["FOR", "LET", "FILTER", "SORT", "LIMIT", "COLLECT", "RETURN"]) {
                Some("FOR") => self.repetition()?,
                Some("LET") => self.assignment().map(|(name, value)| Clause::Let(name, value))?,
                Some("FILTER") => Clause::Filter(self.expression()?),
                Some("SORT") => Clause::Sort(self.separated(|parser| {
                    let (key, is_bound) = (
                        parser.expression()?,
                        matches!(parser.token(0).0, Token::Parameter(_) | Token::Constant(_)),
                    );
                    Ok((
                        key,
                        if is_bound {
                            parser.atom()?
                        } else {
                            Expr::constant(parser.eat_any(&["ASC", "DESC"]).unwrap_or("ASC"))
                        },
                    ))
                })?),
                Some("LIMIT") => self.limit().map(|(offset, count)| Clause::Limit(offset, count))?,
                Some("COLLECT") => Clause::Collect(Box::new(self.collect()?)),
                Some(_) => {
                    let is_distinct = self.eat("DISTINCT");
                    Clause::Return(self.expression()?, is_distinct)
                }
                None => Clause::Change(Box::new(self.with_in(true, Parser::change)?)),
            },
        )
    }

    fn assignment(&mut self) -> Result<(Name, Expr)> {
        self.refuse(&["[", "{"])?;
        let name = self.name()?;
        self.expect("=")?;
        Ok((name, self.expression()?))
    }

    fn limit(&mut self) -> Result<(Expr, Expr)> {
        let first = self.expression()?;
        Ok(match self.after(",", Parser::expression)? {
            Some(count) => (first, count),
            None => (Expr::constant(0), first),
        })
    }

    fn options(&mut self) -> Result<Expr> {
        Ok(self
            .after("OPTIONS", Parser::atom)?
            .unwrap_or(Expr::Object(Vec::new())))
    }

    fn direction(&mut self) -> Option<Direction> {
        [
            ("OUTBOUND", Direction::Out),
            ("INBOUND", Direction::In),
            ("ANY", Direction::Both),
        ]
        .into_iter()
        .find(|(word, _)| self.eat(word))
        .map(|(_, it)| it)
    }

    fn repetition(&mut self) -> Result<Clause> {
        self.refuse(&["[", "{"])?;
        let names = self.separated(Parser::name)?;
        self.expect("IN")?;
        let has_depth = !["OUTBOUND", "INBOUND", "ANY"]
            .iter()
            .any(|word| self.is_at(0, word));
        let depth = has_depth.then(|| self.expression()).transpose()?;
        let Some(direction) = self.direction() else {
            let ([name], Some(source)) = (&names[..], depth) else {
                return self.expected("OUTBOUND, INBOUND or ANY");
            };
            // These options are hints for the optimizer.
            return self.options().map(|_| Clause::For(name.clone(), source));
        };
        let (search, start) = (
            self.eat_any(&[
                "SHORTEST_PATH",
                "K_SHORTEST_PATHS",
                "ALL_SHORTEST_PATHS",
                "K_PATHS",
            ]),
            self.expression()?,
        );
        let search = search
            .map(|keyword| self.expect("TO").and_then(|()| Ok((keyword, self.expression()?))))
            .transpose()?;
        let graph = self.after("GRAPH", Parser::atom)?;
        let collections = if graph.is_some() {
            Vec::new()
        } else {
            self.separated(|parser| Ok((parser.direction(), parser.atom()?)))?
        };
        let prune = self.after("PRUNE", |parser| match parser.is_at(1, "=") {
            true => parser
                .assignment()
                .map(|(name, condition)| (Some(name), condition)),
            false => Ok((None, parser.expression()?)),
        })?;
        Ok(Clause::Traverse(Box::new(Traversal {
            names,
            depth,
            direction,
            search,
            start,
            graph,
            collections,
            prune,
            options: self.options()?,
        })))
    }

    fn collect(&mut self) -> Result<Collect> {
        let keys = if self.is_at(1, "=") {
            self.separated(Parser::assignment)?
        } else {
            Vec::new()
        };
        let mut aggregates = self
            .after("AGGREGATE", |parser| parser.separated(Parser::assignment))?
            .unwrap_or_default();
        aggregates.extend(
            self.after("WITH COUNT INTO", Parser::name)?
                .map(|name| (name, Expr::call("LENGTH", vec![Expr::constant(1)]))),
        );
        if keys.is_empty() && aggregates.is_empty() {
            return self.expected("what to collect");
        }
        let into = self.after("INTO", |parser| {
            let (name, member) = (parser.name()?, parser.after("=", Parser::expression)?);
            let kept = parser.after("KEEP", |parser| parser.separated(Parser::name))?;
            let entry = |name: Name| [Expr::constant(name.clone()), Expr::Name(name)];
            Ok((
                name,
                member.or(kept.map(|names| Expr::Object(names.into_iter().flat_map(entry).collect()))),
            ))
        })?;
        self.options().map(|_| Collect {
            keys,
            aggregates,
            into,
        })
    }

    fn change(&mut self) -> Result<Change> {
        self.writes = true;
        self.has_inner_changes |= self.depth > 1;
        let upsert = self.after("UPSERT", |parser| {
            parser.refuse(&["FILTER"])?;
            let example = parser.expression()?;
            parser.expect("INSERT")?;
            Ok([example, parser.expression()?])
        })?;
        let verbs = &["UPDATE", "REPLACE", "INSERT", "REMOVE"][..if upsert.is_some() { 2 } else { 4 }];
        let Some(verb) = self.eat_any(verbs) else {
            return self.expected("UPDATE or REPLACE");
        };
        let first = self.expression()?;
        let (key, document) =
            match upsert.is_none() && matches!(verb, "UPDATE" | "REPLACE") && self.eat("WITH") {
                true => (Some(first), self.expression()?),
                false => (None, first),
            };
        if self.eat_any(&["IN", "INTO"]).is_none() {
            return self.expected("IN or INTO");
        }
        Ok(Change {
            verb,
            upsert,
            key,
            document,
            collection: self.atom()?,
            options: self.options()?,
        })
    }

    fn expression(&mut self) -> Result<Expr> {
        self.nested(|parser| {
            let condition = parser.binary(0)?;
            if !parser.eat("?") {
                return Ok(condition);
            }
            let first = (!parser.is_at(0, ":")).then(|| parser.expression()).transpose()?;
            parser.expect(":")?;
            Ok(Expr::Conditional(
                Box::new(condition),
                first.map(Box::new),
                Box::new(parser.expression()?),
            ))
        })
    }

    fn binary(&mut self, level: usize) -> Result<Expr> {
        let Some(operators) = LEVELS.get(level) else {
            return self.unary();
        };
        self.stacking(|parser| {
            let mut left = parser.binary(level + 1)?;
            loop {
                parser.refuse(&["AT LEAST"])?;
                let quantifier = ["ALL", "ANY", "NONE"]
                    .into_iter()
                    .find(|word| (2..=4).contains(&level) && parser.is_at(0, word));
                let ahead = usize::from(quantifier.is_some());
                let is_next = |words: &&&str| {
                    parser.is_at(ahead, words) && !(parser.is_in_change && ahead == 0 && **words == "IN")
                };
                let Some(operator) = operators.iter().find(is_next) else {
                    return Ok(left);
                };
                parser.next += ahead + operator.split(' ').count();
                let mut args = vec![left, parser.binary(level + 1)?];
                args.extend(quantifier.map(|_| Expr::constant(*operator)));
                left = Expr::call(
                    quantifier.unwrap_or(if level < 2 { operators[0] } else { operator }),
                    args,
                );
                parser.reach(parser.deepest + 1)?;
            }
        })
    }

    fn unary(&mut self) -> Result<Expr> {
        match self.eat_any(&["!", "NOT", "-", "+"]) {
            Some(sign) => {
                let name = [("-", "#negate"), ("+", "TO_NUMBER")]
                    .into_iter()
                    .find(|(own, _)| *own == sign)
                    .map_or("!", |(_, name)| name);
                Ok(Expr::call(name, vec![self.nested(Parser::unary)?]))
            }
            None => self.with_in(false, |parser| {
                parser.stacking(|parser| parser.atom().and_then(|atom| parser.accesses(atom)))
            }),
        }
    }

    fn accesses(&mut self, mut subject: Expr) -> Result<Expr> {
        while let Some(opener) = self.eat_any(&[".", "[ *", "["]) {
            self.reach(self.deepest + 1)?;
            self.refuse(&["?"])?;
            let key = match opener {
                "." if matches!(self.token(0).0, Token::Parameter(_)) => {
                    Expr::call("#path", vec![self.atom()?])
                }
                "." => Expr::constant(self.name()?),
                "[" => self.expression().and_then(|key| self.expect("]").map(|()| key))?,
                _ => return self.nested(|parser| parser.expansion(subject)),
            };
            subject = Expr::call("[]", vec![subject, key]);
        }
        Ok(subject)
    }

    /// The accesses that follow an expansion apply to each of its elements.
    fn expansion(&mut self, array: Expr) -> Result<Expr> {
        let levels = 1 + std::iter::from_fn(|| self.eat("*").then_some(())).count() as i64;
        let (filter, limit) = (
            self.after("FILTER", Parser::expression)?,
            self.after("LIMIT", Parser::limit)?,
        );
        let element = self
            .after("RETURN", Parser::expression)?
            .unwrap_or(Expr::Name(ELEMENT.into()));
        self.expect("]")?;
        Ok(Expr::Expansion(Box::new(Expansion {
            array,
            levels,
            filter,
            limit,
            result: self.accesses(element)?,
        })))
    }

    /// An expression, or a subquery without its own parentheses.
    fn argument(&mut self) -> Result<Expr> {
        if self.is_at_clause() {
            self.nested(Parser::clauses).map(Expr::Subquery)
        } else {
            self.expression()
        }
    }

    fn atom(&mut self) -> Result<Expr> {
        let simple = match &self.token(0).0 {
            Token::Constant(value) => Expr::Constant(value.clone()),
            Token::Parameter(name) => Expr::Parameter(name.clone()),
            _ => return self.with_in(false, Parser::compound),
        };
        self.next += 1;
        Ok(simple)
    }

    fn compound(&mut self) -> Result<Expr> {
        Ok(
            match self.eat_any(&["NULL", "TRUE", "FALSE", "LIKE (", "(", "[", "{"]) {
                Some("NULL") => Expr::Constant(Value::Null),
                Some(word @ ("TRUE" | "FALSE")) => Expr::constant(word == "TRUE"),
                Some("LIKE (") => Expr::call("LIKE", self.until(")", Parser::argument)?),
                Some("(") => self
                    .argument()
                    .and_then(|inner| self.expect(")").map(|()| inner))?,
                Some("[") => Expr::Array(self.until("]", Parser::expression)?),
                Some(_) => Expr::Object(self.until("}", Parser::entry)?.into_flattened()),
                None => {
                    let (is_word, name) = (
                        matches!(self.token(0).0, Token::Word),
                        self.name().or_else(|_| self.expected("an expression"))?,
                    );
                    self.refuse(&["::"])?;
                    if is_word && self.eat("(") {
                        Expr::call(&name.to_uppercase(), self.until(")", Parser::argument)?)
                    } else {
                        Expr::Name(name)
                    }
                }
            },
        )
    }

    fn entry(&mut self) -> Result<[Expr; 2]> {
        let key = match self.token(0).0.clone() {
            Token::Parameter(_) | Token::Constant(Value::String(_)) => self.atom()?,
            _ if self.eat("[") => self.expression().and_then(|key| self.expect("]").map(|()| key))?,
            _ if !self.is_at(1, ":") => {
                return self
                    .name()
                    .map(|name| [Expr::constant(name.clone()), Expr::Name(name)]);
            }
            _ => Expr::constant(self.name()?),
        };
        self.expect(":")?;
        Ok([key, self.expression()?])
    }
}
