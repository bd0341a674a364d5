//! The columns that GROUP BY determines, which MySQL lets a grouped query use.

use crate::analyze::{Analyzer, Typed};
use crate::mysql::definitions::is_required;
use crate::tree::Sql;
use sqlparser::ast::{BinaryOperator, Expr, JoinConstraint, JoinOperator, Select};

/// The terms that AND joins.
fn terms<'e>(condition: &'e Expr, all: &mut Vec<&'e Expr>) {
    match condition {
        Expr::Nested(inner) => terms(inner, all),
        Expr::BinaryOp {
            left,
            op: BinaryOperator::And,
            right,
        } => [left, right].into_iter().for_each(|it| terms(it, all)),
        term => all.push(term),
    }
}

impl Analyzer<'_> {
    /// Adds to the groups of the current query the columns that have one value in each: those that equal a
    /// grouped column or a constant, and those of a table with a grouped key.
    pub(crate) fn mysql_determine(&mut self, select: &Select) {
        // Each pair says that the second is determined if the first is.
        let mut pairs = Vec::new();
        let joins = select
            .from
            .iter()
            .flat_map(|it| &it.joins)
            .map(|it| &it.join_operator);
        let conditions = joins.filter_map(|join| match join {
            JoinOperator::Join(JoinConstraint::On(it)) | JoinOperator::Inner(JoinConstraint::On(it)) => {
                Some((it, true))
            }
            JoinOperator::Left(JoinConstraint::On(it)) | JoinOperator::LeftOuter(JoinConstraint::On(it)) => {
                Some((it, false))
            }
            _ => None,
        });
        let has_right = select.from.iter().flat_map(|it| &it.joins).any(|it| {
            matches!(
                it.join_operator,
                JoinOperator::Right(_) | JoinOperator::RightOuter(_)
            )
        });
        let uses = self.scope().uses.len();
        for (condition, holds) in conditions
            .filter(|_| !has_right)
            .chain(select.selection.iter().map(|it| (it, true)))
        {
            let mut all = Vec::new();
            terms(condition, &mut all);
            for term in all.iter().filter(|_| holds || all.len() == 1) {
                let is_plain = |it: &Expr| {
                    matches!(
                        it,
                        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_)
                    )
                };
                if let Expr::BinaryOp {
                    left,
                    op: BinaryOperator::Eq,
                    right,
                } = term
                    && is_plain(left)
                    && is_plain(right)
                    && let (Ok(left), Ok(right)) = (self.expr(left), self.expr(right))
                    && left.ty.class() == right.ty.class()
                {
                    // A left join determines only the side that may be missing, which is the later one.
                    let relations = &self.scope().relations;
                    let place = |sql: &Sql| {
                        relations
                            .iter()
                            .position(|it| it.columns.iter().any(|it| it.value.sql == *sql))
                    };
                    let (first, second) = if place(&left.sql) < place(&right.sql) {
                        (left, right)
                    } else {
                        (right, left)
                    };
                    let is_fixed =
                        |it: &Typed| holds && (it.value().is_some() || it.sql.parameter().is_some());
                    self.scope().groups.extend(
                        [&first, &second]
                            .into_iter()
                            .filter(|it| is_fixed(it))
                            .map(|it| it.sql.clone()),
                    );
                    pairs.extend(holds.then(|| (vec![second.sql.clone()], first.sql.clone())));
                    pairs.push((vec![first.sql], second.sql));
                }
            }
        }
        let (schema, scope) = (self.schema, self.scope());
        scope.uses.truncate(uses);
        for relation in &scope.relations {
            let Some(table) = relation.table.as_ref().and_then(|it| schema.get(it)) else {
                continue;
            };
            for key in schema
                .keys(table)
                .iter()
                .filter(|it| it.is_unique && is_required(table, it))
            {
                let positions = key
                    .columns()
                    .into_iter()
                    .flatten()
                    .filter_map(|it| table.position(&it));
                let columns = Vec::from_iter(positions.map(|at| relation.columns[at].value.sql.clone()));
                pairs.extend(
                    relation
                        .columns
                        .iter()
                        .map(|it| (columns.clone(), it.value.sql.clone())),
                );
            }
        }
        while let Some(at) = pairs
            .iter()
            .position(|it| it.0.iter().all(|it| scope.groups.contains(it)))
        {
            scope.groups.push(pairs.swap_remove(at).1);
        }
    }
}
