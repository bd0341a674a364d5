//! Compiles expressions, and rejects those whose types cannot fit.

use super::{Compiler, Place, Variable, invalid};
use crate::Type;
use crate::ast::{Clause, Expr as Syntax, Labels, Pattern, Query, SUBJECT};
use crate::functions::{self, Builtin};
use crate::parser::unsupported;
use orion_graph::{Expr, Gather, Name, Op, Plan, Result, Shortest, Slot, Value};

pub(super) type Typed = (Expr, Type);

/// A call of a function that this crate has.
pub(super) fn call(name: &str, args: Vec<Expr>) -> Result<Expr> {
    Ok(Expr::Call(functions::named(name)?.run, args))
}

pub(super) fn mentions(syntax: &Syntax, name: &Name) -> bool {
    syntax.contains(&|part| matches!(part, Syntax::Variable(own) if own == name))
}

impl Compiler<'_, '_> {
    /// An expression that must be able to have this type.
    pub(super) fn expect(&mut self, syntax: &Syntax, wanted: Type) -> Result<Typed> {
        let (expr, type_) = self.expr(syntax)?;
        if type_.meets(wanted) {
            Ok((expr, type_))
        } else {
            invalid(format!(
                "type mismatch: expected {wanted}, but the value is {type_}"
            ))
        }
    }

    /// A pattern is a condition too.
    pub(super) fn condition(&mut self, syntax: &Syntax) -> Result<Expr> {
        match syntax {
            Syntax::Pattern(pattern) if pattern.shortest.is_none() => {
                Ok(Expr::Subquery(Gather::Exists, self.closed_pattern(pattern)?.0))
            }
            _ => Ok(self.expect(syntax, Type::BOOLEAN)?.0),
        }
    }

    fn conditions(&mut self, all: &[Syntax]) -> Result<Vec<Expr>> {
        all.iter().map(|syntax| self.condition(syntax)).collect()
    }

