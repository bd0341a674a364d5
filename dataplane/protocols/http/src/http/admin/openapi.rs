//! The OpenAPI document, generated from the handlers and types.

use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::{Modify, OpenApi};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Orion admin API",
        description = "Manages the databases, groups and nodes of Orion's data plane. Errors have the form `{\"error\", \"message\", \"code\"}`. In addition to the listed responses, every operation returns 400 for a malformed path or body. If authentication is enabled, it returns 401 or 403 unless the request has an admin token, or the token of a provisioner that may make it.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
        contact()
    ),
    modifiers(&Token),
    security((), ("token" = [])),
    paths(
        super::list_databases,
        super::create_database,
        super::get_database,
        super::checksum,
        super::running_write,
        super::cancel_write,
        super::copy_database,
        super::change_database,
        super::drop_database,
        super::erase_database,
        super::tenants::create_by_rule,
        super::tenants::usage,
        super::tenants::create_token,
        super::tenants::create_broad_token,
        super::tenants::revoke_tokens,
        super::imports::start_import,
        super::imports::put_import_part,
        super::imports::get_import,
        super::imports::cancel_import,
        super::history::get_history,
        super::history::restore,
        super::history::restore_in_place,
        super::history::verify,
        super::history::rebuild,
        super::list_groups,
        super::get_group,
        super::end_group,
        super::change_members,
        super::remove_member,
        super::change_leader,
        super::change_format_level,
        super::list_objects,
        super::get_object,
        super::apply_object,
        super::delete_object,
        super::list_nodes,
        super::metrics,
        super::placement::plan_move,
        super::placement::probe_forwarding,
        super::placement::start_move,
        super::placement::list_operations,
        super::placement::get_operation,
        super::placement::cancel_operation,
        super::placement::repair_operation,
        super::placement::reconcile,
        super::placement::check_arrival,
        super::placement::expect_arrival,
        super::transfers::grant,
        super::transfers::revoke_grant,
        super::transfers::transfer,
        super::transfers::name_remote_standby,
        super::transfers::remove_remote_standby,
        super::transfers::follow_source,
        super::transfers::remove_source,
        super::placement::create_group,
        super::placement::set_member,
        super::placement::change_placement,
        super::fleet::get_fleet,
        super::fleet::forget_group,
        super::fleet::explain,
        super::fleet::change_pin,
        super::standbys::all_standbys,
        super::standbys::list_standbys,
        super::standbys::declare_standby,
        super::standbys::remove_standby,
        super::standbys::reconcile_standbys,
        super::standbys::start_promotion
    ),
    tags(
        (name = "databases", description = "SQLite databases"),
        (name = "tokens", description = "Tokens that the server signs"),
        (name = "history", description = "Restores, branches, verifications and rebuilds"),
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

/// The document of this release.
pub fn document() -> utoipa::openapi::OpenApi {
    Document::openapi()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use std::path::Path;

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
        let made = super::document().to_pretty_json().expect("serializable") + "\n";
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
