//! Converts an expression to another type, and finds the type that several have in common.

use crate::analyze::Destination;
use crate::analyze::{Analyzer, Origin, Typed};
use crate::routine::{PURE, procedure};
use crate::schema::Column;
use crate::sql::literal;
use crate::tree::Node;
use crate::tree::unless;
use crate::tree::{Part, Sql, sql};
use orion_sql_types::cast::{self, Context};
use orion_sql_types::functions;
use orion_sql_types::{Base, Error, Result, Shape, Type, Value, array, raw, state, text};

fn is_named_oid(ty: Type) -> bool {
    ty.scalar().is_some_and(|base| base.is_oid() && base != Base::Oid)
}

/// The type that CASE, UNION and the like give to values of these types.
pub(crate) fn common_type(types: &[Type], construct: &str) -> Result<Type> {
    let is_implicit = |from, to| cast::context(from, to) == Some(Context::Implicit);
    let mut known = types.iter().filter(|ty| !ty.is(Base::Unknown));
    let mut common = *known.next().unwrap_or(&Base::Text.ty());
    for ty in known {
        if ty.category() != common.category() {
            let (first, second) = (common.plain().sql_name(), ty.plain().sql_name());
            let message = format_args!("{construct} types {first} and {second} cannot be matched");
            return Err(Error::new(state::DATATYPE_MISMATCH, message));
        }
        if !common.is_preferred() && is_implicit(common, *ty) && !is_implicit(*ty, common) {
            common = *ty;
        }
    }
    Ok(if types.iter().all(|ty| *ty == common) {
        common
    } else {
        common.plain()
    })
}

