//! Checks a query and turns it into a plan, in one pass over its clauses.

mod calls;
mod expressions;
mod matching;
mod projection;
mod starts;
mod updates;

use crate::ast::{Clause, Expr as Syntax, Imports, Query};
use crate::parser::unsupported;
use crate::{Signature, Type};
use orion_graph::store::Index;
use orion_graph::{Context, Expr, Kind, Name, Op, Plan, Result, Slot};
use std::collections::BTreeMap;

/// LIMIT: the variables and intermediate values of a query, because each buffered row has all of them.
const SLOTS_MAX: usize = 20_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Variable {
    pub slot: Slot,
    type_: Type,
    /// It comes from outside a subquery, and stays in scope after each `WITH` there.
    is_imported: bool,
}

type Scope = BTreeMap<Name, Variable>;
type Columns = Vec<(Name, Variable)>;

pub(crate) struct Compiled {
    pub plan: Plan,
    pub columns: Columns,
    /// The name of each slot, which is empty if it is no variable.
    pub names: Vec<Name>,
    pub parameters: Vec<Name>,
}

/// Where a list of clauses stands.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    Statement,
    /// In `CALL {}`.
    Subquery,
    /// In `EXISTS {}` and the like, where it need not end in `RETURN`.
    Expression,
}

pub(crate) struct Compiler<'a, 'c> {
    context: &'a mut Context<'c>,
    procedures: &'a [Signature],
    /// They are read when a pattern first needs them.
    indexes: Option<Vec<Index>>,
    scope: Scope,
    /// Expressions whose values a projection has put into slots.
    computed: Vec<(Syntax, Variable)>,
    names: Vec<Name>,
    parameters: Vec<Name>,
    /// The slots of all variables that expressions have used so far.
    reads: Vec<Slot>,
    /// The number of changing clauses so far.
    writes: usize,
}

fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Kind::Syntax.fail(message)
}

impl<'a, 'c> Compiler<'a, 'c> {
    pub fn new(context: &'a mut Context<'c>, procedures: &'a [Signature]) -> Self {
        Compiler {
            context,
            procedures,
            indexes: None,
            scope: Scope::new(),
            computed: Vec::new(),
            names: Vec::new(),
            parameters: Vec::new(),
            reads: Vec::new(),
            writes: 0,
        }
    }

    pub fn statement(mut self, query: &Query) -> Result<Compiled> {
        let mut plan = Plan::new();
        let columns = match &query.parts[..] {
            [only] if let [Clause::Call(call)] = &only[..] => self.standalone_call(call, &mut plan)?,
            _ => self.query(query, Place::Statement, &|_, _| Ok(Scope::new()), &mut plan)?,
        };
        Ok(Compiled {
            plan,
            columns,
            names: self.names,
            parameters: self.parameters,
        })
    }

    /// Computes an expression without variables.
    pub fn constant(mut self, syntax: &Syntax) -> Result<orion_graph::Value> {
        let (expr, _) = self.expr(syntax)?;
        crate::require(&self.parameters, self.context)?;
        expr.eval(
            self.context,
            &mut vec![orion_graph::Value::Null; self.names.len()],
        )
    }

    fn slot(&mut self, name: &str, type_: Type) -> Result<Variable> {
        if self.names.len() == SLOTS_MAX {
            return unsupported(&format!(
                "more than {SLOTS_MAX} variables and pattern elements; use UNWIND with a parameter"
            ));
        }
        self.names.push(name.into());
        Ok(Variable {
            slot: self.names.len() - 1,
            type_,
            is_imported: false,
        })
    }

    /// A slot for an intermediate value, which this step of the plan computes.
    fn keep(&mut self, name: &str, (expr, type_): (Expr, Type), plan: &mut Plan) -> Result<Variable> {
        if let Expr::Slot(slot) = expr {
            return Ok(Variable {
                slot,
                type_,
                is_imported: false,
            });
        }
        let variable = self.slot(name, type_)?;
        plan.push(Op::Let(variable.slot, expr));
        Ok(variable)
    }

    fn declare(&mut self, name: &Name, type_: Type) -> Result<Slot> {
        let variable = self.slot(name, type_)?;
        self.introduce(name, variable).map(|()| variable.slot)
    }

    fn introduce(&mut self, name: &Name, variable: Variable) -> Result<()> {
        match self.scope.insert(name.clone(), variable) {
            Some(_) => invalid(format!("the variable `{name}` is already declared")),
            None => Ok(()),
        }
    }

    /// Compiles with another scope.
    fn within<T>(&mut self, scope: Scope, compile: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.context.tick(1 + scope.len())?;
        let outer = std::mem::replace(&mut self.scope, scope);
        let compiled = compile(self);
        self.scope = outer;
        compiled
    }

    /// The present scope, as a subquery imports it.
    fn imported(&self) -> Scope {
        self.scope
            .iter()
            .map(|(name, variable)| {
                (
                    name.clone(),
                    Variable {
                        is_imported: true,
                        ..*variable
                    },
                )
            })
            .collect()
    }

