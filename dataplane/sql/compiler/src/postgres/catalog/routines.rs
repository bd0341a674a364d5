//! The rows for functions, procedures and triggers.

use super::built_in::{RECORD_TYPE, TRIGGER_TYPE, UPDATE_VECTOR, VOID_TYPE};
use super::expressions::Subject;
use super::rows::{Address, Dependency, Rows, joined};
use super::tables::{listed, numbers};
use super::text::{Style, forms};
use super::types::row_type;
use super::{CLASS, PROC, TRIGGER, TYPE};
use crate::schema::Table;
use crate::schema::definitions::{Action, Parameter, Returns, Routine, Trigger};
use crate::sql::{list, string};
use orion_sql_types::Type;
use orion_sql_types::functions::quote_identifier;
use serde_json::json;

const SQL_LANGUAGE: u32 = 14;
const PLPGSQL_LANGUAGE: u32 = 13_002;

/// What PostgreSQL assumes for a routine's cost, and for the rows of one that returns a set.
const USUAL_COST: f64 = 100.0;
const USUAL_ROWS: f64 = 1000.0;

/// The bits of `tgtype`.
const FOR_ROW: u8 = 1;
const BEFORE: u8 = 2;
const EVENTS: [(&str, u8); 4] = [("INSERT", 4), ("DELETE", 8), ("UPDATE", 16), ("TRUNCATE", 32)];

/// What follows a word in the options of a routine.
fn option<'r>(routine: &'r Routine, word: &str) -> Option<&'r str> {
    routine
        .options
        .iter()
        .find_map(|option| option.strip_prefix(word))
        .map(str::trim_start)
}

fn number(routine: &Routine, word: &str) -> Option<f64> {
    option(routine, word)?.parse().ok()
}

/// The line of `pg_get_functiondef` with the options that are not the usual ones.
fn unusual_options(routine: &Routine) -> String {
    let numbered = |word, usual| {
        number(routine, word)
            .filter(|own| *own != usual)
            .map(|own| format!(" {word} {own}"))
    };
    let words = [
        (routine.volatility == 'i', " IMMUTABLE"),
        (routine.volatility == 's', " STABLE"),
        (option(routine, "PARALLEL") == Some("SAFE"), " PARALLEL SAFE"),
        (
            option(routine, "PARALLEL") == Some("RESTRICTED"),
            " PARALLEL RESTRICTED",
        ),
        (routine.is_strict, " STRICT"),
        (
            option(routine, "SECURITY") == Some("DEFINER"),
            " SECURITY DEFINER",
        ),
        (option(routine, "LEAKPROOF").is_some(), " LEAKPROOF"),
    ];
    let mut line = String::from_iter(
        words
            .into_iter()
            .filter_map(|(applies, words)| applies.then_some(words)),
    );
    line.extend(
        [numbered("COST", USUAL_COST), numbered("ROWS", USUAL_ROWS)]
            .into_iter()
            .flatten(),
    );
    line.extend((!line.is_empty()).then_some('\n'));
    line
}

