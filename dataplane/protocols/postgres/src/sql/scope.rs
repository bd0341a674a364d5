//! The types of the names and the expressions in a statement.
//!
//! A statement has one flat scope, with the columns of all its tables and the aliases of all its subqueries.
//! A name that has different types in it has none, so an inferred type is rather missing than wrong.

use super::casts;
use super::columns::{result_lists, split_alias};
use super::tokens::{Node, Token, items, walk};
use super::translate::is_subquery;
use crate::catalog;
use crate::values::Kind;
use orion_api::hrana::Column;
use std::collections::BTreeMap;

/// LIMIT: the tables of one statement whose columns are looked up.
const TABLES_MAX: usize = 32;

pub(super) const COMPARISONS: [&str; 11] =
    ["=", "==", "<>", "!=", "<", "<=", ">", ">=", "IS", "IN", "BETWEEN"];
pub(super) const ARITHMETIC: [&str; 9] = ["+", "-", "*", "/", "%", "&", "|", "<<", ">>"];
const PREDICATES: [&str; 10] = [
    "AND", "OR", "NOT", "LIKE", "GLOB", "REGEXP", "MATCH", "EXISTS", "ISNULL", "NOTNULL",
];

/// The functions that return one of their arguments.
pub(super) const CHOOSERS: [&str; 5] = ["coalesce", "ifnull", "nullif", "min", "max"];

/// The columns of tables, by the tables' names in lower case.
pub(crate) type Schema = BTreeMap<String, Vec<Column>>;

/// Types by name. `None` stands for a type that is unknown or ambiguous.
pub(crate) type Names = BTreeMap<String, Option<Kind>>;

pub(super) struct Scope<'s> {
    pub schema: &'s Schema,
    pub parameters: Vec<Option<Kind>>,
    /// Columns as `column` and as `table.column`, and aliases.
    names: Names,
}