    /// `scope_of` gives the variables with which each part of the union starts.
    fn query(
        &mut self,
        query: &Query,
        place: Place,
        scope_of: &dyn Fn(&Self, &[Clause]) -> Result<Scope>,
        plan: &mut Plan,
    ) -> Result<Columns> {
        if let ([only], Place::Statement) = (&query.parts[..], place) {
            return self.clauses(only, place, plan);
        }
        let (mut plans, mut all) = (Vec::new(), None::<Columns>);
        for clauses in &query.parts {
            let mut part = Plan::new();
            let own = self.within(scope_of(self, clauses)?, |compiler| {
                compiler.clauses(clauses, place, &mut part)
            })?;
            let columns = match &mut all {
                Some(columns) => columns,
                None => all.insert(
                    own.iter()
                        .map(|(name, it)| Ok((name.clone(), self.slot(name, it.type_)?)))
                        .collect::<Result<_>>()?,
                ),
            };
            for (name, column) in columns.iter_mut() {
                let (_, source) = own
                    .iter()
                    .find(|(own, _)| own == name)
                    .ok_or_else(differing_columns)?;
                column.type_ = column.type_.or(source.type_);
                part.push(Op::Let(column.slot, Expr::Slot(source.slot)));
            }
            if own.len() != columns.len() {
                return Err(differing_columns());
            }
            plans.push(part);
        }
        let (columns, mut union) = (all.unwrap_or_default(), vec![Op::Union(plans)]);
        if query.is_distinct {
            union.push(Op::Distinct(
                columns.iter().map(|(_, column)| column.slot).collect(),
            ));
        }
        // Each run of a subquery has its own set of distinct rows.
        plan.push(if union.len() == 1 {
            union.remove(0)
        } else {
            Op::Union(vec![union])
        });
        Ok(columns)
    }

    fn clauses(&mut self, clauses: &[Clause], place: Place, plan: &mut Plan) -> Result<Columns> {
        let mut may_end = false;
        for (index, clause) in clauses.iter().enumerate() {
            match clause {
                Clause::Return(_) | Clause::Finish if index + 1 < clauses.len() => {
                    return invalid("RETURN or FINISH must be the last clause");
                }
                Clause::Return(projection) => {
                    if place == Place::Subquery && projection.items.iter().any(|item| !item.has_alias) {
                        return invalid("an expression in the RETURN of a subquery needs an alias with AS");
                    }
                    if projection.items.is_empty() && self.scope.is_empty() {
                        return invalid("RETURN * needs a variable in scope");
                    }
                    return self.projection(projection, plan);
                }
                _ => may_end = self.clause(clause, plan)?,
            }
        }
        if !may_end && place != Place::Expression {
            return invalid("a query must end with RETURN, FINISH, or a clause that changes the graph");
        }
        plan.pop_if(|last| matches!(last, Op::Buffer));
        Ok(Columns::new())
    }

    /// Returns whether a query may end with the clause.
    fn clause(&mut self, clause: &Clause, plan: &mut Plan) -> Result<bool> {
        let (writes, mut own) = (self.writes, Plan::new());
        let may_end = match clause {
            Clause::Match(patterns, filter) => self
                .matching(patterns, filter.as_ref(), &mut own)
                .map(|()| false)?,
            Clause::Optional(inner) => {
                let (first, mut inner_plan) = (self.names.len(), Plan::new());
                let may_end = self.clause(inner, &mut inner_plan)?;
                own.push(Op::Optional(inner_plan, first..self.names.len()));
                may_end
            }
            Clause::Unwind(list, name) => {
                let (list, type_) = self.expr(list)?;
                own.push(Op::Unwind(self.declare(name, type_.element())?, list));
                false
            }
            Clause::With(projection) if projection.items.iter().any(|item| !item.has_alias) => {
                return invalid("an expression in WITH needs an alias with AS");
            }
            Clause::With(projection) => self.projection(projection, &mut own).map(|_| false)?,
            Clause::Return(_) | Clause::Finish => true,
            Clause::Subquery(imports, query) => self.subquery(imports, query, &mut own)?,
            Clause::Call(call) => self.call(call, &mut own)?.is_empty(),
            update => self.update(update, &mut own).map(|()| true)?,
        };
        let is_writing = self.writes > writes;
        if is_writing
            && !matches!(
                plan[..],
                [] | [.., Op::Buffer] | [Op::Unwind(_, Expr::Parameter(_))]
            )
        {
            plan.push(Op::Buffer);
        }
        plan.append(&mut own);
        plan.extend(is_writing.then_some(Op::Buffer));
        Ok(may_end)
    }

    fn subquery(&mut self, imports: &Imports, query: &Query, plan: &mut Plan) -> Result<bool> {
        let scope_of = |compiler: &Self, clauses: &[Clause]| match (imports, clauses) {
            (Imports::All, _) => Ok(compiler.imported()),
            (Imports::Named(names), _) => {
                let import = |name: &Name| {
                    Ok((
                        name.clone(),
                        Variable {
                            is_imported: true,
                            ..compiler.variable(name)?
                        },
                    ))
                };
                names.iter().map(import).collect()
            }
            (Imports::ByWith, [Clause::With(_), ..]) => Ok(compiler
                .scope
                .iter()
                .map(|(name, it)| {
                    (
                        name.clone(),
                        Variable {
                            is_imported: false,
                            ..*it
                        },
                    )
                })
                .collect()),
            (Imports::ByWith, _) => Ok(Scope::new()),
        };
        let mut inner = Plan::new();
        let columns = self.query(query, Place::Subquery, &scope_of, &mut inner)?;
        if columns.is_empty() {
            plan.push(Op::Each(inner));
            return Ok(true);
        }
        plan.append(&mut inner);
        columns
            .iter()
            .try_for_each(|(name, variable)| self.introduce(name, *variable))
            .map(|()| false)
    }

    fn variable(&self, name: &Name) -> Result<Variable> {
        self.scope
            .get(name)
            .copied()
            .ok_or_else(|| Kind::Syntax.error(format!("the variable `{name}` is not defined here")))
    }
}

fn differing_columns() -> orion_graph::Error {
    Kind::Syntax.error("all parts of a UNION must return the same columns")
}
