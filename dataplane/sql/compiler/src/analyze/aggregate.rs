//! Aggregates and window functions.

use super::compare::{check_ordered, key, sort_term};
use super::overload::{DEFINITIONS, Kind};
use super::{Analyzer, Typed};
use crate::postgres::call::Expansion;
use crate::reader::{name_of, unsupported};
use crate::tree::list;
use crate::tree::scope_bit;
use crate::tree::{Sql, sql};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, Value, state};
use sqlparser::ast::{
    DuplicateTreatment, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList,
    Ident, OrderByExpr, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};

/// The clauses of an aggregate's call, in SQLite's dialect.
#[derive(Clone, Default)]
pub(crate) struct Decoration {
    pub is_distinct: bool,
    pub order: Sql,
    /// FILTER and OVER.
    pub after: Sql,
    pub is_window: bool,
    /// Whether rows leave the window.
    pub moves: bool,
    /// That of MySQL's GROUP_CONCAT.
    pub separator: Option<Typed>,
}

impl Analyzer<'_> {
    pub(crate) fn aggregate(
        &mut self,
        name: &str,
        function: &Function,
        list: &FunctionArgumentList,
    ) -> Result<Typed> {
        // In the definition of another aggregate, the call has that one's clauses.
        if let Some(decoration) = self.expansion.as_ref().and_then(|outer| outer.decoration.clone()) {
            let arguments = self.aggregate_arguments(name, list)?;
            return self.decorated(name, arguments, decoration);
        }
        let is_window = function.over.is_some();
        let scope = self.scope();
        let allowed = (scope.allows_aggregates, scope.allows_windows);
        if !(if is_window { allowed.1 } else { allowed.0 }) {
            let (state, what) = if is_window {
                (state::WINDOWING_ERROR, "window")
            } else {
                (state::GROUPING_ERROR, "aggregate")
            };
            return Err(Error::new(
                state,
                format_args!("the {what} function {name}() is not allowed here"),
            ));
        }
        *(if is_window {
            &mut scope.windows
        } else {
            &mut scope.aggregates
        }) += 1;
        (scope.allows_aggregates, scope.allows_windows) = (is_window, false);
        let uses = scope.uses.len();
        let arguments = self.aggregate_arguments(name, list)?;
        let mut decoration = self.decoration(function, list, &arguments)?;
        let scope = self.scope();
        (scope.allows_aggregates, scope.allows_windows) = allowed;
        if !is_window {
            scope.uses.truncate(uses);
            self.check_level(&arguments)?;
        }
        if decoration.is_distinct {
            arguments
                .iter()
                .try_for_each(|argument| check_ordered(argument.ty))?;
            // PostgreSQL finds the distinct values by sorting them.
            if let Some(first) = arguments
                .first()
                .filter(|first| decoration.order.is_empty() && first.value().is_none() && name != "count")
            {
                decoration.order = sql!(" ORDER BY {} NULLS LAST", key(first)?);
            }
        }
        self.dialect.aggregate(self, name, arguments, decoration)
    }

    /// An aggregate of only the columns of an outer query belongs to that query.
    fn check_level(&self, arguments: &[Typed]) -> Result<()> {
        let mentions = |depth: usize| {
            arguments
                .iter()
                .any(|argument| argument.sql.facts().scopes & scope_bit(depth) != 0)
        };
        match !mentions(self.scopes.len()) && (1..self.scopes.len()).any(mentions) {
            true => Err(Error::unsupported(
                "an aggregate of only the columns of an outer query",
            )),
            false => Ok(()),
        }
    }

    fn aggregate_arguments(&mut self, name: &str, list: &FunctionArgumentList) -> Result<Vec<Typed>> {
        match &list.args[..] {
            [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] if name == "count" => Ok(Vec::new()),
            arguments => self.arguments(name, arguments),
        }
    }

    fn decoration(
        &mut self,
        function: &Function,
        list: &FunctionArgumentList,
        arguments: &[Typed],
    ) -> Result<Decoration> {
        let mut decoration = Decoration {
            is_distinct: list.duplicate_treatment == Some(DuplicateTreatment::Distinct),
            ..Decoration::default()
        };
        for clause in &list.clauses {
            match clause {
                FunctionArgumentClause::OrderBy(order) => {
                    decoration.order = self.order_clause(order, arguments)?.0
                }
                FunctionArgumentClause::Separator(text) if self.rules().sorts_by_arguments => {
                    decoration.separator = Some(self.expr(&sqlparser::ast::Expr::Value(text.clone()))?)
                }
                other => return Err(unsupported("the clause", other)),
            }
        }
        if let Some(filter) = &function.filter {
            decoration.after = sql!(" FILTER (WHERE {})", self.condition(filter, "FILTER")?);
        }
        let window = match &function.over {
            None => return Ok(decoration),
            Some(_) if decoration.is_distinct || !list.clauses.is_empty() => {
                return Err(Error::unsupported(
                    "DISTINCT or ORDER BY in the arguments of a window function",
                ));
            }
            Some(WindowType::NamedWindow(name)) => self.named_window(name)?,
            Some(WindowType::WindowSpec(window)) => self.inherited(window)?,
        };
        let mut partition = Vec::new();
        for value in self.exprs(&window.partition_by)? {
            partition.push(key(&self.settled(value)?)?);
        }
        let partition = if partition.is_empty() {
            Sql::default()
        } else {
            sql!("PARTITION BY {}", crate::tree::list(partition))
        };
        let (order, keys) = self.order_clause(&window.order_by, &[])?;
        let frame = window
            .window_frame
            .as_ref()
            .map(|frame| self.frame(frame, &keys))
            .transpose()?;
        decoration.is_window = true;
        decoration.moves = window
            .window_frame
            .is_some_and(|frame| frame.start_bound != WindowFrameBound::Preceding(None));
        decoration.after += &sql!(" OVER ({}{}{})", partition, order, frame.unwrap_or_default());
        Ok(decoration)
    }

    fn named_window(&mut self, name: &Ident) -> Result<WindowSpec> {
        let found = self
            .scope()
            .named_windows
            .iter()
            .find(|(other, _)| *other == name_of(name));
        let missing = || {
            Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("window \"{name}\" does not exist"),
            )
        };
        found.map(|(_, window)| window.clone()).ok_or_else(missing)
    }

    /// Completes a window with the clauses of the one that it names.
    pub(crate) fn inherited(&mut self, window: &WindowSpec) -> Result<WindowSpec> {
        let mut window = window.clone();
        if let Some(name) = window.window_name.take() {
            let base = self.named_window(&name)?;
            if !window.partition_by.is_empty()
                || base.window_frame.is_some()
                || !(base.order_by.is_empty() || window.order_by.is_empty())
            {
                return Err(Error::new(
                    state::WINDOWING_ERROR,
                    format_args!("cannot override the clauses of window \"{name}\""),
                ));
            }
            window.partition_by = base.partition_by;
            window.order_by.extend(base.order_by);
        }
        Ok(window)
    }

    /// Returns ORDER BY with a space before it, or nothing, and the values that it sorts by.
    /// In MySQL's dialect, a number is a position among the `arguments`.
    fn order_clause(&mut self, order: &[OrderByExpr], arguments: &[Typed]) -> Result<(Sql, Vec<Typed>)> {
        let (mut terms, mut values) = (Vec::new(), Vec::new());
        for term in order {
            let value = match crate::mysql::analyze::position_in(&term.expr)
                .filter(|_| self.rules().sorts_by_arguments)
            {
                Some(digits) => {
                    let index = digits.parse::<usize>().ok().and_then(|it| it.checked_sub(1));
                    let message = format_args!("Unknown column '{digits}' in 'order clause'");
                    let argument = index.and_then(|index| arguments.get(index));
                    let argument = argument.ok_or_else(|| Error::new(state::UNDEFINED_COLUMN, message))?;
                    super::expr::repeatable(argument.clone(), "ORDER BY")?
                }
                None => self.expr(&term.expr)?,
            };
            let value = self.settled(value)?;
            terms.extend(sort_term(&value, term, self.dialect)?);
            values.push(value);
        }
        Ok((
            if terms.is_empty() {
                Sql::default()
            } else {
                sql!(" ORDER BY {}", list(terms))
            },
            values,
        ))
    }

    fn frame(&mut self, frame: &WindowFrame, keys: &[Typed]) -> Result<Sql> {
        let is_whole = matches!(keys, [key] if key.ty.scalar().is_some_and(Base::is_integer));
        let mut bound = |bound: &WindowFrameBound| {
            let (offset, direction) = match bound {
                WindowFrameBound::CurrentRow => return Ok(sql!("CURRENT ROW")),
                WindowFrameBound::Preceding(offset) => (offset, "PRECEDING"),
                WindowFrameBound::Following(offset) => (offset, "FOLLOWING"),
            };
            let Some(offset) = offset else {
                return Ok(sql!("UNBOUNDED {}", direction));
            };
            if frame.units == WindowFrameUnits::Range && !is_whole {
                return Err(Error::unsupported(
                    "RANGE with an offset for a type other than an integer",
                ));
            }
            let offset = self.expr(offset)?;
            Ok(sql!(
                "{} {}",
                self.coerce(offset, Base::Int8.ty(), Context::Implicit)?.sql,
                direction
            ))
        };
        let end = frame.end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow);
        Ok(sql!(
            " {} BETWEEN {} AND {}",
            frame.units.to_string(),
            bound(&frame.start_bound)?,
            bound(end)?
        ))
    }

    pub(crate) fn decorated(
        &mut self,
        mut name: &str,
        mut arguments: Vec<Typed>,
        decoration: Decoration,
    ) -> Result<Typed> {
        if let ("min" | "max", [only]) = (name, &arguments[..])
            && only.ty.is(Base::Enum)
        {
            let rank = self.decorated(name, vec![Typed::new(key(only)?, Base::Int4.ty())], decoration)?;
            return Ok(self.of_rank(rank.sql, only.ty));
        }
        // PostgreSQL starts a new line for each record or array.
        if let ("json_agg", [only], false) = (name, &mut arguments[..], decoration.is_distinct)
            && (only.ty.is(Base::Record) || only.ty.is_array())
        {
            name = "_json_agg_lines";
            if only.ty.is(Base::Record) {
                *only = self.record_to_json(only.clone())?;
            }
        }
        // SQLite's DISTINCT needs an aggregate of one argument, so some have a second definition for it.
        let variant = Some(format!("_{name}_distinct"))
            .filter(|it| decoration.is_distinct && DEFINITIONS.contains_key(it));
        let (choice, arguments) = self.resolve(variant.as_deref().unwrap_or(name), arguments)?;
        let body = &choice.definition.body;
        match (choice.definition.kind, arguments.get(1).map(Typed::value)) {
            (Kind::Summary, _) => {
                let value = self.expand(
                    body,
                    Expansion {
                        arguments,
                        decoration: Some(decoration),
                    },
                )?;
                return self.coerce(value, choice.result, Context::Explicit);
            }
            (Kind::Window, _) if !decoration.is_window => {
                return Err(Error::new(
                    state::WRONG_OBJECT_TYPE,
                    format_args!("window function {name} requires an OVER clause"),
                ));
            }
            (Kind::Window, Some(offset))
                if name != "interpolate" && !matches!(offset, Some(Value::Integer(0..))) =>
            {
                return Err(Error::unsupported(format_args!(
                    "an offset of {name}() that is negative or no constant"
                )));
            }
            _ if matches!(name, "min" | "max") => check_ordered(choice.result)?,
            _ => {}
        }
        let (before, rest) = body.split_once('{').unwrap_or((body, ""));
        let (inside, after) = rest.split_once('}').unwrap_or((rest, ""));
        if decoration.is_distinct && inside.contains(',') {
            return Err(Error::unsupported(format_args!(
                "DISTINCT in this aggregate of type {}",
                choice.result.sql_name()
            )));
        }
        let window = if decoration.moves && before.ends_with("pg_fold") {
            "_window"
        } else {
            ""
        };
        let distinct = if decoration.is_distinct { "DISTINCT " } else { "" };
        let (
            inside,
            Decoration {
                order,
                after: clauses,
                ..
            },
        ) = (self.fill(inside, &arguments)?, decoration);
        Ok(Typed::new(
            sql!(
                "{}{}({}{}{}){}{}",
                before,
                window,
                distinct,
                inside,
                order,
                clauses,
                after
            )
            .noting(|facts| facts.has_count |= name == "count"),
            choice.result,
        ))
    }
}