impl Analyzer<'_> {
    /// Calls a function of `orion-sql-types` whose arguments have their types already.
    pub(crate) fn runtime(&mut self, name: &str, arguments: &[Typed], result: Type) -> Typed {
        let types = || arguments.iter().map(|argument| argument.ty).chain([result]);
        arguments.iter().for_each(|argument| {
            self.note_format(
                argument.ty,
                result,
                name.contains("concat") || name.contains("json") || name == "format",
            )
        });
        if self.is_recent.is_some()
            && (types().any(Type::is_recent)
                || functions::is_recent(
                    name,
                    &Vec::from_iter(arguments.iter().map(|argument| argument.ty)),
                ))
        {
            self.note_recent();
        }
        let mut call = types().fold(name.to_owned(), |call, ty| format!("{call} {ty}"));
        if types().any(|ty| ty.base == Base::Timestamptz) {
            self.uses_zone = true;
            if !self.zone.is_utc() {
                call = format!("{call} @{}", self.zone.name());
            }
        }
        Typed::new(crate::tree::call(&call, arguments), result)
    }

    fn note_format(&mut self, from: Type, to: Type, is_cast: bool) {
        let is_text = to.base.is_string() || matches!(to.base, Base::Json | Base::Jsonb);
        self.plan.formats_bytes |= from.base == Base::Bytea && is_text && is_cast;
        self.plan.formats_intervals |= from.base == Base::Interval && is_text;
    }

    pub(crate) fn parameter(&self, index: usize) -> Typed {
        let sql = Sql::of(Node::Parameter(index));
        match self.parameters[index] {
            Some(ty) if ty.base == Base::Enum => Typed::new(
                procedure(
                    PURE,
                    if ty.is_array() { "labels" } else { "label" },
                    [ty.modifier.sql(), sql],
                ),
                ty,
            ),
            Some(ty) => Typed {
                stored: ty.is(Base::Numeric).then(|| nearest(&sql)),
                ..Typed::new(sql, ty)
            },
            None => Typed {
                origin: Origin::Parameter(index),
                ..Typed::new(sql, Base::Unknown.ty())
            },
        }
    }

    pub(crate) fn postgres_convert(&mut self, value: Typed, to: Type, context: Context) -> Result<Typed> {
        let from = value.ty;

        if from == to {
            return Ok(value);
        }
        if from.is(Base::Unknown) {
            let typed = self.first_type(value, to)?;
            return self.coerce(
                typed,
                to,
                if is_named_oid(to) {
                    Context::Explicit
                } else {
                    context
                },
            );
        }
        if from.is(Base::Record)
            && to.scalar().is_some_and(|base| base.is_string())
            && context > Context::Implicit
        {
            let text = self.record_to_text(value)?;
            return self.coerce(text, to, context);
        }
        if cast::context(from, to).is_none_or(|needed| needed > context) {
            let (from, to) = (
                self.schema.type_name(from.plain()),
                self.schema.type_name(to.plain()),
            );
            let advice = if context == Context::Explicit {
                ""
            } else {
                " without an explicit cast"
            };
            return Err(Error::new(
                state::CANNOT_COERCE,
                format_args!("cannot cast type {from} to {to}{advice}"),
            ));
        }
        if to.base == Base::Enum && from.base != Base::Enum {
            let texts = self.coerce(
                value,
                Type {
                    shape: to.shape,
                    ..Base::Text.ty()
                },
                Context::Explicit,
            )?;
            return self.labelled(texts, to);
        }
        if is_named_oid(to) && from.scalar().is_some_and(|base| base.is_string()) {
            return self.named_oid(value, to);
        }
        if from.is(Base::Regtype)
            && to.scalar().is_some_and(|base| base.is_string())
            && let Some(Value::Integer(oid)) = value.value()
            && let Some(ty) = u32::try_from(*oid).ok().and_then(Type::of_oid)
        {
            return self.coerce(Typed::text(&self.schema.type_name(ty)), to, context);
        }
        if is_named_oid(from) && to.scalar().is_some_and(|base| base.is_string()) {
            let name = self.call(&format!("_{from}_name"), vec![value])?;
            return self.coerce(name, to, context);
        }
        if from.is_array() && is_named_oid(from.element()) && !to.base.is_oid() {
            return Err(Error::unsupported(format_args!("a cast from {from}")));
        }
        self.uses_zone |= (from.base == Base::Timestamptz) != (to.base == Base::Timestamptz);
        self.note_format(from, to, true);
        if cast::keeps_form(from, to, self.zone) {
            // The subscripts of a vector still start at 0.
            let ty = if from.shape == Shape::Vector && from.base == to.base {
                from
            } else {
                to
            };
            return Ok(Typed { ty, ..value });
        }
        if let Some(constant) = value.value() {
            return Ok(Typed::constant(
                cast::convert(raw(constant), from, to, context, self.zone)?,
                to,
            ));
        }
        let is_never_null = value.is_never_null;
        let converted = match from.scalar().is_some_and(Base::is_integer) && to == Base::Numeric.ty() {
            true => Typed {
                stored: Some(value.sql.clone()),
                ..Typed::new(sql!("CAST({} AS TEXT)", value.sql), to)
            },
            false => self.runtime(
                if context == Context::Explicit {
                    "_cast"
                } else {
                    "_assign"
                },
                &[value],
                to,
            ),
        };
        Ok(Typed {
            is_never_null,
            ..converted
        })
    }

    /// Gives a literal or a parameter the type that it has met, without its modifier.
    fn first_type(&mut self, value: Typed, to: Type) -> Result<Typed> {
        if to.is(Base::Record) {
            return Err(Error::unsupported("a record as a literal or a parameter"));
        }
        let ty = if is_named_oid(to) || to.is(Base::Dynamic) {
            Base::Text.ty()
        } else {
            to.plain()
        };
        Ok(match value.origin {
            Origin::Parameter(index) => {
                self.parameters[index].get_or_insert(ty);
                self.parameter(index)
            }
            Origin::Constant(Value::Text(text)) if ty.base == Base::Enum => {
                self.labelled(Typed::constant(text::input(&text, ty, self.zone)?, ty), ty)?
            }
            Origin::Constant(Value::Text(text))
                if ty.base.is_temporal()
                    && !ty.is_array()
                    && let Some(time) = self.named_time(&text)? =>
            {
                self.coerce(time, ty, Context::Explicit)?
            }
            Origin::Constant(Value::Text(text)) => {
                self.uses_zone |= ty.base == Base::Timestamptz;
                Typed::constant(text::input(&text, ty, self.zone)?, ty)
            }
            _ => Typed::constant(Value::Null, to),
        })
    }

    /// The time that `now`, `today` and the like stand for.
    fn named_time(&mut self, text: &str) -> Result<Option<Typed>> {
        let body = match text.trim().to_ascii_lowercase().as_str() {
            // PostgreSQL would store the time of the definition.
            _ if self.destination == Destination::Schema => return Ok(None),
            "now" => "now()",
            "today" => "current_date::timestamp",
            "tomorrow" => "(current_date + 1)::timestamp",
            "yesterday" => "(current_date - 1)::timestamp",
            _ => return Ok(None),
        };
        self.expanded(body, Vec::new()).map(Some)
    }

    /// Checks that a text, or each of an array, is a label of an `enum`.
    fn labelled(&mut self, texts: Typed, ty: Type) -> Result<Typed> {
        self.note_recent();
        let Some(constant) = texts.value() else {
            let sql = procedure(
                PURE,
                if ty.is_array() { "labels" } else { "label" },
                [ty.modifier.sql(), texts.sql],
            );
            return Ok(Typed {
                is_never_null: texts.is_never_null,
                ..Typed::new(sql, ty)
            });
        };
        let labels = match ty.is_array() && *constant != Value::Null {
            true => array::read(raw(constant), ty)?.collect::<Result<_>>()?,
            false => vec![constant.clone()],
        };
        for label in labels {
            if let Value::Text(label) = label {
                self.schema.rank(ty.modifier.cast_unsigned(), &label)?;
            }
        }
        Ok(Typed { ty, ..texts })
    }

    /// The value of an `enum` at a place in its order.
    pub(crate) fn of_rank(&mut self, rank: Sql, ty: Type) -> Typed {
        Typed::new(self.procedure(PURE, "at", [ty.modifier.sql(), rank]), ty)
    }

    /// Applies the constraints of a domain.
    pub(crate) fn within_domain(&mut self, value: Typed, domain: Option<u32>) -> Result<Typed> {
        let Some(domain) = self
            .schema
            .domain(domain)
            .filter(|domain| domain.is_required || !domain.checks.is_empty())
        else {
            return Ok(value);
        };
        let value = crate::analyze::expr::repeatable(value, "a domain's check")?;
        let mut sql = value.sql.clone();
        for (name, source) in domain.checks.iter().rev() {
            let holds = self.apart_expr(source, Some(value.clone()))?;
            let message = format!(
                "value for domain {} violates check constraint \"{name}\"",
                domain.name
            );
            sql = unless(sql!("NOT {}", holds), state::CHECK_VIOLATION, &message, sql);
        }
        if domain.is_required {
            sql = unless(
                sql!("{} IS NULL", value),
                state::NOT_NULL_VIOLATION,
                &format!("domain {} does not allow null values", domain.name),
                sql,
            );
        }
        Ok(Typed {
            is_never_null: value.is_never_null,
            ..Typed::new(sql, value.ty)
        })
    }

    /// Looks up a name such as that of a table, which must exist.
    fn named_oid(&mut self, name: Typed, to: Type) -> Result<Typed> {
        let (state, what) = match to.base {
            Base::Regclass => (state::UNDEFINED_TABLE, "relation"),
            Base::Regproc | Base::Regprocedure => (state::UNDEFINED_FUNCTION, "function"),
            _ => (state::UNDEFINED_OBJECT, "object"),
        };
        let message = match name.value() {
            Some(Value::Text(name)) if name.parse::<u32>().is_ok() => {
                return Ok(Typed::constant(text::input(name, to, self.zone)?, to));
            }
            // A view or a check can name a built-in type, although it cannot read the catalog.
            Some(Value::Text(name))
                if to.base == Base::Regtype
                    && let Some(ty) = Type::parse(name) =>
            {
                return Ok(Typed::constant(Value::Integer(ty.oid().into()), to));
            }
            Some(Value::Text(name)) => format!("{what} \"{name}\" does not exist"),
            _ => format!("the {what} does not exist"),
        };
        let name = self.coerce(name, Base::Text.ty(), Context::Explicit)?;
        let (text, oid) = (name.sql.clone(), self.call(&format!("to_{to}"), vec![name])?.sql);
        let number = sql!(
            "iif({} GLOB '[0-9]*' AND {} NOT GLOB '*[^0-9]*', CAST({} AS INTEGER), NULL)",
            text,
            text,
            text
        );
        let oid = sql!("coalesce({}, {})", number, oid);
        Ok(Typed::new(
            unless(
                sql!("{} IS NULL AND {} NOT NULL", oid, text),
                state,
                &message,
                &oid,
            ),
            to,
        ))
    }

    /// Turns a value of a type such as `regclass` into its text, and leaves others alone.
    pub(crate) fn name_of_oid(&mut self, value: Typed) -> Result<Typed> {
        match is_named_oid(value.ty) {
            true => self.coerce(value, Base::Text.ty(), Context::Explicit),
            false => Ok(value),
        }
    }

    /// Makes a literal or a parameter that has met no type a text.
    pub(crate) fn settled(&mut self, value: Typed) -> Result<Typed> {
        if value.ty.is(Base::Unknown) && !self.rules().types_literals {
            self.first_type(value, Base::Text.ty())
        } else {
            Ok(value)
        }
    }

    /// Converts values to their common type.
    pub(crate) fn postgres_unify(&mut self, values: Vec<Typed>, construct: &str) -> Result<Vec<Typed>> {
        let ty = common_type(
            &values.iter().map(|value| value.ty).collect::<Vec<_>>(),
            construct,
        )?;
        if ty.is(Base::Record) {
            return Err(Error::unsupported(format_args!("a record in {construct}")));
        }
        values
            .into_iter()
            .map(|value| self.coerce(value, ty, Context::Implicit))
            .collect()
    }

    pub(crate) fn postgres_truth(&mut self, value: Typed, construct: &str) -> Result<Typed> {
        if !value.ty.is(Base::Bool) && !value.ty.is(Base::Unknown) {
            let ty = value.ty.plain().sql_name();
            let message = format_args!("argument of {construct} must be type boolean, not type {ty}");
            return Err(Error::new(state::DATATYPE_MISMATCH, message));
        }
        self.coerce(value, Base::Bool.ty(), Context::Implicit)
    }

    pub(crate) fn postgres_assign(&mut self, value: Typed, column: &Column) -> Result<Sql> {
        let ty = column.ty;
        if cast::context(value.ty, ty).is_none_or(|context| context == Context::Explicit) {
            let (name, ty, given) = (
                &column.name,
                self.schema.type_name(ty.plain()),
                self.schema.type_name(value.ty.plain()),
            );
            let message = format_args!("column \"{name}\" is of type {ty} but expression is of type {given}");
            return Err(Error::new(state::DATATYPE_MISMATCH, message));
        }
        let value = self.coerce(value, ty, Context::Assignment)?;
        let value = self.within_domain(value, column.extras.domain)?;
        Ok(match value.value() {
            _ if !ty.is(Base::Numeric) => value.sql,
            Some(Value::Null) => value.sql,
            Some(constant) => literal(&cast::store(raw(constant), ty)?).sql(),
            None => self.runtime("_store", &[value], ty).sql,
        })
    }

    /// The SQL of a value as an element of an array's JSON.
    pub(crate) fn element_sql(&mut self, value: &Typed) -> Sql {
        match value.ty.scalar() {
            Some(base) if array::is_converted(base) => {
                self.runtime("_cast", std::slice::from_ref(value), Base::Text.ty())
                    .sql
            }
            Some(base) if base.is_whole() => value.sql.clone(),
            // SQLite would embed the text of a nested call of its JSON functions as JSON.
            _ => sql!("({} || '')", value.sql),
        }
    }

    /// The value of such an element.
    pub(crate) fn of_element(&mut self, sql: Sql, ty: Type) -> Typed {
        match ty.scalar() {
            Some(base) if array::is_converted(base) => {
                self.runtime("_cast", &[Typed::new(sql, Base::Text.ty())], ty)
            }
            _ => Typed::new(sql, ty),
        }
    }

    /// Converts a value to what the client gets.
    pub(crate) fn convert_output(&mut self, value: Typed) -> Result<Typed> {
        match value.ty {
            ty if ty.base == Base::Record => Err(Error::unsupported("a record as a column of the result")),
            ty if is_named_oid(ty) && !self.rules().types_literals => {
                let (oid, name) = (
                    value.sql.clone(),
                    self.coerce(value, Base::Text.ty(), Context::Explicit)?.sql,
                );
                Ok(Typed::new(sql!("({} || ' ' || {})", oid, name), ty))
            }
            _ => self.settled(value),
        }
    }
}

/// The integer or the float that is nearest to a `numeric`.
pub(crate) fn nearest(sql: &Sql) -> Sql {
    crate::tree::call("_nearest numeric numeric", [sql])
}