    pub(super) fn expr(&mut self, syntax: &Syntax) -> Result<Typed> {
        self.context.tick(1 + self.computed.len())?;
        if let Some((_, variable)) = self.computed.iter().find(|(computed, _)| computed == syntax) {
            return Ok((Expr::Slot(variable.slot), variable.type_));
        }
        let constant = |value: Value, type_| (Expr::Constant(value), type_);
        Ok(match syntax {
            Syntax::Null => constant(Value::Null, Type::ANY),
            &Syntax::Boolean(truth) => constant(truth.into(), Type::BOOLEAN),
            &Syntax::Integer(integer) => constant(integer.into(), Type::INTEGER),
            &Syntax::Float(float) => constant(float.into(), Type::FLOAT),
            Syntax::String(text) => constant(text.clone().into(), Type::STRING),
            Syntax::Parameter(name) => {
                self.parameters.push(name.clone());
                (Expr::Parameter(name.clone()), Type::ANY)
            }
            Syntax::Variable(name) => {
                let Variable { slot, type_, .. } = self.variable(name)?;
                self.reads.push(slot);
                (Expr::Slot(slot), type_)
            }
            Syntax::Property(subject, key) => {
                let (subject, _) = self.expect(subject, Type::KEYED.or(Type::TEMPORAL))?;
                (
                    Expr::Call(
                        functions::property,
                        vec![subject, Expr::Constant(key.clone().into())],
                    ),
                    Type::ANY,
                )
            }
            Syntax::List(items) => {
                let (items, type_) = self.alternatives(items.iter())?;
                (Expr::List(items), type_.list())
            }
            Syntax::Map(entries) => (self.entries(entries)?, Type::MAP),
            Syntax::MapProjection(subject, has_star, entries) => {
                let args = vec![
                    self.expect(subject, Type::KEYED)?.0,
                    Expr::Constant((*has_star).into()),
                    self.entries(entries)?,
                ];
                (call("{.}", args)?, Type::MAP)
            }
            Syntax::And(all) => (Expr::And(self.conditions(all)?), Type::BOOLEAN),
            Syntax::Or(all) => (Expr::Or(self.conditions(all)?), Type::BOOLEAN),
            Syntax::Operator(name @ ("NOT" | "XOR"), all) => {
                (call(name, self.conditions(all)?)?, Type::BOOLEAN)
            }
            Syntax::Operator(name, args) => self.builtin(functions::named(name)?, args)?,
            Syntax::HasLabels(subject, labels) => {
                let (subject, _) = self.expect(subject, Type::ENTITY)?;
                let slot = self.slot("", Type::ENTITY)?.slot;
                (
                    Expr::Let(slot, Box::new([subject, has_labels(slot, labels)?])),
                    Type::BOOLEAN,
                )
            }
            Syntax::Function {
                name,
                is_distinct,
                args,
            } => self.function(name, *is_distinct, args)?,
            Syntax::Case(None, arms) => self.case(arms)?,
            Syntax::Case(Some(subject), arms) => {
                let (subject, type_) = self.expr(subject)?;
                let (slot, (case, type_)) =
                    self.with_local(&SUBJECT.into(), type_, |compiler| compiler.case(arms))?;
                (Expr::Let(slot, Box::new([subject, case])), type_)
            }
            Syntax::Comprehension(name, parts) => {
                let (list, type_) = self.expect(&parts[0], Type::LIST)?;
                let body =
                    |compiler: &mut Self| Ok((compiler.condition(&parts[1])?, compiler.expr(&parts[2])?));
                let (slot, (filter, (result, type_))) = self.with_local(name, type_.element(), body)?;
                (
                    Expr::Comprehension(slot, Box::new([list, filter, result])),
                    type_.list(),
                )
            }
            Syntax::Quantified(quantifier, name, parts) => {
                let (list, type_) = self.expect(&parts[0], Type::LIST)?;
                let (slot, test) =
                    self.with_local(name, type_.element(), |compiler| compiler.condition(&parts[1]))?;
                (
                    Expr::Quantified(*quantifier, slot, Box::new([list, test])),
                    Type::BOOLEAN,
                )
            }
            Syntax::Reduce([total, name], parts) => {
                let ((first, _), (list, type_)) =
                    (self.expr(&parts[0])?, self.expect(&parts[1], Type::LIST)?);
                let step = |compiler: &mut Self| {
                    compiler.with_local(name, type_.element(), |compiler| compiler.expr(&parts[2]))
                };
                let (total, (slot, (step, _))) = self.with_local(total, Type::ANY, step)?;
                (
                    Expr::Reduce([total, slot], Box::new([first, list, step])),
                    Type::ANY,
                )
            }
            Syntax::Pattern(pattern) => {
                let Some(shortest) = pattern.shortest else {
                    return invalid(
                        "a pattern can only be a condition; use a pattern comprehension, COUNT {} or EXISTS {}",
                    );
                };
                let (plan, path) = self.closed_pattern(pattern)?;
                let paths = Expr::Subquery(Gather::Collect(path), plan);
                if shortest == Shortest::All {
                    (paths, Type::PATH.list())
                } else {
                    (call("head", vec![paths])?, Type::PATH)
                }
            }
            Syntax::Subquery(keyword, query) => self.gather(keyword, query)?,
        })
    }

