//! Makes the admin API cover the fleet: a request goes to the server that has its database or group.
//!
//! A [`Locator`] decides where. The forwarder then relays the request with the
//! client's own token, as it does an SQL request.

use super::listing::Listing;
use super::namesakes::{Found, Namesakes};
use super::{Fleet, arrivals};
use crate::{Error, Placement};
use async_trait::async_trait;
use http::HeaderMap;
use http::Method;
use http::request::Parts;
use orion_api::admin::{
    self, CreateDatabase, Database, DatabaseList, Explanation, FleetGroup, ListDatabases, ROOT,
    RestoreSource, StartImport, StartRestore,
};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_engine::node::Hosted;
use orion_raft::peer::{Forwarded, Redirect};
use orion_session::directory::{Asker, Need, relay_to};
use orion_session::fields;
use orion_web::admin::{Admin, BODY_BYTES_MAX, FleetAdmin, Locator, query as parse_query};
use orion_web::{Call, Routes, reply};
use std::sync::Arc;
use std::time::Duration;

type Route = Result<Option<Redirect>, Error>;

/// What decides where an admin request goes.
enum Subject<'a> {
    Database(&'a str),
    /// The database with this id, which may have lost the name to another one.
    Namesake(DatabaseName, DatabaseId),
    /// A move, whose source keeps a record after the database has left.
    Operation(&'a str, &'a str),
    Group(&'a str),
    New(CreateDatabase),
    Copy(StartRestore),
}

/// The parameter by which a request chooses among the databases that have had a name.
#[derive(serde::Deserialize)]
struct Choice {
    id: DatabaseId,
}

impl Placement {
    /// The format level of a group on this node or in its fleet, if it is known.
    pub async fn format_level_of(&self, group: &GroupName) -> Option<u32> {
        if let Some(local) = self.node.groups.get(group) {
            return Some(local.catalog.format_level());
        }
        let fleet = self.fleet()?;
        // The cached reports may lack a group that has just joined.
        for age in [fleet.settings.interval, Duration::ZERO] {
            let reports = fleet.groups(age).await.unwrap_or_default();
            if let Some(report) = reports.iter().find(|it| it.name == *group) {
                return Some(report.format_level);
            }
        }
        None
    }

    /// The database of this name, if another server of the fleet has it. `headers` have the token to ask
    /// with.
    pub async fn remote_database(
        &self,
        name: &DatabaseName,
        headers: &HeaderMap,
    ) -> Result<Option<Database>, Error> {
        let Some(fleet) = self
            .fleet()
            .filter(|_| self.node.groups.find(name.as_str()).is_none())
        else {
            return Ok(None);
        };
        match fleet
            .directory
            .route(name.as_str(), Need::Known, Asker::Trusted)
            .await?
        {
            Some(to) => fleet
                .get(&to, &format!("/databases/{name}"), headers)
                .await
                .map(Some),
            None => Ok(None),
        }
    }

    /// Sends an admin's GET to every other server of the fleet, with the token in `headers`. Also returns the
    /// groups that have not answered.
    pub async fn ask_other_servers<T: serde::de::DeserializeOwned>(
        &self,
        admin: &dyn Admin,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<(Vec<T>, Vec<GroupName>), Error> {
        match self.fleet() {
            Some(fleet) => {
                Listing {
                    fleet,
                    admin,
                    headers,
                }
                .ask_all(path)
                .await
            }
            None => Ok(Default::default()),
        }
    }

    /// The routes that other groups call without a token.
    pub fn fleet_routes(self: &Arc<Self>) -> Routes {
        let (placement, mut routes) = (Arc::clone(self), Routes::default());
        routes.add(
            Method::POST,
            &format!("{ROOT}{}", arrivals::ROUTE),
            move |mut call: Call| {
                let placement = Arc::clone(&placement);
                async move {
                    let notice = serde_json::from_slice(&call.read_small(BODY_BYTES_MAX).await?);
                    let notice = notice.map_err(|why| Error::new(Code::InvalidRequest, why.to_string()))?;
                    Ok(reply::json(&placement.hear(notice).await?))
                }
            },
        );
        routes
    }

    /// What makes the requests to `admin` cover the fleet, if the node is in one.
    pub fn locator(self: &Arc<Self>, admin: Arc<dyn Admin>) -> Option<Arc<dyn Locator>> {
        Some(Arc::new(Cover {
            placement: Arc::clone(self),
            fleet: Arc::clone(self.fleet()?),
            admin,
        }))
    }
}

struct Cover {
    placement: Arc<Placement>,
    fleet: Arc<Fleet>,
    admin: Arc<dyn Admin>,
}

fn segments(parts: &Parts) -> Vec<&str> {
    let path = parts.uri.path();
    path.strip_prefix(ROOT)
        .unwrap_or(path)
        .split('/')
        .skip(1)
        .collect()
}

#[async_trait]
impl Locator for Cover {
    fn reads_body(&self, parts: &Parts) -> bool {
        parts.method == Method::POST && matches!(segments(parts)[..], ["databases" | "imports" | "restores"])
    }

    async fn locate(&self, parts: &Parts, bytes: &[u8]) -> Result<Option<DatabaseList>, Error> {
        if parts.headers.contains_key(admin::LOCAL_HEADER) {
            return Ok(None);
        }
        let segments = segments(parts);
        // The local route reports whatever cannot be parsed here.
        let subject = match (parts.method.as_str(), &segments[..]) {
            ("GET", ["databases"]) => match parse_query::<ListDatabases>(&parts.uri)? {
                query if query.local => None,
                query => return self.listing(parts).page(query).await.map(Some),
            },
            ("POST", [kind @ ("databases" | "imports" | "restores")]) => match *kind {
                "databases" => serde_json::from_slice(bytes).ok().map(Subject::New),
                "imports" => {
                    (serde_json::from_slice::<StartImport>(bytes).ok()).map(|it| Subject::New(it.database))
                }
                _ => serde_json::from_slice(bytes).ok().map(Subject::Copy),
            },
            (_, ["v1", "namespaces", name, "create"] | ["databases", name, "first-use"]) => {
                name.parse().ok().map(CreateDatabase::named).map(Subject::New)
            }
            (_, ["databases", _, "standbys", group]) | (_, ["groups", group, ..]) => {
                Some(Subject::Group(group))
            }
            // These are about this server's own standbys.
            (_, ["databases", _, "standbys" | "promotions", ..]) => None,
            (_, ["databases", name, "operations", id, ..]) => Some(Subject::Operation(name, id)),
            (_, ["databases", name] | ["databases", name, "erase" | "usage"])
                if let (Ok(name), Ok(Choice { id })) = (name.parse(), parse_query(&parts.uri)) =>
            {
                Some(Subject::Namesake(name, id))
            }
            (_, ["databases", name, ..] | ["v1", "namespaces", name, ..]) => Some(Subject::Database(name)),
            _ => None,
        };
        if let Some(subject) = subject
            && let Some(redirect) = self.route(subject, parts).await?
        {
            return Err(relay_to(redirect).into());
        }
        Ok(None)
    }
}

impl Cover {
    async fn route(&self, subject: Subject<'_>, parts: &Parts) -> Route {
        let is_relayed = parts.headers.contains_key(fields::HOPS);
        let need = if is_relayed { Need::Recent } else { Need::Known };
        match subject {
            Subject::Database(name) => self.to_database(name, parts, need).await,
            Subject::Namesake(name, id) => {
                let found = self.namesakes(parts, need).with_id(id, Some(&name)).await?;
                self.to_found(found, &name, parts, need).await
            }
            Subject::Operation(name, id) => {
                let known = name.parse().ok().zip(id.parse().ok());
                match known.and_then(|(name, id)| self.placement.operation(&name, id)) {
                    Some(operation) if operation.recorded_by == operation.source_group => Ok(None),
                    _ => self.to_database(name, parts, need).await,
                }
            }
            Subject::Group(name) => match name.parse() {
                Ok(group) => self.to_group(&group, need).await,
                Err(_) => Ok(None),
            },
            Subject::New(CreateDatabase {
                group: Some(group), ..
            }) => self.to_group(&group, need).await,
            // The member that has forwarded it has chosen this server.
            Subject::New(_) if parts.extensions.get::<Forwarded>().is_some() => Ok(None),
            Subject::New(new) => self.to_new(&new, need).await,
            Subject::Copy(restore) => match &restore.database.group {
                Some(group) => self.to_named_group(group, &restore, parts, need).await,
                None => self.to_source(&restore, parts, need).await,
            },
        }
    }

    fn listing<'a>(&'a self, parts: &'a Parts) -> Listing<'a> {
        Listing {
            fleet: &self.fleet,
            admin: &*self.admin,
            headers: &parts.headers,
        }
    }

    fn namesakes<'a>(&'a self, parts: &'a Parts, need: Need) -> Namesakes<'a> {
        Namesakes {
            node: &self.placement.node,
            listing: self.listing(parts),
            need,
        }
    }

    /// If no group knows the database, the name's holder says why.
    async fn to_found(&self, found: Found, name: &DatabaseName, parts: &Parts, need: Need) -> Route {
        match found {
            Found::Here => Ok(None),
            Found::At(to) => Ok(Some(to)),
            Found::Unsure(error) => Err(error),
            Found::Nowhere => self.to_database(name.as_str(), parts, need).await,
        }
    }

    /// To the server that has the source of a restore.
    async fn to_source(&self, restore: &StartRestore, parts: &Parts, need: Need) -> Route {
        let namesakes = self.namesakes(parts, need);
        let name = match &restore.source {
            RestoreSource::Id(id) => {
                return match namesakes.with_id(*id, None).await? {
                    Found::Here | Found::Nowhere => Ok(None),
                    Found::At(to) => Ok(Some(to)),
                    Found::Unsure(error) => Err(error),
                };
            }
            RestoreSource::Name(name) | RestoreSource::Dropped(name) => name,
        };
        let found = match (&restore.source, restore.time_ms) {
            (RestoreSource::Dropped(_), _) => namesakes.last_dropped(name).await?,
            (_, Some(time_ms)) => namesakes.at_time(name, time_ms).await?,
            (_, None) => Found::Nowhere,
        };
        self.to_found(found, name, parts, need).await
    }

    /// To the group that a restore names for its copy. That group's server would take its own database of the
    /// source's name for the source, so the request fails if the name means one on another server.
    async fn to_named_group(
        &self,
        group: &GroupName,
        restore: &StartRestore,
        parts: &Parts,
        need: Need,
    ) -> Route {
        let to = self.to_group(group, need).await?;
        let (RestoreSource::Name(name) | RestoreSource::Dropped(name)) = &restore.source else {
            return Ok(to);
        };
        let is_repeated = self
            .placement
            .node
            .groups
            .find(restore.database.name.as_str())
            .is_some();
        if to.is_some() || is_repeated {
            return Ok(to);
        }
        let Some(source) = self.to_source(restore, parts, need).await? else {
            return Ok(None);
        };
        let message = format!(
            "that database of the name \"{name}\" is in group \"{}\", on other servers than group \"{group}\"; \
             name no group for the copy, and move it afterwards",
            source.group
        );
        Err(Error::new(Code::InvalidRequest, message))
    }

    /// A request about a lost group must not go to its successor.
    async fn to_group(&self, group: &GroupName, need: Need) -> Route {
        let route = self.fleet.directory.route_to_group(group, need).await?;
        Ok(route.filter(|to| to.group == *group))
    }

    /// To the live database of a name, or else to the group that its last database has left.
    async fn to_database(&self, name: &str, parts: &Parts, need: Need) -> Route {
        let (groups, directory) = (&self.placement.node.groups, &self.fleet.directory);
        let is_here = || groups.find(name).is_some() || groups.is_claiming(name);
        let Some(name) = name.parse::<DatabaseName>().ok().filter(|_| !is_here()) else {
            return Ok(None);
        };
        // The requests about a database are rare, and its former owner would answer some of them wrongly.
        if let Some(group) = directory.holder(&name, Asker::Trusted).await? {
            return Ok(directory.route_to_group(&group, need).await?);
        }
        if let Some(group) = directory.former_holder(&name).await? {
            // A server that the database is returning to answers for itself.
            let is_operation = parts.uri.path().contains("/operations");
            return match is_operation {
                true => Ok(None),
                false => Ok(directory.route_to_group(&group, need).await?),
            };
        }
        // The name is free, so a group that is down must not hold up a client that asks before it creates.
        match self.namesakes(parts, need).last_dropped(&name).await? {
            Found::At(to) => Ok(Some(to)),
            Found::Here | Found::Nowhere | Found::Unsure(_) => Ok(None),
        }
    }

    /// To the group that has the name already, or else to the placer's choice.
    async fn to_new(&self, new: &CreateDatabase, need: Need) -> Route {
        let (node, directory) = (&self.placement.node, &self.fleet.directory);
        if node.groups.find(new.name.as_str()).is_some() {
            return Ok(None);
        }
        // An admin's creates cost requests anyway, so this lookup is not limited.
        if let Some(group) = directory.holder(&new.name, Asker::Unlimited).await? {
            return Ok(directory.route_to_group(&group, need).await?);
        }
        let region = new.region.as_deref();
        let all = self.fleet.groups(self.fleet.settings.interval).await?;
        let judged = |hosted: &Arc<Hosted>| {
            self.fleet
                .judge(&self.placement.summary(&self.fleet, hosted), &all)
        };
        let own = Vec::from_iter(node.hosted().iter().map(judged));
        let has_room = admin::place(&own, region, 0).is_ok();
        if need == Need::Recent && has_room {
            return Ok(None);
        }
        let is_own = |group: &FleetGroup| own.iter().any(|it| it.name == group.name);
        let mut refusal = String::new();
        // Before it refuses, it reads the reports again, because a group may have joined.
        for age in [self.fleet.settings.interval, Duration::ZERO] {
            self.fleet
                .groups(if need == Need::Recent { Duration::ZERO } else { age })
                .await?;
            match self.fleet.place(region, |group| has_room || !is_own(group)) {
                Ok(group) => return Ok(directory.route_to_group(&group, need).await?),
                Err(_) if has_room => return Ok(None),
                Err(why) => refusal = why,
            }
        }
        Err(Error::new(Code::Quota, refusal))
    }
}

#[async_trait]
impl FleetAdmin for Placement {
    async fn describe_fleet(&self) -> Result<admin::Fleet, Error> {
        self.fleet()
            .ok_or_else(super::no_fleet)?
            .describe(Duration::ZERO)
            .await
    }

    async fn forget_group(&self, group: GroupName) -> Result<admin::Fleet, Error> {
        let known = self.describe_fleet().await?.groups;
        if !known.iter().any(|it| it.name == group) {
            return Err(Error::new(
                Code::NotFound,
                format!("the fleet has no group \"{group}\""),
            ));
        }
        self.fleet().ok_or_else(super::no_fleet)?.forget(&group).await?;
        self.describe_fleet().await
    }

    async fn explanation(&self, name: DatabaseName, pinned: Option<bool>) -> Result<Explanation, Error> {
        self.explain(&name, pinned).await
    }
}