impl Rows<'_> {
    /// The oid and the name of a type as a routine declares it.
    fn declared(&self, ty: Type, domain: Option<u32>) -> (u32, String) {
        match self.schema.domain(domain) {
            Some(domain) => (domain.oid, self.schema.shown_path(&domain.name)),
            None => (ty.oid(), self.schema.type_name(ty)),
        }
    }

    /// A parameter as a definition has it, without its default.
    fn parameter(&self, routine: &Routine, parameter: &Parameter) -> String {
        let mode = match parameter.mode {
            'o' => "OUT ",
            'b' => "INOUT ",
            'i' if routine.is_procedure => "IN ",
            _ => "",
        };
        let name = Some(&parameter.name)
            .filter(|name| !name.is_empty())
            .map(|name| quote_identifier(name) + " ");
        format!(
            "{mode}{}{}",
            name.unwrap_or_default(),
            self.declared(parameter.ty, parameter.domain).1
        )
    }

    /// The oid of a routine's result, and what follows RETURNS.
    fn result(&mut self, routine: &Routine) -> (u32, String) {
        let schema = self.schema;
        let address = Address::new(PROC, routine.oid);
        let outputs = Vec::from_iter(routine.outputs());
        let (oid, name) = match (&routine.returns, &outputs[..]) {
            (Returns::Trigger, _) => (TRIGGER_TYPE, "trigger".to_owned()),
            (Returns::Row(table), _) => {
                let oid = schema.get(table).map_or(RECORD_TYPE, row_type);
                self.depend(address, Address::new(TYPE, oid), Dependency::Normal);
                (oid, schema.shown_path(table))
            }
            (Returns::Value(ty), _) => {
                self.use_type(address, *ty, routine.domain);
                self.declared(*ty, routine.domain)
            }
            (Returns::Outputs, [only]) => self.declared(only.ty, only.domain),
            (Returns::Outputs, []) => (VOID_TYPE, "void".to_owned()),
            (Returns::Outputs, _) => (RECORD_TYPE, "record".to_owned()),
        };
        let columns = list(
            routine
                .outputs()
                .filter(|output| output.mode == 't')
                .map(|output| self.parameter(routine, output)),
        );
        match (columns.is_empty(), routine.is_set) {
            (false, _) => (oid, format!("TABLE({columns})")),
            (true, true) => (oid, format!("SETOF {name}")),
            (true, false) => (oid, name),
        }
    }

    fn definition(&self, routine: &Routine, arguments: &str, returns: Option<&String>) -> String {
        let kind = if routine.is_procedure {
            "procedure"
        } else {
            "function"
        };
        let mut text = format!(
            "CREATE OR REPLACE {} {}({arguments})\n",
            kind.to_ascii_uppercase(),
            self.schema.full_path(&routine.name)
        );
        text.extend(returns.map(|returns| format!(" RETURNS {returns}\n")));
        text += &format!(
            " LANGUAGE {}\n{}",
            if routine.is_sql { "sql" } else { "plpgsql" },
            unusual_options(routine)
        );
        if let Some(path) = &routine.path {
            text += &format!(
                " SET search_path TO {}\n",
                list(path.split(", ").map(|schema| string(schema.trim_matches('"'))))
            );
        }
        let mut mark = format!("${kind}");
        while routine.body.contains(&mark) {
            mark.push('x');
        }
        format!("{text}AS {mark}${}{mark}$\n", routine.body)
    }

    pub fn routine(&mut self, routine: &Routine) {
        let address = Address::new(PROC, routine.oid);
        let parameters = &routine.parameters;
        let (mut defaults, mut declared, mut identifying) = (Vec::new(), Vec::new(), Vec::new());
        for parameter in parameters {
            self.use_type(address, parameter.ty, parameter.domain);
            let default = parameter
                .default
                .as_ref()
                .map(|source| self.expression(address, source, Subject::Default(parameter.ty)));
            let default = default.map(|default| default.node.text(Style::Plain));
            if parameter.mode != 't' {
                let text = self.parameter(routine, parameter);
                declared.push(
                    default
                        .as_ref()
                        .map_or(text.clone(), |default| format!("{text} DEFAULT {default}")),
                );
                identifying.push(text);
            }
            defaults.push(default);
        }
        let (result, returns) = self.result(routine);
        let returns = (!routine.is_procedure).then_some(returns);
        let arguments = list(declared);
        let has_outputs = routine.outputs().next().is_some();
        let has_names = parameters.iter().any(|parameter| !parameter.name.is_empty());
        let facts = json!([
            if routine.is_procedure { "p" } else { "f" },
            routine.is_set,
            result,
            Vec::from_iter(
                routine
                    .inputs()
                    .map(|input| self.declared(input.ty, input.domain).0)
            ),
            if routine.is_sql {
                SQL_LANGUAGE
            } else {
                PLPGSQL_LANGUAGE
            },
            number(routine, "COST").unwrap_or(USUAL_COST),
            number(routine, "ROWS").unwrap_or(if routine.is_set { USUAL_ROWS } else { 0.0 }),
            option(routine, "SECURITY") == Some("DEFINER"),
            option(routine, "LEAKPROOF").is_some(),
            routine.is_strict,
            routine.volatility,
            option(routine, "PARALLEL")
                .and_then(|word| word.get(..1))
                .unwrap_or("u")
                .to_ascii_lowercase(),
            has_outputs.then(|| Vec::from_iter(
                parameters
                    .iter()
                    .map(|parameter| self.declared(parameter.ty, parameter.domain).0)
            )),
            has_outputs.then(|| Vec::from_iter(parameters.iter().map(|parameter| parameter.mode))),
            has_names.then(|| Vec::from_iter(parameters.iter().map(|parameter| &parameter.name))),
            defaults,
            routine.body,
            routine.path.as_ref().map(|path| [format!("search_path={path}")]),
            arguments,
            list(identifying),
            returns,
            self.definition(routine, &arguments, returns.as_ref())
        ]);
        let head = self.head(address, &routine.name);
        self.add("_routines", joined(head, facts));
        self.describe(
            address,
            Rows::comment(self.schema, "", &format!("object {}", routine.oid)),
        );
    }

    /// A trigger in MySQL's dialect has no form in PostgreSQL's, so it is left out.
    pub fn trigger(&mut self, table: &Table, trigger: &Trigger) {
        let schema = self.schema;
        let (routine, function) = match schema.routine_of(trigger) {
            Some(routine) => (routine.oid, schema.shown_path(&routine.name)),
            None if trigger.action == Action::UpdateVector => {
                (UPDATE_VECTOR, "tsvector_update_trigger".to_owned())
            }
            None => return,
        };
        let address = Address::new(TRIGGER, trigger.oid);
        let condition = trigger
            .condition
            .as_ref()
            .map(|source| self.expression(address, source, Subject::Rows(table)).node);
        let events = || {
            EVENTS
                .into_iter()
                .filter(|(event, _)| trigger.events.iter().any(|own| own == event))
        };
        let event = |(event, _): (&str, u8)| match event {
            "UPDATE" if !trigger.columns.is_empty() => format!("UPDATE OF {}", listed(&trigger.columns)),
            _ => event.to_owned(),
        };
        let action = format!(
            "EXECUTE FUNCTION {function}({})",
            list(trigger.arguments.iter().map(|argument| string(argument)))
        );
        let definition = forms(|style| {
            format!(
                "CREATE TRIGGER {} {} {} ON {} FOR EACH {} {}{action}",
                quote_identifier(&trigger.name),
                if trigger.is_before { "BEFORE" } else { "AFTER" },
                Vec::from_iter(events().map(event)).join(" OR "),
                if style == Style::Plain {
                    schema.full_path(&table.name)
                } else {
                    schema.shown_path(&table.name)
                },
                if trigger.is_for_row { "ROW" } else { "STATEMENT" },
                String::from_iter(
                    condition
                        .as_ref()
                        .map(|node| format!("WHEN ({}) ", node.text(style)))
                )
            )
        });
        let timing = u8::from(trigger.is_for_row) * FOR_ROW + u8::from(trigger.is_before) * BEFORE;
        let row = json!([
            trigger.oid,
            trigger.name,
            table.oid,
            routine,
            timing + events().map(|(_, bit)| bit).sum::<u8>(),
            !trigger.is_disabled,
            numbers(table, &trigger.columns),
            trigger.arguments,
            condition.map(|node| forms(|style| node.text(style))),
            action,
            definition
        ]);
        self.add("_triggers", row);
        self.depend(address, Address::new(CLASS, table.oid), Dependency::Automatic);
        self.depend_on_all(address, [routine]);
        self.describe(
            address,
            Rows::comment(schema, &table.name, &format!("trigger {}", trigger.name)),
        );
    }
}
