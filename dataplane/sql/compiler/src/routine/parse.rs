//! Reads the control flow of PL/pgSQL, and that of MySQL's compound statements.

use super::{Conflict, Declaration, Expect, Head, Program, Query, Returned, Statement, Target};
use crate::mysql::Modes;
use crate::mysql::lexer::{Kind, Lexer};
use crate::mysql::syntax::is_among;
use crate::reader::{self, Reader};
use crate::sql::string;
use orion_sql_types::{Error, Result, state};
use std::ops::Range;

/// LIMIT: the nesting of blocks, conditions and loops.
const DEPTH_MAX: usize = 50;

/// The statements that need cursors or the control of transactions.
const REFUSED: &str = "OPEN FETCH MOVE CLOSE COMMIT ROLLBACK RESIGNAL";

struct Parser<'t> {
    text: &'t str,
    lexemes: Vec<Range<usize>>,
    at: usize,
    is_mysql: bool,
    depth: usize,
}

/// The lexemes of PL/pgSQL, in which `1..9` has two dots between two numbers.
fn lexemes(text: &str) -> Vec<Range<usize>> {
    let (mut all, mut at) = (Vec::new(), 0);
    while let Some((mut length, is_blank)) = orion_lexer::postgres::token(&text[at..]) {
        let rest = &text[at..];
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        if rest[digits..].starts_with("..") || (rest.starts_with('.') && text[..at].ends_with('.')) {
            length = digits.max(1);
        }
        all.extend((!is_blank).then_some(at..at + length));
        at += length;
    }
    all
}

fn select(expression: &str) -> String {
    format!("SELECT {expression}")
}

fn leave_if(condition: String, label: String, continues: bool) -> Statement {
    Statement::If(vec![(
        Some(condition),
        vec![Statement::Leave { label, continues }],
    )])
}

fn failure(code: &str, message: String) -> Statement {
    let options = vec![
        ("errcode".to_owned(), select(&string(code))),
        ("message".to_owned(), message),
    ];
    Statement::Raise {
        level: "EXCEPTION".to_owned(),
        format: None,
        arguments: Vec::new(),
        options,
    }
}

/// Reads a body in PL/pgSQL, or with `modes` one in MySQL's dialect.
pub(super) fn procedural(text: &str, modes: Option<Modes>) -> Result<Program> {
    let mut parser = Parser::new(text, modes.is_some())?;
    if modes.is_none()
        && let Some(text) = parser.with_arguments_from_one()?
    {
        return procedural(&text, None);
    }
    let conflict = match parser
        .take("# variable_conflict")
        .then(|| parser.name())
        .transpose()?
        .as_deref()
    {
        Some("use_column") => Conflict::UseColumn,
        Some("use_variable") => Conflict::UseVariable,
        _ if parser.is_mysql => Conflict::UseVariable,
        _ => Conflict::Error,
    };
    if parser.take("#") {
        return Err(Error::unsupported(format_args!("the option #{}", parser.word(0))));
    }
    let body = vec![parser.statement()?];
    parser.take(";");
    match parser.word(0).is_empty() && (parser.is_mysql || matches!(body[0], Statement::Block { .. })) {
        true => Ok(Program {
            body,
            modes,
            conflict,
        }),
        false => Err(parser.unexpected()),
    }
}

/// Reads the body of a function in SQL. Its last statement gives the result, if it `has_result`.
pub(super) fn statements(text: &str, has_result: bool) -> Result<Program> {
    let (mut parser, mut body) = (Parser::new(text, false)?, Vec::new());
    while !parser.word(0).is_empty() {
        let query = Query::Fixed(parser.until(";")?.to_owned());
        while parser.take(";") {}
        body.push(match has_result && parser.word(0).is_empty() {
            true => Statement::ReturnQuery(query),
            false => Statement::Run {
                query,
                into: Vec::new(),
                rows: Expect::Any,
            },
        });
    }
    Ok(Program {
        body,
        modes: None,
        conflict: Conflict::UseColumn,
    })
}

