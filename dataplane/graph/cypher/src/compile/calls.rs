//! Calls of procedures.

use super::{Columns, Compiler, invalid};
use crate::ast::{Call, Expr as Syntax};
use crate::{Signature, Type, procedures};
use orion_graph::{Name, Op, Plan, Result, Value};
use std::sync::Arc;

impl Compiler<'_, '_> {
    fn signature(&self, name: &str) -> Result<Signature> {
        let own = self
            .procedures
            .iter()
            .find(|signature| signature.name.eq_ignore_ascii_case(name));
        own.cloned().map_or_else(|| procedures::named(name), Ok)
    }

    /// A call that is the whole query returns all columns, and takes its arguments from the parameters.
    pub(super) fn standalone_call(&mut self, call: &Call, plan: &mut Plan) -> Result<Columns> {
        let Signature {
            parameters,
            least,
            columns,
            ..
        } = self.signature(&call.name)?;
        let parameters = parameters[..least]
            .iter()
            .map(|(name, _)| Syntax::Parameter(name.clone()));
        let yields = call.yields.clone().filter(|yields| !yields.is_empty());
        let call = Call {
            args: call.args.clone().or_else(|| Some(parameters.collect())),
            yields: yields.or_else(|| Some(columns.into_iter().map(|name| (name.clone(), name)).collect())),
            ..call.clone()
        };
        self.call(&call, plan)
    }

    /// Returns the variables that the call yields.
    pub(super) fn call(&mut self, call: &Call, plan: &mut Plan) -> Result<Columns> {
        let Signature {
            name,
            parameters,
            least,
            columns,
            run,
        } = self.signature(&call.name)?;
        let Some(args) = call
            .args
            .as_ref()
            .filter(|args| (least..=parameters.len()).contains(&args.len()))
        else {
            let names = Vec::from_iter(parameters.iter().map(|(name, _)| &**name)).join(", ");
            return invalid(format!(
                "the call needs the arguments of {name}({names}) in parentheses"
            ));
        };
        let widened = |type_: Type| if type_ == Type::FLOAT { Type::NUMBER } else { type_ };
        let args = args
            .iter()
            .zip(&parameters)
            .map(|(arg, (_, type_))| Ok(self.expect(arg, widened(*type_))?.0));
        let args = args.collect::<Result<_>>()?;
        let yields = match &call.yields {
            Some(yields) if !yields.is_empty() => &yields[..],
            _ if columns.is_empty() => &[],
            _ => {
                return invalid(format!(
                    "within a query, {name} needs YIELD with the names of its columns"
                ));
            }
        };
        let slots = columns
            .iter()
            .map(|column| self.slot(column, Type::ANY))
            .collect::<Result<Vec<_>>>()?;
        let mut yielded = Columns::new();
        for (column, variable) in yields {
            let Some(position) = columns.iter().position(|own| own == column) else {
                return invalid(format!(
                    "{name} has no column `{column}`, but these: {}",
                    columns.join(", ")
                ));
            };
            self.introduce(variable, slots[position])?;
            yielded.push((variable.clone(), slots[position]));
        }
        self.writes += usize::from(procedures::writes(&call.name));
        let is_void = columns.is_empty();
        let checked = move |context: &mut orion_graph::Context<'_>, args: &[Value]| {
            let typed = parameters
                .iter()
                .enumerate()
                .map(|(index, (_, type_))| match args.get(index) {
                    Some(&Value::Integer(integer)) if *type_ == Type::FLOAT => {
                        Ok(Value::Float(integer as f64))
                    }
                    Some(arg) if !type_.has(arg) => arg.mismatch(&type_.to_string()),
                    arg => Ok(arg.cloned().unwrap_or_default()),
                });
            let rows = run(context, &typed.collect::<Result<Vec<_>>>()?)?;
            Ok(if is_void { vec![Vec::new()] } else { rows })
        };
        plan.push(Op::Call(
            Name::clone(&name),
            Arc::new(checked),
            args,
            slots.iter().map(|variable| variable.slot).collect(),
        ));
        plan.extend(
            call.filter
                .as_ref()
                .map(|filter| self.condition(filter))
                .transpose()?
                .map(Op::Filter),
        );
        Ok(yielded)
    }
}
