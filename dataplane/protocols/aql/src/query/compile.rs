//! Turns the clauses of a query into a plan.

use super::expressions::call;
use super::parser::ELEMENT;
use super::syntax::{Clause, Collect, Expr as Syntax, Parsed};
use super::{Settings, Stats};
use crate::error::{
    ACCESS_AFTER_CHANGE, BAD_AGGREGATE, OUT_OF_RANGE, PARAMETER_TYPE, REDECLARED, UNUSED_PARAMETER, fail,
    unsupported,
};
use crate::store::{Collection, Filter};
use crate::value::{order, text};
use orion_graph::{Aggregate, Context, Expr, Flow, Fold, Name, Op, Plan, Result, Slot, SortKey, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// LIMIT: the variables and intermediate values of a query, because each buffered row has all of them.
const SLOTS_MAX: usize = 5000;

const AGGREGATES: &str = "LENGTH COUNT MIN MAX SUM AVERAGE AVG STDDEV_POPULATION STDDEV STDDEV_SAMPLE VARIANCE_POPULATION VARIANCE \
    VARIANCE_SAMPLE UNIQUE SORTED_UNIQUE COUNT_DISTINCT COUNT_UNIQUE PUSH";

pub(super) struct Compiled {
    pub plan: Plan,
    pub result: Option<Slot>,
    pub slots: usize,
    pub stats: Rc<Stats>,
}

pub(super) struct Compiler<'a, 'c> {
    pub context: &'a mut Context<'c>,
    pub settings: &'a Settings,
    pub scope: BTreeMap<Name, Slot>,
    pub used_parameters: BTreeSet<Name>,
    /// The collections that earlier clauses change.
    pub changed: BTreeSet<String>,
    pub slots: usize,
    pub stats: Rc<Stats>,
    /// The subqueries around the present clause.
    depth: usize,
    has_inner_changes: bool,
}

pub(super) fn compile(parsed: &Parsed, settings: &Settings, context: &mut Context<'_>) -> Result<Compiled> {
    let (scope, used_parameters, changed) = Default::default();
    let mut compiler = Compiler {
        context,
        settings,
        scope,
        used_parameters,
        changed,
        slots: 0,
        stats: Rc::default(),
        depth: 0,
        has_inner_changes: parsed.has_inner_changes,
    };
    let (plan, result) = compiler.clauses(&parsed.clauses, None)?;
    if let Some(name) = settings
        .parameters
        .keys()
        .find(|name| !compiler.used_parameters.contains(*name))
    {
        return fail(
            UNUSED_PARAMETER,
            format!("bind parameter '{name}' was not declared in the query"),
        );
    }
    Ok(Compiled {
        plan,
        result,
        slots: compiler.slots,
        stats: compiler.stats,
    })
}

impl Compiler<'_, '_> {
    pub fn slot(&mut self) -> Result<Slot> {
        self.slots += 1;
        if self.slots > SLOTS_MAX {
            unsupported(&format!(
                "more than {SLOTS_MAX} variables and intermediate values"
            ))
        } else {
            Ok(self.slots - 1)
        }
    }

    pub fn declare(&mut self, name: &Name) -> Result<Slot> {
        let slot = self.slot()?;
        match self.scope.insert(name.clone(), slot) {
            Some(_) => fail(
                REDECLARED,
                format!("variable '{name}' is assigned multiple times"),
            ),
            None => Ok(slot),
        }
    }

    /// A slot for a value, which this step of the plan computes.
    fn keep(&mut self, expr: Expr, plan: &mut Plan) -> Result<Slot> {
        self.slot().inspect(|slot| plan.push(Op::Let(*slot, expr)))
    }

    /// Compiles with variables that do not outlast it.
    pub fn scoped<T>(&mut self, compile: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.context.tick(self.scope.len())?;
        let outer = self.scope.clone();
        let compiled = compile(self);
        self.scope = outer;
        compiled
    }

    /// Computes an expression that uses no variable.
    pub fn constant(&mut self, syntax: &Syntax) -> Result<Value> {
        let scope = std::mem::take(&mut self.scope);
        let expr = self.expr(syntax);
        self.scope = scope;
        expr?.eval(self.context, &mut vec![Value::Null; self.slots])
    }

    /// The collection or the graph that a word, a string or a parameter names.
    pub fn name_of(&mut self, syntax: &Syntax) -> Result<Name> {
        match syntax {
            Syntax::Name(name) | Syntax::Constant(Value::String(name)) => Ok(name.clone()),
            Syntax::Parameter(name) if let Value::String(text) = self.parameter(name)? => Ok(text),
            _ => fail(
                PARAMETER_TYPE,
                "the name of a collection or a graph must be a string",
            ),
        }
    }

    pub fn collection(&mut self, name: &str) -> Result<Collection> {
        let collection = Collection::named(self.context, name)?;
        if self.changed.contains(&collection.name) {
            fail(
                ACCESS_AFTER_CHANGE,
                format!("access after data-modification by collection '{name}'"),
            )
        } else {
            Ok(collection)
        }
    }

    /// The name of the collection that an expression stands for, if it does.
    pub fn as_collection(&mut self, syntax: &Syntax) -> Result<Option<Name>> {
        let is_collection = matches!(syntax, Syntax::Name(name) if !self.scope.contains_key(name))
            || matches!(syntax, Syntax::Parameter(name) if name.starts_with('@'));
        is_collection.then(|| self.name_of(syntax)).transpose()
    }

    pub fn subquery(&mut self, clauses: &[Clause]) -> Result<(Plan, Option<Slot>)> {
        self.depth += 1;
        let compiled = self.scoped(|compiler| compiler.clauses(clauses, None));
        self.depth -= 1;
        compiled
    }

    /// Also returns the slot of the result. Within a loop, `outer` has the variables that outlast a
    /// `COLLECT`.
    fn clauses(
        &mut self,
        clauses: &[Clause],
        outer: Option<&BTreeMap<Name, Slot>>,
    ) -> Result<(Plan, Option<Slot>)> {
        let (mut plan, mut result) = (Plan::new(), None);
        for (index, clause) in clauses.iter().enumerate() {
            let (rest, changed, mut own) = (&clauses[index + 1..], self.changed.len(), Plan::new());
            match (clause, outer) {
                (Clause::For(..) | Clause::Traverse(_) | Clause::Collect(_), None) => {
                    let (inner, result) = self.clauses(&clauses[index..], Some(&self.scope.clone()))?;
                    plan.push(Op::Union(vec![inner]));
                    return Ok((plan, result));
                }
                (Clause::Collect(collect), Some(outer)) => self.collect(collect, outer, &mut own)?,
                (Clause::Return(value, is_distinct), _) => {
                    let slot = self.expr(value).and_then(|value| self.keep(value, &mut own))?;
                    own.extend(is_distinct.then(|| Op::Distinct(vec![slot])));
                    result = Some(slot);
                }
                _ => self.clause(clause, rest, &mut own)?,
            }
            // No other operator reads while one writes, and no limit cuts its work short.
            let is_writing = self.changed.len() > changed;
            plan.extend((is_writing && !plan.is_empty()).then_some(Op::Buffer));
            plan.append(&mut own);
            plan.extend((is_writing && !rest.is_empty()).then_some(Op::Buffer));
        }
        Ok((plan, result))
    }

    fn clause(&mut self, clause: &Clause, rest: &[Clause], plan: &mut Plan) -> Result<()> {
        match clause {
            Clause::For(name, source) => match self.as_collection(source)? {
                Some(collection) => plan.push(self.scan(name, &collection, rest)?),
                None => {
                    let array = call("#array", vec![self.expr(source)?])?;
                    plan.push(Op::Unwind(self.declare(name)?, array));
                }
            },
            Clause::Traverse(traversal) => plan.push(self.traversal(traversal)?),
            Clause::Change(change) => plan.push(self.change(change)?),
            Clause::Filter(condition) => plan.push(Op::Filter(self.condition(condition)?)),
            Clause::Let(name, value) => {
                let value = self.expr(value)?;
                plan.push(Op::Let(self.declare(name)?, value));
            }
            Clause::Sort(all) => {
                let mut keys = Vec::new();
                for (key, direction) in all {
                    let is_descending = match &*text(&self.constant(direction)?).to_uppercase() {
                        "ASC" | "TRUE" => false,
                        "DESC" | "FALSE" => true,
                        _ => return fail(PARAMETER_TYPE, "the direction of a sort must be ASC or DESC"),
                    };
                    keys.push(SortKey {
                        slot: self.expr(key).and_then(|key| self.keep(key, plan))?,
                        is_descending,
                        order,
                    });
                }
                plan.push(Op::Sort(keys));
            }
            Clause::Limit(offset, count) => self.limit(offset, count, rest, plan)?,
            Clause::Collect(_) | Clause::Return(..) => {}
        }
        Ok(())
    }

    fn limit(&mut self, offset: &Syntax, count: &Syntax, rest: &[Clause], plan: &mut Plan) -> Result<()> {
        let mut number = |syntax, default| match self.constant(syntax)? {
            Value::Null => Ok(default),
            value => value.as_float().filter(|number| *number >= 0.0).map_or_else(
                || fail(OUT_OF_RANGE, "LIMIT value is not a number or out of range"),
                |number| Ok(number as i64),
            ),
        };
        let (offset, count) = (number(offset, 0)?, number(count, i64::MAX)?);
        if self.settings.wants_full_count
            && self.depth == 0
            && !rest.iter().any(|clause| matches!(clause, Clause::Limit(..)))
        {
            let stats = Rc::clone(&self.stats);
            stats.full_count.set(Some(0));
            plan.push(Op::Produce(Box::new(move |context, row, next| {
                let before = stats
                    .full_count
                    .replace(stats.full_count.get().map(|rows| rows + 1))
                    .unwrap_or(0);
                if (offset..offset.saturating_add(count)).contains(&before) {
                    next(context, row)
                } else {
                    Ok(Flow::Continue)
                }
            })));
            return Ok(());
        }
        plan.extend((offset > 0).then(|| Op::Skip(Expr::Constant(offset.into()))));
        plan.push(Op::Limit(Expr::Constant(count.into())));
        Ok(())
    }

    fn collect(&mut self, collect: &Collect, outer: &BTreeMap<Name, Slot>, plan: &mut Plan) -> Result<()> {
        let (mut keys, mut aggregates, mut results) = (Vec::new(), Vec::new(), Vec::new());
        for (name, key) in &collect.keys {
            keys.push(self.expr(key).and_then(|key| self.keep(key, plan))?);
            results.push((name, Expr::Slot(keys[keys.len() - 1])));
        }
        let visible = self
            .scope
            .keys()
            .filter(|name| !outer.contains_key(*name) && &***name != ELEMENT);
        let visible = Syntax::Object(
            visible
                .flat_map(|name| [Syntax::constant(name.clone()), Syntax::Name(name.clone())])
                .collect(),
        );
        let members = collect.into.iter().map(|(name, member)| {
            (
                name,
                Syntax::call("PUSH", vec![member.clone().unwrap_or_else(|| visible.clone())]),
            )
        });
        for (name, syntax) in collect
            .aggregates
            .iter()
            .map(|(name, syntax)| (name, syntax.clone()))
            .chain(members)
        {
            let (function, input) = match &syntax {
                Syntax::Call(function, args)
                    if let [input] = &args[..]
                        && AGGREGATES.split(' ').any(|known| known == &**function) =>
                {
                    (&**function, self.expr(input)?)
                }
                _ => return fail(BAD_AGGREGATE, "invalid aggregate expression"),
            };
            // A group leaves out nulls, so each value is wrapped in an array.
            let (slot, is_count) = (self.slot()?, matches!(function, "LENGTH" | "COUNT"));
            aggregates.push(Aggregate {
                slot,
                input: Expr::List(vec![input]),
                is_distinct: false,
                fold: if is_count { Fold::Count } else { Fold::Collect },
            });
            let values = if is_count {
                Expr::Slot(slot)
            } else {
                call("FLATTEN", vec![Expr::Slot(slot)])?
            };
            results.push((
                name,
                if is_count || function == "PUSH" {
                    values
                } else {
                    call(function, vec![values])?
                },
            ));
        }
        plan.push(Op::Group(keys.clone(), aggregates));
        plan.push(Op::Sort(
            keys.into_iter()
                .map(|slot| SortKey {
                    slot,
                    is_descending: false,
                    order,
                })
                .collect(),
        ));
        self.scope = outer.clone();
        results
            .into_iter()
            .try_for_each(|(name, value)| self.declare(name).map(|slot| plan.push(Op::Let(slot, value))))
    }

    /// The path of the attribute of `variable` that an expression reads.
    fn field(&mut self, syntax: &Syntax, variable: &Name) -> Option<Vec<Name>> {
        let Syntax::Call(operator, args) = syntax else {
            return matches!(syntax, Syntax::Name(name) if name == variable).then(Vec::new);
        };
        let key = match (&**operator, &args[..]) {
            ("[]", [_, Syntax::Call(function, inner)]) if &**function == "#path" => &inner[0],
            ("[]", [_, key]) => key,
            _ => return None,
        };
        let key = (!matches!(key, Syntax::Name(_)))
            .then(|| self.name_of(key).ok())
            .flatten()?;
        // A key of digits can also be a position in an array.
        let is_plain =
            !key.contains('.') && !key.starts_with(|letter: char| letter.is_ascii_digit() || letter == '-');
        self.field(&args[0], variable)
            .filter(|_| is_plain)
            .map(|path| [path, vec![key]].concat())
    }

    /// Whether an operand has the same value before the loop as within it, and costs little.
    fn is_known(&self, syntax: &Syntax) -> bool {
        match syntax {
            Syntax::Name(name) => self.scope.contains_key(name),
            Syntax::Call(name, args) => {
                !["RAND", "UUID", "DOCUMENT", "/", "%"].contains(&&**name)
                    && args.iter().all(|arg| self.is_known(arg))
            }
            Syntax::Array(all) => all.iter().all(|element| self.is_known(element)),
            _ => matches!(syntax, Syntax::Constant(_) | Syntax::Parameter(_)),
        }
    }

    fn comparisons(
        &mut self,
        condition: &Syntax,
        variable: &Name,
        found: &mut Vec<(String, &'static str, Expr)>,
    ) -> Result<()> {
        let Syntax::Call(operator, args) = condition else {
            return Ok(());
        };
        let sides = match (&**operator, &args[..]) {
            ("&&", _) => {
                return args
                    .iter()
                    .try_for_each(|part| self.comparisons(part, variable, found));
            }
            ("==", [left, right]) => vec![(left, "==", right), (right, "==", left)],
            ("<" | "<=", [left, right]) | (">" | ">=", [right, left]) => {
                vec![(left, "<=", right), (right, ">=", left)]
            }
            ("IN", [left, right]) => vec![(left, "IN", right)],
            _ => Vec::new(),
        };
        for (subject, operator, operand) in sides {
            if let Some(path) = self
                .field(subject, variable)
                .filter(|path| !path.is_empty() && self.is_known(operand))
            {
                found.push((path.join("."), operator, self.expr(operand)?));
            }
        }
        Ok(())
    }

    /// The filters that follow the loop choose its index, and still test each document.
    fn scan(&mut self, name: &Name, collection: &str, rest: &[Clause]) -> Result<Op> {
        let (collection, stats, mut comparisons) =
            (self.collection(collection)?, Rc::clone(&self.stats), Vec::new());
        for clause in rest.iter().take(100).take_while(|clause| {
            matches!(
                clause,
                Clause::Filter(_) | Clause::For(..) | Clause::Sort(_) | Clause::Let(..)
            )
        }) {
            match clause {
                Clause::Filter(condition) => self.comparisons(condition, name, &mut comparisons)?,
                // A subquery may write for each document, whatever later filters say.
                Clause::Let(_, value) | Clause::For(_, value)
                    if self.has_inner_changes && !matches!(value, Syntax::Name(_)) =>
                {
                    break;
                }
                _ => {}
            }
        }
        let slot = self.declare(name)?;
        Ok(Op::Produce(Box::new(move |context, row, next| {
            let filters = comparisons.iter().map(|(field, operator, operand)| {
                Ok(Filter {
                    field: field.clone(),
                    operator,
                    operand: operand.eval(context, row)?,
                })
            });
            let filters = filters.collect::<Result<Vec<_>>>()?;
            collection.scan(context, &filters, |context, document| {
                stats.scanned.update(|count| count + 1);
                row[slot] = document;
                next(context, row)
            })
        })))
    }
}
