//! CREATE, ALTER and DROP of functions and procedures.

use crate::define::Change;
use crate::define::drop::depends;
use crate::reader::{Reader, syntax};
use crate::routine::{PURE, Program, READ, WRITE};
use crate::schema::Rule;
use crate::schema::definitions::{Action, Definition, Parameter, Returns, Routine};
use crate::schema::tokens::words;
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::tokenizer::Token;

fn input_types(routine: &Routine) -> Vec<Type> {
    routine.inputs().map(|input| input.ty).collect()
}

fn invalid(message: &str) -> Error {
    Error::new(state::INVALID_FUNCTION_DEFINITION, message)
}

impl Change<'_> {
    /// The type of a parameter or a result has no length or precision.
    fn parameter_type(&self, reader: &mut Reader) -> Result<(Type, Option<u32>)> {
        let is_copied = (1..7).any(|ahead| reader.parser.peek_nth_token_ref(ahead).token == Token::Mod)
            && reader.parser.peek_nth_token_ref(1).token == Token::Period;
        if is_copied {
            let path = reader.path()?;
            reader.expect("% TYPE")?;
            let text = Vec::from_iter(path.iter().map(|part| crate::sql::quoted(part))).join(".");
            return Ok((self.schema.declared(&format!("{text}%type"))?[0].1.plain(), None));
        }
        match reader.ty(&self.schema)? {
            (ty, _) if ty.base == Base::Record || ty.base > Base::Void => {
                Err(Error::unsupported("a record as a parameter"))
            }
            (_, domain)
                if self
                    .schema
                    .domain(domain)
                    .is_some_and(|own| own.is_required || !own.checks.is_empty()) =>
            {
                Err(Error::unsupported(
                    "a domain with constraints as a parameter or a result",
                ))
            }
            (ty, domain) => Ok((ty.plain(), domain)),
        }
    }

    fn parameter(&self, reader: &mut Reader) -> Result<Parameter> {
        let read_mode = |reader: &mut Reader| reader.take_any(&["IN OUT", "INOUT", "IN", "OUT", "VARIADIC"]);
        let mut mode = read_mode(reader);
        // A name comes first unless all before the end is one type.
        let start = reader.parser.index();
        let is_type = reader.parser.parse_data_type().is_ok()
            && [",", ")", "=", "DEFAULT", "%"]
                .iter()
                .any(|word| reader.sees(word));
        reader.return_to(start);
        let name = (!is_type).then(|| reader.name()).transpose()?.unwrap_or_default();
        mode = mode.or_else(|| read_mode(reader));
        let mode = match mode {
            Some("VARIADIC") => return Err(Error::unsupported("a VARIADIC parameter")),
            Some("OUT") => 'o',
            Some("IN") | None => 'i',
            Some(_) => 'b',
        };
        let (ty, domain) = self.parameter_type(reader)?;
        let default = reader
            .take_any(&["DEFAULT", "="])
            .map(|_| reader.expr())
            .transpose()?;
        Ok(Parameter {
            domain,
            name,
            mode,
            ty,
            default: default.map(|expr| self.source(&expr, None)),
        })
    }

    fn parameters(&self, reader: &mut Reader) -> Result<Vec<Parameter>> {
        reader.expect("(")?;
        let parameters = if reader.sees(")") {
            Vec::new()
        } else {
            reader.list(&mut |reader| self.parameter(reader))?
        };
        reader.expect(")").map(|()| parameters)
    }

    fn read_result(&self, reader: &mut Reader, routine: &mut Routine) -> Result<()> {
        if reader.take("TABLE") {
            routine.parameters.extend(
                self.parameters(reader)?
                    .into_iter()
                    .map(|column| Parameter { mode: 't', ..column }),
            );
            routine.is_set = true;
            return Ok(());
        }
        routine.is_set = reader.take("SETOF");
        let start = reader.parser.index();
        let path = reader.path()?;
        let has_outputs = routine.outputs().next().is_some();
        routine.returns = match (path[path.len() - 1].as_str(), self.schema.find(&path)) {
            ("trigger", _) => Returns::Trigger,
            ("record", _) if !has_outputs => {
                return Err(Error::unsupported("RETURNS record without OUT parameters"));
            }
            ("record" | "void", _) => Returns::Outputs,
            (name, Some(table)) if Type::parse(name).is_none() => Returns::Row(table.name.clone()),
            _ => {
                reader.return_to(start);
                let (ty, domain) = self.parameter_type(reader)?;
                routine.domain = domain;
                if has_outputs {
                    Returns::Outputs
                } else {
                    Returns::Value(ty)
                }
            }
        };
        Ok(())
    }

    /// Reads an option that ALTER FUNCTION can change too, if one comes next.
    fn routine_option(reader: &mut Reader, routine: &mut Routine) -> Result<bool> {
        #[rustfmt::skip]
        let options = [
            "IMMUTABLE", "STABLE", "VOLATILE", "STRICT", "RETURNS NULL ON NULL INPUT", "CALLED ON NULL INPUT", "SET search_path",
            "COST", "ROWS", "PARALLEL", "SECURITY", "LEAKPROOF", "NOT LEAKPROOF",
        ];
        match reader.take_any(&options) {
            None => return Ok(false),
            Some(word @ ("IMMUTABLE" | "STABLE" | "VOLATILE")) => {
                routine.volatility = char::from(word.as_bytes()[0].to_ascii_lowercase())
            }
            Some("SET search_path") => {
                reader.take_any(&["TO", "="]);
                let schemas = reader.list(&mut Reader::constant)?;
                routine.path =
                    Some(crate::sql::list(schemas.iter().map(|schema| {
                        orion_sql_types::functions::quote_identifier(schema)
                    })));
            }
            Some(word @ ("COST" | "ROWS" | "PARALLEL" | "SECURITY")) => {
                routine.options.retain(|own| !own.starts_with(word));
                routine
                    .options
                    .push(format!("{word} {}", reader.constant()?.to_ascii_uppercase()));
            }
            Some(word @ ("LEAKPROOF" | "NOT LEAKPROOF")) => {
                routine.options.retain(|own| own != "LEAKPROOF");
                routine
                    .options
                    .extend((word == "LEAKPROOF").then(|| word.to_owned()));
            }
            Some(word) => routine.is_strict = !word.starts_with("CALLED"),
        }
        Ok(true)
    }

    pub(super) fn create_routine(
        &mut self,
        reader: &mut Reader,
        is_procedure: bool,
        replaces: bool,
    ) -> Result<&'static str> {
        let name = self.schema.new_name_of(&reader.path()?)?;
        let mut routine = Routine {
            name,
            is_procedure,
            volatility: 'v',
            parameters: self.parameters(reader)?,
            ..Routine::default()
        };
        if !reader.sees("RETURNS NULL") && reader.take("RETURNS") {
            self.read_result(reader, &mut routine)?;
        }
        let (mut language, mut body) = (None, None);
        while !reader.is_at_end() {
            match reader.take_any(&["LANGUAGE", "AS", "RETURN"]) {
                Some("LANGUAGE") => language = Some(reader.constant()?.to_ascii_lowercase()),
                Some("AS") => body = Some(reader.constant()?),
                Some(_) => {
                    (body, language) = (
                        Some(format!("SELECT {}", reader.parser.parse_expr().map_err(syntax)?)),
                        Some("sql".to_owned()),
                    )
                }
                None if Change::routine_option(reader, &mut routine)? => {}
                None if language
                    .as_deref()
                    .is_some_and(|name| name != "sql" && name != "plpgsql") =>
                {
                    break;
                }
                None => return Err(reader.unexpected()),
            }
        }
        routine.is_sql = match language
            .as_deref()
            .ok_or_else(|| invalid("no language specified"))?
        {
            name @ ("sql" | "plpgsql") => name == "sql",
            other => return Err(Error::unsupported(format_args!("the language {other}"))),
        };
        routine.body = body.ok_or_else(|| invalid("no function body specified"))?;
        if is_procedure && routine.outputs().next().is_some() {
            return Err(Error::unsupported("a procedure with OUT parameters"));
        }
        Program::of_routine(&routine)?;
        self.notifies = self.schema.reaches(&routine.body, "pg_notify NOTIFY");
        let old = self
            .schema
            .routines()
            .find(|old| old.name == routine.name && input_types(old) == input_types(&routine));
        routine.oid = match old {
            None => self.new_oid()?,
            Some(_) if !replaces => {
                let message = format_args!(
                    "function \"{}\" already exists with same argument types",
                    self.schema.split(&routine.name).1
                );
                return Err(Error::new(state::DUPLICATE_FUNCTION, message));
            }
            Some(old)
                if (&old.returns, old.is_set, old.is_procedure)
                    != (&routine.returns, routine.is_set, is_procedure)
                    || old.outputs().ne(routine.outputs()) =>
            {
                return Err(invalid("cannot change return type of existing function"));
            }
            Some(old) => old.oid,
        };
        self.put_routine(routine);
        Ok(if is_procedure {
            "CREATE PROCEDURE"
        } else {
            "CREATE FUNCTION"
        })
    }

    /// SQLite's triggers depend on the columns that their function assigns.
    fn put_routine(&mut self, routine: Routine) {
        for trigger in self
            .schema
            .clone()
            .own_triggers
            .iter()
            .filter(|trigger| trigger.action == Action::Routine(routine.oid))
        {
            self.detach_triggers(&trigger.table);
        }
        self.define(Definition::Routine(routine));
    }

    /// Reads a name, with the parameters that tell routines of that name apart.
    pub(super) fn named_routine(&self, reader: &mut Reader) -> Result<&Routine> {
        let path = reader.path()?;
        let given = reader.sees("(").then(|| self.parameters(reader)).transpose()?;
        let types = given.map(|parameters| {
            input_types(&Routine {
                parameters,
                ..Routine::default()
            })
        });
        let mut found = self.schema.routines_named(&path);
        found.retain(|routine| types.as_ref().is_none_or(|types| input_types(routine) == *types));
        match found[..] {
            [] => Err(Error::new(
                state::UNDEFINED_FUNCTION,
                format_args!("function {} does not exist", path.join(".")),
            )),
            [_, _, ..] if types.is_none() => Err(Error::new(
                state::AMBIGUOUS_FUNCTION,
                format_args!("function name \"{}\" is not unique", path.join(".")),
            )),
            [first, ..] => Ok(first),
        }
    }

    pub(super) fn alter_routine(&mut self, reader: &mut Reader) -> Result<()> {
        let mut routine = self.named_routine(reader)?.clone();
        match reader.take_any(&["OWNER TO", "RENAME TO"]) {
            Some("OWNER TO") => return reader.name().map(drop),
            Some(_) => {
                routine.name = self.schema.beside(&routine.name, &reader.name()?);
                let is_taken = self
                    .schema
                    .routines()
                    .any(|other| other.name == routine.name && input_types(other) == input_types(&routine));
                if is_taken || !self.callers(routine.oid).is_empty() {
                    return Err(Error::unsupported(
                        "a name that is taken, or one for a function that a view, default, check or index uses,",
                    ));
                }
            }
            None => while Change::routine_option(reader, &mut routine)? {},
        }
        self.put_routine(routine);
        Ok(())
    }

    pub(super) fn drop_routines(&mut self, reader: &mut Reader) -> Result<()> {
        let is_optional = reader.take("IF EXISTS");
        let found = reader.list(&mut |reader| match self.named_routine(reader) {
            Err(error) if error.state != state::UNDEFINED_FUNCTION => Err(error),
            found => Ok(found.cloned()),
        })?;
        let cascades = reader.cascades();
        found.into_iter().try_for_each(|routine| match routine {
            Ok(routine) => self.drop_routine(&routine, cascades),
            Err(error) => self.excuse(is_optional, error),
        })
    }

    /// The tables and views whose definitions call a routine.
    fn callers(&self, oid: u32) -> Vec<String> {
        let tables = self.schema.tables.values().filter(|table| {
            let indexes = self.schema.indexes_of(&table.name).map(|index| index.to_sql());
            indexes
                .chain([table
                    .view
                    .as_ref()
                    .map_or_else(|| table.to_sql(), |view| view.query.clone())])
                .any(|sql| calls(&sql, oid))
        });
        tables.map(|table| table.name.clone()).collect()
    }

    pub(crate) fn drop_routine(&mut self, routine: &Routine, cascades: bool) -> Result<()> {
        let triggers = Vec::from_iter(
            self.schema
                .own_triggers
                .iter()
                .filter(|trigger| trigger.action == Action::Routine(routine.oid))
                .cloned(),
        );
        let callers = self.callers(routine.oid);
        if let Some(first) = triggers
            .iter()
            .map(|trigger| &trigger.name)
            .chain(&callers)
            .next()
            .filter(|_| !cascades)
        {
            return Err(depends(&self.schema, &routine.name, first));
        }
        triggers
            .iter()
            .for_each(|trigger| self.remove_trigger(&trigger.table, &trigger.name));
        for name in callers {
            let Ok(mut draft) = self.draft_of(&name) else {
                self.drop_relation(&name, &[], true)?;
                continue;
            };
            if draft
                .table
                .clauses()
                .any(|clause| clause.rule == Rule::Generated && calls(&clause.expression, routine.oid))
            {
                return Err(Error::unsupported("CASCADE to a generated column"));
            }
            draft
                .table
                .retain_clauses(&|clause| !calls(&clause.expression, routine.oid));
            draft.indexes.retain(|index| !calls(&index.to_sql(), routine.oid));
            self.redefine(draft)?;
        }
        self.schema
            .definitions
            .remove(&Definition::Routine(routine.clone()).key());
        Ok(())
    }
}

/// Whether a stored definition calls the routine with this oid.
fn calls(sql: &str, oid: u32) -> bool {
    words(sql)
        .windows(5)
        .any(|call| [PURE, READ, WRITE].contains(&call[0].as_str()) && call[4] == oid.to_string())
}