impl<'t> Parser<'t> {
    fn new(text: &'t str, is_mysql: bool) -> Result<Parser<'t>> {
        let lexemes = match is_mysql {
            true => {
                let all = Lexer::new(text.as_bytes()).map(|(kind, at)| match kind {
                    Kind::Variable | Kind::Mark => {
                        Err(Error::unsupported(format_args!("{} in a trigger", &text[at])))
                    }
                    _ => Ok(at),
                });
                all.collect::<Result<_>>()?
            }
            false => lexemes(text),
        };
        Ok(Parser {
            text,
            lexemes,
            at: 0,
            is_mysql,
            depth: 0,
        })
    }

    /// The text with each subscript of TG_ARGV raised by one, if it has any. That array alone starts at zero.
    fn with_arguments_from_one(&mut self) -> Result<Option<String>> {
        let (mut text, mut copied) = (String::new(), 0);
        for at in 0..self.lexemes.len() {
            self.at = at;
            if is_among(
                self.word(0),
                "array_lower array_upper generate_subscripts array_position",
            ) && self.word(2).eq_ignore_ascii_case("tg_argv")
            {
                return Err(Error::unsupported(format_args!("{}() of TG_ARGV", self.word(0))));
            }
            if self.sees("tg_argv [") {
                let start = std::mem::replace(&mut copied, self.lexemes[at + 1].end);
                text.extend([&self.text[start..self.lexemes[at].start], "(tg_argv)[1 + "]);
            }
        }
        self.at = 0;
        Ok((copied > 0).then(|| text + &self.text[copied..]))
    }

    /// Empty at the end.
    fn word(&self, ahead: usize) -> &'t str {
        self.lexemes
            .get(self.at + ahead)
            .map_or("", |at| &self.text[at.clone()])
    }

    fn sees(&self, words: &str) -> bool {
        words
            .split(' ')
            .enumerate()
            .all(|(ahead, word)| self.word(ahead).eq_ignore_ascii_case(word))
    }

    fn take(&mut self, words: &str) -> bool {
        let is_there = self.sees(words);
        self.at += if is_there { words.split(' ').count() } else { 0 };
        is_there
    }

    fn expect(&mut self, words: &str) -> Result<()> {
        self.take(words).then_some(()).ok_or_else(|| self.unexpected())
    }

    fn unexpected(&self) -> Error {
        match self.word(0) {
            "" => Error::new(state::SYNTAX_ERROR, "syntax error at end of input"),
            word => Error::new(
                state::SYNTAX_ERROR,
                format_args!("syntax error at or near \"{word}\""),
            ),
        }
    }

    fn name(&mut self) -> Result<String> {
        let name = match self.word(0) {
            word if word.len() > 1 && word.starts_with('"') && !self.is_mysql => {
                word[1..word.len() - 1].replace("\"\"", "\"")
            }
            word if word.starts_with(|first: char| first.is_alphabetic() || "_`$".contains(first)) => {
                word.trim_matches('`').to_ascii_lowercase()
            }
            _ => return Err(self.unexpected()),
        };
        self.at += 1;
        Ok(name)
    }

    /// Takes the text before the first of `ends` that is outside all brackets, or before a semicolon.
    fn until(&mut self, ends: &str) -> Result<&'t str> {
        let (start, mut depth) = (self.at, 0_usize);
        loop {
            orion_heap::checkpoint(16);
            match self.word(0) {
                "" | ";" => break,
                _ if depth == 0 && ends.split('|').any(|end| self.sees(end)) => break,
                word if is_among(word, "( [ CASE") => depth += 1,
                word if is_among(word, ") ] END") => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.at += 1;
        }
        let range = (self.at > start).then(|| self.lexemes[start].start..self.lexemes[self.at - 1].end);
        range
            .map(|range| &self.text[range])
            .ok_or_else(|| self.unexpected())
    }

