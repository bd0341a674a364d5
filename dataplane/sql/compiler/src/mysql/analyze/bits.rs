//! The operators on bits. They work on 64 bits, but only a result below 2^63 is an integer here.

use super::bare;
use crate::analyze::expr::symbol_of;
use crate::analyze::{Analyzer, Typed};
use crate::mysql::syntax::is_among;
use crate::tree::sql;
use orion_sql_types::mysql::Class;
use orion_sql_types::{Error, Result};
use sqlparser::ast::{Expr, UnaryOperator};

pub(super) fn is_bitwise(expr: &Expr) -> bool {
    match expr {
        Expr::UnaryOp { op, .. } => *op == UnaryOperator::BitwiseNot,
        Expr::BinaryOp { op, .. } => is_among(&symbol_of(op), "& | ^ << >>"),
        _ => false,
    }
}

impl Analyzer<'_> {
    /// The bits of an expression as a signed integer.
    pub(super) fn bits(&mut self, expr: &Expr) -> Result<Typed> {
        let integer = Class::Integer.ty();
        match bare(expr) {
            own @ Expr::UnaryOp { expr: operand, .. } if is_bitwise(own) => Ok(Typed::new(
                sql!("(~{})", self.deeper(|this| this.bits(operand))?),
                integer,
            )),
            own @ Expr::BinaryOp { left, op, right } if is_bitwise(own) => {
                let (left, right) = self.deeper(|this| Ok((this.bits(left)?, this.bits(right)?)))?;
                match symbol_of(op).as_str() {
                    ">>" => Ok(self.helper("_my__shift_right", &[left, right], integer)),
                    "<<" => self
                        .as_unsigned(right)
                        .and_then(|count| self.mysql_call("_<<", vec![left, count])),
                    operator => self.mysql_call(&format!("_{operator}"), vec![left, right]),
                }
            }
            _ => match self.expr(expr)? {
                bytes if bytes.ty.class() == Class::Binary && !super::convert::is_hexadecimal(bytes.ty) => {
                    Err(Error::unsupported("an operation on the bits of a binary string"))
                }
                value => self.mysql_convert(value, integer),
            },
        }
    }
}
