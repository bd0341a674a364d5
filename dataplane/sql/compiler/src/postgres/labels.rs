//! The name that PostgreSQL gives a column of a result that has no alias.

use crate::analyze::expr::trim_name;
use crate::reader::{name_of, parts_of, type_of};
use sqlparser::ast::{AccessExpr, Expr, SelectItem, SetExpr};
use sqlparser::ast::{ArrayElemTypeDef, DataType};

pub(crate) fn label(expr: &Expr) -> String {
    strong(expr)
        .or_else(|| weak(expr))
        .unwrap_or_else(|| "?column?".to_owned())
}

/// A name that a cast or a CASE around the expression keeps.
fn strong(expr: &Expr) -> Option<String> {
    let name = match expr {
        Expr::Identifier(name) => return Some(name_of(name)),
        Expr::CompoundIdentifier(path) => return path.last().map(name_of),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let member = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(member) => Some(member),
                AccessExpr::Subscript(_) => None,
            });
            return strong(member.unwrap_or(root));
        }
        Expr::Function(function) => return parts_of(&function.name).pop(),
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } | Expr::Cast { expr: inner, .. } => {
            return strong(inner);
        }
        Expr::Case { else_result, .. } => return strong(else_result.as_ref()?),
        Expr::Subquery(query) => return first_label(&query.body),
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Array(_) => "array",
        Expr::Tuple(_) => "row",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Extract { .. } => "extract",
        Expr::Ceil { .. } => "ceil",
        Expr::Floor { .. } => "floor",
        Expr::Position { .. } => "position",
        Expr::Overlay { .. } => "overlay",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where, .. } => trim_name(trim_where.as_ref()),
        _ => return None,
    };
    Some(name.to_owned())
}

fn weak(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => weak(inner),
        Expr::Cast { data_type, .. } => type_label(data_type),
        Expr::TypedString(typed) => type_label(&typed.data_type),
        Expr::Interval(_) => Some("interval".to_owned()),
        Expr::Value(literal) if matches!(literal.value, sqlparser::ast::Value::NationalStringLiteral(_)) => {
            Some("bpchar".to_owned())
        }
        Expr::CompoundFieldAccess { root, .. } => weak(root),
        Expr::Case { .. } => Some("case".to_owned()),
        _ => None,
    }
}

fn type_label(data_type: &DataType) -> Option<String> {
    match (type_of(data_type), data_type) {
        (Ok(ty), _) => Some(ty.element().catalog_name()),
        (_, DataType::Custom(name, _)) => parts_of(name).pop(),
        (
            _,
            DataType::Array(
                ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::Qualified(element, _),
            ),
        ) => type_label(element),
        _ => None,
    }
}

fn first_label(body: &SetExpr) -> Option<String> {
    match body {
        SetExpr::Select(select) => match select.projection.first()? {
            SelectItem::UnnamedExpr(expr) => Some(label(expr)),
            SelectItem::ExprWithAlias { alias, .. } => Some(name_of(alias)),
            _ => None,
        },
        SetExpr::Query(query) => first_label(&query.body),
        SetExpr::SetOperation { left, .. } => first_label(left),
        SetExpr::Values(_) => Some("column1".to_owned()),
        _ => None,
    }
}
