//! Enums and domains.

use crate::analyze::{Typed, qualified};
use crate::define::Change;
use crate::define::columns::{DEFAULT_PRECEDENCE, collation};
use crate::define::drop::depends;
use crate::reader::{self, Reader, syntax};
use crate::schema::definitions::{Definition, Domain, Enum, Returns};
use crate::schema::tokens::words;
use crate::schema::{Column, Table, new_name};
use crate::sql::{quoted, string};
use crate::tree::sql;
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::{Expr, Ident};

fn has_type(column: &Column, oid: u32) -> bool {
    column.extras.domain == Some(oid) || column.ty.element() == Type::of_enum(oid)
}

fn label(reader: &mut Reader, labels: &[String]) -> Result<String> {
    match reader.constant()? {
        label if label.len() > orion_sql_types::text::NAME_BYTES_MAX => Err(Error::new(
            state::INVALID_NAME,
            format_args!("invalid enum label \"{label}\""),
        )),
        label if labels.contains(&label) => Err(Error::new(
            state::DUPLICATE_OBJECT,
            format_args!("enum label \"{label}\" already exists"),
        )),
        label => Ok(label),
    }
}

impl Change<'_> {
    pub(super) fn named_type(&self, path: &[String]) -> Result<&Definition> {
        let message = format_args!("type \"{}\" does not exist", path.join("."));
        self.schema
            .user_type(path)
            .ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))
    }

    fn free_type_name(&self, name: String) -> Result<String> {
        let is_it = |own: &Definition| own.is_type() && own.identity().is_some_and(|(_, own)| own == name);
        match self.schema.definitions.values().any(is_it)
            || self.schema.get(&name).is_some_and(|table| table.name == name)
        {
            true => Err(Error::new(
                state::DUPLICATE_OBJECT,
                format_args!("type \"{}\" already exists", self.schema.split(&name).1),
            )),
            false => Ok(name),
        }
    }

    pub(super) fn create_enum(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (name, mut labels) = (
            self.free_type_name(self.schema.new_name_of(&reader.path()?)?)?,
            Vec::new(),
        );
        if !reader.take("AS ENUM (") {
            return Err(Error::unsupported("a type other than an enum or a domain"));
        }
        while !reader.take(")") {
            (!labels.is_empty()).then(|| reader.expect(",")).transpose()?;
            labels.push(label(reader, &labels)?);
        }
        self.define(Definition::Enum(Enum {
            oid: self.new_oid()?,
            name,
            labels,
        }));
        Ok("CREATE TYPE")
    }

    pub(super) fn create_domain(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let name = self.free_type_name(self.schema.new_name_of(&reader.path()?)?)?;
        reader.take("AS");
        let (ty, None) = reader.ty(&self.schema)? else {
            return Err(Error::unsupported("a domain over another domain"));
        };
        let mut domain = Domain {
            oid: self.new_oid()?,
            name,
            ty,
            is_required: false,
            default: None,
            checks: Vec::new(),
            collation: collation(reader)?.unwrap_or_default(),
        };
        while !reader.is_at_end() {
            self.constrain_domain(reader, &mut domain)?;
        }
        self.define(Definition::Domain(domain));
        Ok("CREATE DOMAIN")
    }

    fn constrain_domain(&self, reader: &mut Reader, domain: &mut Domain) -> Result<()> {
        let name = reader.take("CONSTRAINT").then(|| reader.name()).transpose()?;
        let mut analyzer = self.analyzer(None)?;
        let value = Typed::new(sql!("value"), domain.ty);
        match reader
            .take_any(&["NOT NULL", "NULL", "DEFAULT", "CHECK"])
            .ok_or_else(|| reader.unexpected())?
        {
            "DEFAULT" => {
                let expr = reader.parser.parse_subexpr(DEFAULT_PRECEDENCE).map_err(syntax)?;
                let default = analyzer.expr(&expr)?;
                analyzer.assign(default, &Column::own(&domain.name, domain.ty))?;
                domain.default = Some(self.source(&expr, None));
            }
            "CHECK" => {
                let (expr, writer) = (reader.parenthesized()?, self.schema.refreshed());
                analyzer.domain_value = Some(value.clone());
                analyzer.condition(&expr, "CHECK")?;
                let is_taken = |name: &str| domain.checks.iter().any(|(own, _)| own == name);
                let name = name
                    .unwrap_or_else(|| new_name(self.schema.split(&domain.name).1, &[], "check", &is_taken));
                if is_taken(&name) {
                    return Err(Error::new(
                        state::DUPLICATE_OBJECT,
                        format_args!("constraint \"{name}\" already exists"),
                    ));
                }
                let source = qualified(
                    &expr.to_string(),
                    None,
                    &writer,
                    writer.without_path(),
                    &|analyzer| analyzer.domain_value = Some(value.clone()),
                );
                domain.checks.push((name, source));
                domain.checks.sort();
            }
            nullness => domain.is_required = nullness == "NOT NULL",
        }
        Ok(())
    }

    fn columns_of_type(&self, oid: u32) -> Vec<(Table, Column)> {
        let all = self
            .schema
            .tables
            .values()
            .flat_map(|table| table.columns.iter().map(move |column| (table, column)));
        all.filter(|(_, column)| has_type(column, oid))
            .map(|(table, column)| (table.clone(), column.clone()))
            .collect()
    }

    pub(super) fn alter_type(&mut self, reader: &mut Reader) -> Result<()> {
        let mut definition = self.named_type(&reader.path()?)?.clone();
        match &mut definition {
            _ if reader.take("OWNER TO") => drop(reader.name()?),
            Definition::Enum(Enum { name, .. }) | Definition::Domain(Domain { name, .. })
                if reader.sees("RENAME TO") =>
            {
                reader.expect("RENAME TO")?;
                let new = self.free_type_name(self.schema.beside(name, &reader.name()?))?;
                let (before, old) = (self.schema.clone(), std::mem::replace(name, new.clone()));
                self.define(definition);
                return self.rename_type_in_sources(&before, &old, &new);
            }
            Definition::Enum(found) => self.alter_enum(reader, found)?,
            Definition::Domain(domain) => return self.alter_domain(reader, domain.clone()),
            _ => {}
        }
        self.define(definition);
        Ok(())
    }

    fn alter_enum(&mut self, reader: &mut Reader, found: &mut Enum) -> Result<()> {
        let place = |reader: &mut Reader| {
            let label = reader.constant()?;
            let message = format_args!("\"{label}\" is not an existing enum label");
            found
                .labels
                .iter()
                .position(|own| *own == label)
                .ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message))
        };
        if !reader.take("RENAME VALUE") {
            reader.expect("ADD VALUE")?;
            let (is_optional, new) = (reader.take("IF NOT EXISTS"), label(reader, &found.labels));
            let at = match reader.take_any(&["BEFORE", "AFTER"]) {
                Some(side) => place(reader)? + usize::from(side == "AFTER"),
                None => found.labels.len(),
            };
            return new
                .map(|new| found.labels.insert(at, new))
                .or_else(|error| self.excuse(is_optional, error));
        }
        let at = place(reader)?;
        let new = reader.expect("TO").and_then(|()| label(reader, &found.labels))?;
        let (old, new_literal) = (
            string(&std::mem::replace(&mut found.labels[at], new.clone())),
            string(&new),
        );
        self.define(Definition::Enum(found.clone()));
        let oid = found.oid;
        self.change_columns(&|change, column| {
            let default = column
                .clause(&crate::schema::Rule::Default)
                .filter(|clause| has_type(column, oid) && words(&clause.expression).contains(&old));
            let Some(source) = default.and_then(|clause| clause.source.clone()) else {
                return Ok(false);
            };
            change
                .set_default(
                    column,
                    &reader::read(&source.replace(&old, &new_literal), Reader::expr)?,
                )
                .map(|()| true)
        })?;
        for (table, column) in self.columns_of_type(oid) {
            let indexes = self.schema.indexes_of(&table.name).map(|index| index.to_sql());
            let views = self
                .schema
                .tables
                .values()
                .filter_map(|view| Some(view.view.as_ref()?.query.clone()));
            let checks = table
                .clauses()
                .filter(|clause| clause.rule != crate::schema::Rule::Default)
                .map(|clause| clause.expression.clone());
            if column.ty.is_array()
                || indexes
                    .chain(views)
                    .chain(checks)
                    .any(|sql| words(&sql).contains(&old))
            {
                return Err(Error::unsupported(
                    "a new name for a label that an array, a view, a check or an index uses",
                ));
            }
            if table.view.is_none() {
                self.detach_triggers(&table.name);
                self.step(
                    "UPDATE",
                    &table.name,
                    &format!("SET {0} = {new_literal} WHERE {0} = {old}", quoted(&column.name)),
                );
            }
        }
        Ok(())
    }

    fn alter_domain(&mut self, reader: &mut Reader, mut domain: Domain) -> Result<()> {
        match reader
            .take_any(&["SET", "ADD", "DROP DEFAULT", "DROP NOT NULL", "DROP CONSTRAINT"])
            .ok_or_else(|| reader.unexpected())?
        {
            "DROP DEFAULT" => domain.default = None,
            "DROP NOT NULL" => domain.is_required = false,
            "DROP CONSTRAINT" => {
                let (is_optional, name) = (reader.take("IF EXISTS"), reader.name()?);
                reader.cascades();
                if domain.checks.extract_if(.., |(own, _)| *own == name).count() == 0 {
                    self.excuse(
                        is_optional,
                        Error::new(
                            state::UNDEFINED_OBJECT,
                            format_args!("constraint \"{name}\" does not exist"),
                        ),
                    )?;
                }
            }
            _ => self.constrain_domain(reader, &mut domain)?,
        }
        let oid = domain.oid;
        self.define(Definition::Domain(domain));
        for (table, column) in self
            .columns_of_type(oid)
            .into_iter()
            .filter(|(table, _)| table.view.is_none())
        {
            let mut analyzer = self.analyzer(Some(&table))?;
            let value = analyzer.expr(&Expr::Identifier(Ident::with_quote('"', &column.name)))?;
            let checked = analyzer.within_domain(value, Some(oid))?.sql;
            self.steps
                .push(format!("SELECT count({checked}) FROM {}", quoted(&table.name)));
        }
        Ok(())
    }

    pub(super) fn drop_types(&mut self, reader: &mut Reader) -> Result<()> {
        let (is_optional, paths, cascades) = (
            reader.take("IF EXISTS"),
            reader.list(&mut Reader::path)?,
            reader.cascades(),
        );
        for path in paths {
            match self.named_type(&path).cloned() {
                Ok(definition) => self.drop_type(&definition, cascades)?,
                Err(error) => self.excuse(is_optional, error)?,
            }
        }
        Ok(())
    }

    pub(crate) fn drop_type(&mut self, definition: &Definition, cascades: bool) -> Result<()> {
        let (oid, name) = definition.identity().unwrap_or_default();
        let is_it = |ty: Type| ty.base == Base::Enum && ty.element() == Type::of_enum(oid);
        for other in self.schema.clone().definitions.values() {
            let is_dependent = match other {
                Definition::Domain(domain) => is_it(domain.ty),
                Definition::Routine(routine) => {
                    routine.domain == Some(oid)
                        || routine
                            .parameters
                            .iter()
                            .any(|parameter| is_it(parameter.ty) || parameter.domain == Some(oid))
                        || matches!(routine.returns, Returns::Value(ty) if is_it(ty))
                }
                _ => false,
            };
            match other {
                _ if !is_dependent => {}
                _ if !cascades => {
                    return Err(depends(
                        &self.schema,
                        name,
                        other.identity().unwrap_or_default().1,
                    ));
                }
                Definition::Routine(routine) => self.drop_routine(routine, true)?,
                _ => self.drop_type(other, true)?,
            }
        }
        while let Some((table, column)) = self.columns_of_type(oid).into_iter().next() {
            match table.position(&column.name).filter(|_| table.view.is_none()) {
                _ if !cascades => return Err(depends(&self.schema, name, &table.name)),
                Some(position) => self.drop_column(self.draft(&table)?, position, true)?,
                None => self.drop_relation(&table.name, &[], true)?,
            }
        }
        self.schema.definitions.remove(&definition.key());
        Ok(())
    }
}
