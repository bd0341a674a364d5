//! The functions for sequences.

use super::procedures::{Caller, Failure};
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_lexer::names::quoted;
use orion_sql_compiler::Counter;
use orion_sql_compiler::routine::WRITE;
use orion_sql_types::{Error, state};

/// The statement that moves a sequence up to a number again after a rollback, if the sequence still exists.
pub fn advance(name: &str, number: i64) -> Statement {
    let arguments = vec![Value::Text(name.to_owned()), Value::Integer(number)];
    Statement::new(format!("SELECT {WRITE}('advance', ?, ?)")).with_args(arguments)
}

fn undefined(message: impl std::fmt::Display) -> Failure {
    Error::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).into()
}

impl Caller<'_> {
    /// Calls one of the functions. `Ok(None)` is NULL.
    pub(super) fn sequence(&self, action: &str, arguments: &[Value]) -> Result<Option<i64>, Failure> {
        let counter = match arguments {
            _ if arguments.contains(&Value::Null) => return Ok(None),
            [Value::Text(name), ..] if action == "advance" => match self.schema()?.counter_named(name) {
                Ok(counter) => counter,
                Err(_) => return Ok(None),
            },
            [Value::Text(name), ..] => self.schema_under(None)?.counter(name)?,
            _ => return self.known_number(None).map(Some),
        };
        let right = match action {
            "nextval" | "advance" => "data_add",
            "setval" => "data_update",
            _ => "data_read",
        };
        if action == "currval" {
            return self.known_number(Some(&counter.name)).map(Some);
        }
        // Whoever may add rows to a table may draw its numbers.
        self.site
            .check_right(right, counter.owner.as_ref().unwrap_or(&counter.name))?;
        let (last, is_called) = self.state_of(&counter)?;
        let options = counter.options;
        let number = match (action, &arguments[1..]) {
            ("last_value", []) => return Ok(Some(last)),
            ("pg_sequence_last_value", []) => return Ok(is_called.then_some(last)),
            ("nextval", []) if is_called => self.draw(&counter, next(&counter, last)?)?,
            ("nextval", []) => self.draw(&counter, last)?,
            ("advance", [Value::Integer(number)])
                if is_called && (*number == last || (*number < last) == (options.increment > 0)) =>
            {
                return Ok(None);
            }
            ("setval" | "advance", [Value::Integer(number), ..])
                if (options.min..=options.max).contains(number) =>
            {
                *number
            }
            ("setval", [Value::Integer(number), ..]) => {
                let message = format_args!(
                    "setval: value {number} is out of bounds for sequence \"{}\" ({}..{})",
                    counter.name, options.min, options.max
                );
                return Err(Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message).into());
            }
            _ => return Ok(None),
        };
        // The replay of a concurrent transaction gets its number again, which later ones may have passed.
        let is_passed = action == "nextval" && is_called && is_shared(&counter) && number <= last;
        let is_called = arguments.get(2) != Some(&Value::Integer(0));
        if !is_passed {
            self.store(&counter, number, is_called)?;
        }
        // Its result must not show whether another transaction has passed the number, or a replay would
        // differ.
        if action == "advance" {
            return Ok(None);
        }
        if action == "setval" {
            let unused = if is_called { 0 } else { options.increment };
            self.site
                .set_number(shared_name(&counter), number.saturating_sub(unused));
        }
        if is_called {
            self.note_number(&counter.name, number, action == "nextval");
        }
        Ok(Some(number))
    }

    /// Returns the number for `nextval`, given the one that follows in this connection's version.
    fn draw(&self, counter: &Counter, following: i64) -> Result<i64, Error> {
        let options = counter.options;
        if !is_shared(counter) {
            return Ok(following);
        }
        match self
            .site
            .draw_number(shared_name(counter), following, options.increment)
        {
            number if number > options.max => next(counter, options.max),
            number => Ok(number),
        }
    }

    /// `currval` of a sequence, or `lastval`.
    fn known_number(&self, name: Option<&String>) -> Result<i64, Failure> {
        self.state(|state| match (&state.context.numbered, name) {
            // SQLite does not tell a statement its rowids.
            (Some(own), _) if name.is_none_or(|name| name == own) => Err(Error::unsupported(format_args!(
                "currval or lastval within a statement that draws from \"{own}\""
            ))
            .into()),
            (_, None) => (state.context.last_drawn.as_ref())
                .and_then(|name| state.context.numbers.get(name).copied())
                .ok_or_else(|| undefined("lastval is not yet defined in this session")),
            (_, Some(name)) => {
                let number = state.context.numbers.get(name).copied();
                number.ok_or_else(|| {
                    undefined(format_args!(
                        "currval of sequence \"{name}\" is not yet defined in this session"
                    ))
                })
            }
        })
    }

    /// The last number, and whether it has been given.
    fn state_of(&self, counter: &Counter) -> Result<(i64, bool), Failure> {
        let connection = self.site.unchecked();
        let (Some(rowids), Some(owner)) = (counter.rowids, &counter.owner) else {
            let query = format!("SELECT last_value, is_called FROM {}", quoted(&counter.name));
            return Ok(connection.query_row(&query, [], |row| Ok((row.get(0)?, row.get(1)?)))?);
        };
        let query = format!("SELECT max(seq) FROM {rowids} WHERE name = ?");
        let last: Option<i64> = connection.query_row(&query, [owner], |row| row.get(0))?;
        // A running INSERT stores its last rowid only at its end.
        let query = format!("SELECT max(_rowid_) FROM {}", quoted(owner));
        let greatest: Option<i64> = connection.query_row(&query, [], |row| row.get(0))?;
        let last = last.max(greatest).filter(|last| *last >= counter.options.start);
        Ok((last.unwrap_or(counter.options.start), last.is_some()))
    }

    fn store(&self, counter: &Counter, number: i64, is_called: bool) -> Result<(), Failure> {
        let connection = self.site.unchecked();
        let (Some(rowids), Some(owner)) = (counter.rowids, &counter.owner) else {
            let update = format!(
                "UPDATE {} SET last_value = ?, is_called = ?",
                quoted(&counter.name)
            );
            return Ok(connection.execute(&update, (number, is_called)).map(drop)?);
        };
        let row = (number - i64::from(!is_called), owner);
        match connection.execute(&format!("UPDATE {rowids} SET seq = ? WHERE name = ?"), row)? {
            0 => connection.execute(&format!("INSERT INTO {rowids} (seq, name) VALUES (?, ?)"), row)?,
            1 => 0,
            // A running INSERT has not seen the row from above, and has added another. SQLite uses the first.
            _ => {
                let first = format!("SELECT min(rowid) FROM {rowids} WHERE name = ?1");
                connection.execute(
                    &format!("DELETE FROM {rowids} WHERE name = ?1 AND rowid > ({first})"),
                    [owner],
                )?
            }
        };
        Ok(())
    }
}

/// Whether concurrent transactions get different numbers from it. They conflict over those of any other
/// sequence.
fn is_shared(counter: &Counter) -> bool {
    counter.options.increment > 0 && !counter.options.cycles
}

fn shared_name(counter: &Counter) -> &str {
    let table = counter.owner.as_ref().filter(|_| counter.rowids.is_some());
    table.unwrap_or(&counter.name)
}

fn next(counter: &Counter, last: i64) -> Result<i64, Error> {
    let options = counter.options;
    let (end, bound, other) = if options.increment > 0 {
        ("maximum", options.max, options.min)
    } else {
        ("minimum", options.min, options.max)
    };
    let next = last
        .checked_add(options.increment)
        .filter(|next| (options.min..=options.max).contains(next));
    let message = format_args!(
        "nextval: reached {end} value of sequence \"{}\" ({bound})",
        counter.name
    );
    next.or(options.cycles.then_some(other))
        .ok_or_else(|| Error::new(state::SEQUENCE_LIMIT_EXCEEDED, message))
}
