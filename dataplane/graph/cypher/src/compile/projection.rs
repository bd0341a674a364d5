//! `WITH` and `RETURN`, with their aggregates, order and limits.

use super::expressions::{call, mentions};
use super::{Columns, Compiler, Scope, Variable, invalid};
use crate::ast::{Expr as Syntax, Item, Projection};
use crate::{Type, functions};
use orion_graph::{Aggregate, Expr, Fold, Op, Plan, Result, SortKey, Value};

const AGGREGATES: [&str; 10] = [
    "count",
    "collect",
    "sum",
    "avg",
    "min",
    "max",
    "stdev",
    "stdevp",
    "percentilecont",
    "percentiledisc",
];

pub(super) fn is_aggregate(name: &str) -> bool {
    AGGREGATES.contains(&name)
}

fn is_aggregate_call(syntax: &Syntax) -> bool {
    matches!(syntax, Syntax::Function { name, .. } if is_aggregate(name))
}

/// Finds the calls of aggregates, except those in the body of a loop, where they are an error.
fn find_aggregates<'a>(syntax: &'a Syntax, found: &mut Vec<&'a Syntax>) {
    match syntax {
        _ if is_aggregate_call(syntax) => found.extend((!found.contains(&syntax)).then_some(syntax)),
        Syntax::Comprehension(_, parts) => find_aggregates(&parts[0], found),
        Syntax::Quantified(_, _, parts) => find_aggregates(&parts[0], found),
        Syntax::Reduce(_, parts) => parts[..2].iter().for_each(|part| find_aggregates(part, found)),
        _ => syntax
            .parts()
            .into_iter()
            .for_each(|part| find_aggregates(part, found)),
    }
}

/// Whether an expression that also aggregates may use this key of the groups.
fn is_simple_key(syntax: &Syntax) -> bool {
    match syntax {
        Syntax::Property(subject, _) => matches!(**subject, Syntax::Variable(_)),
        _ => matches!(syntax, Syntax::Variable(_)),
    }
}

impl Compiler<'_, '_> {
    /// Replaces the scope with the columns.
    pub(super) fn projection(&mut self, projection: &Projection, plan: &mut Plan) -> Result<Columns> {
        let (imported, own): (Scope, Scope) = self
            .scope
            .clone()
            .into_iter()
            .partition(|(_, variable)| variable.is_imported);
        self.context
            .tick(self.scope.len() + projection.items.len().pow(2) / 16)?;
        let starred = own
            .keys()
            .filter(|name| projection.has_star && projection.items.iter().all(|item| item.name != **name));
        let starred = starred.map(|name| Item {
            expr: Syntax::Variable(name.clone()),
            name: name.clone(),
            has_alias: true,
        });
        let items = Vec::from_iter(starred.chain(projection.items.iter().cloned()));
        let is_grouped = items.iter().any(|item| item.expr.contains(&is_aggregate_call));
        let variables = match is_grouped {
            true => self.groups(&items, &imported, plan)?,
            false => items
                .iter()
                .map(|item| self.column(item, plan))
                .collect::<Result<_>>()?,
        };
        if projection.is_distinct {
            plan.push(Op::Distinct(
                variables.iter().map(|variable| variable.slot).collect(),
            ));
        }
        let columns = Columns::from_iter(items.iter().map(|item| item.name.clone()).zip(variables));
        let mut next = Scope::new();
        for (name, variable) in &columns {
            let hides_import = imported
                .get(name)
                .is_some_and(|import| import.slot != variable.slot);
            if next.insert(name.clone(), *variable).is_some() || hides_import {
                return invalid(format!("the name `{name}` is used twice"));
            }
        }
        next.extend(imported);

        // The order and the filter can repeat an item, unless its variables have a new meaning.
        let renamed = columns
            .iter()
            .filter(|(name, new)| self.scope.get(name).is_some_and(|old| old.slot != new.slot));
        let renamed = Vec::from_iter(renamed.map(|(name, _)| name));
        let repeatable = items.iter().zip(&columns).filter(|(item, _)| {
            item.expr.contains(&is_aggregate_call) || !renamed.iter().any(|name| mentions(&item.expr, name))
        });
        let computed = Vec::from_iter(repeatable.map(|(item, (_, variable))| (item.expr.clone(), *variable)));
        if is_grouped || projection.is_distinct {
            self.scope.clear();
        }
        self.scope.extend(next.clone());
        self.arrange(projection, &computed, plan)?;
        self.computed.clear();
        self.scope = next;
        Ok(columns)
    }

    fn column(&mut self, item: &Item, plan: &mut Plan) -> Result<Variable> {
        let typed = self.expr(&item.expr)?;
        self.keep(&item.name, typed, plan)
    }

