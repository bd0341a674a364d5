//! Lets queries use spatial indexes and approximate vector indexes, which SQLite's planner does not know.
//!
//! A table function finds candidates, and the query gets the further condition that the rowid is one of them. It
//! keeps its own conditions, order and limit.
//!
//! INVARIANT: a spatial index changes no result, and a vector index does not change the number of rows. Tested
//! against PostGIS and pgvector by `tests/functions/test_searches.py`.

use super::{Analyzer, Destination, Typed};
use crate::schema::SearchKey;
use crate::sql::{quoted, string};
use crate::tree::{Node, Part, Sql, scope_bit, sql};
use orion_sql_types::{Base, Type};

/// The tests that are true only for shapes that have a point in common.
const MEETINGS: [&str; 8] = [
    "st_contains",
    "st_coveredby",
    "st_covers",
    "st_crosses",
    "st_intersects",
    "st_overlaps",
    "st_touches",
    "st_within",
];

/// A filter is first tried on so many of the nearest rows for each wanted one.
const WIDENINGS: [i32; 2] = [8, 256];

/// The index measures on the spheroid, and `<->` on a sphere. They differ by less than 0.6 % either way.
const SPHERE_FACTOR: &str = "1.02";

/// A call that an index may serve.
pub(crate) struct Search {
    name: String,
    arguments: Vec<Typed>,
    sql: Sql,
}

/// An operand of a call that is a column with an index, and the other operand.
struct Indexed<'s> {
    search: &'s Search,
    origin: &'s Typed,
    /// The position of the table in its query, and the qualifier of its columns.
    position: usize,
    prefix: &'s str,
    ty: Type,
    key: SearchKey,
    name: &'s str,
}

impl Indexed<'_> {
    /// A call of a table function on the index. Its alias makes a plan name the index.
    fn rows(&self, function: &str, origin: &Sql, rest: Sql) -> Sql {
        sql!(
            "{}({}, {}, {}) AS {}",
            function,
            string(self.name),
            origin,
            rest,
            self.alias()
        )
    }

    fn alias(&self) -> String {
        quoted(&format!("index {}", self.name))
    }
}

/// The conditions that must all be true for a filter.
fn conjuncts(filter: &Sql) -> Vec<&Sql> {
    let mut rest = vec![filter];
    let mut found = Vec::new();
    while let Some(sql) = rest.pop() {
        match sql.node() {
            Node::Template("({} {} {})", parts) if matches!(parts[1].node(), Node::Text(word) if word == "AND") =>
            {
                rest.extend([&parts[2], &parts[0]]);
            }
            _ => found.push(sql),
        }
    }
    found
}

