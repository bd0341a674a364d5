//! The statements that define keyspaces, tables and indexes, and `DESCRIBE`.

use super::lexer::Literal;
use super::parser::Parser;
use super::{Definition, Options, Statement, Term};
use crate::error::{CONFIGURATION, error, invalid, unsupported};
use crate::table::{Column, Index, Role, TTL_MAX, Table, Target};
use orion_graph::Result;

/// These options tune Cassandra's storage, and change no result.
const IGNORED_OPTIONS: &str = "additional_write_policy allow_auto_snapshot bloom_filter_fp_chance caching compaction compression \
    crc_check_chance extensions gc_grace_seconds incremental_backups max_index_interval memtable memtable_flush_period_in_ms \
    min_index_interval read_repair speculative_retry";

impl Parser<'_> {
    pub(super) fn definition(&mut self) -> Result<Statement> {
        let Some(verb) = self.eat_any(&["CREATE", "ALTER", "DROP", "TRUNCATE"]) else {
            return self.expected("a statement");
        };
        self.refuse(&[
            "TYPE",
            "MATERIALIZED VIEW",
            "FUNCTION",
            "AGGREGATE",
            "OR REPLACE",
            "TRIGGER",
            "ROLE",
            "USER",
        ])
        .or_else(|error| if verb == "TRUNCATE" { Ok(()) } else { Err(error) })?;
        let noun = self.eat_any(&[
            "TABLE",
            "COLUMNFAMILY",
            "KEYSPACE",
            "SCHEMA",
            "INDEX",
            "CUSTOM INDEX",
        ]);
        let is_optional = verb != "TRUNCATE"
            && self.eat(if verb == "CREATE" {
                "IF NOT EXISTS"
            } else {
                "IF EXISTS"
            });
        let (name, definition) = match (verb, noun) {
            ("TRUNCATE", None | Some("TABLE" | "COLUMNFAMILY")) => (self.qualified()?, Definition::Truncate),
            ("CREATE" | "ALTER" | "DROP", Some("KEYSPACE" | "SCHEMA")) => {
                return self
                    .keyspace_options(verb)
                    .map(|()| Statement::Keyspace(verb, is_optional));
            }
            ("CREATE", Some("TABLE" | "COLUMNFAMILY")) => self
                .table()
                .map(|table| (table.name.clone(), Definition::CreateTable(Box::new(table))))?,
            ("ALTER", Some("TABLE" | "COLUMNFAMILY")) => (self.qualified()?, self.alteration()?),
            ("DROP", Some("TABLE" | "COLUMNFAMILY")) => (self.qualified()?, Definition::DropTable),
            ("CREATE", Some(_)) => self.index()?,
            ("DROP", Some("INDEX")) => (self.qualified()?, Definition::DropIndex),
            _ => return self.expected("TABLE, KEYSPACE or INDEX"),
        };
        Ok(Statement::Define(name, definition, is_optional))
    }

    /// The group of a database decides its replication, so the options have no effect.
    fn keyspace_options(&mut self, verb: &str) -> Result<()> {
        let option = |parser: &mut Self| match parser.eat_any(&["replication =", "durable_writes ="]) {
            Some(_) => parser.term().map(drop),
            None => parser.expected("replication or durable_writes"),
        };
        self.keyspace()?;
        if verb != "DROP" {
            self.expect("WITH")?;
            self.separated("AND", option)?;
        }
        Ok(())
    }

    fn column(&mut self) -> Result<Column> {
        let (name, (type_, is_frozen)) = (self.name()?, self.type_()?);
        let role = if self.eat("STATIC") {
            Role::Static
        } else {
            Role::Regular
        };
        self.refuse(&["MASKED"]).map(|()| Column {
            name,
            type_,
            is_frozen,
            role,
            is_descending: false,
        })
    }

    fn table(&mut self) -> Result<Table> {
        let (name, mut columns, mut keys) = (self.qualified()?, Vec::new(), Vec::new());
        self.expect("(")?;
        while !self.eat(")") {
            if self.eat("PRIMARY KEY (") {
                let partition = if self.is_at(0, "(") {
                    self.names()?
                } else {
                    vec![self.name()?]
                };
                keys.push((
                    partition,
                    self.after(",", |parser| parser.separated(",", Parser::name))?
                        .unwrap_or_default(),
                ));
                self.expect(")")?;
            } else {
                let column = self.column()?;
                keys.extend(
                    self.eat("PRIMARY KEY")
                        .then(|| (vec![column.name.clone()], Vec::new())),
                );
                columns.push(column);
            }
            if !self.is_at(0, ")") {
                self.expect(",")?;
            }
        }
        let mut order = Vec::new();
        let options = self
            .after("WITH", |parser| parser.options(&mut order))?
            .unwrap_or_default();
        let [(partition, clustering)] = &keys[..] else {
            return invalid("a table needs exactly one PRIMARY KEY");
        };
        Table::new(name, columns, partition, clustering, &order)?.with_options(&options)
    }

    fn options(&mut self, order: &mut Vec<(String, bool)>) -> Result<Options> {
        let mut options = Options::default();
        self.separated("AND", |parser| {
            parser.refuse(&["COMPACT STORAGE", "id ="])?;
            if parser.eat("CLUSTERING ORDER BY (") {
                return parser.until(")", Parser::ordering).map(|all| order.extend(all));
            }
            let name = parser.name()?;
            parser.expect("=")?;
            match (name.as_str(), parser.term()?) {
                ("comment", Term::Constant(_, text)) => options.comment = Some(text),
                ("default_time_to_live", Term::Constant(_, text)) => {
                    let seconds = text.parse().ok().filter(|seconds| *seconds <= TTL_MAX);
                    options.default_ttl = Some(seconds.ok_or_else(|| {
                        error(
                            CONFIGURATION,
                            format!("default_time_to_live must be from 0 to {TTL_MAX}"),
                        )
                    })?);
                }
                ("cdc", Term::Constant(_, text)) if text.eq_ignore_ascii_case("false") => {}
                ("cdc", _) => return unsupported("cdc; use the change feed of the database"),
                (name, _) if IGNORED_OPTIONS.split(' ').any(|known| known == name) => {}
                _ => return parser.expected(&format!("another option than {name}")),
            }
            Ok(())
        })?;
        Ok(options)
    }

    fn alteration(&mut self) -> Result<Definition> {
        self.refuse(&["RENAME", "ALTER", "DROP COMPACT STORAGE"])?;
        match self.eat_any(&["ADD", "DROP", "WITH"]) {
            Some("ADD") => {
                let is_optional = self.eat("IF NOT EXISTS");
                let columns = if self.eat("(") {
                    self.until(")", Parser::column)?
                } else {
                    vec![self.column()?]
                };
                Ok(Definition::AddColumns(columns, is_optional))
            }
            Some("DROP") => {
                let is_optional = self.eat("IF EXISTS");
                let names = if self.is_at(0, "(") {
                    self.names()?
                } else {
                    vec![self.name()?]
                };
                self.refuse(&["USING TIMESTAMP"])
                    .map(|()| Definition::DropColumns(names, is_optional))
            }
            Some(_) => {
                let mut order = Vec::new();
                let options = self.options(&mut order)?;
                if order.is_empty() {
                    Ok(Definition::SetOptions(options))
                } else {
                    invalid("the clustering order cannot change")
                }
            }
            None => self.expected("ADD, DROP or WITH"),
        }
    }

    fn index(&mut self) -> Result<(String, Definition)> {
        let name = if self.is_at(0, "ON") {
            String::new()
        } else {
            self.name()?
        };
        self.expect("ON")?;
        let table = self.qualified()?;
        self.expect("(")?;
        let targets = [
            ("KEYS (", Target::Keys),
            ("VALUES (", Target::Values),
            ("ENTRIES (", Target::Entries),
            ("FULL (", Target::Full),
        ];
        let target = targets
            .into_iter()
            .find(|(words, _)| self.eat(words))
            .map_or(Target::Plain, |(_, target)| target);
        let column = self.name()?;
        self.expect(if target == Target::Plain { ")" } else { ") )" })?;
        let is_attached = match self.after("USING", Parser::term)? {
            Some(Term::Constant(Literal::String, class))
                if class.eq_ignore_ascii_case("sai") || class.ends_with("StorageAttachedIndex") =>
            {
                true
            }
            Some(_) => return unsupported("this class of index"),
            None => false,
        };
        self.refuse(&["WITH OPTIONS"])?;
        Ok((
            table,
            Definition::CreateIndex(Index {
                name,
                column,
                target,
                is_attached,
            }),
        ))
    }

    pub(super) fn describe(&mut self) -> Result<Statement> {
        self.refuse(&[
            "TYPE",
            "TYPES",
            "FUNCTION",
            "FUNCTIONS",
            "AGGREGATE",
            "AGGREGATES",
            "MATERIALIZED VIEW",
            "FULL",
            "ONLY",
            "INDEX",
        ])?;
        let what = self
            .eat_any(&["KEYSPACES", "TABLES", "CLUSTER", "SCHEMA", "KEYSPACE", "TABLE"])
            .unwrap_or("");
        let name = match what {
            "KEYSPACE" if self.is_name(0) => self.keyspace().map(|()| None)?,
            "TABLE" | "" => Some(self.qualified()?),
            _ => None,
        };
        Ok(Statement::Describe(what, name))
    }
}
