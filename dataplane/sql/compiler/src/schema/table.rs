//! A table or a view, as its definition in SQLite says. Each clause keeps its text, so a table that another
//! client has created can be written again with one clause changed.

use super::tokens::{Token, has_phrase, items, note, span, tokens};
use crate::sql::{list, quoted};
use orion_sql_types::mysql::Traits;
use orion_sql_types::{Base, Type};
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;

/// The names of our own constraints start with this. The catalog does not show them.
pub(crate) const PRIVATE: &str = "_pg";

/// The start of a [note](Table::coercible_note).
const COERCIBLE: &str = "coercible ";

/// The actions of a foreign key, with their letters in the catalog.
pub(crate) const ACTIONS: [(&str, char); 5] = [
    ("NO ACTION", 'a'),
    ("RESTRICT", 'r'),
    ("CASCADE", 'c'),
    ("SET NULL", 'n'),
    ("SET DEFAULT", 'd'),
];

/// A declared type of SQLite has the first of these that it contains.
const DECLARED: [(&[&str], Base); 16] = [
    (&["GEOMETRY"], Base::Geometry),
    (&["GEOGRAPHY"], Base::Geography),
    (&["INTERVAL", "POINT", "[", "_BLOB"], Base::Dynamic),
    (&["INT"], Base::Int8),
    (&["TEXT", "CHAR", "CLOB"], Base::Text),
    (&["BLOB", "BYTEA"], Base::Bytea),
    (&["REAL", "FLOA", "DOUB"], Base::Float8),
    (&["BOOL"], Base::Bool),
    (&["NUMERIC", "DECIMAL"], Base::Numeric),
    (&["TIMESTAMPTZ", "TIMESTAMP WITH TIME"], Base::Timestamptz),
    (&["TIMESTAMP", "DATETIME"], Base::Timestamp),
    (&["DATE"], Base::Date),
    (&["TIME"], Base::Time),
    (&["JSONB"], Base::Jsonb),
    (&["JSON"], Base::Json),
    (&["UUID"], Base::Uuid),
];

#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub name: String,
    pub oid: u32,
    pub is_temporary: bool,
    pub columns: Vec<Column>,
    pub constraints: Vec<Clause>,
    /// `STRICT` and `WITHOUT ROWID`.
    pub options: String,
    pub view: Option<View>,
    pub is_virtual: bool,
    pub extras: Extras,
}

/// What a dialect says of a table or a column beyond its type. A note has it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Extras {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub comment: String,
    /// The values of an `enum`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<String>,
    /// ON UPDATE CURRENT_TIMESTAMP.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub updates_time: bool,
    /// The collation of a table's new columns.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_caseless: bool,
    /// The collation that was declared, if it stands for another.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub collation: String,
    /// Whether a generated column was declared as VIRTUAL. It is stored all the same.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_virtual: bool,
    /// The options of a table that concern only MySQL's storage, each with its value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub table_options: Vec<(String, String)>,
    /// The options of a table that is a sequence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence: Option<super::definitions::Sequence>,
    /// The sequences that a column owns.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sequences: Vec<String>,
    /// `a` or `d`, if the first of those is that of an identity column.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<char>,
    /// The oid of a column's domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<u32>,
    /// Whether a table was declared UNLOGGED. Like the next three, this changes only the catalog.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_unlogged: bool,
    /// A table's parameters of storage, as in `fillfactor=70`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub parameters: String,
    /// The catalog's letter for a column's SET STORAGE.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<char>,
    /// A column's SET STATISTICS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statistics: Option<i64>,
}

impl Extras {
    fn parse(json: &str) -> Extras {
        serde_json::from_str(json).unwrap_or_default()
    }

    fn to_json(&self) -> Option<String> {
        serde_json::to_string(self)
            .ok()
            .filter(|_| *self != Extras::default())
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// The query in SQLite's dialect.
    pub query: String,
    /// The query from which that was translated.
    pub source: Option<String>,
    /// The time zone that the translation assumes, if it depends on one.
    pub zone: Option<String>,
    /// The columns of a view without a source, once they are typed.
    pub typed: OnceLock<Vec<Column>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub name: String,
    pub ty: Type,
    /// Whether a note gives its type.
    pub is_own: bool,
    pub heeds_case: bool,
    pub extras: Extras,
    pub numbering: Option<Numbering>,
    /// The number at which a numbered column starts, and restarts.
    pub start: i64,
    pub declared: String,
    pub clauses: Vec<Clause>,
}

/// How a column that numbers its rows was declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Numbering {
    Serial,
    ByDefault,
    Always,
}

