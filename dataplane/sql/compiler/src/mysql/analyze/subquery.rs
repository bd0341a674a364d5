//! Subqueries as values, and the aliases of the queries around them.

use crate::analyze::expr::repeatable;
use crate::analyze::query::columns_of;
use crate::analyze::{Analyzer, Field, Rows, Typed};
use crate::tree::sql;
use orion_sql_types::{Error, Result};
use sqlparser::ast::Query;

impl Analyzer<'_> {
    /// A subquery of several columns is a row. SQLite runs it once for each.
    pub(super) fn mysql_subquery(&mut self, query: &Query) -> Result<Typed> {
        let rows = self.query(query)?;
        let rows = self.settle_rows(rows)?;
        if rows.items.len() == 1 {
            return self.only_value(&rows);
        }
        let source = rows.to_subquery();
        if source.is_volatile() || !rows.limit.is_empty() {
            return Err(Error::unsupported(
                "a subquery of several columns that has a limit or a random value",
            ));
        }
        let field = |column: Field| {
            let own = Rows {
                is_single: rows.is_single,
                ..Rows::new(vec![column], sql!(" FROM {} AS _rows", source))
            };
            Ok(Field::new("", self.only_value(&own)?))
        };
        columns_of(&rows.items, "_rows", 0)
            .into_iter()
            .map(field)
            .collect::<Result<_>>()
            .map(Typed::record)
    }

    /// The item of an outer query's result list that has this alias.
    pub(super) fn outer_item(&self, name: &str) -> Option<Result<Typed>> {
        self.scopes.iter().rev().skip(1).find_map(|scope| {
            let item = scope.named_items.iter().find(|item| item.is_named(name))?;
            // SQLite would compute an aggregate over the rows of the subquery.
            Some(match scope.aggregates + scope.windows {
                0 => repeatable(item.value.clone(), "a subquery"),
                _ => Err(Error::unsupported(
                    "an alias of an outer query that has aggregates",
                )),
            })
        })
    }
}