    fn arrange(
        &mut self,
        projection: &Projection,
        computed: &[(Syntax, Variable)],
        plan: &mut Plan,
    ) -> Result<()> {
        let mut keys = Vec::new();
        for (key, is_descending) in &projection.order {
            let is_usable = |item: &Syntax| {
                !key.contains(&is_aggregate_call) || is_simple_key(item) || item.contains(&is_aggregate_call)
            };
            self.computed = computed
                .iter()
                .filter(|(item, _)| is_usable(item))
                .cloned()
                .collect();
            let typed = self.expr(key)?;
            keys.push(SortKey {
                slot: self.keep("", typed, plan)?.slot,
                is_descending: *is_descending,
                order: Value::order,
            });
        }
        plan.extend((!keys.is_empty()).then_some(Op::Sort(keys)));
        self.computed.clear();
        for (count, op) in [
            (&projection.skip, Op::Skip as fn(Expr) -> Op),
            (&projection.limit, Op::Limit),
        ] {
            match count {
                Some(Syntax::Integer(..0)) => return invalid("SKIP and LIMIT must not be negative"),
                Some(count) => plan.push(op(self
                    .within(Scope::new(), |compiler| compiler.expect(count, Type::INTEGER))?
                    .0)),
                None => {}
            }
        }
        self.computed = computed.to_vec();
        plan.extend(
            projection
                .filter
                .as_ref()
                .map(|filter| self.condition(filter))
                .transpose()?
                .map(Op::Filter),
        );
        Ok(())
    }

    /// Groups by the items without an aggregate. Returns the variables of all items.
    fn groups(&mut self, items: &[Item], imported: &Scope, plan: &mut Plan) -> Result<Vec<Variable>> {
        let (mut keys, mut calls) = (Vec::new(), Vec::new());
        for item in items {
            let is_key = !item.expr.contains(&is_aggregate_call);
            keys.push(is_key.then(|| self.column(item, plan)).transpose()?);
            find_aggregates(&item.expr, &mut calls);
        }
        let (mut aggregates, mut after, mut computed, mut scope) =
            (Vec::new(), Plan::new(), Vec::new(), imported.clone());
        for call in calls {
            computed.push((call.clone(), self.aggregate(call, &mut aggregates, &mut after)?));
        }
        plan.push(Op::Group(
            keys.iter().flatten().map(|key| key.slot).collect(),
            aggregates,
        ));
        plan.append(&mut after);
        for (item, key) in items.iter().zip(&keys) {
            match (&item.expr, key) {
                (Syntax::Variable(name), Some(key)) => _ = scope.insert(name.clone(), *key),
                (expr, Some(key)) if is_simple_key(expr) => computed.push((expr.clone(), *key)),
                _ => {}
            }
        }
        self.computed = computed;
        let columns = self.within(scope, |compiler| {
            items
                .iter()
                .zip(keys)
                .map(|(item, key)| key.map_or_else(|| compiler.column(item, plan), Ok))
                .collect::<Result<_>>()
        });
        self.computed.clear();
        columns.map_err(|mut error| {
            error.message +=
                "; outside its aggregates, an expression that has any can use only keys of the groups";
            error
        })
    }

    /// An aggregate that needs all values collects them, and a function in `after` computes its result.
    fn aggregate(&mut self, syntax: &Syntax, all: &mut Vec<Aggregate>, after: &mut Plan) -> Result<Variable> {
        let Syntax::Function {
            name,
            is_distinct,
            args,
        } = syntax
        else {
            return invalid("expected an aggregate");
        };
        if args.len() != 1 + usize::from(name.starts_with("percentile")) {
            return invalid(format!("{name}() cannot take {} arguments", args.len()));
        }
        if args
            .iter()
            .any(|arg| arg.contains(&|part| matches!(part, Syntax::Function { name, .. } if name == "rand")))
        {
            return invalid("an aggregate cannot take rand()");
        }
        let takes_any = matches!(name.as_str(), "count" | "collect" | "min" | "max");
        let (input, type_) = self.expect(
            &args[0],
            if takes_any {
                Type::ANY
            } else {
                Type::NUMBER.or(Type::TEMPORAL)
            },
        )?;
        let reduce = |name: &str, first: Value| {
            functions::named(name).map(|function| Fold::Reduce(function.run, first))
        };
        let (fold, type_) = match name.as_str() {
            "count" => (Fold::Count, Type::INTEGER),
            "collect" => (Fold::Collect, type_.list()),
            "min" | "max" => (reduce(&format!("#{name}"), Value::Null)?, type_),
            _ => (Fold::Collect, Type::ANY),
        };
        let result = self.slot("", type_)?;
        all.push(Aggregate {
            slot: result.slot,
            input,
            is_distinct: *is_distinct,
            fold,
        });
        if takes_any {
            return Ok(result);
        }
        let mut inputs = vec![Expr::Slot(result.slot)];
        if let Some(share) = args.get(1) {
            let (input, slot) = (
                self.expect(share, Type::NUMBER)?.0,
                self.slot("", Type::NUMBER)?.slot,
            );
            all.push(Aggregate {
                slot,
                input,
                is_distinct: false,
                fold: reduce("#first", Value::Null)?,
            });
            inputs.push(Expr::Slot(slot));
        }
        self.keep(
            "",
            (
                call(&format!("#{name}"), inputs)?,
                Type::NUMBER.or(Type::TEMPORAL),
            ),
            after,
        )
    }
}