    /// A SELECT of the expression before `end`, which this also takes.
    fn expression_before(&mut self, end: &str) -> Result<String> {
        let text = self.until(end)?;
        self.expect(end).map(|()| select(text))
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn target(&mut self) -> Result<Target> {
        Ok((self.name()?, self.take(".").then(|| self.name()).transpose()?))
    }

    fn take_assignment(&mut self) -> bool {
        self.take(": =") || self.take(":=") || self.take("=")
    }

    /// The statements before one of `ends`.
    fn body(&mut self, ends: &str) -> Result<Vec<Statement>> {
        let mut body = Vec::new();
        while !is_among(self.word(0), ends) {
            body.push(self.statement()?);
            self.expect(";")?;
        }
        Ok(body)
    }

    fn statement(&mut self) -> Result<Statement> {
        if self.depth == DEPTH_MAX {
            return Err(reader::too_complex("is nested too deeply"));
        }
        self.depth += 1;
        let statement = stacker::maybe_grow(64 << 10, 1 << 20, || self.any_statement());
        self.depth -= 1;
        statement
    }

    fn any_statement(&mut self) -> Result<Statement> {
        let mut label = String::new();
        if self.take("< <") || (self.is_mysql && self.word(1) == ":") {
            label = self.name()?;
            self.expect(if self.is_mysql { ":" } else { "> >" })?;
        }
        let is_assignment = !self.is_mysql
            && (matches!(self.word(1), "=" | "." | "[") || (self.word(1), self.word(2)) == (":", "="));
        let word = self.word(0).to_ascii_uppercase();
        self.at += usize::from(!is_assignment);
        let statement = match (word.as_str(), self.is_mysql) {
            _ if is_assignment => self.assignment()?,
            ("DECLARE", false) | ("BEGIN", _) => self.block(label.clone(), word == "DECLARE")?,
            ("IF", _) => self.branches()?,
            ("CASE", _) => self.case()?,
            ("LOOP" | "WHILE", _) | ("FOR" | "FOREACH", false) | ("REPEAT", true) => {
                self.repetition(label.clone(), &word)?
            }
            ("EXIT" | "CONTINUE", false) | ("LEAVE" | "ITERATE", true) => {
                let label = (!self.sees(";") && !self.sees("WHEN"))
                    .then(|| self.name())
                    .transpose()?
                    .unwrap_or_default();
                let continues = is_among(&word, "CONTINUE ITERATE");
                match self.take("WHEN") {
                    true => leave_if(select(self.until(";")?), label, continues),
                    false => Statement::Leave { label, continues },
                }
            }
            ("RETURN", false) => self.returning()?,
            ("RAISE", false) => self.raise()?,
            ("ASSERT", false) => {
                let condition = select(&format!("({}) IS NOT TRUE", self.until(",")?));
                let message = select(if self.take(",") {
                    self.until(";")?
                } else {
                    "'assertion failed'"
                });
                Statement::If(vec![(
                    Some(condition),
                    vec![failure(state::ASSERT_FAILURE, message)],
                )])
            }
            ("PERFORM", false) | ("DO", true) => Statement::Run {
                query: Query::Fixed(select(self.until(";")?)),
                into: Vec::new(),
                rows: Expect::Any,
            },
            ("EXECUTE", false) => {
                let (text, mut using, mut into, mut rows) = (
                    self.until("INTO|USING")?,
                    String::new(),
                    Vec::new(),
                    Expect::First,
                );
                while !self.sees(";") {
                    match self.take("USING") {
                        true => using = format!(", {}", self.until("INTO")?),
                        false => (into, rows) = self.targets()?,
                    }
                }
                Statement::Run {
                    query: Query::Computed(select(&format!("{text}{using}"))),
                    into,
                    rows,
                }
            }
            ("GET", false) => self.diagnostics()?,
            ("NULL", false) => Statement::If(Vec::new()),
            ("SET", true) => Statement::If(vec![(None, self.list(Parser::assignment)?)]),
            ("SIGNAL", true) => self.signal()?,
            _ if is_among(&word, REFUSED) => {
                return Err(Error::unsupported(format_args!("{word} in a routine")));
            }
            _ => {
                self.at -= 1;
                self.sql()?
            }
        };
        if !label.is_empty() && !self.sees(";") && !self.word(0).is_empty() && self.name()? != label {
            return Err(self.unexpected());
        }
        Ok(statement)
    }

    fn assignment(&mut self) -> Result<Statement> {
        let target = self.target()?;
        let start = self.at - if target.1.is_some() { 3 } else { 1 };
        let array = &self.text[self.lexemes[start].start..self.lexemes[self.at - 1].end];
        if self.take("[") {
            let index = self.until("]|:")?;
            if !self.take("]") || !self.take_assignment() {
                return Err(Error::unsupported(
                    "an assignment to a slice or to a nested element",
                ));
            }
            let value = select(&format!(
                "_pg_with_element({array}, {index}, {})",
                self.until(";")?
            ));
            return Ok(Statement::Assign { target, value });
        }
        self.take_assignment()
            .then_some(())
            .ok_or_else(|| self.unexpected())?;
        Ok(Statement::Assign {
            target,
            value: select(self.until(if self.is_mysql { "," } else { ";" })?),
        })
    }

    fn targets(&mut self) -> Result<(Vec<Target>, Expect)> {
        self.expect("INTO")?;
        let rows = match self.take("STRICT") {
            true => Expect::One,
            false if self.is_mysql => Expect::OneAtMost,
            false => Expect::First,
        };
        Ok((self.list(Parser::target)?, rows))
    }

    /// A statement of SQL, perhaps with INTO.
    fn sql(&mut self) -> Result<Statement> {
        let (start, mut into, mut rows, mut rest) = (self.at, Vec::new(), Expect::First, "");
        self.until("INTO")?;
        while self.sees("INTO")
            && is_among(
                &self.text[self.lexemes[self.at - 1].clone()],
                "INSERT REPLACE IGNORE MERGE DELAYED LOW_PRIORITY HIGH_PRIORITY",
            )
        {
            self.at += 1;
            self.until("INTO")?;
        }
        let head = &self.text[self.lexemes[start].start..self.lexemes[self.at - 1].end];
        if self.sees("INTO") {
            (into, rows) = self.targets()?;
            rest = self.until(";").unwrap_or_default();
        }
        Ok(Statement::Run {
            query: Query::Fixed(format!("{head} {rest}")),
            into,
            rows,
        })
    }

    fn block(&mut self, label: String, has_declarations: bool) -> Result<Statement> {
        let mut variables = Vec::new();
        while if self.is_mysql {
            self.take("DECLARE")
        } else {
            has_declarations && !self.take("BEGIN")
        } {
            if self.take("DECLARE") {
                continue;
            }
            let names = self.list(Parser::name)?;
            self.take("CONSTANT");
            if is_among(self.word(0), "CURSOR REFCURSOR SCROLL NO HANDLER CONDITION") {
                return Err(Error::unsupported(format_args!(
                    "the declaration of a {}",
                    self.word(0).to_ascii_lowercase()
                )));
            }
            let is_alias = self.take("ALIAS FOR");
            let ty = self.until("NOT NULL|DEFAULT|: =|=|COLLATE")?;
            let is_required = self.take("NOT NULL");
            let value = (self.take("DEFAULT") || self.take_assignment())
                .then(|| self.until(";"))
                .transpose()?;
            self.expect(";")?;
            variables.extend(names.into_iter().map(|name| Declaration {
                name,
                ty: ty.to_owned(),
                is_alias,
                value: value.map(select),
                is_required,
            }));
        }
        let (body, mut handlers) = (self.body("END EXCEPTION")?, Vec::new());
        self.take("EXCEPTION");
        while self.take("WHEN") {
            let mut codes = vec![self.condition()?];
            while self.take("OR") {
                codes.push(self.condition()?);
            }
            self.expect("THEN")?;
            handlers.push((
                codes.into_iter().collect::<Option<_>>().unwrap_or_default(),
                self.body("WHEN END")?,
            ));
        }
        self.expect("END").map(|()| Statement::Block {
            label,
            variables,
            body,
            handlers,
        })
    }

    /// The code of a condition, or `None` for OTHERS.
    fn condition(&mut self) -> Result<Option<&'static str>> {
        let is_code = self.take("SQLSTATE");
        self.take("VALUE");
        let name = if is_code { self.literal()? } else { self.name()? };
        let code = if is_code {
            state::of_code(&name)
        } else {
            state::named(&name)
        };
        match code.is_some() || name == "others" {
            true => Ok(code),
            false => Err(Error::unsupported(format_args!("the condition \"{name}\""))),
        }
    }

