//! The functions, casts and configurations of the text search that every database has.

use super::rows::CATALOG_OID;
use crate::analyze::overload::{DEFINITIONS, Kind};
use orion_sql_types::cast::{self, Context};
use orion_sql_types::signature::Pattern;
use orion_sql_types::{Base, Shape, Type, Zone};
use serde_json::{Value, json};
use std::sync::{Arc, LazyLock};

pub(super) const RECORD_TYPE: u32 = 2249;
const CSTRING_TYPE: u32 = 2275;
const ANY_TYPE: u32 = 2276;
const ARRAY_TYPE: u32 = 2277;
pub(super) const VOID_TYPE: u32 = 2278;
pub(super) const TRIGGER_TYPE: u32 = 2279;
const ELEMENT_TYPE: u32 = 2283;
const ENUM_TYPE: u32 = 3500;

/// The types that only the signatures of functions have.
pub(super) const PSEUDO_TYPES: [(u32, &str); 8] = [
    (RECORD_TYPE, "record"),
    (CSTRING_TYPE, "cstring"),
    (ANY_TYPE, "any"),
    (ARRAY_TYPE, "anyarray"),
    (VOID_TYPE, "void"),
    (TRIGGER_TYPE, "trigger"),
    (ELEMENT_TYPE, "anyelement"),
    (ENUM_TYPE, "anyenum"),
];

// Drivers recognize the kind of a type by its input function.
pub(super) const ARRAY_INPUT: u32 = 750;
pub(super) const RECORD_INPUT: u32 = 2290;
pub(super) const DOMAIN_INPUT: u32 = 2597;
pub(super) const ENUM_INPUT: u32 = 3506;
pub(super) const UPDATE_VECTOR: u32 = 3752;

/// The input function of another type has this plus the type's oid. That stays below those of defined types.
const FIRST_INPUT_OID: u32 = 10_000;
const FIRST_FUNCTION_OID: u32 = 5000;
const FIRST_CAST_OID: u32 = 10_000;
const FIRST_CONFIGURATION_OID: u32 = 13_100;
const ROLE_OID: u32 = 10;

pub(super) fn input_of(ty: Type) -> u32 {
    if ty.shape == Shape::Array {
        ARRAY_INPUT
    } else {
        FIRST_INPUT_OID + ty.oid()
    }
}

/// The rows of a relation, if they do not depend on the schema.
pub(super) fn rows(relation: &str) -> Option<Arc<str>> {
    static FUNCTIONS: LazyLock<Arc<str>> = LazyLock::new(|| Value::from(functions()).to_string().into());
    static CASTS: LazyLock<Arc<str>> = LazyLock::new(|| Value::from(casts()).to_string().into());
    match relation {
        "_built_ins" => Some(Arc::clone(&FUNCTIONS)),
        "pg_cast" => Some(Arc::clone(&CASTS)),
        "pg_ts_config" => Some(Value::from(configurations()).to_string().into()),
        _ => None,
    }
}

fn configurations() -> Vec<Value> {
    let numbered = orion_sql_types::search_configurations().zip(FIRST_CONFIGURATION_OID..);
    numbered
        .map(|(name, oid)| json!([oid, name, CATALOG_OID, ROLE_OID, 0]))
        .collect()
}

fn functions() -> Vec<Value> {
    let oid = Base::Oid.ty().oid();
    let with_modifier = [CSTRING_TYPE, oid, Base::Int4.ty().oid()];
    let mut rows = vec![
        json!([
            ARRAY_INPUT,
            "array_in",
            "f",
            false,
            ARRAY_TYPE,
            with_modifier,
            "s"
        ]),
        json!([
            RECORD_INPUT,
            "record_in",
            "f",
            false,
            RECORD_TYPE,
            with_modifier,
            "s"
        ]),
        json!([
            DOMAIN_INPUT,
            "domain_in",
            "f",
            false,
            ANY_TYPE,
            with_modifier,
            "s"
        ]),
        json!([
            ENUM_INPUT,
            "enum_in",
            "f",
            false,
            ENUM_TYPE,
            [CSTRING_TYPE, oid],
            "s"
        ]),
        json!([
            UPDATE_VECTOR,
            "tsvector_update_trigger",
            "f",
            false,
            TRIGGER_TYPE,
            [],
            "v"
        ]),
    ];
    for ty in Type::all().filter(|ty| ty.shape != Shape::Array) {
        rows.push(json!([
            input_of(ty),
            ty.catalog_name() + "in",
            "f",
            false,
            ty.oid(),
            [CSTRING_TYPE],
            "i"
        ]));
    }
    let type_oid = |pattern| match pattern {
        Pattern::Exact(ty) => ty.oid(),
        Pattern::Element => ELEMENT_TYPE,
        Pattern::Array => ARRAY_TYPE,
        Pattern::Any => ANY_TYPE,
    };
    let named = DEFINITIONS
        .iter()
        .filter(|(name, _)| name.starts_with(char::is_alphabetic));
    let definitions = named
        .flat_map(|(_, definitions)| definitions)
        .filter(|own| own.kind != Kind::Refused);
    for (definition, oid) in definitions.zip(FIRST_FUNCTION_OID..) {
        let signature = &definition.signature;
        let kind = match definition.kind {
            Kind::Aggregate | Kind::Summary => "a",
            Kind::Window => "w",
            _ => "f",
        };
        let is_set = matches!(definition.kind, Kind::Rows | Kind::Table);
        let inputs = (0..16)
            .find_map(|count| signature.parameters(count))
            .into_iter()
            .flatten();
        let inputs = Vec::from_iter(inputs.map(type_oid));
        let volatility = if definition.is_volatile { "v" } else { "s" };
        rows.push(json!([
            oid,
            signature.name,
            kind,
            is_set,
            type_oid(signature.result),
            inputs,
            volatility
        ]));
    }
    rows
}

fn casts() -> Vec<Value> {
    let pairs = Base::all().flat_map(|from| Base::all().map(move |to| (from.ty(), to.ty())));
    let cast = |(from, to): (Type, Type)| {
        let context = cast::context(from, to).filter(|_| from != to)?;
        // PostgreSQL does not list the casts that only print or read a value.
        let is_listed = context == Context::Implicit || from.base.is_string() == to.base.is_string();
        is_listed.then_some((from, to, context))
    };
    let row = |((from, to, context), oid): ((Type, Type, Context), u32)| {
        let context = match context {
            Context::Implicit => "i",
            Context::Assignment => "a",
            Context::Explicit => "e",
        };
        let is_free = from.size() == to.size()
            && !from.base.is_temporal()
            && cast::keeps_form(from, to, &Zone::default());
        json!([
            oid,
            from.oid(),
            to.oid(),
            0,
            context,
            if is_free { "b" } else { "f" }
        ])
    };
    pairs.filter_map(cast).zip(FIRST_CAST_OID..).map(row).collect()
}
