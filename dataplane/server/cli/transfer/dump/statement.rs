//! Says what a statement of a dump is about, by its first words. The dialects agree on those.

/// The kinds of object, each before any that is a prefix of it.
const OBJECTS: &str = "MATERIALIZED VIEW,FOREIGN TABLE,FOREIGN DATA WRAPPER,EVENT TRIGGER,CONSTRAINT TRIGGER,\
    TEXT SEARCH CONFIGURATION,TEXT SEARCH DICTIONARY,TEXT SEARCH PARSER,TEXT SEARCH TEMPLATE,OPERATOR CLASS,\
    OPERATOR FAMILY,LARGE OBJECT,ACCESS METHOD,DEFAULT PRIVILEGES,USER MAPPING,TABLE,VIEW,INDEX,SEQUENCE,TYPE,DOMAIN,\
    FUNCTION,PROCEDURE,AGGREGATE,TRIGGER,SCHEMA,EXTENSION,RULE,POLICY,COLLATION,OPERATOR,CAST,EVENT,PUBLICATION,\
    SUBSCRIPTION,STATISTICS,SERVER,LANGUAGE,COLUMN,CONSTRAINT,DATABASE,ROLE,USER,TABLESPACE";

/// The settings that decide what the values and the names of a dump mean.
const NOTATIONS: &str = "client_encoding standard_conforming_strings datestyle intervalstyle timezone time_zone NAMES search_path";

/// The lexemes that are kept of a statement which writes rows.
const HEAD_LEXEMES: usize = 16;

/// What a statement means for the import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// It concerns the source's server, or locks and transactions, which a private database does not need.
    #[default]
    Needless,
    /// It concerns owners, roles or privileges.
    Access,
    /// It selects a database of the source.
    Database,
    Setting,
    /// A setting without which values or names would be misread.
    Notation,
    Drop,
    Table,
    Rows,
    View,
    /// A view of constants. A dump defines it for the views that come before its real definition.
    StandIn,
    /// A function, a procedure or a trigger. Its body is checked only when it runs.
    Routine,
    /// Any other definition, or a change of one.
    Definition,
    /// Anything else, such as a call of `setval`.
    Action,
}

#[derive(Default)]
pub(super) struct Statement {
    pub(super) line: u64,
    pub(super) text: Vec<u8>,
    pub(super) kind: Kind,
    /// What to call it, such as `table public.film`.
    pub(super) label: String,
    /// The object that it creates, drops or selects, without quotes.
    pub(super) name: Option<String>,
    /// The table that it fills or changes, or to which its object belongs.
    pub(super) table: Option<String>,
    /// Whether lines of rows follow it, as they follow a COPY.
    pub(super) has_rows: bool,
    /// Whether it has IF EXISTS.
    pub(super) is_optional: bool,
    /// The tables that its foreign keys refer to.
    pub(super) references: Vec<String>,
}

/// The lexemes of a statement, in which a name with its qualifiers is one word.
pub(super) struct Words(Vec<String>);

impl Words {
    pub(super) fn new(lexemes: impl Iterator<Item = impl AsRef<str>>) -> Words {
        let mut words = Words(Vec::new());
        for lexeme in lexemes {
            let lexeme = lexeme.as_ref();
            match words.0.last_mut() {
                Some(last) if lexeme == "." || last.ends_with('.') => last.push_str(lexeme),
                _ => words.0.push(lexeme.to_owned()),
            }
            if words.0.len() == HEAD_LEXEMES && words.is_any(0, "INSERT REPLACE") {
                break;
            }
        }
        words
    }

    pub(super) fn get(&self, at: usize) -> &str {
        self.0.get(at).map_or("", String::as_str)
    }

    fn name(&self, at: usize) -> String {
        self.get(at).replace(['"', '`', '\''], "")
    }

    /// Whether the word at this place is one of several.
    pub(super) fn is_any(&self, at: usize, words: &str) -> bool {
        words
            .split(' ')
            .any(|word| self.get(at).eq_ignore_ascii_case(word))
    }

    /// Whether a phrase begins at this place.
    pub(super) fn has_at(&self, at: usize, phrase: &str) -> bool {
        phrase
            .split(' ')
            .zip(at..)
            .all(|(word, at)| self.is_any(at, word))
    }

    /// The place after each occurrence of a phrase.
    fn after<'a>(&'a self, phrase: &'a str) -> impl Iterator<Item = usize> + 'a {
        let starts = (0..self.0.len()).filter(move |at| self.has_at(*at, phrase));
        starts.map(move |at| at + phrase.split(' ').count())
    }

    pub(super) fn has(&self, phrase: &str) -> bool {
        self.after(phrase).next().is_some()
    }

    /// The first place from `at` on that has none of these words.
    fn past(&self, at: usize, words: &str) -> usize {
        (at..self.0.len())
            .find(|at| !self.is_any(*at, words))
            .unwrap_or(self.0.len())
    }

    /// The kind of object that a definition is about, and the place of its name.
    fn object(&self) -> Option<(&'static str, usize)> {
        (1..HEAD_LEXEMES).find_map(|at| {
            let object = OBJECTS.split(',').find(|object| self.has_at(at, object))?;
            Some((
                object,
                self.past(at + object.split(' ').count(), "IF NOT EXISTS ONLY CONCURRENTLY"),
            ))
        })
    }
}

