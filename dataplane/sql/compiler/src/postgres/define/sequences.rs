//! CREATE, ALTER and DROP SEQUENCE.
//!
//! A sequence is a table of one row. But the first `serial` or identity column of a table is SQLite's rowid, which
//! all clients can use, and its sequence only stands for that. It becomes a table when it must be more.

use crate::define::columns::new_column;
use crate::define::drop::depends;
use crate::define::{Change, Draft};
use crate::reader::{self, Reader};
use crate::routine::{READ, procedure};
use crate::schema::definitions::Sequence;
use crate::schema::tokens::words;
use crate::schema::{Clause, Column, Counter, Numbering, Rule, new_name, no_column};
use crate::sql::{quoted, string};
use orion_sql_types::{Base, Error, Result, Type, state};

/// The options of a statement.
#[derive(Default)]
pub(crate) struct Options {
    ty: Option<Type>,
    increment: Option<i64>,
    /// The inner `None` stands for NO MINVALUE, and likewise below.
    min: Option<Option<i64>>,
    max: Option<Option<i64>>,
    start: Option<i64>,
    restart: Option<Option<i64>>,
    cache: Option<i64>,
    cycles: Option<bool>,
    owner: Option<Vec<String>>,
    pub name: Option<Vec<String>>,
}

fn invalid(message: impl std::fmt::Display) -> Error {
    Error::new(state::INVALID_PARAMETER_VALUE, message)
}

impl Options {
    pub fn read(reader: &mut Reader) -> Result<Options> {
        #[rustfmt::skip]
        let words = [
            "AS", "INCREMENT BY", "INCREMENT", "MINVALUE", "NO MINVALUE", "MAXVALUE", "NO MAXVALUE", "START WITH", "START",
            "RESTART WITH", "RESTART", "CACHE", "CYCLE", "NO CYCLE", "OWNED BY", "SEQUENCE NAME",
        ];
        let mut options = Options::default();
        while let Some(word) = reader.take_any(&words) {
            match word {
                "AS" => options.ty = Type::parse(&reader.path()?.join(".")).or(Some(Base::Text.ty())),
                "INCREMENT BY" | "INCREMENT" => options.increment = Some(reader.integer()?),
                "MINVALUE" | "NO MINVALUE" => {
                    options.min = Some((word == "MINVALUE").then(|| reader.integer()).transpose()?)
                }
                "MAXVALUE" | "NO MAXVALUE" => {
                    options.max = Some((word == "MAXVALUE").then(|| reader.integer()).transpose()?)
                }
                "START WITH" | "START" => options.start = Some(reader.integer()?),
                "RESTART WITH" | "RESTART" => {
                    options.restart = Some(reader.sees_number().then(|| reader.integer()).transpose()?)
                }
                "CACHE" => options.cache = Some(reader.integer()?),
                "OWNED BY" => options.owner = Some(reader.path()?),
                "SEQUENCE NAME" => options.name = Some(reader.path()?),
                _ => options.cycles = Some(word == "CYCLE"),
            }
        }
        Ok(options)
    }

    /// The options of a sequence that had the `old` ones, or of a new one of type `ty`.
    pub fn applied(&self, old: Option<Sequence>, ty: Type) -> Result<Sequence> {
        let ty = self.ty.unwrap_or(ty).plain();
        if !ty.scalar().is_some_and(Base::is_integer) {
            return Err(invalid("sequence type must be smallint, integer, or bigint"));
        }
        let (increment, (least, most)) = (
            self.increment.or(old.map(|old| old.increment)).unwrap_or(1),
            Sequence::range_of(ty),
        );
        // A bound that was that of the old type becomes that of the new one.
        let kept_min = old.map(|old| {
            if old.min == Sequence::range_of(old.ty).0 {
                least
            } else {
                old.min
            }
        });
        let kept_max = old.map(|old| {
            if old.max == Sequence::range_of(old.ty).1 {
                most
            } else {
                old.max
            }
        });
        let min = self
            .min
            .unwrap_or(kept_min)
            .unwrap_or(if increment > 0 { 1 } else { least });
        let max = self
            .max
            .unwrap_or(kept_max)
            .unwrap_or(if increment > 0 { most } else { -1 });
        let start = self
            .start
            .or(old.map(|old| old.start))
            .unwrap_or(if increment > 0 { min } else { max });
        let cache = self.cache.or(old.map(|old| old.cache)).unwrap_or(1);
        let cycles = self.cycles.or(old.map(|old| old.cycles)).unwrap_or(false);
        match [start, self.restart.flatten().unwrap_or(start)]
            .into_iter()
            .find(|first| !(min..=max).contains(first))
        {
            _ if increment == 0 || cache < 1 => {
                Err(invalid("INCREMENT must not be zero, and CACHE must be positive"))
            }
            _ if min < least || max > most => Err(invalid(format_args!(
                "the bounds are out of range for sequence data type {}",
                ty.sql_name()
            ))),
            _ if min >= max => Err(invalid(format_args!(
                "MINVALUE ({min}) must be less than MAXVALUE ({max})"
            ))),
            Some(first) => Err(invalid(format_args!(
                "START value ({first}) must be between {min} and {max}"
            ))),
            None => Ok(Sequence {
                ty,
                start,
                increment,
                min,
                max,
                cache,
                cycles,
            }),
        }
    }
}

