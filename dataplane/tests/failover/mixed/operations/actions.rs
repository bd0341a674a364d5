//! The operation that makes databases act.

use crate::actions::Api;
use crate::mixed::model::Database;
use crate::mixed::world::World;
use crate::site::eventually;
use orion_api::Value;
use orion_api::admin::OperationId;
use serde_json::json;

/// Writes a row each by a schedule, a saga and a transaction. The database keeps a schedule that is not due.
pub async fn act(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    let others = world
        .covered_by(database.place.server)
        .filter(|it| it.id != database.id);
    let all = Vec::from_iter([&database].into_iter().chain(others.take(1)));
    world.note(format_args!("act in {database} and {} other", all.len() - 1));
    let (server, name, id) = (world.server_of(&database), &database.name, OperationId::new_v4());
    for it in &all {
        server
            .value(&it.name, "CREATE TABLE IF NOT EXISTS acted (id)")
            .await;
    }
    let (api, insert) = (
        Api::at(server.site.url(), None),
        [format!("INSERT INTO acted VALUES ('{id}')")],
    );
    let parts = Vec::from_iter(
        all.iter()
            .map(|it| json!({"database": it.name, "statements": insert})),
    );
    for (path, body) in [
        ("procedures/act".to_owned(), json!({"statements": insert})),
        (
            "schedules/later".to_owned(),
            json!({"procedure": "act", "at": "2999-01-01T00:00:00Z"}),
        ),
        (
            format!("schedules/{id}"),
            json!({"procedure": "act", "at": "2001-01-01T00:00:00Z"}),
        ),
        (format!("sagas/{id}"), json!({"steps": parts})),
    ] {
        eventually(&path, async || {
            api.send(&format!("PUT /{name}/{path}"), &body).await
        })
        .await;
    }
    api.until(&format!("/{name}/schedules/{id}"), |it| it["state"] == "done")
        .await;
    api.until(&format!("/{name}/sagas/{id}"), |it| it["state"] == "completed")
        .await;
    let commit = async || match api
        .send("POST /v1/transaction", json!({"databases": parts}))
        .await
    {
        Ok(_) => Ok(1),
        Err(error) if world.remote.is_some() && error.contains("another object-store root") => Ok(0),
        Err(error) => Err(error),
    };
    let committed = eventually("the transaction ends", commit).await;
    for (it, rows) in all.iter().zip([2, 1]) {
        let count = server
            .value(&it.name, &format!("SELECT count(*) FROM acted WHERE id = '{id}'"))
            .await;
        assert_eq!(count, Value::Integer(rows + committed), "{it}");
    }
}