    fn literal(&mut self) -> Result<String> {
        let text = self.word(0);
        self.at += 1;
        reader::read(text, Reader::constant)
    }

    fn branches(&mut self) -> Result<Statement> {
        let mut branches = Vec::new();
        while branches.is_empty() || self.take("ELSIF") || self.take("ELSEIF") {
            branches.push((
                Some(self.expression_before("THEN")?),
                self.body("ELSIF ELSEIF ELSE END")?,
            ));
        }
        if self.take("ELSE") {
            branches.push((None, self.body("END")?));
        }
        self.expect("END IF").map(|()| Statement::If(branches))
    }

    fn case(&mut self) -> Result<Statement> {
        let (operand, mut branches) = (
            (!self.sees("WHEN")).then(|| self.until("WHEN")).transpose()?,
            Vec::new(),
        );
        while self.take("WHEN") {
            let test = self.until("THEN")?;
            self.expect("THEN")?;
            let test = operand.map_or(select(test), |operand| {
                select(&format!("({operand}) IN ({test})"))
            });
            branches.push((Some(test), self.body("WHEN ELSE END")?));
        }
        let missing = || Ok(vec![failure(state::CASE_NOT_FOUND, select("'case not found'"))]);
        branches.push((
            None,
            if self.take("ELSE") {
                self.body("END")
            } else {
                missing()
            }?,
        ));
        self.expect("END CASE").map(|()| Statement::If(branches))
    }

