//! Recognizes the statements that the front end handles itself: transaction control and settings.

use super::columns::Hints;
use super::query::Query;
use super::script::Source;
use super::tokens::{Node, Token, string, take};
use crate::Dialect;
use crate::error::Error;
use crate::values::Kind;

/// PostgreSQL's commands that SQLite would report only as a syntax error, and what to use instead.
const UNSUPPORTED: [(&[&str], &str); 6] = [
    (
        &["COPY"],
        "use INSERT or SELECT, or import a file with the orion command",
    ),
    (
        &["DECLARE", "FETCH", "MOVE", "CLOSE"],
        "use LIMIT, or the driver's fetch size",
    ),
    (&["PREPARE", "EXECUTE"], "use the driver's prepared statements"),
    (&["TRUNCATE"], "use DELETE"),
    (&["LOCK"], "use BEGIN IMMEDIATE"),
    (&["GRANT", "REVOKE"], "access is controlled by tokens"),
];

pub(crate) enum Command {
    Empty,
    /// A statement for SQLite.
    Query(Query),
    /// A statement in PostgreSQL's dialect.
    Typed(Source),
    /// PREPARE, with the types of the parameters as they were written, and the statement.
    Prepare(String, Vec<String>, String),
    /// EXECUTE, with its arguments as they were written.
    Execute(String, Vec<String>),
    /// FETCH or MOVE, with its tag.
    Fetch(&'static str, String, usize),
    /// It ends with its tag.
    Begin(Modes, Lock, &'static str),
    Commit,
    Rollback,
    /// This and the next two hold a quoted name.
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    SetTransaction(Modes),
    SetCharacteristics(Modes),
    Set {
        name: String,
        value: Option<String>,
        duration: SetDuration,
    },
    /// In this and the next two, `None` means ALL.
    Reset(Option<String>),
    Show(Option<String>),
    Deallocate(Option<String>),
    DiscardAll,
    CloseAll,
    Close(String),
    CreateDatabase(String),
    Listen(String),
    /// `None` means all channels.
    Unlisten(Option<String>),
    /// A channel and a payload.
    Notify(String, String),
}

/// The transaction modes that a statement names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Modes {
    pub is_serializable: Option<bool>,
    pub is_read_only: Option<bool>,
    pub is_concurrent: Option<bool>,
}

/// When a transaction takes the write lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lock {
    Deferred,
    Immediate,
}

/// How long a SET lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SetDuration {
    Session,
    Transaction,
}

impl Command {
    pub fn tag(&self) -> &'static str {
        match self {
            Command::Empty => "",
            Command::Query(query) => query.tag,
            Command::Typed(_) => "DECLARE CURSOR",
            Command::Prepare(..) => "PREPARE",
            Command::Execute(..) => "EXECUTE",
            Command::Fetch(tag, ..) => tag,
            Command::Close(_) => "CLOSE CURSOR",
            Command::Begin(.., tag) => tag,
            Command::Commit => "COMMIT",
            Command::Rollback | Command::RollbackTo(_) => "ROLLBACK",
            Command::Savepoint(_) => "SAVEPOINT",
            Command::Release(_) => "RELEASE",
            Command::SetTransaction(_) | Command::SetCharacteristics(_) | Command::Set { .. } => "SET",
            Command::Reset(_) => "RESET",
            Command::Show(_) => "SHOW",
            Command::Deallocate(None) => "DEALLOCATE ALL",
            Command::Deallocate(_) => "DEALLOCATE",
            Command::DiscardAll => "DISCARD ALL",
            Command::CloseAll => "CLOSE CURSOR ALL",
            Command::CreateDatabase(_) => "CREATE DATABASE",
            Command::Listen(_) => "LISTEN",
            Command::Unlisten(_) => "UNLISTEN",
            Command::Notify(..) => "NOTIFY",
        }
    }

    pub fn query(&self) -> Option<&Query> {
        match self {
            Command::Query(query) => Some(query),
            _ => None,
        }
    }

    pub fn parameters(&self) -> usize {
        match self {
            Command::Typed(source) => source.parameters,
            _ => self.query().map_or(0, |query| query.parameters),
        }
    }

    /// The approximate memory that it needs.
    pub fn size(&self) -> usize {
        if let Command::Typed(source) = self {
            return source.text.len();
        }
        self.query().map_or(0, |query| {
            let texts = query.text.iter().chain(&query.untyped_text);
            query.sql.len() + texts.map(String::len).sum::<usize>() + query.hints.size()
        })
    }

    pub fn hints(&self) -> &Hints {
        self.query().map_or(const { &Hints::NONE }, |query| &query.hints)
    }
}

