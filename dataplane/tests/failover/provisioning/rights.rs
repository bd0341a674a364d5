//! What provisioners and the server's key may do, and the revocation of tokens.

use super::{Keys, client, refusal, signed, sql};
use crate::site::{Root, name};
use orion_api::Code::{AuthForbidden, AuthInvalid};
use orion_api::admin::{
    ChangeDatabase, CreateDatabase, CreateToken, GetUsage, ListDatabases, RestoreSource, StartRestore,
    TokenKeys,
};
use orion_core::clock::now_ms;
use serde_json::json;

fn from(template: &str, new: &str) -> CreateDatabase {
    CreateDatabase {
        template: Some(name(template)),
        ..CreateDatabase::named(name(new))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provisioner_reaches_nothing_outside_its_prefix() {
    let (root, keys) = (Root::new().await, Keys::new());
    let (site, _other) = keys.fleet(&root).await;
    site.create("base", 3).await;
    site.create("secret", 3).await;
    site.db("label secret plan=pro").await.expect("labelled");
    let expires_s = now_ms() / 1000 + 600;
    let claims = json!({"db_prefix": "t-", "p": {}, "provision": true, "exp": expires_s});
    let own = client(&site, &keys.token(claims));
    for (template, new, group) in [("base", "t-1", "a"), ("base", "t-2", "b"), ("t-1", "t-3", "b")] {
        let request = CreateDatabase {
            group: Some(name(group)),
            ..from(template, new)
        };
        own.create_database(&request).await.expect("created");
        site.owns(new, if template == "base" { 3 } else { 4 }).await;
    }

    let (secret, id) = (name("secret"), site.database("secret").await.id);
    refusal(own.create_database(&from("secret", "t-4")).await, AuthForbidden);
    refusal(
        own.create_database(&from("t-1", "elsewhere")).await,
        AuthForbidden,
    );
    for source in [
        RestoreSource::Name(name("secret")),
        RestoreSource::Dropped(name("secret")),
        RestoreSource::Id(id),
    ] {
        let database = CreateDatabase {
            idempotency_key: Some("k".into()),
            ..CreateDatabase::named(name("t-4"))
        };
        let request = StartRestore {
            database,
            source,
            time_ms: None,
            version: None,
            copy: false,
            ttl_ms: None,
            schema_only: false,
            durability: None,
        };
        refusal(own.restore(&request).await, AuthForbidden);
    }
    refusal(own.get_database(&secret).await, AuthForbidden);
    refusal(own.drop_database(&secret).await, AuthForbidden);
    refusal(own.drop_database(&name("base")).await, AuthForbidden);
    refusal(
        own.create_token(Some(&secret), &CreateToken::default()).await,
        AuthForbidden,
    );
    refusal(own.revoke_tokens(&secret).await, AuthForbidden);
    refusal(own.usage(&secret, GetUsage::default()).await, AuthForbidden);
    refusal(own.list_groups().await, AuthForbidden);
    refusal(sql(&own, "secret", "SELECT 1").await, AuthForbidden);
    refusal(sql(&own, "base", "DELETE FROM t").await, AuthForbidden);
    let own_keys = ChangeDatabase {
        token_keys: Some(TokenKeys::default()),
        ..ChangeDatabase::default()
    };
    refusal(own.change_database(&name("t-1"), &own_keys).await, AuthForbidden);
    for (labels, expected) in [
        (None, &["t-1", "t-2", "t-3"][..]),
        (Some("plan=pro".to_owned()), &[]),
    ] {
        let listed = own
            .all_pages(ListDatabases {
                labels,
                ..ListDatabases::default()
            })
            .await
            .expect("listed");
        assert_eq!(
            Vec::from_iter(listed.databases.iter().map(|it| it.name.as_str())),
            expected
        );
    }

    for database in [Some(name("t-2")), None] {
        let token = own
            .create_token(database.as_ref(), &CreateToken::default())
            .await
            .expect("signed");
        assert_eq!(token.expires_at_ms, Some(expires_s * 1000));
        let tenant = client(&site, &token.token);
        sql(&tenant, "t-2", "DELETE FROM t").await.expect("written");
        assert_eq!(sql(&tenant, "t-1", "SELECT 1").await.is_ok(), database.is_none());
        refusal(sql(&tenant, "secret", "SELECT 1").await, AuthForbidden);
        refusal(tenant.drop_database(&name("t-2")).await, AuthForbidden);
    }
    let reader = client(
        &site,
        &keys.token(json!({"db_prefix": "t-", "p": {}, "provision": true, "a": "ro"})),
    );
    reader
        .usage(&name("t-2"), GetUsage::default())
        .await
        .expect("read");
    refusal(
        reader
            .create_token(Some(&name("t-2")), &CreateToken::default())
            .await,
        AuthForbidden,
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_servers_key_makes_no_admin_and_no_provisioner() {
    let (root, keys) = (Root::new().await, Keys::new());
    let site = keys.site(&root, "a", "").await;
    site.create("t-1", 1).await;
    for claims in [
        json!({"admin": true}),
        json!({"db_prefix": "t-", "provision": true}),
    ] {
        let holder = client(&site, &signed(&keys.server, claims));
        refusal(holder.all_databases(false).await, AuthForbidden);
        refusal(holder.drop_database(&name("t-1")).await, AuthForbidden);
        refusal(
            holder
                .create_token(Some(&name("t-1")), &CreateToken::default())
                .await,
            AuthForbidden,
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_tokens_stay_revoked_through_a_move_and_a_restart() {
    let (root, keys) = (Root::new().await, Keys::new());
    let (mut a, b) = keys.fleet(&root).await;
    a.db("create app --group b").await.expect("created");
    let new_token = async || b.db("tokens create app").await.expect("signed").trim().to_owned();
    let old = [new_token().await, keys.token(json!({"id": "app"}))];
    for token in &old {
        sql(&client(&a, token), "app", "SELECT 1").await.expect("valid");
    }
    a.db("tokens rotate app").await.expect("revoked");
    let new = new_token().await;
    for round in 0..2 {
        for token in &old {
            refusal(sql(&client(&a, token), "app", "SELECT 1").await, AuthInvalid);
        }
        sql(&client(&a, &new), "app", "SELECT 1").await.expect("valid");
        if round == 0 {
            b.db("move app --target-group a").await.expect("moved");
            a.kill();
            a.start().await;
        }
    }
}
