//! Compiles expressions.

use super::compile::Compiler;
use super::functions;
use super::parser::ELEMENT;
use super::syntax::{Clause, Expansion, Expr as Syntax};
use crate::error::{ARGUMENT_COUNT, MISSING_PARAMETER, fail};
use orion_graph::{Expr, Gather, Name, Result, Value};

/// A call of a function or an operator.
pub(super) fn call(name: &str, args: Vec<Expr>) -> Result<Expr> {
    let (counts, function) = functions::named(name)?;
    if !counts.contains(&args.len()) && name.starts_with("DATE_") && !args.is_empty() {
        return crate::error::unsupported(&format!("{name}() with {} arguments", args.len()));
    }
    if !counts.contains(&args.len()) {
        return fail(
            ARGUMENT_COUNT,
            format!("invalid number of arguments for function '{name}()'"),
        );
    }
    Ok(Expr::Call(*function, args))
}

impl Compiler<'_, '_> {
    pub fn parameter(&mut self, name: &Name) -> Result<Value> {
        self.used_parameters.insert(name.clone());
        let value = self.settings.parameters.get(name).cloned();
        value.map_or_else(
            || {
                fail(
                    MISSING_PARAMETER,
                    format!("no value specified for declared bind parameter '{name}'"),
                )
            },
            Ok,
        )
    }

    pub fn condition(&mut self, syntax: &Syntax) -> Result<Expr> {
        call("TO_BOOL", vec![self.expr(syntax)?])
    }

    fn all(&mut self, all: &[Syntax]) -> Result<Vec<Expr>> {
        all.iter().map(|syntax| self.expr(syntax)).collect()
    }

    pub fn expr(&mut self, syntax: &Syntax) -> Result<Expr> {
        self.context.tick(1)?;
        Ok(match syntax {
            Syntax::Constant(value) => Expr::Constant(value.clone()),
            Syntax::Name(name) if let Some(slot) = self.scope.get(name) => Expr::Slot(*slot),
            Syntax::Parameter(name) if !name.starts_with('@') => Expr::Constant(self.parameter(name)?),
            // A collection is an array of its documents.
            Syntax::Name(_) | Syntax::Parameter(_) => {
                let document = Name::from("\0");
                self.expr(&Syntax::Subquery(vec![
                    Clause::For(document.clone(), syntax.clone()),
                    Clause::Return(Syntax::Name(document), false),
                ]))?
            }
            Syntax::Array(all) => Expr::List(self.all(all)?),
            Syntax::Object(all) => call("#object", self.all(all)?)?,
            Syntax::Call(name, args) => self.function(name, args)?,
            Syntax::Conditional(condition, first, second) => {
                self.choice(condition, first.as_deref(), Some(second))?
            }
            Syntax::Expansion(expansion) => self.expansion(expansion)?,
            Syntax::Subquery(clauses) => match self.subquery(clauses)? {
                (plan, Some(slot)) => Expr::Subquery(Gather::Collect(slot), plan),
                (plan, None) => Expr::Let(
                    self.slot()?,
                    Box::new([Expr::Subquery(Gather::Count, plan), Expr::List(Vec::new())]),
                ),
            },
        })
    }

    /// The result for a true and for a false condition. A missing one is the condition's value.
    fn choice(
        &mut self,
        condition: &Syntax,
        first: Option<&Syntax>,
        second: Option<&Syntax>,
    ) -> Result<Expr> {
        let (value, slot) = (self.expr(condition)?, self.slot()?);
        let mut arm =
            |syntax: Option<&Syntax>| syntax.map_or(Ok(Expr::Slot(slot)), |syntax| self.expr(syntax));
        let arms = vec![
            (call("TO_BOOL", vec![Expr::Slot(slot)])?, arm(first)?),
            (Expr::Constant(true.into()), arm(second)?),
        ];
        Ok(Expr::Let(slot, Box::new([value, Expr::Case(arms)])))
    }

    fn function(&mut self, name: &str, args: &[Syntax]) -> Result<Expr> {
        match (name, args) {
            ("&&", [left, right]) => self.choice(left, Some(right), None),
            ("||", [left, right]) => self.choice(left, None, Some(right)),
            ("LENGTH" | "COUNT" | "COLLECTION_COUNT", [first])
            | ("DOCUMENT" | "IS_SAME_COLLECTION", [first, _])
                if let Some(collection) = self.as_collection(first)? =>
            {
                let args = [Expr::Constant(self.collection(&collection)?.name.into())]
                    .into_iter()
                    .chain(self.all(&args[1..])?);
                call(
                    if matches!(name, "LENGTH" | "COUNT") {
                        "COLLECTION_COUNT"
                    } else {
                        name
                    },
                    args.collect(),
                )
            }
            _ => call(name, self.all(args)?),
        }
    }

    fn expansion(&mut self, expansion: &Expansion) -> Result<Expr> {
        let (array, slot) = (
            call(
                "#expand",
                vec![
                    self.expr(&expansion.array)?,
                    Expr::Constant((expansion.levels - 1).into()),
                ],
            )?,
            self.slot()?,
        );
        let limit = expansion
            .limit
            .as_ref()
            .map(|(offset, count)| self.all(&[offset.clone(), count.clone()]))
            .transpose()?;
        self.scoped(|compiler| {
            let all = || Expr::Constant(true.into());
            let is_plain = expansion.filter.is_none() && is_access(&expansion.result);
            compiler.scope.extend(
                [ELEMENT, "CURRENT"]
                    .into_iter()
                    .take(if is_plain { 1 } else { 2 })
                    .map(|name| (name.into(), slot)),
            );
            let filter = expansion
                .filter
                .as_ref()
                .map_or_else(|| Ok(all()), |filter| compiler.condition(filter))?;
            let result = compiler.expr(&expansion.result)?;
            let Some(limit) = limit else {
                return Ok(Expr::Comprehension(slot, Box::new([array, filter, result])));
            };
            let kept = Expr::Comprehension(slot, Box::new([array, filter, Expr::Slot(slot)]));
            Ok(Expr::Comprehension(
                slot,
                Box::new([
                    call("SLICE", [kept].into_iter().chain(limit).collect())?,
                    all(),
                    result,
                ]),
            ))
        })
    }
}

/// Whether an expansion has no `RETURN`, so that `CURRENT` in its accesses is that of an outer one.
fn is_access(syntax: &Syntax) -> bool {
    match syntax {
        Syntax::Call(name, args) if &**name == "[]" => is_access(&args[0]),
        Syntax::Expansion(inner) => is_access(&inner.array),
        _ => matches!(syntax, Syntax::Name(name) if &**name == ELEMENT),
    }
}
