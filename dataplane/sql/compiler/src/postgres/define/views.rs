//! Keeps the source of a view true to its stored query, because the catalog shows that source and dumps have it.
//!
//! Each change of a source is checked by translating it again.

use crate::analyze::{Analyzer, Destination};
use crate::define::Change;
use crate::reader::{self, Reader, name_of};
use crate::schema::tokens::words;
use crate::schema::{Schema, Table};
use crate::sql::list;
use orion_sql_types::Zone;
use orion_sql_types::functions::quote_identifier;
use sqlparser::ast::{Expr, GroupByExpr, Ident, Query, SelectItem, SelectItemQualifiedWildcardKind, SetExpr};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Span, Token, Tokenizer};

/// LIMIT: the ways in which one source may use a name that changes. All their combinations are tried.
const USES_MAX: usize = 8;

/// The names of a query's columns, and its SQL.
fn translated(schema: &Schema, zone: &Zone, query: &Query) -> Option<(Vec<String>, String)> {
    let mut analyzer = Analyzer::new(schema, zone, Destination::Schema, Vec::new());
    let rows = analyzer
        .query(query)
        .and_then(|rows| analyzer.settle_rows(rows))
        .ok()?;
    let names = rows.items.iter().map(|item| item.name.clone()).collect();
    Some((names, analyzer.statement_of(rows).to_string()))
}

fn sql_of(schema: &Schema, zone: &Zone, source: &str) -> Option<String> {
    let translate = |reader: &mut Reader| Ok(translated(schema, zone, &*reader.query()?));
    Some(reader::read(source, translate).ok()??.1)
}

fn identifier(name: &str) -> Ident {
    if quote_identifier(name) == name {
        Ident::new(name)
    } else {
        Ident::with_quote('"', name)
    }
}

/// Replaces each `*` of the result with the columns that it stands for now, since their table may gain more.
pub(crate) fn without_stars(schema: &Schema, query: &Query) -> Query {
    let zone = Zone::default();
    let mut expanded = query.clone();
    expand_stars(schema, query, &mut expanded.body);
    let is_same =
        expanded == *query || translated(schema, &zone, &expanded) == translated(schema, &zone, query);
    if is_same { expanded } else { query.clone() }
}

fn expand_stars(schema: &Schema, query: &Query, body: &mut SetExpr) {
    let select = match body {
        SetExpr::Select(select) => select,
        SetExpr::Query(inner) => return expand_stars(schema, query, &mut inner.body),
        SetExpr::SetOperation { left, right, .. } => {
            return [left, right]
                .into_iter()
                .for_each(|side| expand_stars(schema, query, side));
        }
        _ => return,
    };
    let columns = |item: &SelectItem| {
        let qualifier = match item {
            SelectItem::Wildcard(_) => None,
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                name.0.last()?.as_ident()
            }
            _ => return None,
        };
        let mut alone = select.clone();
        alone.projection = vec![item.clone()];
        alone.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
        (alone.having, alone.distinct) = (None, None);
        let probe = Query {
            body: Box::new(SetExpr::Select(alone)),
            order_by: None,
            ..query.clone()
        };
        let column = |name: String| match qualifier {
            Some(qualifier) => Expr::CompoundIdentifier(vec![qualifier.clone(), identifier(&name)]),
            None => Expr::Identifier(identifier(&name)),
        };
        let (names, _) = translated(schema, &Zone::default(), &probe)?;
        Some(Vec::from_iter(
            names.into_iter().map(column).map(SelectItem::UnnamedExpr),
        ))
    };
    let items = select
        .projection
        .iter()
        .flat_map(|item| columns(item).unwrap_or_else(|| vec![item.clone()]));
    select.projection = items.collect();
}

/// Returns a source whose columns have the names of the view's.
pub(crate) fn with_names(schema: &Schema, source: &str, names: &[String]) -> String {
    let zone = Zone::default();
    let aliased = |reader: &mut Reader| {
        let mut query = without_stars(schema, &*reader.query()?);
        let before = translated(schema, &zone, &query);
        let items = first_items(&mut query.body).into_iter().flatten();
        for ((item, name), own) in items.zip(names).zip(before.iter().flat_map(|(own, _)| own)) {
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
                && name != own
            {
                *item = SelectItem::ExprWithAlias {
                    expr: expr.clone(),
                    alias: identifier(name),
                };
            }
        }
        let is_same = translated(schema, &zone, &query) == before.map(|(_, sql)| (names.to_vec(), sql));
        Ok(is_same.then(|| query.to_string()))
    };
    let names = list(names.iter().map(|name| quote_identifier(name)));
    let wrapped = || format!("SELECT {names} FROM ({source}) AS source ({names})");
    reader::read(source, aliased)
        .ok()
        .flatten()
        .unwrap_or_else(wrapped)
}