    fn repetition(&mut self, label: String, word: &str) -> Result<Statement> {
        let head = match word {
            "WHILE" => Head::While(Some(self.expression_before(if self.is_mysql {
                "DO"
            } else {
                "LOOP"
            })?)),
            "FOR" | "FOREACH" => {
                let head = self.source(word == "FOREACH")?;
                self.expect("LOOP").map(|()| head)?
            }
            _ => Head::While(None),
        };
        let mut body = self.body("END UNTIL")?;
        if word == "REPEAT" && self.take("UNTIL") {
            body.push(leave_if(select(self.until("END")?), String::new(), false));
        }
        self.expect("END")?;
        self.expect(if self.is_mysql { word } else { "LOOP" })
            .map(|()| Statement::Loop { label, head, body })
    }

    /// What a FOR or a FOREACH goes through.
    fn source(&mut self, is_array: bool) -> Result<Head> {
        let mut into = self.list(Parser::target)?;
        if self.sees("SLICE") {
            return Err(Error::unsupported("FOREACH with SLICE"));
        }
        self.expect(if is_array { "IN ARRAY" } else { "IN" })?;
        if self.sees("EXECUTE") {
            return Ok(Head::Rows {
                into,
                query: self.query("LOOP")?,
            });
        }
        let (is_reverse, first) = (self.take("REVERSE"), self.until("LOOP|. .")?);
        if !self.take(". .") {
            return Ok(Head::Rows {
                into,
                query: Query::Fixed(if is_array {
                    select(&format!("unnest({first})"))
                } else {
                    first.to_owned()
                }),
            });
        }
        let (last, step) = (
            self.until("LOOP|BY")?,
            if self.take("BY") { self.until("LOOP")? } else { "1" },
        );
        Ok(Head::Range {
            variable: into.remove(0).0,
            bounds: select(&format!("{first}, {last}, {step}")),
            is_reverse,
        })
    }

    fn query(&mut self, end: &str) -> Result<Query> {
        if !self.take("EXECUTE") {
            return Ok(Query::Fixed(self.until(end)?.to_owned()));
        }
        let text = self.until(&format!("USING|{end}"))?;
        Ok(Query::Computed(select(&if self.take("USING") {
            format!("{text}, {}", self.until(end)?)
        } else {
            text.to_owned()
        })))
    }

