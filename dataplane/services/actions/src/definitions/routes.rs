//! The routes that list, define, pause and delete the rows of each [`Kind`].

use super::{Kind, Row, State, job, procedures, schedules, ttl, webhooks};
use crate::keeper;
use crate::request::{Reply, Request, Table, check_writes};
use crate::rows::{decode, encode, integer, text};
use http::Method;
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::{Abort, Transaction};
use serde_json::{Value as Json, json};

pub(crate) fn add_routes(table: &mut Table) {
    let kinds = [
        ("procedures", Kind::Procedure),
        ("schedules", Kind::Schedule),
        ("ttl", Kind::Ttl),
        ("webhooks", Kind::Webhook),
    ];
    for (segment, kind) in kinds {
        let path = |rest: &str| format!("/{{database}}/{segment}{rest}");
        table.add(Method::GET, &path(""), move |request| list(kind, request));
        table.add(Method::GET, &path("/{name}"), move |request| show(kind, request));
        table.add(Method::PUT, &path("/{name}"), move |request| {
            define(kind, request)
        });
        table.add(Method::DELETE, &path("/{name}"), move |request| {
            delete(kind, request)
        });
        if kind != Kind::Procedure {
            table.add(Method::POST, &path("/{name}/pause"), move |request| {
                pause(kind, request)
            });
            table.add(Method::POST, &path("/{name}/resume"), move |request| {
                resume(kind, request)
            });
        }
    }
    table.expose(Method::POST, "/{database}/procedures/{name}", procedures::call);
    table.expose(Method::GET, "/{database}/exposed", procedures::list_exposed);
    table.add(
        Method::GET,
        "/{database}/webhooks/{name}/secret",
        webhooks::show_secret,
    );
}

/// A row as clients see it.
fn describe(row: &Row, transaction: &mut Transaction<'_>) -> Result<Json, Abort> {
    let definition: Json = decode(&row.definition).unwrap_or_default();
    let mut shown = json!({"name": row.name, "definition": definition});
    let state = row.state_in(transaction.database);
    if row.kind != Kind::Procedure {
        (shown["state"], shown["error"]) = (json!(state), json!(row.error));
    }
    if row.kind == Kind::Schedule {
        shown["due_ms"] = json!(row.due_ms.filter(|_| state == State::Active));
        shown["last_due_ms"] = json!(row.last_ms);
    }
    if row.kind == Kind::Webhook {
        (shown["position"], shown["backlog"]) =
            (json!(row.position), json!(webhooks::backlog(row, transaction)?));
        if let Some(warning) = webhooks::warning(row, transaction)? {
            shown["warning"] = json!(warning);
        }
    }
    Ok(shown)
}

async fn list(kind: Kind, mut request: Request) -> Reply {
    let job = job("actions: list", Access::Read, move |transaction| {
        let rows = Row::all(transaction, "kind = ? ORDER BY name", [text(kind.as_str())])?;
        Result::<Vec<_>, _>::from_iter(rows.iter().map(|row| describe(row, transaction)))
    });
    request.reply(job).await
}

async fn show(kind: Kind, mut request: Request) -> Reply {
    let name = request.name.clone();
    let job = job("actions: show", Access::Read, move |transaction| {
        let row = Row::get(transaction, kind, &name)?;
        let mut shown = describe(&row, transaction)?;
        // The count reads the whole table, so the other routes leave it out.
        if kind == Kind::Ttl {
            shown["kept_rows"] = json!(ttl::kept_rows(&row, transaction));
        }
        Ok(shown)
    });
    request.reply(job).await
}

/// An application can repeat this at each start: an equal definition changes nothing, and a pause stays.
async fn define(kind: Kind, mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let definition = match kind {
        Kind::Procedure => encode(&request.parse::<procedures::Procedure>()?.checked()?),
        Kind::Schedule => encode(&request.parse::<schedules::Schedule>()?.checked()?),
        Kind::Ttl => encode(&request.parse::<ttl::Ttl>()?),
        Kind::Webhook => encode(&request.parse::<webhooks::Webhook>()?.checked(&request.server)?),
    };
    if kind != Kind::Procedure {
        keeper::set_alarm(&request.server, request.authorized.database()).await?;
    }
    let (name, database) = (
        request.name.clone(),
        request.authorized.database().name().to_owned(),
    );
    let restored = super::History::of(request.authorized.database());
    let job = job("actions: define", Access::Write, move |transaction| {
        let mut row = match Row::find(transaction, kind, &name)? {
            Some(row) if row.definition == definition => return describe(&row, transaction),
            Some(row) => row,
            None => new_row(transaction, kind, &name)?,
        };
        row.definition.clone_from(&definition);
        match kind {
            Kind::Procedure => procedures::check(&row, transaction)?,
            Kind::Schedule => schedules::check(&row, transaction)?,
            Kind::Ttl => ttl::check(&row, transaction)?,
            Kind::Webhook => webhooks::check_feed(transaction, &database)?,
        }
        if matches!(row.state_in(transaction.database), State::Active | State::Done) {
            row.start(transaction, None, restored)?;
        }
        row.store(transaction)?;
        describe(&row, transaction)
    });
    request.reply(job).await
}

fn new_row(transaction: &mut Transaction<'_>, kind: Kind, name: &str) -> Result<Row, Abort> {
    let count = "SELECT count(*) FROM _orion_actions WHERE kind = ? AND state != 'done'";
    if integer(transaction, count, [text(kind.as_str())])? >= Some(kind.count_max()) {
        let message = format!(
            "the database has reached its limit of {} of this kind; delete one",
            kind.count_max()
        );
        return Err(Abort::new(Code::Quota, message));
    }
    Ok(Row {
        kind,
        name: name.to_owned(),
        definition: String::new(),
        database_id: transaction.database,
        state: State::Active,
        salt: rand::random_range(0..1 << 47),
        due_ms: None,
        last_ms: None,
        position: None,
        restored: None,
        error: None,
    })
}

async fn delete(kind: Kind, mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let name = request.name.clone();
    let job = job("actions: delete", Access::Write, move |transaction| {
        let sql = &format!("DELETE FROM _orion_actions WHERE {}", kind.is_named());
        Ok(json!({"deleted": transaction.execute(sql, [text(kind.as_str()), text(&name)])? > 0}))
    });
    request.reply(job).await
}

async fn pause(kind: Kind, mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let name = request.name.clone();
    let job = job("actions: pause", Access::Write, move |transaction| {
        let mut row = Row::get(transaction, kind, &name)?;
        if row.state == State::Active {
            row.state = State::Paused;
            row.store(transaction)?;
        }
        describe(&row, transaction)
    });
    request.reply(job).await
}

async fn resume(kind: Kind, mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    keeper::set_alarm(&request.server, request.authorized.database()).await?;
    let name = request.name.clone();
    let restored = super::History::of(request.authorized.database());
    let job = job("actions: resume", Access::Write, move |transaction| {
        let mut row = Row::get(transaction, kind, &name)?;
        if matches!(row.state_in(transaction.database), State::Paused | State::Stopped) {
            row.start(transaction, None, restored)?;
            row.store(transaction)?;
        }
        describe(&row, transaction)
    });
    request.reply(job).await
}