/// Calls `visit` with the name and the alias of each table in a statement.
fn each_table(nodes: &[Node<'_>], mut visit: impl FnMut(&Node<'_>, Option<&Node<'_>>)) {
    walk(nodes, &mut |nodes| {
        let mut is_in_from = false;
        for (at, node) in nodes.iter().enumerate() {
            if node.is_clause() && !node.is_any(&["ON", "USING"]) {
                is_in_from = node.is_any(&["FROM", "JOIN"]);
            }
            if !(node.is_any(&["FROM", "JOIN", "INTO", "UPDATE"]) || is_in_from && node.is(",")) {
                continue;
            }
            let mut rest = &nodes[at + 1..];
            // Skip the conflict clause of an UPDATE, and the schema.
            while matches!(rest, [first, second, ..] if first.is("OR") || second.is(".")) {
                rest = &rest[2..];
            }
            if let Some(name) = rest.split_off_first().filter(|name| name.is_name()) {
                visit(
                    name,
                    rest.iter()
                        .find(|node| !node.is("AS"))
                        .filter(|alias| alias.is_name()),
                );
            }
        }
    });
}

pub(super) fn table_names(nodes: &[Node<'_>]) -> Vec<String> {
    let mut names = Vec::new();
    each_table(nodes, |name, _| {
        let name = name.name().into_owned();
        if names.len() < TABLES_MAX && !names.contains(&name) {
            names.push(name);
        }
    });
    names
}

/// Returns the types of the aliases in a query that uses no table's columns.
pub(crate) fn aliases(nodes: &[Node<'_>]) -> Names {
    let schema = Schema::new();
    let mut scope = Scope {
        schema: &schema,
        parameters: Vec::new(),
        names: Names::new(),
    };
    scope.add_aliases(nodes);
    scope.names
}

pub(super) fn declared_kind(column: &Column) -> Option<Kind> {
    Kind::of_declared(column.decltype.as_deref()?)
}

impl<'s> Scope<'s> {
    pub fn new(nodes: &[Node<'_>], schema: &'s Schema, parameters: Vec<Option<Kind>>) -> Scope<'s> {
        let mut scope = Scope {
            schema,
            parameters,
            names: Names::new(),
        };
        let mut count = 0;
        each_table(nodes, |table, alias| {
            count += 1;
            if count > 2 * TABLES_MAX {
                return;
            }
            let (table, alias) = (table.name(), alias.unwrap_or(table).name());
            for column in schema.get(&*table).into_iter().flatten() {
                let name = column.name.as_deref().unwrap_or_default().to_ascii_lowercase();
                scope.add(format!("{alias}.{name}"), declared_kind(column));
                scope.add(name, declared_kind(column));
            }
            for (name, kind) in catalog::columns(&table)
                .filter(|_| !schema.contains_key(&*table))
                .into_iter()
                .flatten()
            {
                scope.add(name.clone(), *kind);
            }
        });
        if count > TABLES_MAX {
            // A table that was not looked up may have any column.
            scope.names.retain(|name, _| name.contains('.'));
        }
        scope.add_aliases(nodes);
        scope
    }

    fn add(&mut self, name: String, kind: Option<Kind>) {
        let known = self.names.entry(name).or_insert(kind);
        *known = known.zip(kind).and_then(|(known, kind)| known.unify(kind));
    }

    fn add_aliases(&mut self, nodes: &[Node<'_>]) {
        walk(nodes, &mut |nodes| {
            // The column list of a common table expression: `name(a, b) AS (SELECT …)`.
            for window in nodes.windows(3).filter(|it| it[0].is_group() && it[1].is("AS")) {
                let expressions = result_lists(&window[2].inner).take(1).flat_map(items);
                for (name, expression) in items(&window[0].inner).zip(expressions) {
                    self.add(
                        name[0].name().into_owned(),
                        self.kind_of(split_alias(expression).0),
                    );
                }
            }
            for (expression, alias) in result_lists(nodes).take(1).flat_map(items).map(split_alias) {
                if let Some(alias) = alias {
                    self.add(alias.name().into_owned(), self.kind_of(expression));
                }
            }
        });
    }

    /// The type of an expression, if its form shows it.
    pub fn kind_of(&self, expression: &[Node<'_>]) -> Option<Kind> {
        let has = |words: &[&str]| expression.iter().any(|node| node.is_any(words));
        match expression {
            [] => None,
            [node] => self.kind_of_token(node),
            [case, .., end] if case.is("CASE") && end.is("END") => self.common_kind(branches(expression)),
            _ if has(&["CASE"]) => None,
            _ if has(&COMPARISONS) || has(&PREDICATES) => Some(Kind::Boolean),
            _ if has(&ARITHMETIC) => {
                as_number(self.common_kind(expression.split(|node| node.is_any(&ARITHMETIC)))?)
            }
            _ if has(&["->>"]) => None,
            _ if has(&["||", "->", "COLLATE"]) => Some(Kind::Text),
            _ if has(&["::"]) => casts::kind_of(&casts::take_type(
                &mut expression.rsplit(|node| node.is("::")).next()?,
            )),
            [.., table, dot, column] if dot.is(".") => {
                let qualified = self.names.get(&format!("{}.{}", table.name(), column.name()));
                qualified.map_or_else(|| self.kind_of_token(column), |kind| *kind)
            }
            [name, arguments, ..] | [_, _, name, arguments, ..] if arguments.is_group() => {
                self.kind_of_call(name, &arguments.inner)
            }
            _ => None,
        }
    }

    /// The type that holds all of `expressions`. NULL and parameters without a type take that of the others.
    pub fn common_kind<'n, 'a: 'n>(&self, expressions: impl Iterator<Item = &'n [Node<'a>]>) -> Option<Kind> {
        let mut common = None;
        for expression in expressions {
            match (self.kind_of(expression), expression) {
                (Some(kind), _) => common = Some(kind.unify(common.unwrap_or(kind))?),
                (None, []) => {}
                (None, [node]) if node.is("NULL") || node.token == Token::Parameter => {}
                (None, _) => return None,
            }
        }
        common
    }

    fn kind_of_token(&self, node: &Node<'_>) -> Option<Kind> {
        match node.token {
            Token::Number if node.text.parse::<i64>().is_ok() || node.text.contains(['x', 'X']) => {
                Some(Kind::Integer)
            }
            Token::Number => Some(Kind::Float),
            Token::String | Token::Escaped => Some(Kind::Text),
            Token::Blob => Some(Kind::Bytes),
            Token::Parameter => *self.parameters.get(node.parameter()?)?,
            Token::Group if is_subquery(&node.inner) => self.common_kind(
                result_lists(&node.inner).filter_map(|list| Some(split_alias(items(list).next()?).0)),
            ),
            Token::Group if items(&node.inner).count() == 1 => self.kind_of(&node.inner),
            Token::Group | Token::Symbol => None,
            Token::Word | Token::Quoted => match &*node.name() {
                name if self.names.contains_key(name) => self.names[name],
                "true" | "false" => Some(Kind::Boolean),
                "rowid" | "_rowid_" => Some(Kind::Integer),
                "current_timestamp" => Some(Kind::TimestampTz),
                "current_date" => Some(Kind::Date),
                _ => None,
            },
        }
    }

    fn kind_of_call(&self, function: &Node<'_>, arguments: &[Node<'_>]) -> Option<Kind> {
        let arguments =
            &arguments[usize::from(arguments.first().is_some_and(|first| first.is("DISTINCT")))..];
        let first = || self.kind_of(items(arguments).next()?);
        match &*function.name() {
            "cast" => casts::kind_of(&casts::split(arguments)?.1),
            name if CHOOSERS.contains(&name) => self.common_kind(items(arguments)),
            "iif" | "if" => self.common_kind(items(arguments).skip(1)),
            "sum" | "abs" | "ceil" | "ceiling" | "floor" | "trunc" => as_number(first()?),
            "lag" | "lead" | "first_value" | "last_value" | "nth_value" => first(),
            "substr" | "substring" => first().filter(|kind| *kind == Kind::Bytes).or(Some(Kind::Text)),
            "count" | "length" | "octet_length" | "instr" | "unicode" | "random" | "sign" | "row_number"
            | "rank" | "dense_rank" | "ntile" | "changes" | "total_changes" | "json_array_length" => {
                Some(Kind::Integer)
            }
            "unixepoch" if items(arguments).all(|it| !it[0].text.contains("subsec")) => Some(Kind::Integer),
            "avg"
            | "total"
            | "round"
            | "julianday"
            | "unixepoch"
            | "percent_rank"
            | "cume_dist"
            | "bm25"
            | "sqrt"
            | "pow"
            | "power"
            | "exp"
            | "ln"
            | "log"
            | "log2"
            | "log10"
            | "mod"
            | "pi"
            | "sin"
            | "cos"
            | "tan"
            | "asin"
            | "acos"
            | "atan"
            | "atan2"
            | "degrees"
            | "radians"
            | "vector_distance_cos"
            | "vector_distance_l2" => Some(Kind::Float),
            "lower" | "upper" | "trim" | "ltrim" | "rtrim" | "replace" | "concat" | "group_concat"
            | "string_agg" | "format" | "printf" | "strftime" | "hex" | "typeof" => Some(Kind::Text),
            "randomblob" | "zeroblob" | "unhex" => Some(Kind::Bytes),
            "now" => Some(Kind::TimestampTz),
            "date" => Some(Kind::Date),
            "datetime" => Some(Kind::Timestamp),
            "json" | "json_object" | "json_array" | "json_group_array" | "json_group_object" => {
                Some(Kind::Json)
            }
            name => catalog::function(name, items(arguments).count())?.returns,
        }
    }
}

fn as_number(kind: Kind) -> Option<Kind> {
    kind.unify(Kind::Integer)
}

/// The results of a CASE expression, including those of a CASE that is itself a result.
pub(super) fn branches<'n, 'a>(case: &'n [Node<'a>]) -> impl Iterator<Item = &'n [Node<'a>]> + Clone {
    let tails = case.split(|node| node.is_any(&["THEN", "ELSE"])).skip(1);
    tails.filter_map(|tail| tail.split(|node| node.is_any(&["WHEN", "END", "CASE"])).next())
}
