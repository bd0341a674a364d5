//! The extensions whose main functions are built in. CREATE EXTENSION only records one for the catalog.

use crate::schema::definitions::Definition;
use crate::schema::{PUBLIC, Schema};
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Type};

pub(crate) struct Extension {
    pub name: &'static str,
    pub version: &'static str,
    /// The text by which `\dx` and dumps describe it.
    pub comment: &'static str,
    /// The starts of the names of its functions.
    functions: &'static str,
    types: &'static [Base],
    /// The starts of the names of its operator classes.
    classes: &'static str,
}

const fn extension(name: &'static str, version: &'static str, comment: &'static str) -> Extension {
    Extension {
        name,
        version,
        comment,
        functions: "",
        types: &[],
        classes: "",
    }
}

pub(crate) static EXTENSIONS: [Extension; 11] = [
    extension("btree_gin", "1.3", "support for indexing common datatypes in GIN"),
    extension(
        "btree_gist",
        "1.7",
        "support for indexing common datatypes in GiST",
    ),
    Extension {
        types: &[Base::Citext],
        classes: "citext_",
        ..extension(
            "citext",
            "1.6",
            "data type for case-insensitive character strings",
        )
    },
    Extension {
        functions: "levenshtein soundex",
        ..extension(
            "fuzzystrmatch",
            "1.1",
            "determine similarities and distance between strings",
        )
    },
    Extension {
        functions: "similarity",
        classes: "gin_trgm_ gist_trgm_",
        ..extension(
            "pg_trgm",
            "1.6",
            "text similarity measurement and index searching based on trigrams",
        )
    },
    Extension {
        functions: "crypt digest gen_random_bytes gen_salt hmac",
        ..extension("pgcrypto", "1.3", "cryptographic functions")
    },
    extension("plpgsql", "1.0", "PL/pgSQL procedural language"),
    Extension {
        functions: "st_ postgis_ geometrytype",
        types: &[Base::Geometry, Base::Geography],
        classes: "gist_geo spgist_geo brin_geo",
        ..extension(
            "postgis",
            "3.2",
            "PostGIS geometry and geography spatial types and functions",
        )
    },
    Extension {
        functions: "unaccent",
        ..extension("unaccent", "1.1", "text search dictionary that removes accents")
    },
    Extension {
        functions: "uuid_generate_ uuid_nil uuid_ns_",
        ..extension(
            "uuid-ossp",
            "1.1",
            "generate universally unique identifiers (UUIDs)",
        )
    },
    Extension {
        functions: "binary_quantize cosine_distance hamming_distance inner_product jaccard_distance l1_distance l2_ \
            subvector vector_",
        types: &[Base::Vector, Base::Halfvec, Base::Sparsevec],
        classes: "vector_ halfvec_ sparsevec_ bit_hamming_ bit_jaccard_",
        ..extension(
            "vector",
            "0.8.1",
            "vector data type and ivfflat and hnsw access methods",
        )
    },
];

impl Extension {
    /// Whether every database has it.
    pub fn is_built_in(&self) -> bool {
        self.name == "plpgsql"
    }
}

fn has_start(starts: &str, name: &str) -> bool {
    starts.split_terminator(' ').any(|start| name.starts_with(start))
}

pub(crate) fn of_function(name: &str) -> Option<&'static Extension> {
    EXTENSIONS
        .iter()
        .find(|extension| has_start(extension.functions, name))
}

pub(crate) fn of_type(base: Base) -> Option<&'static Extension> {
    EXTENSIONS
        .iter()
        .find(|extension| extension.types.contains(&base))
}

pub(crate) fn of_class(name: &str) -> Option<&'static Extension> {
    EXTENSIONS
        .iter()
        .find(|extension| has_start(extension.classes, name))
}

pub(crate) fn has_function(name: &str) -> bool {
    of_function(name).is_some()
}

impl Schema {
    /// The schema that CREATE EXTENSION has given an extension.
    pub(crate) fn created_extension(&self, name: &str) -> Option<&str> {
        match self.definitions.get(&Definition::extension_key(name)) {
            Some(Definition::Extension(extension)) => Some(&extension.schema),
            _ => None,
        }
    }

    /// The schema of an extension, unless the search path has it.
    pub(crate) fn hidden_schema(&self, extension: &Extension) -> Option<&str> {
        let schema = self.created_extension(extension.name).unwrap_or(PUBLIC);
        (!self.shows(schema) && schema != "pg_catalog").then_some(schema)
    }

    /// The name by which a client finds an object of an extension.
    pub(crate) fn extension_path(&self, extension: &Extension, name: &str) -> String {
        let schema = self.hidden_schema(extension);
        schema.map_or(name.to_owned(), |schema| {
            format!("{}.{name}", quote_identifier(schema))
        })
    }

    /// The same for an operator, which may be that of an extension's type.
    pub(crate) fn operator_path(&self, symbol: &str, operands: [Type; 2]) -> String {
        let extension = operands.iter().find_map(|ty| of_type(ty.scalar()?));
        match extension.filter(|extension| self.hidden_schema(extension).is_some() && !symbol.contains(' ')) {
            Some(extension) => format!("OPERATOR({})", self.extension_path(extension, symbol)),
            None => symbol.to_owned(),
        }
    }
}
