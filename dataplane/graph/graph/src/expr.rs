//! An [`Expr`]ession computes a value from a row. Null is an unknown truth.

use crate::value::{Path, Properties};
use crate::{Context, Flow, Name, Plan, Result, Row, Slot, Value, run};

/// An operator or a function of a query language.
pub type Function = fn(&mut Context<'_>, &[Value]) -> Result<Value>;

/// An expression.
pub enum Expr {
    /// A value.
    Constant(Value),
    /// A variable.
    Slot(Slot),
    /// A parameter of the query.
    Parameter(Name),
    /// A list.
    List(Vec<Expr>),
    /// A map.
    Map(Vec<(Name, Expr)>),
    /// The path from a node over edges and lists of edges.
    Path(Slot, Vec<Slot>),
    /// A function of these arguments.
    Call(Function, Vec<Expr>),
    /// Whether all are true.
    And(Vec<Expr>),
    /// Whether any is true.
    Or(Vec<Expr>),
    /// The first that is not null.
    Coalesce(Vec<Expr>),
    /// The second of the first pair whose first is true, or else null.
    Case(Vec<(Expr, Expr)>),
    /// Puts the first into the slot, and then computes the second.
    Let(Slot, Box<[Expr; 2]>),
    /// Puts each element of the first into the slot. If the second is true, the third joins the result.
    Comprehension(Slot, Box<[Expr; 3]>),
    /// Puts each element of the first into the slot, and counts how often the second is true.
    Quantified(Quantifier, Slot, Box<[Expr; 2]>),
    /// The first slot starts with the first. For each element of the second, which goes into the second slot,
    /// it is replaced by the third.
    Reduce([Slot; 2], Box<[Expr; 3]>),
    /// The rows of a plan.
    Subquery(Gather, Plan),
}

/// For how many elements a condition must hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant says it")]
pub enum Quantifier {
    All,
    Any,
    None,
    Single,
}

/// What a subquery makes of its rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gather {
    /// Whether there is one.
    Exists,
    /// Their number.
    Count,
    /// A list of the values in this slot.
    Collect(Slot),
}

impl Expr {
    /// Whether the expression is true.
    pub fn holds(&self, context: &mut Context<'_>, row: &mut Row) -> Result<bool> {
        Ok(self.eval(context, row)?.truth()? == Some(true))
    }

    /// Computes the value.
    pub fn eval(&self, context: &mut Context<'_>, row: &mut Row) -> Result<Value> {
        let value = match self {
            Expr::Constant(value) => return Ok(value.clone()),
            Expr::Slot(slot) => return Ok(row[*slot].clone()),
            Expr::Parameter(name) => return Ok(context.parameters.get(name).cloned().unwrap_or_default()),
            Expr::Call(function, args) => {
                let args = &eval_all(args, context, row)?;
                function(context, args)?
            }
            Expr::List(items) => eval_all(items, context, row)?.into(),
            Expr::Map(entries) => {
                let entries = entries
                    .iter()
                    .map(|(key, value)| Ok((key.clone(), value.eval(context, row)?)));
                entries.collect::<Result<Properties>>()?.into()
            }
            Expr::Path(start, steps) => path(row, *start, steps).into(),
            Expr::And(operands) => decide(operands, false, context, row)?,
            Expr::Or(operands) => decide(operands, true, context, row)?,
            Expr::Coalesce(operands) => {
                let mut values = operands.iter().map(|operand| operand.eval(context, row));
                return values
                    .find(|value| !matches!(value, Ok(Value::Null)))
                    .unwrap_or(Ok(Value::Null));
            }
            Expr::Case(arms) => {
                for (condition, result) in arms {
                    if condition.holds(context, row)? {
                        return result.eval(context, row);
                    }
                }
                Value::Null
            }
            Expr::Let(slot, parts) => {
                row[*slot] = parts[0].eval(context, row)?;
                return parts[1].eval(context, row);
            }
            Expr::Comprehension(slot, parts) => comprehend(*slot, parts, context, row)?,
            Expr::Quantified(quantifier, slot, parts) => quantify(*quantifier, *slot, parts, context, row)?,
            Expr::Reduce(slots, parts) => reduce(*slots, parts, context, row)?,
            Expr::Subquery(gather, plan) => gather_rows(*gather, plan, context, row)?,
        };
        context.admit(value)
    }
}