impl Change<'_> {
    pub(super) fn create_sequence(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, name) = (
            reader.take("IF NOT EXISTS"),
            self.schema.new_name_of(&reader.path()?)?,
        );
        let options = Options::read(reader)?;
        match self.check_free(&name, false) {
            Err(error) => self.excuse(is_optional, error)?,
            Ok(()) => {
                self.new_sequence(&name, options.applied(None, Base::Int8.ty())?, None)?;
                options
                    .owner
                    .map(|owner| self.set_owner(&name, owner))
                    .transpose()?;
            }
        }
        Ok("CREATE SEQUENCE")
    }

    /// `row` is a query of its state, unless it starts anew.
    fn new_sequence(&mut self, name: &str, options: Sequence, row: Option<String>) -> Result<()> {
        let mut draft = Draft::default();
        (draft.table.name, draft.table.extras.sequence) = (name.to_owned(), Some(options));
        for (column, base) in [
            ("last_value", Base::Int8),
            ("log_cnt", Base::Int8),
            ("is_called", Base::Bool),
        ] {
            draft.table.columns.push(new_column(column, base.ty())?);
        }
        self.create(draft)?;
        self.step(
            "INSERT INTO",
            name,
            &row.unwrap_or(format!("VALUES ({}, 0, 0)", options.start)),
        );
        Ok(())
    }

    /// Numbers a column by its rowid if that can serve, and otherwise by a sequence that it owns.
    pub(crate) fn number_column(
        &mut self,
        draft: &mut Draft,
        position: usize,
        numbering: Numbering,
        options: &Options,
    ) -> Result<()> {
        let (table, column) = (&draft.table, &draft.table.columns[position]);
        let sequence = options.applied(None, column.ty)?;
        let named = |is_taken: &dyn Fn(&str) -> bool| {
            let name = new_name(
                self.schema.split(&table.name).1,
                std::slice::from_ref(&column.name),
                "seq",
                is_taken,
            );
            self.schema.beside(&table.name, &name)
        };
        let usual = named(&|_| false);
        let name = match &options.name {
            Some(path) => self.schema.name_of(path)?,
            None => named(&|name| {
                self.check_free(&self.schema.beside(&table.name, name), table.is_temporary)
                    .is_err()
            }),
        };
        let is_first = table.columns.iter().all(|other| other.numbering.is_none());
        if is_first
            && (name == usual || table.is_temporary)
            && sequence == Sequence::plain(column.ty, sequence.start)
        {
            let column = &mut draft.table.columns[position];
            (column.numbering, column.start) = (Some(numbering), sequence.start);
            return Ok(());
        }
        if table.is_temporary {
            return Err(Error::unsupported("this numbered column in a temporary table"));
        }
        self.check_free(&name, false)?;
        self.new_sequence(&name, sequence, None)?;
        self.draw_from(&mut draft.table.columns[position], &name, numbering)
    }

    fn draw_from(&self, column: &mut Column, sequence: &str, numbering: Numbering) -> Result<()> {
        column.extras.sequences.insert(0, sequence.to_owned());
        column.extras.identity = numbering.letter();
        let call = format!("nextval({}::regclass)", string(&self.schema.shown_path(sequence)));
        self.set_default(column, &reader::read(&call, Reader::expr)?)
    }

    /// Makes a table of the sequence that stands for a table's rowids.
    pub(crate) fn materialize(&mut self, counter: &Counter) -> Result<()> {
        let (Some(rowids), Some(owner)) = (counter.rowids, &counter.owner) else {
            return Ok(());
        };
        let mut draft = self.draft_of(owner)?;
        let position = draft
            .table
            .columns
            .iter()
            .position(|column| column.numbering.is_some());
        let Some(position) = position
            .filter(|_| draft.table.has_sequence() && draft.table.is_own() && !draft.table.is_temporary)
        else {
            return Err(Error::unsupported(format_args!(
                "this change of the sequence of \"{owner}\""
            )));
        };
        let (start, primary) = (counter.options.start, self.primary_of(&draft));
        let last = format!(
            "(SELECT max(seq) AS seq FROM {rowids} WHERE name = {})",
            string(owner)
        );
        let row = format!(
            "SELECT coalesce(max(seq, {start}), {start}), 0, coalesce(seq >= {start}, 0) FROM {last}"
        );
        self.new_sequence(&counter.name, counter.options, Some(row))?;
        let column = &mut draft.table.columns[position];
        let numbering = column.numbering.take().unwrap_or(Numbering::Serial);
        column.start = 1;
        self.draw_from(column, &counter.name, numbering)?;
        self.set_primary(&mut draft, primary)?;
        self.redefine(draft)
    }

    /// Changes each column that `change` returns true for.
    pub(crate) fn change_columns(
        &mut self,
        change: &dyn Fn(&Self, &mut Column) -> Result<bool>,
    ) -> Result<()> {
        for table in self
            .schema
            .clone()
            .tables
            .values()
            .filter(|table| table.is_own() && table.view.is_none())
        {
            let (mut draft, mut is_changed) = (self.draft_of(&table.name)?, false);
            for column in &mut draft.table.columns {
                is_changed |= change(self, column)?;
            }
            is_changed.then(|| self.redefine(draft)).transpose()?;
        }
        Ok(())
    }

    fn set_owner(&mut self, name: &str, mut path: Vec<String>) -> Result<()> {
        let column = path.pop().unwrap_or_default();
        if let Some((table, column)) = self.schema.owner_of(name) {
            if column.extras.identity.is_some() && column.extras.sequences[0] == name {
                return Err(Error::new(
                    state::FEATURE_NOT_SUPPORTED,
                    "cannot change ownership of identity sequence",
                ));
            }
            let mut draft = self.draft(table)?;
            draft
                .table
                .columns
                .iter_mut()
                .for_each(|column| column.extras.sequences.retain(|own| own != name));
            self.redefine(draft)?;
        }
        if path.is_empty() && column == "none" {
            return Ok(());
        }
        let mut draft = self.draft(self.schema.table(&path)?)?;
        let position = draft
            .table
            .position(&column)
            .filter(|at| draft.table.columns[*at].is_own);
        let position = position.ok_or_else(|| no_column(&draft.table, &column))?;
        draft.table.columns[position]
            .extras
            .sequences
            .push(name.to_owned());
        self.redefine(draft)
    }

    pub(super) fn alter_sequence(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, path) = (reader.take("IF EXISTS"), reader.path()?);
        let counter = self
            .schema
            .name_of(&path)
            .and_then(|name| self.schema.counter_named(&name));
        self.change_sequence(reader, &path, counter, is_optional)
            .map(|()| "ALTER SEQUENCE")
    }

    pub(crate) fn change_sequence(
        &mut self,
        reader: &mut Reader,
        path: &[String],
        counter: Result<Counter>,
        is_optional: bool,
    ) -> Result<()> {
        let new = reader.take("RENAME TO").then(|| reader.name()).transpose()?;
        let renamed = new.as_ref().and_then(|new| {
            self.schema
                .name_of(&[&path[..path.len() - 1], std::slice::from_ref(new)].concat())
                .ok()
        });
        match (counter, new) {
            // Migrations send this after they have renamed a table, whose sequence then has the name already.
            (Err(_), _)
                if renamed.is_some_and(|name| {
                    self.schema
                        .counter_named(&name)
                        .is_ok_and(|own| own.rowids.is_some())
                }) =>
            {
                Ok(())
            }
            (Err(error), _) => self.excuse(is_optional, error).map(|()| reader.rest()),
            (Ok(counter), Some(new)) => {
                self.rename_sequence(&counter, &self.schema.beside(&counter.name, &new))
            }
            (Ok(_), None) if reader.take("OWNER TO") => reader.name().map(drop),
            (Ok(counter), None) => self.set_options(&counter, Options::read(reader)?),
        }
    }

    pub(crate) fn set_options(&mut self, counter: &Counter, mut options: Options) -> Result<()> {
        let sequence = options.applied(Some(counter.options), counter.options.ty)?;
        let owner = self
            .schema
            .owner_of(&counter.name)
            .map(|(table, column)| (table.clone(), column.name.clone()));
        options.owner.take_if(|path| {
            let (column, table) = path.split_last().map_or((None, None), |(column, table)| {
                (Some(column), self.schema.find(table))
            });
            owner.as_ref().is_some_and(|(own, name)| {
                Some(name) == column && table.is_some_and(|table| table.name == own.name)
            })
        });
        // The column's own type limits its rowids.
        let is_plain =
            sequence == Sequence::plain(sequence.ty, counter.options.start) && options.owner.is_none();
        if let (Some(_), Some((table, _)), true) = (counter.rowids, &owner, is_plain) {
            return options
                .restart
                .map_or(Ok(()), |first| self.restart_at(table, first));
        }
        self.materialize(counter)?;
        let mut draft = self.draft_of(&counter.name)?;
        draft.table.extras.sequence = Some(sequence);
        self.redefine(draft)?;
        if let Some(first) = options.restart {
            self.restart_sequence(&counter.name, first.unwrap_or(sequence.start));
        }
        options
            .owner
            .map_or(Ok(()), |owner| self.set_owner(&counter.name, owner))
    }

    pub(crate) fn restart_sequence(&mut self, name: &str, first: i64) {
        self.step(
            "UPDATE",
            name,
            &format!("SET last_value = {first}, is_called = 0"),
        );
    }

    fn uses_sequence(&self, name: &str) -> impl Fn(&Clause) -> bool + use<> {
        let literal = string(&self.schema.full_path(name));
        move |clause| clause.rule == Rule::Default && words(&clause.expression).contains(&literal)
    }

    fn rename_sequence(&mut self, counter: &Counter, new: &str) -> Result<()> {
        self.check_free(new, false)?;
        self.materialize(counter)?;
        let (old, uses_it) = (&counter.name, self.uses_sequence(&counter.name));
        let spellings = [
            self.schema.full_path(old),
            self.schema.without_path().shown_path(old),
        ]
        .map(|path| string(&path));
        self.rename_table(old, new);
        self.change_columns(&|change, column| {
            let before = column.clone();
            column
                .extras
                .sequences
                .iter_mut()
                .filter(|own| *own == old)
                .for_each(|own| new.clone_into(own));
            if let Some(source) = before
                .clauses
                .iter()
                .find(|clause| uses_it(clause))
                .and_then(|clause| clause.source.clone())
            {
                let source = spellings.iter().fold(source, |source, old| {
                    source.replace(old, &string(&change.schema.full_path(new)))
                });
                change.set_default(column, &reader::read(&source, Reader::expr)?)?;
            }
            Ok(*column != before)
        })
    }

    pub(super) fn drop_sequences(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, paths, cascades) = (
            reader.take("IF EXISTS"),
            reader.list(&mut Reader::path)?,
            reader.cascades(),
        );
        for path in paths {
            match self
                .schema
                .name_of(&path)
                .and_then(|name| self.schema.counter_named(&name))
            {
                Ok(counter) => self
                    .materialize(&counter)
                    .and_then(|()| self.drop_sequence(&counter.name, cascades))?,
                Err(error) => self.excuse(is_optional && error.state != state::WRONG_OBJECT_TYPE, error)?,
            }
        }
        Ok("DROP SEQUENCE")
    }

    pub(crate) fn drop_sequence(&mut self, name: &str, cascades: bool) -> Result<()> {
        if self.schema.get(name).is_none() {
            return Ok(());
        }
        let uses_it = self.uses_sequence(name);
        self.change_columns(&|change, column| {
            let before = column.clone();
            column.clauses.retain(|clause| !uses_it(clause));
            if column.clauses != before.clauses && (!cascades || column.extras.identity.is_some()) {
                return Err(depends(&change.schema, name, &column.name));
            }
            column.extras.sequences.retain(|own| own != name);
            Ok(*column != before)
        })?;
        self.schema.tables.remove(&name.to_ascii_lowercase());
        self.steps.push(format!("DROP TABLE {}", quoted(name)));
        Ok(())
    }

    /// A step that fails unless the group writes the format level of these definitions.
    pub(crate) fn require_format(&mut self) {
        self.steps
            .insert(0, format!("SELECT {}", procedure::<&str>(READ, "require", [])));
    }
}
