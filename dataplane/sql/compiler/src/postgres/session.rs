//! The functions that act on the client's connection.
//!
//! SQLite only computes their arguments, as hidden columns, and the connection makes the calls. So such a call must be
//! a whole item of an outermost SELECT without tables.

use super::call::{function_name, plain_arguments};
use crate::Invocation;
use crate::SessionCall;
use crate::analyze::Rows;
use crate::analyze::{Analyzer, Destination, Field, Typed};
use crate::dialect::Item;
use crate::reader::parts_of;
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Result, Value};
use orion_sql_types::{Error, Type, state};
use sqlparser::ast::{Expr, FunctionArguments};

pub(crate) type Signature = Option<(&'static [Base], Base)>;

/// The types of the arguments and of the result.
pub(crate) fn signature(name: &str, arguments: usize) -> Signature {
    let result = match name.strip_suffix("_shared").unwrap_or(name) {
        "pg_advisory_lock" | "pg_advisory_xact_lock" => Base::Void,
        "pg_try_advisory_lock" | "pg_try_advisory_xact_lock" | "pg_advisory_unlock" => Base::Bool,
        _ => {
            return match (name, arguments) {
                ("set_config", 3) => Some((&[Base::Text, Base::Text, Base::Bool], Base::Text)),
                ("pg_notify", 2) => Some((&[Base::Text, Base::Text], Base::Void)),
                ("pg_advisory_unlock_all", 0) => Some((&[], Base::Void)),
                _ => None,
            };
        }
    };
    match arguments {
        1 => Some((&[Base::Int8], result)),
        2 => Some((&[Base::Int4, Base::Int4], result)),
        _ => None,
    }
}

impl Analyzer<'_> {
    /// If the item is such a call, adds its arguments before the other `items`, and returns a place for its result.
    pub(crate) fn session_call(
        &mut self,
        item: &Item<'_>,
        items: &mut Vec<Field>,
        signature: fn(&str, usize) -> Signature,
    ) -> Result<Option<Typed>> {
        let is_outermost = item.has_no_tables
            && self.depth == 1
            && self.plan.tag == "SELECT"
            && self.destination == Destination::Statement;
        let (Expr::Function(call), true) = (item.expr, is_outermost) else {
            return Ok(None);
        };
        let FunctionArguments::List(list) = &call.args else {
            return Ok(None);
        };
        let is_candidate = self
            .schema
            .routines_named(&parts_of(&call.name))
            .iter()
            .any(|routine| self.schema.needs_connection(routine));
        if is_candidate && let Some((routine, arguments)) = self.choose_routine(&call.name, &list.args)? {
            let ty = match &self.schema.result_shape(routine)?[..] {
                [] => Base::Void.ty(),
                [(_, ty)] if !routine.is_set && !routine.is_procedure => *ty,
                _ => return Ok(None),
            };
            return Ok(Some(self.defer(
                Invocation::Routine(routine.oid),
                arguments,
                ty,
                items,
            )));
        }
        let Some((function, (types, result))) = function_name(&call.name)
            .ok()
            .and_then(|name| Some((name.clone(), signature(&name, list.args.len())?)))
        else {
            return Ok(None);
        };
        let mut arguments = Vec::new();
        for (value, base) in self.exprs(plain_arguments(&list.args)?)?.into_iter().zip(types) {
            arguments.push(self.coerce(value, base.ty(), Context::Implicit)?);
        }
        Ok(Some(self.defer(
            Invocation::BuiltIn(function),
            arguments,
            result.ty(),
            items,
        )))
    }

    fn defer(
        &mut self,
        function: Invocation,
        arguments: Vec<Typed>,
        result: Type,
        items: &mut Vec<Field>,
    ) -> Typed {
        let count = arguments.len();
        for argument in arguments {
            items.insert(self.plan.hidden_columns, Field::new("", argument));
            self.plan.hidden_columns += 1;
        }
        self.plan.calls.push(SessionCall {
            function,
            arguments: count,
            column: items.len() - self.plan.hidden_columns,
        });
        Typed::constant(Value::Null, result)
    }

    /// Returns the SQL of a CALL, which only computes the arguments.
    pub(crate) fn call_procedure(&mut self, expr: &Expr) -> Result<String> {
        let found = match expr {
            Expr::Function(call) if let FunctionArguments::List(list) = &call.args => {
                self.choose_routine(&call.name, &list.args)?
            }
            _ => None,
        };
        let missing = || {
            Error::new(
                state::UNDEFINED_FUNCTION,
                format_args!("procedure {expr} does not exist"),
            )
        };
        let (routine, arguments) = found
            .filter(|(routine, _)| routine.is_procedure)
            .ok_or_else(missing)?;
        let mut items = Vec::new();
        let result = self.defer(
            Invocation::Routine(routine.oid),
            arguments,
            Base::Void.ty(),
            &mut items,
        );
        items.push(Field::new("", result));
        (self.plan.tag, self.plan.unseen_results) = ("CALL", 1);
        Ok(self
            .statement_of(Rows::new(items, Default::default()))
            .to_string())
    }
}
