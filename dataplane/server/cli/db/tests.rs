//! Tests of what `orion db` sends and prints, without a server.

use super::groups::change_of_members;
use super::*;
use orion_api::admin::Database;
use orion_api::admin::{DatabaseState, Limits, Role};
use orion_api::{Epoch, NodeId, Version};
use orion_session::auth::SigningKey;

fn sample() -> Database {
    Database {
        controls: Default::default(),
        parent: None,
        expires_at_ms: None,
        id: "67e55044-10b1-426f-9247-bb680e5fe0c8".parse().expect("an id"),
        name: "appdb".parse().expect("a name"),
        state: DatabaseState::Active,
        group: "default".parse().expect("a name"),
        epoch: Epoch(1),
        version: Version(7),
        size_bytes: 8192,
        created_at_ms: 5,
        deleted_at_ms: None,
        purged_at_ms: None,
        not_durable: None,
        former_ids: Vec::new(),
        effective_durability: None,
        limits: Limits::default(),
        token_keys: TokenKeys::default(),
        read_policy: ReadPolicy::Strong,
        dropped_retention_ms: None,
        statement_time_max_ms: None,
        durability: None,
        operation: None,
        endpoint: Some("http://h/appdb/".into()),
    }
}

fn printed(format: Format) -> String {
    let mut out = Vec::new();
    format
        .print(&vec![sample()], |all| databases(all), &mut out)
        .expect("memory");
    String::from_utf8(out).expect("UTF-8")
}

#[test]
fn only_the_public_key_of_a_key_file_is_sent() {
    let dir = tempfile::tempdir().expect("a folder");
    let key = SigningKey::generate().expect("randomness");
    let public = key.public().to_base64();
    let file = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("written");
        path.to_str().expect("UTF-8").to_owned()
    };
    let pem = file("own.pub", key.public().to_pem());
    assert_eq!(public_keys(&pem).expect("its file"), [&*public]);
    assert_eq!(public_keys(&public).expect("as it stands"), [&*public]);
    let private = public_keys(&file("own.key", key.to_pem())).expect_err("it is nobody else's business");
    assert!(private.to_string().contains("has no public key"), "{private}");
}

#[test]
fn a_member_has_one_role() {
    assert!(change_of_members(&[(NodeId(1), Role::Voter), (NodeId(1), Role::Learner)]).is_err());
}

#[test]
fn lists_are_tables_json_or_yaml() {
    assert_eq!(
        printed(Format::Table),
        "NAME   STATE   GROUP    VERSION  SIZE     ID\n\
             appdb  active  default  1.7      8.0 KiB  67e55044-10b1-426f-9247-bb680e5fe0c8\n"
    );
    let json: Vec<Database> = serde_json::from_str(&printed(Format::Json)).expect("JSON");
    let yaml: Vec<Database> = serde_saphyr::from_str(&printed(Format::Yaml)).expect("YAML");
    assert_eq!((json, yaml), (vec![sample()], vec![sample()]));
}

#[test]
fn one_database_shows_every_field() {
    let mut out = Vec::new();
    fields(&sample()).print(&mut out).expect("memory");
    let text = String::from_utf8(out).expect("UTF-8");
    for part in ["size_bytes", "8192", "http://h/appdb/", "epoch"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn the_runtime_of_a_group_shows_its_problems() {
    let group = serde_json::json!({
        "name": "eu", "incarnation": 1, "state": "follower", "term": 2, "members": [], "format_level": 1, "databases": 0,
        "purged_index": 3, "snapshot_index": 4, "applied_index": 5, "committed_index": 6, "last_log_index": 7,
        "troubles": [{"kind": "disk_full", "message": "no room"}, {"kind": "object_store_denied", "message": "refused"}],
    });
    let mut out = Vec::new();
    let rows = tables::runtime(&[serde_json::from_value(group).expect("a group")]);
    rows.print(&mut out).expect("memory");
    assert_eq!(
        String::from_utf8_lossy(&out),
        "GROUP  STATE     PURGED  SNAPSHOT  APPLIED  COMMITTED  LAST  PROBLEMS\n\
         eu     follower  3       4         5        6          7     no room; refused\n"
    );
}
