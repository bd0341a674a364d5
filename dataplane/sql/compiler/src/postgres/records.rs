//! The functions that turn JSON objects into rows with the columns that the statement names.

use super::call::{Expansion, zipped};
use crate::analyze::{Analyzer, Field, Typed};
use crate::reader::{name_of, parts_of, unsupported};
use crate::routine::Shape;
use crate::tree::{Sql, sql};
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result};
use sqlparser::ast::{DataType, Expr, TableAlias, Value};

impl Analyzer<'_> {
    /// The SQL and the columns of such a call in FROM, if `name` is one of these functions.
    pub(crate) fn record_rows(
        &mut self,
        name: &str,
        arguments: &[&Expr],
        given: Option<&TableAlias>,
        alias: &str,
    ) -> Result<Option<(Sql, Vec<Field>)>> {
        let (base, rest) = match name.split_once('_') {
            Some(("json", rest)) => (Base::Json, rest),
            Some(("jsonb", rest)) => (Base::Jsonb, rest),
            _ => return Ok(None),
        };
        let (shape, json) = match (rest.strip_suffix("set").unwrap_or(rest), arguments) {
            ("to_record", [json]) => (self.listed_shape(given)?, json),
            ("populate_record", [model, json]) => (self.table_shape(model)?, json),
            _ => return Ok(None),
        };
        let json = self.expr(json)?;
        let json = self.coerce(json, base.ty(), Context::Implicit)?;
        let objects = self.expanded(
            if rest.ends_with("set") {
                "_items($1)"
            } else {
                "ARRAY[$1]"
            },
            vec![json],
        )?;
        let object = self.of_element(sql!("({}.value ->> 0)", alias), base.ty());
        let mut columns = Vec::new();
        for (name, ty) in shape {
            let body = match ty.scalar() {
                None => return Err(Error::unsupported("an array as a column of a record from JSON")),
                Some(Base::Json | Base::Jsonb) => "CASE WHEN $1 ->> $2 IS NOT NULL THEN $1 -> $2 END",
                Some(_) => "$1 ->> $2",
            };
            let value = self.expanded(body, vec![object.clone(), Typed::text(&name)])?;
            let value = self.coerce(value, ty.plain(), Context::Explicit)?;
            columns.push(Field::new(name, self.coerce(value, ty, Context::Assignment)?));
        }
        Ok(Some((zipped(&[objects.sql]), columns)))
    }

    /// Analyzes an expression in which `$1` is the first of the arguments.
    pub(crate) fn expanded(&mut self, body: &str, arguments: Vec<Typed>) -> Result<Typed> {
        self.expand(
            body,
            Expansion {
                arguments,
                decoration: None,
            },
        )
    }

    fn listed_shape(&self, given: Option<&TableAlias>) -> Result<Shape> {
        let missing = || Error::unsupported("a record from JSON without a list of columns and types");
        let columns = given
            .filter(|given| !given.columns.is_empty())
            .ok_or_else(missing)?
            .columns
            .iter();
        let shape = columns.map(|column| {
            let (ty, _) = self
                .schema
                .type_of(column.data_type.as_ref().ok_or_else(missing)?)?;
            Ok((name_of(&column.name), ty))
        });
        shape.collect()
    }

    /// The columns of `NULL::table`.
    fn table_shape(&self, model: &Expr) -> Result<Shape> {
        match model {
            Expr::Cast {
                expr,
                data_type: DataType::Custom(name, _),
                ..
            } if matches!(&**expr, Expr::Value(literal) if literal.value == Value::Null) => {
                self.schema.row_shape(&self.schema.table(&parts_of(name))?.name)
            }
            _ => Err(unsupported("the record", model)),
        }
    }
}