pub(crate) fn eval_all(all: &[Expr], context: &mut Context<'_>, row: &mut Row) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(all.len());
    for expr in all {
        values.push(expr.eval(context, row)?);
    }
    Ok(values)
}

fn path(row: &Row, start: Slot, steps: &[Slot]) -> Option<Path> {
    let Value::Node(start) = row[start] else {
        return None;
    };
    let edges = steps
        .iter()
        .flat_map(|step| row[*step].elements())
        .map(|edge| match edge {
            Value::Edge(edge) => Some(edge.clone()),
            _ => None,
        });
    Some(Path {
        start,
        edges: edges.collect::<Option<_>>()?,
    })
}

/// One operand with the truth `decisive` decides, even if another one fails. The order of conditions is not
/// defined, so one can guard another that stands before it.
fn decide(operands: &[Expr], decisive: bool, context: &mut Context<'_>, row: &mut Row) -> Result<Value> {
    let mut outcome = Ok(Some(!decisive));
    for operand in operands {
        match operand.eval(context, row).and_then(|value| value.truth()) {
            Ok(Some(truth)) if truth == decisive => return Ok(decisive.into()),
            Ok(Some(_)) => {}
            Ok(None) => outcome = outcome.and(Ok(None)),
            Err(error) if error.is_of_values() => outcome = outcome.and(Err(error)),
            Err(error) => return Err(error),
        }
    }
    outcome.map(Value::from)
}

fn comprehend(
    slot: Slot,
    [list, filter, map]: &[Expr; 3],
    context: &mut Context<'_>,
    row: &mut Row,
) -> Result<Value> {
    let (list, mut kept) = (list.eval(context, row)?, Vec::new());
    for element in list.elements() {
        context.tick(1)?;
        row[slot] = element.clone();
        if filter.holds(context, row)? {
            kept.push(map.eval(context, row)?);
        }
    }
    Ok((!list.is_null()).then_some(kept).into())
}

fn quantify(
    quantifier: Quantifier,
    slot: Slot,
    [list, test]: &[Expr; 2],
    context: &mut Context<'_>,
    row: &mut Row,
) -> Result<Value> {
    let (list, mut matches, mut is_unknown) = (list.eval(context, row)?, 0, false);
    for element in list.elements() {
        context.tick(1)?;
        row[slot] = element.clone();
        match (test.eval(context, row)?.truth()?, quantifier) {
            (None, _) => is_unknown = true,
            (Some(false), Quantifier::All) | (Some(true), Quantifier::None) => return Ok(false.into()),
            (Some(true), Quantifier::Any) => return Ok(true.into()),
            (Some(true), Quantifier::Single) if matches == 1 => return Ok(false.into()),
            (Some(truth), _) => matches += usize::from(truth),
        }
    }
    let outcome = match quantifier {
        Quantifier::All | Quantifier::None => true,
        Quantifier::Any | Quantifier::Single => matches == 1,
    };
    Ok((!is_unknown && !list.is_null()).then_some(outcome).into())
}

fn reduce(
    [total, slot]: [Slot; 2],
    [first, list, step]: &[Expr; 3],
    context: &mut Context<'_>,
    row: &mut Row,
) -> Result<Value> {
    let list = list.eval(context, row)?;
    row[total] = first.eval(context, row)?;
    for element in list.elements() {
        context.tick(1)?;
        row[slot] = element.clone();
        row[total] = step.eval(context, row)?;
    }
    Ok((!list.is_null()).then(|| std::mem::take(&mut row[total])).into())
}

fn gather_rows(gather: Gather, plan: &Plan, context: &mut Context<'_>, row: &mut Row) -> Result<Value> {
    let (mut count, mut values) = (0, Vec::new());
    run(plan, context, row, &mut |_, row| {
        count += 1;
        if let Gather::Collect(slot) = gather {
            values.push(row[slot].clone());
        }
        Ok(if gather == Gather::Exists {
            Flow::Stop
        } else {
            Flow::Continue
        })
    })?;
    Ok(match gather {
        Gather::Exists => (count > 0).into(),
        Gather::Count => Value::Integer(count),
        Gather::Collect(_) => values.into(),
    })
}