impl Statement {
    /// A command of a shell.
    pub(super) fn command(kind: Kind, argument: &str) -> Statement {
        let name = Some(argument.replace(['"', '`', ';'], ""));
        Statement {
            kind,
            name,
            ..Statement::default()
        }
    }

    pub(super) fn new(text: Vec<u8>, words: &Words) -> Statement {
        let described = |kind, label| Statement {
            kind,
            label,
            ..Statement::default()
        };
        let statement = match words.get(0).to_ascii_uppercase().as_str() {
            "" | "BEGIN" | "START" | "COMMIT" | "LOCK" | "UNLOCK" | "FLUSH" | "CHANGE" | "STOP" => {
                Statement::default()
            }
            "GRANT" | "REVOKE" => described(Kind::Access, String::new()),
            "SET" | "RESET" if words.has_at(1, "SESSION AUTHORIZATION") || words.is_any(1, "ROLE") => {
                described(Kind::Access, String::new())
            }
            "USE" => Statement::command(Kind::Database, words.get(1)),
            "SET" | "RESET" => {
                let kind = if words.is_any(1, NOTATIONS) {
                    Kind::Notation
                } else {
                    Kind::Setting
                };
                described(kind, format!("setting {}", words.get(1)))
            }
            "SELECT" if words.is_any(1, "pg_catalog.set_config") => {
                described(Kind::Setting, format!("setting {}", words.name(3)))
            }
            "SELECT" if words.is_any(1, "pg_catalog.setval") => {
                described(Kind::Action, format!("value of sequence {}", words.name(3)))
            }
            // These restore the statistics of PostgreSQL's planner.
            "SELECT" if words.get(3).starts_with("pg_catalog.pg_restore_") => Statement::default(),
            "SELECT" | "CALL" => described(Kind::Action, format!("call of {}", words.get(1))),
            "COPY" | "INSERT" | "REPLACE" => {
                let table = words.name(words.past(1, "DELAYED IGNORE INTO"));
                let rows = described(Kind::Rows, format!("rows of table {table}"));
                Statement {
                    table: Some(table),
                    ..rows
                }
            }
            "CREATE" | "ALTER" | "DROP" | "COMMENT" | "REFRESH"
                if let Some((object, at)) = words.object() =>
            {
                Statement::definition(words, object, at)
            }
            verb => described(Kind::Action, format!("statement {verb}")),
        };
        Statement { text, ..statement }
    }

    /// `at` is the place of the object's name.
    fn definition(words: &Words, object: &str, at: usize) -> Statement {
        let verb = words.get(0).to_ascii_uppercase();
        let name = words.name(at);
        let changes_owner = words.has_at(words.0.len().saturating_sub(3), "OWNER TO");
        let kind = match (verb.as_str(), object) {
            (_, "ROLE" | "USER" | "DEFAULT PRIVILEGES") => Kind::Access,
            ("ALTER", _) if changes_owner => Kind::Access,
            ("ALTER", "DATABASE") if words.is_any(at + 1, "SET") => Kind::Action,
            (_, "DATABASE") => Kind::Needless,
            ("ALTER", "TABLE") if words.is_any(at + 1, "DISABLE ENABLE") && words.is_any(at + 2, "KEYS") => {
                Kind::Needless
            }
            ("DROP", _) => Kind::Drop,
            ("ALTER", _) if words.is_any(at + 1, "DROP") || words.has_at(at + 4, "DROP DEFAULT") => {
                Kind::Drop
            }
            ("CREATE", "TABLE") => Kind::Table,
            ("CREATE", "VIEW") if words.has("FROM") => Kind::View,
            ("CREATE", "VIEW") => Kind::StandIn,
            ("CREATE", "FUNCTION" | "PROCEDURE" | "TRIGGER") => Kind::Routine,
            _ => Kind::Definition,
        };
        let owner = match object {
            "INDEX" | "TRIGGER" | "CONSTRAINT TRIGGER" | "POLICY" | "CONSTRAINT" => words
                .after("ON")
                .find(|on| *on > at)
                .map(|on| words.name(words.past(on, "ONLY DOMAIN"))),
            _ => None,
        };
        let mut label = format!("{} {name}", object.to_ascii_lowercase());
        // A cast has no name.
        label.truncate(label.trim_end_matches([' ', '(']).len());
        label.extend(owner.iter().map(|table| format!(" on {table}")));
        let label = match verb.as_str() {
            "ALTER" if words.has_at(at + 1, "ADD CONSTRAINT") => {
                format!("constraint {} on {name}", words.name(at + 3))
            }
            "ALTER" => format!("change of {label}"),
            "COMMENT" => format!("comment on {label}"),
            "REFRESH" => format!("rows of {label}"),
            _ => label,
        };
        let changes_table = object == "TABLE" && matches!(verb.as_str(), "ALTER" | "COMMENT");
        Statement {
            kind,
            label,
            table: owner.or_else(|| changes_table.then(|| name.clone())),
            name: matches!(verb.as_str(), "CREATE" | "DROP").then_some(name),
            is_optional: words.has("IF EXISTS"),
            references: words.after("REFERENCES").map(|at| words.name(at)).collect(),
            ..Statement::default()
        }
    }

    pub(super) fn at_line(self, line: u64) -> Statement {
        Statement { line, ..self }
    }
}