pub(super) fn parse(
    nodes: &[Node<'_>],
    parameters: &[Option<Kind>],
    dialect: Dialect,
) -> Result<Command, Error> {
    let Some((first, mut rest)) = nodes.split_first() else {
        return Ok(Command::Empty);
    };
    let (keyword, rest) = (first.text.to_ascii_uppercase(), &mut rest);
    let command = match keyword.as_str() {
        "BEGIN" => begin(rest, "BEGIN"),
        "START" => begin(rest, "START TRANSACTION"),
        "COMMIT" | "END" => {
            skip(rest, &["WORK", "TRANSACTION"]);
            Command::Commit
        }
        "ROLLBACK" | "ABORT" => {
            skip(rest, &["WORK", "TRANSACTION"]);
            match take(rest, &["TO"]) {
                true => Command::RollbackTo(savepoint(rest)?),
                false => Command::Rollback,
            }
        }
        "SAVEPOINT" => Command::Savepoint(savepoint(rest)?),
        "RELEASE" => Command::Release(savepoint(rest)?),
        "SET" => set(rest)?,
        "RESET" => Command::Reset(all_or(rest, setting)?),
        "SHOW" => Command::Show(all_or(rest, setting)?),
        "DEALLOCATE" => {
            skip(rest, &["PREPARE"]);
            Command::Deallocate(all_or(rest, identifier)?)
        }
        "DISCARD" if take(rest, &["ALL"]) => Command::DiscardAll,
        "CLOSE" if take(rest, &["ALL"]) => Command::CloseAll,
        "CREATE" if take(rest, &["DATABASE"]) => return identifier(rest).map(Command::CreateDatabase),
        "LISTEN" => Command::Listen(identifier(rest)?),
        "UNLISTEN" => Command::Unlisten((!take(rest, &["*"])).then(|| identifier(rest)).transpose()?),
        "NOTIFY" => Command::Notify(identifier(rest)?, payload(rest)?),
        "CLOSE" if dialect == Dialect::Postgres => Command::Close(identifier(rest)?),
        "FETCH" if dialect == Dialect::Postgres => fetch("FETCH", rest)?,
        "MOVE" if dialect == Dialect::Postgres => fetch("MOVE", rest)?,
        _ if dialect == Dialect::Postgres => {
            return Err(Error::unsupported(format!(
                "this form of {keyword} is not supported"
            )));
        }
        _ => {
            return match UNSUPPORTED.iter().find(|(words, _)| first.is_any(words)) {
                Some((_, advice)) => Err(Error::unsupported(format!(
                    "{keyword} is not supported in SQLite's dialect; {advice}"
                ))),
                None => Query::new(nodes, parameters).map(Command::Query),
            };
        }
    };
    match rest.is_empty() {
        true => Ok(command),
        false => Err(unexpected(rest)),
    }
}

/// Reads the head of a DECLARE up to its FOR. Returns the name, and whether the cursor outlives its
/// transaction.
pub(super) fn cursor(mut rest: &[Node<'_>]) -> Result<(String, bool), Error> {
    let (name, rest) = (identifier(&mut rest)?, &mut rest);
    if rest.iter().any(|node| node.is("BINARY")) {
        return Err(Error::unsupported("a BINARY cursor is not supported"));
    }
    while skip(rest, &["INSENSITIVE", "ASENSITIVE", "NO", "SCROLL"]) {}
    let (has_keyword, holds) = (take(rest, &["CURSOR"]), take(rest, &["WITH", "HOLD"]));
    take(rest, &["WITHOUT", "HOLD"]);
    if has_keyword && take(rest, &["FOR"]) {
        Ok((name, holds))
    } else {
        Err(unexpected(rest))
    }
}

fn fetch(tag: &'static str, rest: &mut &[Node<'_>]) -> Result<Command, Error> {
    if rest.len() > 1
        && rest[0].is_any(&[
            "PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "BACKWARD", "-", "0",
        ])
    {
        return Err(Error::unsupported(format!(
            "{tag} {} is not supported; a cursor moves only forward",
            rest[0].text
        )));
    }
    skip(rest, &["NEXT", "FORWARD"]);
    let count = match rest
        .first()
        .and_then(|node| node.text.parse::<std::num::NonZero<usize>>().ok())
    {
        Some(count) => rest.split_off_first().map_or(0, |_| count.get()),
        None if take(rest, &["ALL"]) => usize::MAX,
        None => 1,
    };
    skip(rest, &["FROM", "IN"]);
    Ok(Command::Fetch(tag, identifier(rest)?, count))
}

fn payload(rest: &mut &[Node<'_>]) -> Result<String, Error> {
    if !take(rest, &[","]) {
        return Ok(String::new());
    }
    let is_string = |node: &&Node<'_>| matches!(node.token, Token::String | Token::Escaped);
    let payload = string(rest.first().filter(is_string).ok_or_else(|| unexpected(rest))?)?;
    *rest = &rest[1..];
    Ok(payload.into_owned())
}

fn unexpected(rest: &[Node<'_>]) -> Error {
    match rest.first() {
        Some(node) => Error::syntax(format!("near \"{}\": syntax error", node.text)),
        None => Error::syntax("incomplete input"),
    }
}

/// Removes the next word if it is one of `words`.
fn skip(rest: &mut &[Node<'_>], words: &[&str]) -> bool {
    words.iter().any(|word| take(rest, &[word]))
}

/// Accepts the forms of both PostgreSQL and SQLite.
fn begin(rest: &mut &[Node<'_>], tag: &'static str) -> Command {
    let lock = if skip(rest, &["IMMEDIATE", "EXCLUSIVE"]) {
        Lock::Immediate
    } else {
        Lock::Deferred
    };
    let is_deferred = skip(rest, &["DEFERRED"]);
    let is_concurrent = skip(rest, &["CONCURRENT"]);
    skip(rest, &["WORK", "TRANSACTION"]);
    let mut modes = modes(rest);
    modes.is_concurrent = modes.is_concurrent.or(is_concurrent.then_some(true));
    // SQLite's keyword asks for SQLite's isolation.
    modes.is_serializable = modes.is_serializable.or(is_deferred.then_some(true));
    Command::Begin(modes, lock, tag)
}

fn modes(rest: &mut &[Node<'_>]) -> Modes {
    let mut modes = Modes::default();
    loop {
        let mut any = |phrases: &[&[&str]]| phrases.iter().any(|words| take(rest, words));
        if any(&[&["SERIALIZABLE"], &["REPEATABLE", "READ"]]) {
            modes.is_serializable = Some(true);
        } else if any(&[&["READ", "COMMITTED"], &["READ", "UNCOMMITTED"]]) {
            modes.is_serializable = Some(false);
        } else if any(&[&["READ", "ONLY"], &["READONLY"]]) {
            modes.is_read_only = Some(true);
        } else if any(&[&["READ", "WRITE"]]) {
            modes.is_read_only = Some(false);
        } else if any(&[&["CONCURRENT"]]) {
            modes.is_concurrent = Some(true);
        } else if !any(&[
            &["ISOLATION", "LEVEL"],
            &[","],
            &["DEFERRABLE"],
            &["NOT", "DEFERRABLE"],
        ]) {
            return modes;
        }
    }
}

fn savepoint(rest: &mut &[Node<'_>]) -> Result<String, Error> {
    if rest.len() > 1 {
        skip(rest, &["SAVEPOINT"]);
    }
    Ok(orion_lexer::names::quoted(&identifier(rest)?))
}

fn identifier(rest: &mut &[Node<'_>]) -> Result<String, Error> {
    let name = match rest.first() {
        Some(node) if node.token == Token::Word => node.name(),
        Some(node) if matches!(node.token, Token::Quoted | Token::String) => node.unquoted(),
        _ => return Err(unexpected(rest)),
    };
    *rest = &rest[1..];
    Ok(name.into_owned())
}

fn all_or(
    rest: &mut &[Node<'_>],
    name: fn(&mut &[Node<'_>]) -> Result<String, Error>,
) -> Result<Option<String>, Error> {
    (!take(rest, &["ALL"])).then(|| name(rest)).transpose()
}

/// Reads the name of a setting.
fn setting(rest: &mut &[Node<'_>]) -> Result<String, Error> {
    let phrases: [(&[&str], &str); 6] = [
        (&["TIME", "ZONE"], "timezone"),
        (&["TRANSACTION", "ISOLATION", "LEVEL"], "transaction_isolation"),
        (&["SESSION", "AUTHORIZATION"], "session_authorization"),
        (&["AUTHORIZATION"], "session_authorization"),
        (&["NAMES"], "client_encoding"),
        (&["SCHEMA"], "search_path"),
    ];
    if let Some((_, name)) = phrases.into_iter().find(|(words, _)| take(rest, words)) {
        return Ok(name.to_owned());
    }
    let mut name = identifier(rest)?;
    while take(rest, &["."]) {
        name = name + "." + &identifier(rest)?;
    }
    Ok(name.to_lowercase())
}

fn set(rest: &mut &[Node<'_>]) -> Result<Command, Error> {
    let duration = if take(rest, &["LOCAL"]) {
        SetDuration::Transaction
    } else {
        SetDuration::Session
    };
    skip(rest, &["SESSION"]);
    if take(rest, &["TRANSACTION"]) {
        return Ok(Command::SetTransaction(modes(rest)));
    }
    if take(rest, &["CHARACTERISTICS", "AS", "TRANSACTION"]) {
        return Ok(Command::SetCharacteristics(modes(rest)));
    }
    if take(rest, &["CONSTRAINTS"]) {
        return Err(Error::unsupported(
            "SET CONSTRAINTS is not supported; use PRAGMA defer_foreign_keys",
        ));
    }
    let name = setting(rest)?;
    skip(rest, &["TO", "="]);
    if rest.is_empty()
        || rest
            .iter()
            .any(|node| matches!(node.token, Token::Group | Token::Parameter))
    {
        return Err(unexpected(rest));
    }
    let mut value = None;
    if let ("timezone", [keyword, offset, ..]) = (&*name, *rest)
        && keyword.is("INTERVAL")
    {
        // POSIX's form has the opposite sign.
        let east = offset.unquoted();
        let west = if east.starts_with('-') { '+' } else { '-' };
        (value, *rest) = (
            Some(format!("<{east}>{west}{}", east.trim_start_matches(['+', '-']))),
            &[],
        );
    } else if !(take(rest, &["DEFAULT"]) || (name == "timezone" && take(rest, &["LOCAL"]))) {
        let pieces = std::mem::take(rest).iter().map(|node| {
            match string(node) {
                _ if node.is(",") => Ok(", ".into()),
                // Each item is one name, whose case counts if it was quoted.
                Ok(schema) if name == "search_path" && node.token != Token::Word => {
                    Ok(orion_sql_types::functions::quote_identifier(&schema)
                        .into_owned()
                        .into())
                }
                piece => piece,
            }
        });
        value = Some(pieces.collect::<Result<String, Error>>()?);
    }
    Ok(Command::Set {
        name,
        value,
        duration,
    })
}