    fn returning(&mut self) -> Result<Statement> {
        if self.take("QUERY") {
            return self.query(";").map(Statement::ReturnQuery);
        }
        let (goes_on, start) = (self.take("NEXT"), self.at);
        let has_list = self.take("COALESCE (");
        let names = self
            .list(Parser::name)
            .ok()
            .filter(|_| self.take(")") == has_list && self.sees(";"));
        self.at = start;
        let value = self.until(";").ok().map(|text| Returned {
            query: select(text),
            names: names.unwrap_or_default(),
        });
        Ok(Statement::Return { value, goes_on })
    }

    fn raise(&mut self) -> Result<Statement> {
        if self.sees(";") {
            return Ok(Statement::RaiseAgain);
        }
        let has_level = is_among(self.word(0), "DEBUG LOG INFO NOTICE WARNING EXCEPTION");
        let level = if has_level {
            self.name()?.to_ascii_uppercase()
        } else {
            "EXCEPTION".to_owned()
        };
        let (mut format, mut arguments, mut options) = (None, Vec::new(), Vec::new());
        if self.word(0).ends_with(['\'', '$']) {
            format = Some(self.literal()?);
            while self.take(",") {
                arguments.push(self.until(",|USING")?.to_owned());
            }
        } else if !self.sees("USING") {
            let name = string(self.word(usize::from(self.sees("SQLSTATE"))).trim_matches('\''));
            self.condition()
                .map(|_| options.push(("errcode".to_owned(), select(&name))))?;
        }
        let marks = format
            .as_ref()
            .map_or(0, |format| format.replace("%%", "").matches('%').count());
        if marks != arguments.len() {
            let count = if marks > arguments.len() { "few" } else { "many" };
            return Err(Error::new(
                state::SYNTAX_ERROR,
                format_args!("too {count} parameters specified for RAISE"),
            ));
        }
        if self.take("USING") {
            options.extend(self.list(Parser::option)?);
        }
        Ok(Statement::Raise {
            level,
            format,
            arguments,
            options,
        })
    }

    fn option(&mut self) -> Result<(String, String)> {
        let name = self.name()?;
        self.take_assignment()
            .then_some(())
            .ok_or_else(|| self.unexpected())?;
        Ok((name, select(self.until(",")?)))
    }

    fn signal(&mut self) -> Result<Statement> {
        let code = self
            .sees("SQLSTATE")
            .then(|| self.condition())
            .transpose()?
            .flatten();
        let code = select(&string(code.ok_or_else(|| self.unexpected())?));
        let mut message = select("'Unhandled user-defined exception condition'");
        let mut number = select(if code.contains("'02") { "1643" } else { "1644" });
        let level = if code.contains("'01") {
            "WARNING"
        } else {
            "EXCEPTION"
        }
        .to_owned();
        for (name, value) in self
            .take("SET")
            .then(|| self.list(Parser::option))
            .transpose()?
            .unwrap_or_default()
        {
            match name.as_str() {
                "message_text" => message = value,
                "mysql_errno" => number = value,
                _ => {}
            }
        }
        // The MySQL port takes the number out again.
        let message = select(&format!("concat(({message}), ' (MySQL error ', ({number}), ')')"));
        let options = vec![("errcode".to_owned(), code), ("message".to_owned(), message)];
        Ok(Statement::Raise {
            level,
            format: None,
            arguments: Vec::new(),
            options,
        })
    }

    fn diagnostics(&mut self) -> Result<Statement> {
        let _ = self.take("CURRENT") || self.take("STACKED");
        self.expect("DIAGNOSTICS")?;
        let assignments = self.list(|parser| {
            let target = parser.target()?;
            parser.take_assignment();
            let value = match parser.name()?.as_str() {
                "row_count" => select("\"row count\""),
                "returned_sqlstate" => select("sqlstate"),
                "message_text" => select("sqlerrm"),
                other => return Err(Error::unsupported(format_args!("the diagnostic {other}"))),
            };
            Ok(Statement::Assign { target, value })
        })?;
        Ok(Statement::If(vec![(None, assignments)]))
    }
}
