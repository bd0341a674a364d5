//! The standby of one group in another root, which must have exactly the live databases of that group.

use super::model::{Model, Place};
use super::server::{Server, Setup};
use super::world::World;
use crate::pairs::{caught_up, follow};
use crate::site::{Root, name, until};
use orion_api::admin::StandbyList;
use orion_core::clock::now_ms;
use rand::RngExt;
use std::collections::BTreeSet;

pub struct Remote {
    server: Server,
    pub root: Root,
    pub source: Place,
}

impl Remote {
    fn has_source(&self, world: &World) -> bool {
        world.servers[self.source.server].groups[0] == self.source.group
    }

    pub async fn compare(&self, world: &World) {
        if self.has_source(world) {
            compare_copies(&self.server, &world.model, &self.source).await;
        }
    }
}

/// Waits until a standby has caught up, and compares its copies with the live databases of its source.
pub async fn compare_copies(standby: &Server, model: &Model, source: &Place) {
    let began_ms = now_ms();
    caught_up(&standby.site).await;
    let expected = || model.live().filter(|it| it.place == *source);
    for database in expected() {
        let rows = standby.rows(&database.name).await;
        database
            .ledger
            .check(&format!("the copy of {database}"), &rows, began_ms..=now_ms());
    }
    // The copy of a database that has moved may stay until its new standby has one.
    let ids = BTreeSet::from_iter(expected().map(|it| it.id));
    let is_exact =
        |list: &StandbyList| BTreeSet::from_iter(list.standbys.iter().map(|it| it.database_id)) == ids;
    let list = async || standby.client.all_standbys().await;
    until(&format!("the standby has exactly {ids:?}"), list, is_exact).await;
}

/// Makes the standby follow the home group of a server, in place of any earlier source.
pub async fn pair(world: &mut World) {
    let server = world.rng.random_range(0..2);
    let source = Place {
        server,
        group: world.servers[server].groups[0].clone(),
    };
    world.note(format_args!("follow {} from another root", source.group));
    let remote = match world.remote.take() {
        Some(remote) => {
            if remote.has_source(world) {
                let remove = format!("groups remove-standby {}", remote.source.group);
                world.servers[remote.source.server]
                    .site
                    .db(&remove)
                    .await
                    .expect("removed");
            }
            let site = &remote.server.site;
            site.db("groups remove-source far --force")
                .await
                .expect("removed");
            site.until("the copies are deleted", |it| it.following.is_empty())
                .await;
            Remote { source, ..remote }
        }
        None => {
            let root = Root::new().await;
            let features = String::from_iter(world.is_encrypted.then(|| root.set_root_keys("B")));
            let setup = Setup {
                tokens: world.setup.tokens.clone(),
                ..Setup::plain(features)
            };
            let server = Server::start(&root, vec![name("far")], &setup).await;
            server
                .site
                .until("it encrypts", |it| it.encrypted == world.is_encrypted)
                .await;
            Remote { server, root, source }
        }
    };
    follow(
        &world.servers[server].site,
        &remote.server.site,
        &remote.server.target_options(),
    )
    .await;
    world.remote = Some(remote);
}
