//! The functions that act on the client's connection.
//!
//! SQLite only computes their arguments, as hidden columns, and the connection makes the calls. So such a call must be
//! a whole item of an outermost SELECT without tables.

use super::call::{function_name, plain_arguments};
use crate::SessionCall;
use crate::analyze::{Analyzer, Destination, Field, Typed};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Result, Value};
use sqlparser::ast::{Expr, FunctionArguments};

/// The types of the arguments and of the result. A text stands in for `void`.
pub(crate) fn signature(name: &str, arguments: usize) -> Option<(&'static [Base], Base)> {
    let result = match name.strip_suffix("_shared").unwrap_or(name) {
        "pg_advisory_lock" | "pg_advisory_xact_lock" => Base::Text,
        "pg_try_advisory_lock" | "pg_try_advisory_xact_lock" | "pg_advisory_unlock" => Base::Bool,
        _ => {
            return match (name, arguments) {
                ("set_config", 3) => Some((&[Base::Text, Base::Text, Base::Bool], Base::Text)),
                ("pg_notify", 2) => Some((&[Base::Text, Base::Text], Base::Text)),
                ("pg_advisory_unlock_all", 0) => Some((&[], Base::Text)),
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
    pub(crate) fn session_call(&mut self, expr: &Expr, items: &mut Vec<Field>) -> Result<Option<Typed>> {
        let is_outermost =
            self.depth == 1 && self.plan.tag == "SELECT" && self.destination == Destination::Statement;
        let (Expr::Function(call), true) = (expr, is_outermost) else {
            return Ok(None);
        };
        let (FunctionArguments::List(list), Ok(function)) = (&call.args, function_name(&call.name)) else {
            return Ok(None);
        };
        let Some((types, result)) = signature(&function, list.args.len()) else {
            return Ok(None);
        };
        for (value, base) in self.exprs(plain_arguments(&list.args)?)?.into_iter().zip(types) {
            let argument = self.coerce(value, base.ty(), Context::Implicit)?;
            items.insert(self.plan.hidden_columns, Field::new("", argument));
            self.plan.hidden_columns += 1;
        }
        self.plan.calls.push(SessionCall {
            function,
            arguments: types.len(),
            column: items.len() - self.plan.hidden_columns,
        });
        Ok(Some(Typed::constant(Value::Null, result.ty())))
    }
}