impl Analyzer<'_> {
    /// Remembers a call if an index could serve it.
    pub(crate) fn note_search(&mut self, name: &str, arguments: &[Typed], result: &Typed) {
        let is_known =
            matches!(name, "<->" | "<=>" | "<#>" | "&&" | "st_dwithin") || MEETINGS.contains(&name);
        let is_of_searches = |value: &Typed| {
            value
                .ty
                .scalar()
                .is_some_and(|base| base.is_shape() || base.is_vector())
        };
        // A stored query would outlive its index.
        if is_known
            && is_of_searches(&arguments[0])
            && self.destination == Destination::Statement
            && !result.sql.is_volatile()
        {
            self.scope().searches.push(Search {
                name: name.to_owned(),
                arguments: arguments.to_vec(),
                sql: result.sql.clone(),
            });
        }
    }

    /// The ways in which an index can serve a call, among the rows that pass a filter.
    fn indexed(&self, call: &Sql, filter: Option<&Sql>) -> Vec<Indexed<'_>> {
        let mut found = Vec::new();
        let Some(scope) = self.scopes.last().filter(|_| self.changed.is_empty()) else {
            return found;
        };
        let Some(search) = scope.searches.iter().find(|search| search.sql == *call) else {
            return found;
        };
        for (position, relation) in scope.relations.iter().enumerate() {
            let Some((table, prefix)) = relation.table.as_ref().zip(relation.prefix.as_ref()) else {
                continue;
            };
            let is_met = |predicate: &crate::schema::Part| {
                let all = filter.map(conjuncts).unwrap_or_default();
                all.iter()
                    .any(|own| own.to_string().replace(prefix, "") == predicate.sql)
            };
            let stored = self
                .schema
                .get(table)
                .filter(|stored| !stored.is_temporary && stored.position("rowid").is_none());
            for index in self
                .schema
                .indexes_of(table)
                .filter(|index| index.predicate.as_ref().is_none_or(is_met))
            {
                let Some(key) = index.search_key() else { continue };
                let column = stored.and_then(|stored| {
                    stored
                        .columns
                        .iter()
                        .position(|own| own.name.eq_ignore_ascii_case(&key.column))
                });
                let Some(column) = column.map(|place| &relation.columns[place].value) else {
                    continue;
                };
                let origin = match &search.arguments[..] {
                    [own, origin, ..] | [origin, own, ..] if own.sql == column.sql => origin,
                    _ => continue,
                };
                let uses_table = |value: &Typed| value.sql.to_string().contains(prefix);
                // A routine may run within a write, and indexes change only at its end.
                let may_miss = key.is_spatial() && self.environment.is_some();
                if !uses_table(origin)
                    && !search.arguments[2..].iter().any(uses_table)
                    && !may_miss
                    && !prefix.is_empty()
                {
                    found.push(Indexed {
                        search,
                        origin,
                        position,
                        prefix,
                        ty: column.ty,
                        key,
                        name: &index.name,
                    });
                }
            }
        }
        found
    }

    /// Adds what spatial indexes can say to the condition of a WHERE or a join.
    pub(crate) fn with_spatial_indexes(&self, filter: Sql) -> Sql {
        let Some(scope) = self.scopes.last().filter(|scope| !scope.searches.is_empty()) else {
            return filter;
        };
        let is_constant = |value: &Typed| value.sql.facts().scopes & scope_bit(self.scopes.len()) == 0;
        // An outer join fixes the order of its tables, and the search must be in the innermost loop.
        let is_ordered = scope.relations.iter().any(|relation| relation.witness.is_some());
        let mut narrowed = filter.clone();
        for conjunct in conjuncts(&filter) {
            let is_usable = |indexed: &Indexed<'_>| {
                let is_fixed =
                    is_constant(indexed.origin) && indexed.search.arguments[2..].iter().all(is_constant);
                indexed.key.is_spatial()
                    && (is_fixed || !is_ordered || indexed.position + 1 == scope.relations.len())
            };
            let Some(indexed) = self.indexed(conjunct, Some(&filter)).into_iter().rfind(is_usable) else {
                continue;
            };
            let extent = match (indexed.ty.is(Base::Geography), &indexed.search.arguments[2..]) {
                (true, [distance]) => distance.sql(),
                // PostGIS lets places meet that are a hundredth of a millimetre apart.
                (true, _) => sql!("0.001"),
                // Boxes have no SRID, so only the query's own conditions can object to one.
                (false, [distance]) => sql!("{}, 1", distance.sql()),
                (false, _) => sql!("0, 1"),
            };
            let rows = indexed.rows("spatial_within", &indexed.origin.sql, extent);
            narrowed = sql!(
                "({} {} {})",
                narrowed,
                "AND",
                sql!("{}rowid IN (SELECT row_id FROM {})", indexed.prefix, rows)
            );
        }
        narrowed
    }

    /// The condition that keeps the first `count` rows in the order of `distance`, if an index can find them.
    ///
    /// Each attempt gives a JSON array of rowids, or NULL if it has found too few rows. The last takes all rows.
    pub(crate) fn nearest_rows(
        &self,
        distance: &Sql,
        has_ties: bool,
        from: &Sql,
        filter: Option<&Sql>,
        count: &Sql,
    ) -> Option<Sql> {
        let scope = self.scopes.last()?;
        let is_usable = |indexed: &Indexed<'_>| {
            indexed.key.operator() == indexed.search.name
                && indexed.origin.sql.facts().scopes & scope_bit(self.scopes.len()) == 0
                && scope.relations[indexed.position].witness.is_none()
                && (indexed.key.is_spatial() || !has_ties)
        };
        let indexed = self.indexed(distance, filter).into_iter().find(is_usable)?;
        if from.is_volatile() || filter.is_some_and(Sql::is_volatile) || count.is_volatile() {
            return None;
        }
        let is_filtered = filter.is_some() || scope.relations.len() > 1;
        let filter = filter.cloned().unwrap_or(sql!("1"));
        let origin = &indexed.origin.sql;
        let rowid = sql!("{}rowid", indexed.prefix);
        let all = sql!(
            "(SELECT json_group_array({}) FROM {} WHERE {})",
            rowid,
            from,
            filter
        );
        let alias = indexed.alias();
        // The first rows of a table function that pass the filter, with one aggregate of them.
        let passing = |aggregate: &str, rows: Sql, key: &str, value: &str| {
            let passes = is_filtered.then(|| {
                sql!(
                    " WHERE EXISTS (SELECT 1 FROM {} WHERE {} = {}.{} AND {})",
                    from,
                    rowid,
                    alias,
                    key,
                    filter
                )
            });
            let first = sql!(
                "SELECT {}.{} AS value FROM {}{} LIMIT {}",
                alias,
                value,
                rows,
                passes,
                count
            );
            sql!(
                "(SELECT {}(value) FROM ({}) HAVING count(*) = {})",
                aggregate,
                first,
                count
            )
        };
        let counts = match is_filtered {
            true => Vec::from(WIDENINGS.map(|factor| sql!("{} * min({}, 1 << 40)", factor, count))),
            false => vec![count.clone()],
        };
        let attempts = if indexed.key.is_spatial() {
            let attempt = |count: &Sql| {
                let radius = passing(
                    "max",
                    indexed.rows("spatial_nearest", origin, count.clone()),
                    "row_id",
                    "distance",
                );
                let rows = indexed.rows("spatial_within", origin, sql!("{} * {}", SPHERE_FACTOR, radius));
                sql!(
                    "(SELECT json_group_array(row_id) FROM {} HAVING count(*) > 0)",
                    rows
                )
            };
            counts.iter().map(attempt).collect()
        } else {
            // The query's own distance reports a vector that does not fit.
            let bytes = match indexed.ty.base {
                Base::Halfvec => 2 * indexed.ty.modifier + 1,
                _ => 4 * indexed.ty.modifier,
            };
            let attempt = |arguments: Sql| {
                let ids = passing(
                    "json_group_array",
                    indexed.rows("vector_top_k", origin, arguments),
                    "id",
                    "id",
                );
                sql!("CASE WHEN length({}) = {} THEN {} END", origin, bytes, ids)
            };
            let among_all = is_filtered.then(|| sql!("{}, NULL, {}", count, all));
            Vec::from_iter(counts.into_iter().take(1).chain(among_all).map(attempt))
        };
        let ids = sql!(
            "coalesce(CASE WHEN {} >= 0 THEN coalesce({}, NULL) END, {})",
            count,
            crate::tree::list(attempts),
            all
        );
        Some(sql!("{} IN (SELECT value FROM json_each({}))", rowid, ids))
    }
}