    /// The expressions, and the type that any of them can have.
    fn alternatives<'s>(&mut self, all: impl Iterator<Item = &'s Syntax>) -> Result<(Vec<Expr>, Type)> {
        let (exprs, types): (Vec<_>, Vec<_>) = all.map(|syntax| self.expr(syntax)).collect::<Result<_>>()?;
        Ok((exprs, types.into_iter().reduce(Type::or).unwrap_or(Type::ANY)))
    }

    fn entries(&mut self, entries: &[(Name, Syntax)]) -> Result<Expr> {
        entries
            .iter()
            .map(|(key, value)| Ok((key.clone(), self.expr(value)?.0)))
            .collect::<Result<_>>()
            .map(Expr::Map)
    }

    fn case(&mut self, arms: &[(Syntax, Syntax)]) -> Result<Typed> {
        let conditions = arms
            .iter()
            .map(|(condition, _)| self.condition(condition))
            .collect::<Result<Vec<_>>>()?;
        let (results, type_) = self.alternatives(arms.iter().map(|(_, result)| result))?;
        Ok((Expr::Case(conditions.into_iter().zip(results).collect()), type_))
    }

    /// Compiles with a variable that hides any other of its name.
    pub(super) fn with_local<T>(
        &mut self,
        name: &Name,
        type_: Type,
        compile: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(Slot, T)> {
        let variable = self.slot(name, type_)?;
        let hidden = self.scope.insert(name.clone(), variable);
        let mut outdated = Vec::from_iter(
            self.computed
                .extract_if(.., |(computed, _)| mentions(computed, name)),
        );
        let compiled = compile(self)?;
        self.computed.append(&mut outdated);
        self.scope.remove(name);
        self.scope.extend(hidden.map(|hidden| (name.clone(), hidden)));
        Ok((variable.slot, compiled))
    }

    fn function(&mut self, name: &str, is_distinct: bool, args: &[Syntax]) -> Result<Typed> {
        match (name, args) {
            _ if super::projection::is_aggregate(name) => {
                invalid(format!("{name}() aggregates, and cannot be used here"))
            }
            _ if is_distinct => invalid(format!("{name}() does not aggregate, so it cannot have DISTINCT")),
            ("coalesce", [_, ..]) => self
                .alternatives(args.iter())
                .map(|(all, type_)| (Expr::Coalesce(all), type_)),
            ("exists", [pattern @ Syntax::Pattern(_)]) => Ok((self.condition(pattern)?, Type::BOOLEAN)),
            ("exists", _) => invalid("exists() takes a pattern; test a property with IS NOT NULL"),
            // The names of operators are not those of functions.
            _ if !name.starts_with(char::is_alphabetic) => invalid(format!("there is no function {name}()")),
            _ => self.builtin(functions::named(name)?, args),
        }
    }

    fn builtin(&mut self, builtin: &Builtin, args: &[Syntax]) -> Result<Typed> {
        let Builtin {
            name,
            takes,
            least,
            gives,
            run,
        } = builtin;
        if !(*least..=takes.len()).contains(&args.len()) && *name != "LABELS" {
            return invalid(format!("{name}() cannot take {} arguments", args.len()));
        }
        let args = args
            .iter()
            .zip(takes.iter().cycle())
            .map(|(arg, wanted)| Ok(self.expect(arg, *wanted)?.0));
        Ok((Expr::Call(*run, args.collect::<Result<_>>()?), *gives))
    }

    /// Plans a pattern that may declare no variable. Also returns the slot of its path.
    fn closed_pattern(&mut self, pattern: &Pattern) -> Result<(Plan, Slot)> {
        let edges = pattern.edges.iter().map(|edge| &edge.element);
        for name in pattern
            .nodes
            .iter()
            .chain(edges)
            .filter_map(|element| element.name.as_ref())
        {
            self.variable(name)?;
        }
        let path: Name = format!("\0{}", self.names.len()).into();
        let pattern = Pattern {
            name: pattern.shortest.map(|_| path.clone()),
            ..pattern.clone()
        };
        self.apart(|compiler| {
            let mut plan = Plan::new();
            compiler.matching(&[pattern], None, &mut plan)?;
            Ok((plan, compiler.scope.get(&path).map_or(0, |path| path.slot)))
        })
    }

    /// Compiles a part of an expression that sees all variables, and keeps its own to itself.
    fn apart<T>(&mut self, compile: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (computed, writes) = (std::mem::take(&mut self.computed), self.writes);
        let compiled = self.within(self.imported(), compile)?;
        self.computed = computed;
        if self.writes > writes {
            invalid("an expression cannot change the graph")
        } else {
            Ok(compiled)
        }
    }

    fn gather(&mut self, keyword: &str, query: &Query) -> Result<Typed> {
        let mut plan = Plan::new();
        let columns = self.apart(|compiler| {
            compiler.query(
                query,
                Place::Expression,
                &|compiler, _| Ok(compiler.imported()),
                &mut plan,
            )
        })?;
        if query.is_distinct
            && query
                .parts
                .iter()
                .any(|part| !matches!(part.last(), Some(Clause::Return(_))))
        {
            return unsupported("UNION without RETURN");
        }
        if let [Op::Union(parts)] = &mut plan[..]
            && let [only] = &mut parts[..]
        {
            plan = std::mem::take(only);
        }
        let (gather, type_) = match (keyword, &columns[..]) {
            ("EXISTS", _) => (Gather::Exists, Type::BOOLEAN),
            ("COUNT", _) => (Gather::Count, Type::INTEGER),
            (_, [(_, column)]) => (Gather::Collect(column.slot), column.type_.list()),
            _ => return invalid("COLLECT {} must return exactly one column"),
        };
        Ok((Expr::Subquery(gather, plan), type_))
    }
}

fn has_labels(slot: Slot, labels: &Labels) -> Result<Expr> {
    let each = |all: &[Labels]| {
        all.iter()
            .map(|part| has_labels(slot, part))
            .collect::<Result<_>>()
    };
    match labels {
        Labels::One(name) => call(":", vec![Expr::Slot(slot), Expr::Constant(name.clone().into())]),
        Labels::Any => call(":", vec![Expr::Slot(slot)]),
        Labels::Not(inner) => call("NOT", vec![has_labels(slot, inner)?]),
        Labels::And(all) => each(all).map(Expr::And),
        Labels::Or(all) => each(all).map(Expr::Or),
    }
}