impl Numbering {
    /// The catalog's letter for an identity column.
    pub fn letter(self) -> Option<char> {
        match self {
            Numbering::Serial => None,
            Numbering::ByDefault => Some('d'),
            Numbering::Always => Some('a'),
        }
    }
}

const NUMBERINGS: [(Numbering, &str); 3] = [
    (Numbering::Serial, "serial"),
    (Numbering::ByDefault, "identity"),
    (Numbering::Always, "always"),
];

/// A constraint, a default or a collation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Clause {
    pub name: Option<String>,
    pub rule: Rule,
    /// The columns of a key.
    pub columns: Vec<String>,
    /// The expression of a default, a check or a generated column, in SQLite's dialect.
    pub expression: String,
    /// The text from which the expression was translated.
    pub source: Option<String>,
    /// Its text after the name.
    pub body: String,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Rule {
    NotNull,
    Default,
    Generated,
    Check,
    Primary,
    Unique,
    Foreign(Reference),
    Other,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reference {
    pub table: String,
    /// Empty for the primary key.
    pub columns: Vec<String>,
    pub on_update: (&'static str, char),
    pub on_delete: (&'static str, char),
    pub is_deferrable: bool,
    pub is_deferred: bool,
}

impl Table {
    /// The first number of its numbered column.
    pub fn start(&self) -> i64 {
        let numbered = self.columns.iter().find(|column| column.numbering.is_some());
        numbered.map_or(1, |column| column.start)
    }

    /// Reads a CREATE TABLE.
    pub fn parse(name: &str, sql: &str) -> Table {
        let outer = tokens(sql);
        let body = outer.iter().position(Token::is_group).unwrap_or(outer.len());
        let mut table = Table {
            name: name.to_owned(),
            options: span(outer.get(body + 1..).unwrap_or_default()).to_owned(),
            extras: Extras::parse(
                outer
                    .get(body)
                    .and_then(|it| it.note.as_deref())
                    .unwrap_or_default(),
            ),
            ..Table::default()
        };
        for item in items(&outer.get(body).map(Token::inner).unwrap_or_default()) {
            match item[0].is_any(&["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN"]) {
                true => table.constraints.extend(clauses(item, None)),
                false => table.columns.push(Column::parse(item)),
            }
        }
        // SQLite numbers such a column by itself.
        if let Some(index) = table.rowid().filter(|index| !table.columns[*index].is_own) {
            table.columns[index].numbering = Some(Numbering::ByDefault);
        }
        table
    }

    /// Reads a CREATE VIEW. Unless it has notes, `described` has the names and declared types of its columns.
    pub fn parse_view(name: &str, sql: &str, described: Vec<Column>) -> Table {
        let outer = tokens(sql);
        let (head, query) = outer.split_at(outer.iter().position(|it| it.is("AS")).unwrap_or(outer.len()));
        let source = query.get(1).and_then(|first| first.note.clone());
        let list = head.last().filter(|_| source.is_some()).map(Token::inner);
        let column = |item: &[Token<'_>]| {
            let ty = item[0].note.as_deref().and_then(Type::parse);
            Column::own(&item[0].name(), ty.unwrap_or(Base::Dynamic.ty()))
        };
        let mut columns = list.map_or(described, |list| items(&list).map(column).collect());
        let noted = head.last().and_then(|list| list.note.as_deref());
        let coercible = noted.and_then(|note| note.strip_prefix(COERCIBLE));
        for position in coercible.unwrap_or_default().split(", ") {
            if let Some(column) = position.parse().ok().and_then(|at: usize| columns.get_mut(at)) {
                column.ty.traits.is_coercible = true;
            }
        }
        Table {
            name: name.to_owned(),
            columns,
            view: Some(View {
                query: span(query.get(1..).unwrap_or_default()).to_owned(),
                zone: query.first().and_then(|keyword| keyword.note.clone()),
                source,
                typed: OnceLock::new(),
            }),
            ..Table::default()
        }
    }

    /// The note before a view's columns that lists the coercible ones. It is not a part of their types,
    /// because earlier releases must still read those.
    pub fn coercible_note(&self) -> String {
        let positions = (0..self.columns.len()).filter(|at| self.columns[*at].ty.traits.is_coercible);
        match list(positions.map(|at| at.to_string())) {
            positions if positions.is_empty() => positions,
            positions => note(&format!("{COERCIBLE}{positions}")) + " ",
        }
    }

    pub fn to_sql(&self) -> String {
        let items = self
            .columns
            .iter()
            .map(Column::to_sql)
            .chain(self.constraints.iter().map(Clause::to_sql));
        let temporary = if self.is_temporary { "TEMP " } else { "" };
        let sql = format!(
            "CREATE {temporary}TABLE {} {}({}) {}",
            quoted(&self.name),
            self.extras
                .to_json()
                .map(|it| note(&it) + " ")
                .unwrap_or_default(),
            list(items),
            self.options
        );
        sql.trim_end().to_owned()
    }

    /// The definition of a view in PostgreSQL's dialect.
    pub fn view_sql(&self) -> String {
        let View {
            query, source, zone, ..
        } = self.view.clone().unwrap_or_default();
        let column = |column: &Column| format!("{} {}", note(&column.ty.to_string()), quoted(&column.name));
        format!(
            "CREATE VIEW {} ({}) {}AS {} {query}",
            quoted(&self.name),
            list(self.columns.iter().map(column)),
            zone.map(|zone| note(&zone) + " ").unwrap_or_default(),
            note(&source.unwrap_or_default())
        )
    }

    /// Whether PostgreSQL's dialect has created it, so that its name heeds case.
    pub fn is_own(&self) -> bool {
        self.columns.first().is_some_and(|column| column.is_own)
    }

    /// Whether MySQL's dialect has created it.
    pub fn is_mysql(&self) -> bool {
        self.columns.first().is_some_and(Column::is_mysql)
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.is_named(name))
    }

    /// The clauses of the columns and of the table.
    pub fn clauses(&self) -> impl Iterator<Item = &Clause> {
        self.columns
            .iter()
            .flat_map(|column| &column.clauses)
            .chain(&self.constraints)
    }

    pub fn retain_clauses(&mut self, keeps: &dyn Fn(&Clause) -> bool) {
        self.columns
            .iter_mut()
            .for_each(|column| column.clauses.retain(keeps));
        self.constraints.retain(keeps);
    }

    /// SQLite's primary key.
    pub fn primary(&self) -> Option<&Clause> {
        self.clauses().find(|clause| clause.rule == Rule::Primary)
    }

    /// The column that is the rowid, for which SQLite takes NULL to mean the next number.
    pub fn rowid(&self) -> Option<usize> {
        let [name] = &self.primary()?.columns[..] else {
            return None;
        };
        let is_rowid = |column: &Column| {
            column.name.eq_ignore_ascii_case(name) && column.declared.eq_ignore_ascii_case("INTEGER")
        };
        self.columns
            .iter()
            .position(is_rowid)
            .filter(|_| !has_phrase(&tokens(&self.options), "WITHOUT"))
    }

    pub fn has_sequence(&self) -> bool {
        self.primary().is_some_and(|key| {
            super::tokens::words(&key.body)
                .iter()
                .any(|word| word == "autoincrement")
        })
    }

    /// The table in which SQLite keeps the last numbers.
    pub fn sequences(&self) -> &'static str {
        if self.is_temporary {
            "temp.sqlite_sequence"
        } else {
            "main.sqlite_sequence"
        }
    }
}

impl Column {
    fn parse(item: &[Token<'_>]) -> Column {
        let (name, rest) = (item[0].name(), &item[1..]);
        let (declared, rest) = rest.split_at(
            (0..rest.len())
                .find(|at| starts_clause(rest, *at))
                .unwrap_or(rest.len()),
        );
        let noted = declared
            .first()
            .and_then(|it| it.note.as_deref())
            .unwrap_or_default();
        let (words, extras) = noted.split_once(" | ").unwrap_or((noted, ""));
        let mut words = words.split(' ');
        let noted = words.next().and_then(Type::parse);
        let numbering = words
            .next()
            .and_then(|word| NUMBERINGS.iter().find(|it| it.1 == word));
        let column = Column::declared(&name, span(declared));
        Column {
            ty: noted.unwrap_or(column.ty),
            is_own: noted.is_some(),
            heeds_case: noted.is_some(),
            extras: Extras::parse(extras),
            numbering: numbering.map(|it| it.0),
            start: words.next().and_then(|word| word.parse().ok()).unwrap_or(1),
            clauses: clauses(rest, Some(&name)),
            ..column
        }
    }

    /// A column that SQLite's dialect has declared.
    pub fn declared(name: &str, declared: &str) -> Column {
        let upper = declared.to_ascii_uppercase();
        let found = DECLARED
            .iter()
            .find(|(parts, _)| parts.iter().any(|part| upper.contains(part)));
        let ty = vector_type(&upper).unwrap_or(found.map_or(Base::Dynamic, |it| it.1).ty());
        Column {
            name: name.to_owned(),
            ty: Type::parse(declared)
                .filter(|it| it.is(Base::Numeric) && ty.is(Base::Numeric))
                .unwrap_or(ty),
            is_own: false,
            heeds_case: false,
            extras: Extras::default(),
            numbering: None,
            start: 1,
            declared: declared.to_owned(),
            clauses: Vec::new(),
        }
    }

    /// A column of this type. The declared type has the right affinity, and suits other clients.
    pub fn own(name: &str, ty: Type) -> Column {
        let declared = match ty.scalar() {
            Some(Base::Bool) => "BOOLEAN".to_owned(),
            Some(base) if base.is_whole() => "INTEGER".to_owned(),
            Some(base) if base.is_float() => "REAL".to_owned(),
            Some(base) if base.is_temporal() || base == Base::Uuid => {
                ty.plain().to_string().to_ascii_uppercase()
            }
            Some(Base::Numeric) => Type {
                traits: Traits::NONE,
                ..ty
            }
            .to_string()
            .to_ascii_uppercase(),
            Some(Base::Vector) if ty.modifier > 0 => format!("F32_BLOB({})", ty.modifier),
            Some(Base::Halfvec) if ty.modifier > 0 => format!("F16_BLOB({})", ty.modifier),
            Some(Base::Bytea | Base::Geometry | Base::Geography | Base::Vector | Base::Halfvec) => {
                "BLOB".to_owned()
            }
            _ => "TEXT".to_owned(),
        };
        Column {
            ty,
            is_own: true,
            heeds_case: true,
            ..Column::declared(name, &declared)
        }
    }

    pub fn to_sql(&self) -> String {
        let numbering = NUMBERINGS.iter().find(|it| Some(it.0) == self.numbering);
        let noted = match numbering {
            Some((_, word)) if self.start != 1 => format!("{} {word} {}", self.ty, self.start),
            Some((_, word)) => format!("{} {word}", self.ty),
            None => self.ty.to_string(),
        };
        let noted = noted
            + &self
                .extras
                .to_json()
                .map(|it| format!(" | {it}"))
                .unwrap_or_default();
        let head = [
            quoted(&self.name),
            if self.is_own { note(&noted) } else { String::new() },
            self.declared.clone(),
        ];
        let parts = head
            .into_iter()
            .filter(|part| !part.is_empty())
            .chain(self.clauses.iter().map(Clause::to_sql));
        parts.collect::<Vec<_>>().join(" ")
    }

    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || (!self.heeds_case && self.name.eq_ignore_ascii_case(name))
    }

    pub fn is_mysql(&self) -> bool {
        self.ty.traits.name.is_some()
    }

    pub fn clause(&self, rule: &Rule) -> Option<&Clause> {
        self.clauses.iter().find(|clause| clause.rule == *rule)
    }

    pub fn is_required(&self) -> bool {
        self.clause(&Rule::NotNull).is_some() || self.numbering.is_some()
    }
}

/// pgvector's type for one of libSQL's, such as `F32_BLOB(3)`.
fn vector_type(declared: &str) -> Option<Type> {
    let (name, dimensions) = declared.split_once('(')?;
    let base = match name.trim_end() {
        "F32_BLOB" | "FLOAT32" => "vector",
        "F16_BLOB" | "FLOAT16" => "halfvec",
        _ => return None,
    };
    Type::parse(&format!("{base}({dimensions}"))
}

fn starts_clause(tokens: &[Token<'_>], at: usize) -> bool {
    let follows = |words: &[&str]| at > 0 && tokens[at - 1].is_any(words);
    let token = &tokens[at];
    match () {
        () if follows(&["CONSTRAINT", "DEFAULT"]) && !(at > 1 && tokens[at - 2].is("SET")) => false,
        () if token.is("NOT") => tokens.get(at + 1).is_some_and(|next| next.is("NULL")),
        () if token.is_any(&["NULL", "DEFAULT", "AS"]) => !follows(&["NOT", "SET", "ALWAYS"]),
        () if token.is("REFERENCES") => !(at > 2 && tokens[at - 3].is("FOREIGN")),
        () => token.is_any(&[
            "CONSTRAINT",
            "PRIMARY",
            "UNIQUE",
            "CHECK",
            "COLLATE",
            "FOREIGN",
            "GENERATED",
        ]),
    }
}

/// Splits the clauses of a column, or those of an item of the table.
fn clauses(tokens: &[Token<'_>], column: Option<&str>) -> Vec<Clause> {
    let is_named = |at: usize| at > 1 && tokens[at - 2].is("CONSTRAINT");
    let ends =
        (1..=tokens.len()).filter(|at| *at == tokens.len() || (starts_clause(tokens, *at) && !is_named(*at)));
    let mut start = 0;
    ends.map(|end| Clause::of(&tokens[std::mem::replace(&mut start, end)..end], column))
        .collect()
}

impl Clause {
    /// Reads one clause, of a column or of the table.
    pub fn parse(name: Option<&str>, body: &str, column: Option<&str>) -> Clause {
        Clause {
            name: name.map(str::to_owned),
            ..Clause::of(&tokens(body), column)
        }
    }

    fn of(tokens: &[Token<'_>], column: Option<&str>) -> Clause {
        let (name, body) = match tokens {
            [keyword, name, body @ ..] if keyword.is("CONSTRAINT") => (Some(name.name()), body),
            body => (None, body),
        };
        let group = body.iter().find(|token| token.is_group());
        let rule = match &*body
            .first()
            .map(|it| it.text.to_ascii_uppercase())
            .unwrap_or_default()
        {
            "NOT" => Rule::NotNull,
            "DEFAULT" => Rule::Default,
            "GENERATED" | "AS" => Rule::Generated,
            "CHECK" => Rule::Check,
            "PRIMARY" => Rule::Primary,
            "UNIQUE" => Rule::Unique,
            "FOREIGN" | "REFERENCES" => Reference::parse(body).map_or(Rule::Other, Rule::Foreign),
            _ => Rule::Other,
        };
        let (columns, expression) = match rule {
            Rule::Default => (Vec::new(), span(&body[1..])),
            Rule::Generated | Rule::Check => (Vec::new(), group.map_or("", |group| group.text)),
            _ => (
                column
                    .map(|name| vec![name.to_owned()])
                    .or(group.map(Token::names))
                    .unwrap_or_default(),
                "",
            ),
        };
        Clause {
            name,
            rule,
            columns,
            expression: expression.to_owned(),
            source: group.and_then(|group| group.note.clone()),
            body: span(body).to_owned(),
        }
    }

    pub fn to_sql(&self) -> String {
        self.name.as_ref().map_or(self.body.clone(), |name| {
            format!("CONSTRAINT {} {}", quoted(name), self.body)
        })
    }

    pub fn uses_clock(&self) -> bool {
        super::tokens::words(&self.expression)
            .iter()
            .any(|word| word == "'now'")
    }

    pub fn is_volatile(&self) -> bool {
        let is_it = |word: &String| {
            matches!(
                word.as_str(),
                "random"
                    | "randomblob"
                    | "gen_random_uuid"
                    | "uuid7"
                    | crate::routine::READ
                    | crate::routine::WRITE
            )
        };
        super::tokens::words(&self.expression).iter().any(is_it)
    }

    pub fn is_private(&self) -> bool {
        self.name.as_ref().is_some_and(|name| name.starts_with(PRIVATE))
    }

    pub fn reference(&self) -> Option<&Reference> {
        match &self.rule {
            Rule::Foreign(reference) => Some(reference),
            _ => None,
        }
    }

    /// Whether its key or its expression has the column.
    pub fn mentions(&self, column: &str) -> bool {
        let words = self
            .columns
            .iter()
            .cloned()
            .chain(super::tokens::words(&self.expression));
        words.into_iter().any(|word| word.eq_ignore_ascii_case(column))
    }
}

impl Reference {
    fn parse(tokens: &[Token<'_>]) -> Option<Reference> {
        let (table, rest) =
            tokens[tokens.iter().position(|token| token.is("REFERENCES"))? + 1..].split_first()?;
        let action = |event: &str| {
            let found = ACTIONS
                .iter()
                .find(|(action, _)| has_phrase(rest, &format!("ON {event} {action}")));
            *found.unwrap_or(&ACTIONS[0])
        };
        let is_deferrable = has_phrase(rest, "DEFERRABLE") && !has_phrase(rest, "NOT DEFERRABLE");
        Some(Reference {
            table: table.name(),
            columns: rest.first().map(Token::names).unwrap_or_default(),
            on_update: action("UPDATE"),
            on_delete: action("DELETE"),
            is_deferrable,
            is_deferred: is_deferrable && has_phrase(rest, "INITIALLY DEFERRED"),
        })
    }
}
