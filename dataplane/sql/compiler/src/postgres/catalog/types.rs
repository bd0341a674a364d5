//! The rows for types.

use super::built_in::{ARRAY_INPUT, DOMAIN_INPUT, ENUM_INPUT, PSEUDO_TYPES, RECORD_INPUT, input_of};
use super::expressions::Subject;
use super::rows::{Address, CATALOG_OID, Dependency, Rows, joined};
use super::tables::{Check, named_collation};
use super::{CLASS, CONSTRAINT, TYPE};
use crate::postgres::extensions;
use crate::schema::definitions::{Domain, Enum, OIDS};
use crate::schema::{OIDS_PER_OBJECT, Table};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Shape, Type};
use serde_json::{Value, json};

/// The oids of labels and of the checks of domains start here, above those of all relations.
const FIRST_PART_OID: u32 = 2_050_000_000;

const DEFAULT_COLLATION: u32 = 100;

fn first_part_oid(ty: u32) -> u32 {
    FIRST_PART_OID + (ty - OIDS.start) * OIDS_PER_OBJECT
}

/// The oid of the type that a table's rows have.
pub(super) fn row_type(table: &Table) -> u32 {
    table.oid + 1
}

/// The oid of the collation that a type has by default.
pub(super) fn collation(ty: Type) -> u32 {
    if ty.base.is_string() && ty.base != Base::Char {
        DEFAULT_COLLATION
    } else {
        0
    }
}

/// The letter for the way in which PostgreSQL would store a value.
pub(super) fn storage(ty: Type) -> char {
    match ty.scalar() {
        Some(Base::Numeric | Base::Inet | Base::Cidr | Base::Geometry | Base::Geography) => 'm',
        Some(base) if base.is_vector() => 'e',
        Some(Base::Tsquery | Base::Regconfig | Base::Enum) => 'p',
        _ if ty.size() < 0 && ty.shape != Shape::Vector => 'x',
        _ => 'p',
    }
}

/// The columns of `_types` from `size` to `collation_oid`.
fn traits(ty: Type, collation: &str) -> Value {
    let size = if ty.is(Base::Enum) { 4 } else { ty.size() };
    json!([
        size,
        char::from(ty.category() as u8),
        ty.is_preferred(),
        storage(ty),
        named_collation(collation, ty)
    ])
}

/// The columns of `_types` from `base` on, for a type other than a domain.
fn without_base() -> Value {
    json!([0, -1, false, null])
}

impl Rows<'_> {
    /// `links` has the columns from `input` to `relation`.
    fn add_type(&mut self, head: Value, kind: char, traits: Value, links: Value, base: Value) {
        let parts = [json!([kind]), traits, links, base];
        self.add("_types", parts.into_iter().fold(head, joined));
    }

    /// Notes a use of a type by an object.
    pub fn use_type(&mut self, object: Address, ty: Type, domain: Option<u32>) {
        self.extensions
            .extend(extensions::of_type(ty.base).map(|extension| extension.name));
        self.depend_on_all(object, [domain.unwrap_or(ty.oid())]);
    }

    pub fn built_in_types(&mut self) {
        for ty in Type::all() {
            let extension = extensions::of_type(ty.base);
            let namespace = extension.and_then(|extension| self.installed_in(extension));
            if let (Some(extension), Some(_)) = (extension, namespace) {
                self.depend(
                    Address::new(TYPE, ty.oid()),
                    Rows::extension_address(extension),
                    Dependency::Member,
                );
            }
            let is_visible = extension.is_none_or(|extension| self.schema.hidden_schema(extension).is_none());
            let head = json!([
                ty.oid(),
                ty.catalog_name(),
                namespace.unwrap_or(CATALOG_OID),
                self.schema.type_name(ty),
                is_visible
            ]);
            let element = if ty.is_array() { ty.element().oid() } else { 0 };
            let links = json!([input_of(ty), element, ty.array().map_or(0, Type::oid), 0]);
            self.add_type(head, 'b', traits(ty, ""), links, without_base());
        }
        for (oid, name) in PSEUDO_TYPES {
            let head = json!([oid, name, CATALOG_OID, quote_identifier(name), true]);
            self.add_type(
                head,
                'p',
                json!([-1, "P", false, "p", 0]),
                json!([0, 0, 0, 0]),
                without_base(),
            );
        }
    }

    pub fn table_type(&mut self, table: &Table) {
        let address = Address::new(TYPE, row_type(table));
        let head = self.head(address, &table.name);
        self.add_type(
            head,
            'c',
            json!([-1, "C", false, "x", 0]),
            json!([RECORD_INPUT, 0, 0, table.oid]),
            without_base(),
        );
        self.depend(address, Address::new(CLASS, table.oid), Dependency::Internal);
    }

    /// Adds the array of an enum or a domain, and the comment on that type. Returns the type's first columns.
    fn defined_type(&mut self, oid: u32, name: &str, ty: Type) -> Value {
        let address = Address::new(TYPE, oid);
        let head = self.head(address, name);
        let array = json!([
            oid + 1,
            format!("_{}", self.schema.split(name).1),
            head[2],
            self.schema.shown_path(name) + "[]",
            head[4]
        ]);
        let traits = json!([-1, "A", false, "x", collation(ty)]);
        self.add_type(
            array,
            'b',
            traits,
            json!([ARRAY_INPUT, oid, 0, 0]),
            without_base(),
        );
        self.depend(Address::new(TYPE, oid + 1), address, Dependency::Internal);
        self.describe(address, Rows::comment(self.schema, "", &format!("object {oid}")));
        head
    }

    pub fn enumeration(
        &mut self,
        Enum {
            oid, name, labels, ..
        }: &Enum,
    ) {
        let ty = Type::of_enum(*oid);
        let head = self.defined_type(*oid, name, ty);
        self.add_type(
            head,
            'e',
            traits(ty, ""),
            json!([ENUM_INPUT, 0, oid + 1, 0]),
            without_base(),
        );
        for (label, place) in labels.iter().zip(1..) {
            self.add(
                "pg_enum",
                json!([first_part_oid(*oid) + place, oid, f64::from(place), label]),
            );
        }
    }

    pub fn domain(&mut self, domain: &Domain) {
        let Domain { oid, ty, .. } = *domain;
        let address = Address::new(TYPE, oid);
        let head = self.defined_type(oid, &domain.name, ty);
        let default = domain
            .default
            .as_ref()
            .map(|source| self.expression(address, source, Subject::Default(ty)));
        let modifier = if ty.base == Base::Enum { -1 } else { ty.modifier };
        let base = json!([
            ty.oid(),
            modifier,
            domain.is_required,
            default.map(|default| default.stored_forms(ty))
        ]);
        self.add_type(
            head,
            'd',
            traits(ty, &domain.collation),
            json!([DOMAIN_INPUT, 0, oid + 1, 0]),
            base,
        );
        self.use_type(address, ty, None);
        let namespace = self.namespace(self.schema.split(&domain.name).0);
        for ((name, source), check) in domain.checks.iter().zip(first_part_oid(oid)..) {
            let constraint = Address::new(CONSTRAINT, check);
            let node = self.expression(constraint, source, Subject::Value(ty)).node;
            self.check(
                json!([check, name, namespace, "c", 0, oid, null]),
                Check { node, is_valid: true },
            );
            self.depend(constraint, address, Dependency::Automatic);
            self.describe(
                constraint,
                Rows::comment(self.schema, "", &format!("check {oid} {name}")),
            );
        }
    }
}
