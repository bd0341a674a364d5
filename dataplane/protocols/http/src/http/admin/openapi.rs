//! The OpenAPI document. Its admin routes are generated from the handlers and types. Its data routes are written
//! in `dataplane/api/data-routes.yaml`, which `tests/openapi` compares with a server.

use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Object, Required, Type};
use utoipa::{Modify, OpenApi};

pub(super) const CHECKED_IN: &str = include_str!("../../../../../api/openapi.json");

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Orion API",
        description = "The routes under `/{database}` read and change data. Those under `/_orion/v1` are the admin API, which manages databases, groups and nodes. Errors have the form `{\"error\", \"message\", \"code\"}`. In addition to the listed responses, every admin operation returns 400 for a malformed path or body. If authentication is enabled, it returns 401 or 403 unless the request has an admin token, or the token of a provisioner that may make it.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
        contact()
    ),
    modifiers(&Token),
    security((), ("token" = [])),
    tags(
        (name = "databases", description = "SQLite databases"),
        (name = "tokens", description = "Tokens that the server signs"),
        (name = "history", description = "Restores, branches, verifications and rebuilds"),
        (name = "rollouts", description = "Migrations of many databases, and their rehearsals"),
        (name = "groups", description = "Raft groups: sets of nodes that replicate databases"),
        (name = "placement", description = "Moves of databases between groups"),
        (name = "fleet", description = "Groups that serve each other's databases, and place them by themselves"),
        (name = "standbys", description = "Standbys of databases in other groups, and their promotion"),
        (name = "objects", description = "Resources created from manifests, and their status"),
        (name = "nodes", description = "Server processes")
    )
)]
struct Document;

/// `Authorization: Bearer`, where the server needs tokens.
struct Token;

impl Modify for Token {
    fn modify(&self, document: &mut utoipa::openapi::OpenApi) {
        let bearer = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
        let components = document.components.get_or_insert_default();
        components.add_security_scheme("token", bearer);
    }
}

/// The admin API's part of the document.
pub fn document() -> utoipa::openapi::OpenApi {
    let mut table = super::operations::Document::openapi();
    for (path, item) in &mut table.paths.paths {
        let names = path
            .split('/')
            .filter_map(|it| it.strip_prefix('{')?.strip_suffix('}'));
        let names = Vec::from_iter(names.map(in_path));
        let operations = [
            &mut item.get,
            &mut item.put,
            &mut item.post,
            &mut item.patch,
            &mut item.delete,
        ];
        for operation in operations.into_iter().flatten().filter(|_| !names.is_empty()) {
            operation
                .parameters
                .get_or_insert_default()
                .splice(..0, names.iter().cloned().map(Into::into));
        }
    }
    Document::openapi()
        .merge_from(table)
        .merge_from(super::special::Document::openapi())
}

fn in_path(name: &str) -> Parameter {
    let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Path);
    let text = Object::with_type(Type::String);
    parameter.required(Required::True).schema(Some(text)).build()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use std::path::Path;

    fn merge(into: &mut Value, from: Value) {
        match (into, from) {
            (Value::Object(into), Value::Object(from)) => {
                for (key, value) in from {
                    merge(into.entry(key).or_insert(Value::Null), value);
                }
            }
            (Value::Array(into), Value::Array(from)) => into.extend(from),
            (into, from) => assert_eq!(std::mem::replace(into, from), Value::Null, "defined twice"),
        }
    }

    fn whole_document() -> Value {
        let mut document = serde_json::to_value(super::document()).expect("serializable");
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../api/data-routes.yaml");
        let data_routes = std::fs::read_to_string(path).expect("dataplane/api/data-routes.yaml");
        merge(&mut document, serde_saphyr::from_str(&data_routes).expect("YAML"));
        document.sort_all_objects();
        document
    }

    /// OpenAPI 3.1, 4.8.17 requires it, and utoipa does not.
    #[test]
    fn each_response_is_described() {
        let document = serde_json::to_value(super::document()).expect("serializable");
        let members = |value: &Value| value.as_object().cloned().expect("an object");
        for (path, operations) in members(&document["paths"]) {
            for (method, operation) in members(&operations) {
                for (status, response) in members(&operation["responses"]) {
                    let text = response["description"].as_str();
                    assert!(
                        text.is_some_and(|text| !text.is_empty()),
                        "{method} {path} {status}"
                    );
                }
            }
        }
    }

    /// The file is checked in so that API changes are reviewed. `ORION_UPDATE_GOLDEN=1 cargo test` updates
    /// it.
    #[test]
    fn the_checked_in_document_matches_the_handlers() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../api/openapi.json");
        let made = serde_json::to_string_pretty(&whole_document()).expect("serializable") + "\n";
        if std::env::var_os("ORION_UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, &made).expect("writable");
        }
        let kept = std::fs::read_to_string(&path).expect("dataplane/api/openapi.json");
        assert!(
            made == kept,
            "{path:?} is old: run with ORION_UPDATE_GOLDEN=1 and read the difference"
        );
    }
}
