//! The statements that concern the connection, and not its database's schema.

use super::lexer::Lexer;
use super::script::variable;
use super::syntax::is_among;
use crate::reader::{self, Reader, syntax};
use orion_sql_types::{Error, Result, Value, state};
use sqlparser::ast::{self, Expr};
use sqlparser::tokenizer::Token;

const FIRST_WORDS: &str = "BEGIN START COMMIT ROLLBACK SAVEPOINT RELEASE SET USE KILL LOCK UNLOCK SHOW CREATE \
PREPARE EXECUTE DEALLOCATE DO";

const LEVELS: [&str; 4] = [
    "READ UNCOMMITTED",
    "READ COMMITTED",
    "REPEATABLE READ",
    "SERIALIZABLE",
];

/// What a statement asks of the connection.
#[derive(Debug, PartialEq)]
pub enum Command {
    /// It has only comments.
    Empty,
    /// It must be [translated](super::translate).
    Sql,
    /// It must be translated too, and it commits the open transaction even if it fails.
    Definition,
    /// A SELECT of only variables and constants, with the names of its columns. It can be translated too.
    Constants(Vec<(String, Operand)>),
    /// START TRANSACTION. Its options are assignments, as of SET TRANSACTION.
    Begin(Vec<(String, Operand)>),
    /// COMMIT.
    Commit,
    /// ROLLBACK.
    Rollback,
    /// SAVEPOINT.
    Savepoint(String),
    /// RELEASE SAVEPOINT.
    Release(String),
    /// ROLLBACK TO SAVEPOINT.
    RollbackTo(String),
    /// SET. A variable for only the next transaction is named as `@@next.transaction_isolation`.
    Set(Vec<(String, Operand)>),
    /// SELECT … INTO: the query without that clause, and the variables.
    SelectInto(String, Vec<String>),
    /// A SELECT of an expression that starts with a function for named locks: a query of that call, and one that
    /// has a parameter in its place.
    AroundLock(String, String),
    /// DO, as a query whose result is dropped.
    Do(String),
    /// PREPARE, with the name and the text of the statement.
    Prepare(String, Operand),
    /// EXECUTE, with the variables after USING.
    Execute(String, Vec<String>),
    /// DEALLOCATE PREPARE.
    Deallocate(String),
    /// USE.
    Use(String),
    /// CREATE DATABASE, and whether it has IF NOT EXISTS.
    RequireDatabase(String, bool),
    /// KILL QUERY.
    Cancel(i32),
    /// LOCK TABLES, all of them for writing.
    LockTables,
    /// UNLOCK TABLES.
    UnlockTables,
    /// SHOW VARIABLES or SHOW GLOBAL VARIABLES: the prefix of their names, and the filter as a WHERE clause.
    ShowVariables(&'static str, String),
    /// SHOW WARNINGS.
    ShowWarnings,
}

/// The value of an assignment or of a column.
#[derive(Debug, PartialEq)]
pub enum Operand {
    /// DEFAULT.
    Default,
    /// An integer, a text or NULL.
    Constant(Value),
    /// A variable, named as in a [`Slot`](super::Slot).
    Variable(String),
    /// The text of any other expression.
    Expression(String),
}

fn word(text: &str) -> Operand {
    Operand::Constant(Value::Text(text.to_owned()))
}

impl Command {
    /// Classifies one statement.
    pub fn parse(text: &str) -> Result<Command> {
        let mut words = Lexer::new(text.as_bytes()).map(|it| &text[it.1]);
        let (Some(first), second) = (words.next(), words.clone().next().unwrap_or_default()) else {
            return Ok(Command::Empty);
        };
        if text.contains('@')
            && is_among(first, "SELECT WITH (")
            && let Some(command) = select_into(text)
        {
            return Ok(command);
        }
        if is_among(first, "DROP") && is_among(second, "PREPARE") {
            return reader::read_in(&crate::Mysql, text, command);
        }
        if is_among(first, "SELECT")
            && let Some(command) = around_lock(text)
        {
            return Ok(command);
        }
        if is_among(first, "SELECT") && !words.any(|word| is_among(word, "FROM (")) {
            return Ok(reader::read_in(&crate::Mysql, text, constants).unwrap_or(Command::Sql));
        }
        if is_among(first, "CREATE ALTER DROP RENAME TRUNCATE")
            && !is_among(second, "DATABASE SCHEMA TEMPORARY")
        {
            return Ok(Command::Definition);
        }
        if !is_among(first, FIRST_WORDS) || is_among(second, "TEMPORARY") {
            return Ok(Command::Sql);
        }
        reader::read_in(&crate::Mysql, text, command).map_err(|error| super::rewrite::explained(error, text))
    }
}

/// The system variable that makes transactions concurrent.
const CONCURRENT: &str = "orion_concurrent_transactions";

fn command(reader: &mut Reader) -> Result<Command> {
    #[rustfmt::skip]
    let phrases = [
        "BEGIN WORK", "BEGIN", "START TRANSACTION", "COMMIT WORK", "COMMIT", "ROLLBACK WORK TO", "ROLLBACK TO",
        "ROLLBACK WORK", "ROLLBACK", "SAVEPOINT", "RELEASE SAVEPOINT", "SET", "USE", "KILL QUERY", "LOCK TABLES",
        "LOCK TABLE", "UNLOCK TABLES", "UNLOCK TABLE", "SHOW WARNINGS", "SHOW GLOBAL VARIABLES",
        "SHOW SESSION VARIABLES", "SHOW VARIABLES", "SHOW", "CREATE DATABASE", "CREATE SCHEMA",
        "PREPARE", "EXECUTE", "DEALLOCATE PREPARE", "DROP PREPARE", "DO",
    ];
    let phrase = reader.take_any(&phrases).unwrap_or_default();
    Ok(match phrase.split_once(' ').unwrap_or((phrase, "")) {
        ("BEGIN" | "START", _) if reader.is_at_end() => Command::Begin(Vec::new()),
        ("BEGIN", _) if reader.take("CONCURRENT") => {
            Command::Begin(vec![(format!("@@next.{CONCURRENT}"), word("ON"))])
        }
        ("START", _) => Command::Begin(reader.list(&mut |reader| characteristic(reader, "@@next."))?),
        ("COMMIT", _) => Command::Commit,
        ("ROLLBACK", "" | "WORK") => Command::Rollback,
        ("ROLLBACK", _) => {
            reader.take("SAVEPOINT");
            Command::RollbackTo(reader.name()?)
        }
        ("SAVEPOINT", _) => Command::Savepoint(reader.name()?),
        ("RELEASE", _) => Command::Release(reader.name()?),
        ("SET", _) => Command::Set(set(reader)?),
        ("DO", _) => Command::Do(format!("SELECT {}", reader.remainder())),
        ("PREPARE", _) => {
            let name = reader.name()?.to_lowercase();
            reader.expect("FROM")?;
            let (expr, text) = reader.spelled(Reader::expr)?;
            Command::Prepare(name, operand(&expr, &text))
        }
        ("EXECUTE", _) => {
            let name = reader.name()?.to_lowercase();
            let using = reader
                .take("USING")
                .then(|| reader.list(&mut user_variable))
                .transpose()?;
            Command::Execute(name, using.unwrap_or_default())
        }
        ("DEALLOCATE" | "DROP", _) => Command::Deallocate(reader.name()?.to_lowercase()),
        ("USE", _) => Command::Use(reader.name()?),
        ("KILL", _) => Command::Cancel(reader.constant()?.parse().map_err(|_| reader.unexpected())?),
        ("LOCK", _) => {
            reader.list(&mut |reader| {
                reader.path()?;
                let advice = "a table lock other than WRITE (for mysqldump, pass --single-transaction)";
                reader.expect("WRITE").map_err(|_| Error::unsupported(advice))
            })?;
            Command::LockTables
        }
        ("UNLOCK", _) => Command::UnlockTables,
        ("SHOW", "WARNINGS") => Command::ShowWarnings,
        ("SHOW", "") => {
            reader.rest();
            Command::Sql
        }
        ("SHOW", kind) => {
            let prefix = if kind.starts_with("GLOBAL") {
                "@@global."
            } else {
                "@@"
            };
            Command::ShowVariables(prefix, super::show::filter(reader, "Variable_name")?)
        }
        ("CREATE", _) => {
            let (is_optional, name) = (reader.take("IF NOT EXISTS"), reader.name()?);
            reader.rest();
            Command::RequireDatabase(name, is_optional)
        }
        _ => return Err(reader.unexpected()),
    })
}

fn user_variable(reader: &mut Reader) -> Result<String> {
    let unexpected = reader.unexpected();
    let (_, text) = reader.spelled(Reader::skip)?;
    text.starts_with('@')
        .then(|| variable(text.as_bytes()))
        .ok_or(unexpected)
}

/// Only the operand that MySQL computes first can be computed before the rest.
fn around_lock(text: &str) -> Option<Command> {
    let mut lexemes = Lexer::new(text.as_bytes()).skip(1).map(|(_, at)| at);
    let mut call = lexemes.find(|at| {
        !is_among(
            &text[at.clone()],
            "IF IFNULL COALESCE NULLIF CAST CASE WHEN NOT (",
        )
    })?;
    is_among(
        &text[call.clone()],
        "GET_LOCK RELEASE_LOCK IS_FREE_LOCK IS_USED_LOCK",
    )
    .then_some(())?;
    let mut depth = 0;
    let is_end = |at: &std::ops::Range<usize>| {
        depth += i32::from(text[at.clone()] == *"(") - i32::from(text[at.clone()] == *")");
        depth == 0
    };
    call.end = lexemes.find(is_end)?.end;
    let item = reader::read_in(&crate::Mysql, text, |reader| {
        reader.expect("SELECT")?;
        let (_, item) = reader.spelled(Reader::expr)?;
        reader.take("AS");
        let alias = (!reader.is_at_end()).then(|| reader.constant()).transpose()?;
        Ok((item, alias))
    });
    let (item, alias) = item.ok().filter(|(item, _)| item.len() > call.len())?;
    let label = if alias.is_some() {
        String::new()
    } else {
        format!("\nAS {}", super::lexer::quoted(&item))
    };
    let query = format!("{} ? {}{label}", &text[..call.start], &text[call.end..]);
    Some(Command::AroundLock(format!("SELECT {}", &text[call]), query))
}

fn select_into(text: &str) -> Option<Command> {
    let mut lexemes = Lexer::new(text.as_bytes()).map(|(_, at)| at);
    let mut clause = lexemes.find(|at| is_among(&text[at.clone()], "INTO"))?;
    let mut names = Vec::new();
    while names.is_empty() || lexemes.next().is_some_and(|at| text[at] == *",") {
        let at = lexemes
            .next()
            .filter(|at| text[at.clone()].starts_with('@') && !text[at.clone()].starts_with("@@"))?;
        clause.end = at.end;
        names.push(variable(text[at].as_bytes()));
    }
    Some(Command::SelectInto(
        [&text[..clause.start], &text[clause.end..]].join(" "),
        names,
    ))
}

fn characteristic(reader: &mut Reader, prefix: &str) -> Result<(String, Operand)> {
    let (name, value) = match reader.take_any(&[
        "READ ONLY",
        "READ WRITE",
        "ISOLATION LEVEL",
        "WITH CONSISTENT SNAPSHOT",
        "CONCURRENT",
    ]) {
        Some("CONCURRENT") => (CONCURRENT, "ON"),
        Some("READ ONLY") => ("transaction_read_only", "ON"),
        Some("READ WRITE") => ("transaction_read_only", "OFF"),
        Some("ISOLATION LEVEL") if let Some(level) = reader.take_any(&LEVELS) => {
            ("transaction_isolation", level)
        }
        Some("WITH CONSISTENT SNAPSHOT") => ("consistent_snapshot", "ON"),
        _ => return Err(reader.unexpected()),
    };
    Ok((format!("{prefix}{name}"), word(&value.replace(' ', "-"))))
}

fn set(reader: &mut Reader) -> Result<Vec<(String, Operand)>> {
    if let Some(words) = reader.take_any(&["TRANSACTION", "SESSION TRANSACTION", "LOCAL TRANSACTION"]) {
        let prefix = if words == "TRANSACTION" { "@@next." } else { "@@" };
        return reader.list(&mut |reader| characteristic(reader, prefix));
    }
    let mut assignments = Vec::new();
    reader.list(&mut |reader| {
        if reader.take_any(&["NAMES", "CHARACTER SET", "CHARSET"]).is_some() {
            let name = reader.constant()?;
            if name.eq_ignore_ascii_case("binary") {
                return Err(Error::unsupported("the character set binary for a connection"));
            }
            assignments
                .extend(["client", "results"].map(|it| (format!("@@character_set_{it}"), word(&name))));
            let collation = reader.take("COLLATE").then(|| reader.constant()).transpose()?;
            let collation = collation.map_or(Operand::Default, |name| word(&name));
            assignments.push(("@@collation_connection".to_owned(), collation));
            return Ok(());
        }
        let is_global = reader
            .take_any(&["SESSION", "LOCAL", "GLOBAL", "PERSIST"])
            .is_some_and(|it| is_among(it, "GLOBAL PERSIST"));
        let name = match reader.parser.peek_token_ref().token {
            Token::Placeholder(_) => match reader.spelled(Reader::skip)?.1.to_lowercase() {
                // Without SESSION, these two concern only the next transaction.
                name if is_among(&name, "@@transaction_isolation @@transaction_read_only") => {
                    name.replace("@@", "@@next.")
                }
                name => variable(name.as_bytes()),
            },
            _ if is_global => format!("@@global.{}", reader.name()?.to_lowercase()),
            _ => format!("@@{}", reader.name()?.to_lowercase()),
        };
        if !reader.parser.consume_token(&Token::Assignment) {
            reader.expect("=")?;
        }
        let value = match reader.take_any(&["DEFAULT", "ON", "BINARY"]) {
            Some("DEFAULT") => Operand::Default,
            Some(other) => word(other),
            None => match reader.spelled(Reader::expr)? {
                (Expr::Identifier(value), _) if name.starts_with("@@") => word(&value.value),
                (expr, text) => operand(&expr, &text),
            },
        };
        assignments.push((name, value));
        Ok(())
    })?;
    Ok(assignments)
}

fn operand(expr: &Expr, text: &str) -> Operand {
    let Expr::Value(literal) = expr else {
        return Operand::Expression(text.to_owned());
    };
    match &literal.value {
        ast::Value::Null => Operand::Constant(Value::Null),
        ast::Value::Boolean(value) => Operand::Constant(Value::Integer((*value).into())),
        ast::Value::Number(digits, _) if let Ok(integer) = digits.parse() => {
            Operand::Constant(Value::Integer(integer))
        }
        ast::Value::SingleQuotedString(text) => word(text),
        ast::Value::Placeholder(_) if !text.starts_with('?') => Operand::Variable(variable(text.as_bytes())),
        _ => Operand::Expression(text.to_owned()),
    }
}

fn constants(reader: &mut Reader) -> Result<Command> {
    reader.expect("SELECT")?;
    let items = reader.list(&mut |reader| {
        let (expr, text) = reader.spelled(Reader::expr)?;
        let alias = reader
            .take("AS")
            .then(|| reader.parser.parse_identifier().map_err(syntax));
        match operand(&expr, &text) {
            Operand::Expression(_) => Err(Error::new(state::SYNTAX_ERROR, "no constant")),
            value => Ok((
                alias
                    .transpose()?
                    .map_or(super::analyze::label_of(&expr, &text), |it| it.value),
                value,
            )),
        }
    })?;
    match reader.take("LIMIT") && reader.constant()? != "1" {
        true => Err(reader.unexpected()),
        false => Ok(Command::Constants(items)),
    }
}