/// The result list that names the columns of a query.
fn first_items(body: &mut SetExpr) -> Option<&mut Vec<SelectItem>> {
    match body {
        SetExpr::Select(select) => Some(&mut select.projection),
        SetExpr::Query(inner) => first_items(&mut inner.body),
        SetExpr::SetOperation { left, .. } => first_items(left),
        _ => None,
    }
}

/// The texts in which some uses of the name `old` have become `new`, from those with the fewest changes on.
/// Uses in like surroundings change together.
fn variants(source: &str, old: &str, new: &str) -> Vec<String> {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, source)
        .with_unescape(false)
        .tokenize()
        .unwrap_or_default();
    let visible = Vec::from_iter(
        tokens
            .iter()
            .enumerate()
            .filter(|(_, token)| !matches!(token, Token::Whitespace(_))),
    );
    let text = |at: Option<usize>| {
        at.and_then(|at| visible.get(at))
            .map(|(_, token)| token.to_string())
            .unwrap_or_default()
    };
    let (mut surroundings, mut uses) = (Vec::new(), Vec::new());
    for (at, (index, token)) in visible.iter().enumerate() {
        if !matches!(token, Token::Word(word) if name_of(&word.to_ident(Span::empty())).eq_ignore_ascii_case(old))
        {
            continue;
        }
        let before = match text(at.checked_sub(1)) {
            dot if dot == "." => text(at.checked_sub(2)),
            word if ["FROM", "JOIN", "AS", "::"].contains(&word.as_str()) => word,
            _ => String::new(),
        };
        let own = (
            before,
            Some(text(Some(at + 1))).filter(|next| next == "." || next == "("),
        );
        let group = surroundings
            .iter()
            .position(|known| *known == own)
            .unwrap_or(surroundings.len());
        surroundings.extend((group == surroundings.len()).then_some(own));
        uses.push((*index, group.min(USES_MAX - 1)));
    }
    let mut choices = Vec::from_iter(0_u32..1 << surroundings.len().min(USES_MAX));
    choices.sort_by_key(|choice| choice.count_ones());
    let variant = |choice: u32| {
        let is_chosen = |index: usize| {
            uses.iter()
                .any(|(own, group)| *own == index && choice >> group & 1 == 1)
        };
        let piece = |(index, token): (usize, &Token)| {
            if is_chosen(index) {
                quote_identifier(new).into_owned()
            } else {
                token.to_string()
            }
        };
        tokens.iter().enumerate().map(piece).collect()
    };
    choices.into_iter().map(variant).collect()
}

impl Change<'_> {
    /// Lets the sources of the views on a table follow a new name of that table, or of one of its columns. `before`
    /// has the definitions with the old name. SQLite has renamed it in the queries, but not in their notes.
    pub(crate) fn rename_in_views(&mut self, before: &Schema, views: &[String], old: &str, new: &str) {
        let (before, after) = (before.refreshed(), self.schema.refreshed());
        let (old_word, new_word) = (old.to_ascii_lowercase(), new.to_ascii_lowercase());
        let unnamed = |sql: String| {
            Vec::from_iter(
                words(&sql)
                    .into_iter()
                    .map(|word| if word == new_word { old_word.clone() } else { word }),
            )
        };
        for table in views
            .iter()
            .filter_map(|name| before.get(name))
            .filter(|table| !table.is_mysql())
        {
            let Some((view, source)) = table
                .view
                .as_ref()
                .and_then(|view| Some((view, view.source.as_ref()?)))
            else {
                continue;
            };
            let zone = view
                .zone
                .as_ref()
                .and_then(|name| Zone::of_setting(name).ok())
                .unwrap_or_default();
            let expected = sql_of(before.without_path(), &zone, source).map(unnamed);
            let fitting = |source: String| {
                let sql = sql_of(after.without_path(), &zone, &source)?;
                (Some(unnamed(sql.clone())) == expected).then_some((source, sql))
            };
            let mut all = variants(source, before.split(old).1, before.split(new).1).into_iter();
            if let Some((source, query)) = all.find_map(fitting).filter(|(own, _)| own != source) {
                let view = crate::schema::View {
                    query,
                    source: Some(source),
                    ..view.clone()
                };
                let table = Table {
                    view: Some(view),
                    ..table.clone()
                };
                self.step("DROP VIEW", &table.name, "");
                self.steps.push(table.view_sql());
                self.schema.insert(table);
            }
        }
    }
}
