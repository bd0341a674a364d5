//! The family of a database as a tree, and the forms that reset a branch, set its time to live, and make a
//! new one.

use super::restore;
use crate::error::Error;
use crate::extract::{Admin, Database, Form, Manager};
use crate::format;
use crate::layout::Page;
use crate::session::Scope;
use crate::widgets::{Tone, badge, card, database_url, list_url, query};
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use orion_api::DatabaseId;
use orion_api::admin::{
    self, ChangeDatabase, FoundDatabase, JobPhase, OperationId, RestoreInPlace, SearchDatabases,
};
use orion_api::client::Client;
use serde::Deserialize;

/// LIMIT: the generations that the tree shows above and below the database, and the branches of one
/// generation.
const GENERATIONS_MAX: usize = 8;
const WIDTH_MAX: u32 = 50;

/// The ancestors of a database, itself, and its descendants.
struct Family {
    /// The oldest ancestor comes first.
    members: Vec<FoundDatabase>,
    own: DatabaseId,
    /// The descendants that the tree leaves out.
    hidden: u64,
}

impl Family {
    async fn read(client: &Client, own: DatabaseId) -> Result<Family, Error> {
        let mut family = Family {
            members: Vec::new(),
            own,
            hidden: 0,
        };
        let mut next = Some(own);
        while let Some(id) = next.filter(|_| family.members.len() <= GENERATIONS_MAX) {
            let query = SearchDatabases {
                id: Some(id),
                max_age_ms: Some(0),
                ..SearchDatabases::default()
            };
            let found = client.search_databases(&query).await?.databases.pop();
            // The child may know a parent on other servers only by the id that it had before an undrop.
            let link = family
                .members
                .first_mut()
                .and_then(|child| child.database.parent.as_mut());
            if let Some((link, found)) = link.zip(found.as_ref()) {
                link.id = found.database.id;
            }
            next = found.as_ref().and_then(|found| parent(&found.database));
            family.members.splice(..0, found);
        }
        let mut parents = vec![own.to_string()];
        for _ in 0..GENERATIONS_MAX {
            let query = SearchDatabases {
                parents: Some(parents.join(",")),
                limit: Some(WIDTH_MAX),
                max_age_ms: Some(0),
                ..SearchDatabases::default()
            };
            let found = client.search_databases(&query).await?;
            family.hidden += found.total.saturating_sub(found.databases.len() as u64);
            parents = found
                .databases
                .iter()
                .map(|found| found.database.id.to_string())
                .collect();
            family.members.extend(found.databases);
            if parents.is_empty() {
                break;
            }
        }
        Ok(family)
    }

    fn get(&self, id: Option<DatabaseId>) -> Option<&FoundDatabase> {
        self.members.iter().find(|member| Some(member.database.id) == id)
    }

    fn item(&self, member: &FoundDatabase) -> Markup {
        let database = &member.database;
        let children = self
            .members
            .iter()
            .filter(|other| parent(&other.database) == Some(database.id));
        let fingerprint =
            |found: &FoundDatabase| found.schema.as_ref().map(|schema| schema.fingerprint.clone());
        html! {
            li {
                div {
                    a href=(database_url(&database.name, "/branch")) aria-current=[(database.id == self.own).then_some("true")] {
                        (database.name)
                    }
                    span.hint { (format::size(database.size_bytes)) " · created " (format::time(database.created_at_ms)) }
                    @if let Some(at_ms) = database.expires_at_ms { (badge(Tone::Warn, &format!("expires {}", format::time(at_ms)))) }
                    @if let Some(parent) = self.get(parent(database)) {
                        @if fingerprint(member).is_some_and(|own| Some(own) == fingerprint(parent)) {
                            span.hint { "same schema" }
                        } @else {
                            a href={ (database_url(&database.name, "/diff")) (query(&[("from", parent.database.name.as_str())])) } {
                                "Schema difference"
                            }
                        }
                    }
                }
                ul { @for child in children { (self.item(child)) } }
            }
        }
    }
}

fn parent(database: &admin::Database) -> Option<DatabaseId> {
    database.parent.as_ref().map(|parent| parent.id)
}

pub(crate) async fn show(Manager(user): Manager, database: Database) -> Result<Page, Error> {
    let name = &database.name;
    let own = database.client.get_database(name).await?;
    let family = Family::read(&database.client, own.id).await?;
    let is_branch = own.parent.as_ref().is_some_and(|parent| !parent.is_template);
    let offers_reset = is_branch && user.scope == Scope::Admin;
    let tree = html! {
        ul.tree { @if let Some(root) = family.members.first() { (family.item(root)) } }
        @if family.hidden > 0 {
            footer { a href=(list_url(&[("parent", name.as_str())])) { (format::count(family.hidden)) " more branches" } }
        }
    };
    let content = html! {
        (card("Branches", tree))
        div #changed .stack {}
        .toolbar {
            form.toolbar method="post" action=(database_url(name, "/ttl")) data-errors="#changed" {
                input type="hidden" name="id" value=(own.id);
                input name="ttl" aria-label="New time to live" placeholder="12h, 7d, or empty for none";
                button data-confirm="Change when this database is dropped?" { "Set time to live" }
            }
            @if let Some(parent) = family.get(parent(&own)).filter(|_| offers_reset) {
                form method="post" action=(database_url(name, "/reset")) data-target="#changed" {
                    input type="hidden" name="id" value=(own.id);
                    input type="hidden" name="job" value=(OperationId::new_v4());
                    button.danger data-confirm={ "Replace all content of " (name) " with that of " (parent.database.name) "?" } {
                        "Reset to parent"
                    }
                }
            }
        }
        (restore::branch_form(&user, &database).await?)
    };
    Ok(Page::of_database(name, "Branches", content))
}

#[derive(Deserialize)]
pub(crate) struct Ttl {
    id: DatabaseId,
    ttl: String,
}

pub(crate) async fn set_ttl(
    _: Manager,
    Database { name, client }: Database,
    Form(fields): Form<Ttl>,
) -> Result<Redirect, Error> {
    let change = ChangeDatabase {
        ttl_ms: Some(restore::parse_ttl(&fields.ttl)?),
        ..ChangeDatabase::default()
    };
    client.change_database_by_id(&name, fields.id, &change).await?;
    Ok(Redirect::to(&database_url(&name, "/branch")))
}

#[derive(Deserialize)]
pub(crate) struct Reset {
    id: DatabaseId,
    job: OperationId,
}

/// Starts or polls the job.
pub(crate) async fn reset(
    _: Admin,
    Database { name, client }: Database,
    Form(fields): Form<Reset>,
) -> Result<Response, Error> {
    let request = RestoreInPlace {
        database_id: Some(fields.id),
        from_parent: true,
        ..RestoreInPlace::default()
    };
    let job = client.restore_in_place(&name, fields.job, &request).await?;
    match (&job.error, job.phase) {
        (Some(error), _) => Err(Error::Invalid(format!("{} ({})", error.error, error.code))),
        (None, JobPhase::Completed) => Ok(Redirect::to(&database_url(&name, "/branch")).into_response()),
        (None, _) => Ok(Page::new("Resetting", restore::progress(&job, "changed")).into_response()),
    }
}
