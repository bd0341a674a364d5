//! Creates databases from templates, signs and revokes tokens, and reports usage.

use super::{NodeAdmin, error};
use crate::history::Template;
use crate::limits;
use async_trait::async_trait;
use http::HeaderMap;
use orion_api::admin::{
    CreateDatabase, CreateToken, Database, DatabaseState, GetUsage, NeededDurability, TENANT_FORMAT, Token,
    Usage, month_of,
};
use orion_api::{Code, DatabaseId, DatabaseName};
use orion_core::clock::now_ms;
use orion_core::entry;
use orion_engine::database::Databases;
use orion_engine::node::{DatabaseInfo, Hosted, LifecycleError, Meant};
use orion_group::group::Change;
use orion_session::auth::{Covers, Provisioner};
use orion_session::usage;
use orion_web::admin::{Admin, Created, Error, TenantAdmin};
use std::sync::Arc;
use uuid::Uuid;

impl NodeAdmin {
    /// Waits for the other creates and drops of a name. Returns the group for the new database, which this
    /// node leads, and the database that has the name now.
    async fn begin_create(
        &self,
        spec: &CreateDatabase,
    ) -> Result<(Change, Arc<Hosted>, Option<DatabaseInfo>), Error> {
        let turn = self.name_locks.begin(&spec.name).await;
        self.find_in_all_groups(&spec.name)
            .await
            .or_else(|error| match error.code {
                Code::Moved => Ok(()),
                _ => Err(error),
            })?;
        let hosted = match self.node.get(spec.name.as_str()) {
            Ok(_) => self.node.of(spec.name.as_str()),
            Err(_) => self.group_for(spec)?.0,
        };
        let failed = |why| error(&hosted.group.name, why);
        hosted.group.check_leads().map_err(|why| failed(why.into()))?;
        hosted.check_format("a template", TENANT_FORMAT).map_err(failed)?;
        Databases::catch_up_with(&hosted.group).await?;
        let existing = self.node.get(spec.name.as_str()).ok();
        Ok((turn, hosted, existing))
    }

    /// Finds a template on this node or in its fleet.
    async fn template(&self, name: &DatabaseName, headers: &HeaderMap) -> Result<Template, Error> {
        let missing = || {
            Error::new(
                Code::DatabaseNotFound,
                format!("there is no template database {name}"),
            )
        };
        let (found, is_remote) = match self.placement.remote_database(name, headers).await? {
            Some(remote) => (Ok(remote), true),
            None => (self.get_database(name.clone()).await, false),
        };
        let found = found.map_err(|error| {
            if error.code == Code::DatabaseNotFound {
                missing()
            } else {
                error
            }
        })?;
        if matches!(found.state, DatabaseState::Dropped | DatabaseState::Released) {
            return Err(missing());
        }
        Ok(Template {
            id: found.id,
            version: is_remote.then_some(found.version),
            limits: match self.node.get(name.as_str()) {
                Ok(info) => info.limits,
                Err(_) => limits::beyond_defaults(&found.limits, &self.node.options().database),
            },
            controls: found.controls,
            durability: found.effective_durability.map(|level| NeededDurability {
                level,
                is_own: found.durability.is_some(),
            }),
        })
    }

    /// Creates the database, also if the client leaves.
    async fn branch(
        &self,
        (turn, hosted): (Change, Arc<Hosted>),
        spec: CreateDatabase,
        template: Template,
    ) -> Result<Database, Error> {
        let (name, cause) = (spec.name.clone(), self.group_for(&spec)?.1);
        let id = match &spec.idempotency_key {
            Some(key) => DatabaseId::random_of_key(&name, key),
            None => DatabaseId::from_bytes(*Uuid::new_v4().as_bytes()),
        };
        let (histories, placement) = (Arc::clone(&self.histories), Arc::clone(&self.placement));
        let created = tokio::spawn(async move {
            let _turn = turn;
            histories.branch_template(&hosted, id, &spec, template).await?;
            if let Err(error) = placement.note_created(&spec.name, id, cause).await {
                tracing::warn!(database = %spec.name, %error, "cannot record why a database is in its group");
            }
            Ok::<_, Error>(())
        });
        created
            .await
            .map_err(|why| Error::new(Code::CommitUnknown, why.to_string()))??;
        self.get_database(name).await
    }

    /// The group that has or had a database. This node must lead it.
    fn led(&self, info: &DatabaseInfo) -> Result<Arc<Hosted>, Error> {
        let hosted = self.hosted(&info.group)?;
        hosted
            .group
            .check_leads()
            .map_err(|why| error(&info.group, why.into()))?;
        Ok(hosted)
    }

    /// The database of a name with this id, else the live one, else the one that was dropped last. It has
    /// every acknowledged change.
    async fn newest(
        &self,
        name: &DatabaseName,
        id: Option<DatabaseId>,
    ) -> Result<(Arc<Hosted>, DatabaseInfo), Error> {
        self.find_namesake(name, id).await?;
        let find = || match self.find(name, |info| id.is_none_or(|id| id == info.id)) {
            Some(info) if info.is_fenced || info.moved_at_ms.is_some() => Err(Error::moving()),
            Some(info) => Ok((self.led(&info)?, info)),
            None => Err(self.error(name, LifecycleError::NotFound(name.to_string()))),
        };
        Databases::catch_up_with(&find()?.0.group).await?;
        find()
    }
}

#[async_trait]
impl TenantAdmin for NodeAdmin {
    async fn create_from_template(
        &self,
        mut spec: CreateDatabase,
        headers: &HeaderMap,
    ) -> Result<Created, Error> {
        limits::check(&spec.limits)?;
        let name = spec
            .template
            .take()
            .ok_or_else(|| Error::new(Code::InvalidRequest, "name a template"))?;
        let (turn, hosted, existing) = self.begin_create(&spec).await?;
        let is_of_key = |info: &DatabaseInfo| {
            spec.idempotency_key
                .iter()
                .any(|key| info.id.is_of_key(&spec.name, key))
        };
        if let Some(made) = self.find(&spec.name, is_of_key) {
            return match made.dropped_at_ms {
                None => self.when_durable(Created::Existing(self.database(made))).await,
                Some(_) => Err(self.error(&spec.name, LifecycleError::NotFound(spec.name.to_string()))),
            };
        }
        let template = self.template(&name, headers).await?;
        let Some(existing) = existing else {
            return self
                .branch((turn, hosted), spec, template)
                .await
                .map(Created::New);
        };
        let parent = self.histories.parent_of(&existing.name, existing.policy);
        let is_same = spec.idempotency_key.is_none()
            && parent.is_some_and(|parent| parent.id == template.id)
            && spec.group.as_ref().is_none_or(|group| *group == existing.group)
            && existing.limits == limits::over(&spec.limits, &existing.limits)
            && spec.is_met_by(&existing.controls);
        match is_same {
            true => {
                self.when_durable(Created::Existing(self.database(existing)))
                    .await
            }
            false => Err(self.error(&spec.name, LifecycleError::Exists(spec.name.clone()))),
        }
    }

    /// INVARIANT: a name that was dropped is not created again, or a client that still has a token would
    /// bring back a tenant that has left. Tested by `first_requests_create_one_database_and_no_dropped_one`.
    async fn create_by_rule(&self, name: DatabaseName, headers: &HeaderMap) -> Result<Database, Error> {
        let missing = |why: &str| {
            Error::new(
                Code::DatabaseNotFound,
                format!("there is no database {name}: {why}"),
            )
        };
        let template = self.sessions.templates.of(name.as_str());
        let template = template.ok_or_else(|| missing("no rule in `templates` covers its name"))?;
        let spec = CreateDatabase::named(name.clone());
        let (turn, hosted, existing) = self.begin_create(&spec).await?;
        if let Some(existing) = existing {
            return Ok(self.database(existing));
        }
        let was_dropped = self.find(&name, |info| info.dropped_at_ms.is_some()).is_some() || {
            let earlier = hosted.chains.last_released(&name).await;
            earlier
                .map_err(|why| error(&hosted.group.name, why.into()))?
                .is_some()
        };
        if was_dropped {
            return Err(missing("it was dropped, and a rule does not create it again"));
        }
        match self
            .branch((turn, hosted), spec, self.template(template, headers).await?)
            .await
        {
            // Another group of the fleet was faster, and the next attempt goes there.
            Err(error) if error.code == Code::DatabaseExists => Err(Error::moving()),
            created => created,
        }
    }

    async fn create_token(
        &self,
        name: Option<DatabaseName>,
        request: CreateToken,
        asker: Option<Provisioner>,
    ) -> Result<Token, Error> {
        let Some(name) = name else {
            return Ok(self
                .sessions
                .auth
                .issue(Covers::Managed, request, asker.as_ref())?);
        };
        // The leader also revokes, so one clock gives both times.
        let (_, info) = self.newest(&name, None).await?;
        if info.dropped_at_ms.is_some() {
            return Err(self.error(&name, LifecycleError::NotFound(name.to_string())));
        }
        let covers = Covers::Database(info.id, info.token_keys.as_deref());
        Ok(self.sessions.auth.issue(covers, request, asker.as_ref())?)
    }

    async fn revoke_tokens(&self, name: DatabaseName) -> Result<Database, Error> {
        self.find_in_all_groups(&name).await?;
        let hosted = self.node.of(name.as_str());
        let revoked = hosted.revoke_tokens(Meant::new(name.as_str(), None)).await;
        let mut database = self.database(revoked.map_err(|why| self.error_in_its_group(&name, None, why))?);
        database.not_durable = hosted.report_level(database.id).await;
        Ok(database)
    }

    async fn usage(&self, name: DatabaseName, query: GetUsage) -> Result<Usage, Error> {
        let now_ms = now_ms();
        let asked = query.from_ms.unwrap_or_else(|| month_of(now_ms).start)..query.to_ms.unwrap_or(u64::MAX);
        if asked.is_empty() {
            let message =
                "the end of the period must be after its start, which is by default the start of this month";
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let (hosted, info) = self.newest(&name, query.id).await?;
        let group = &hosted.group;
        hosted
            .check_format("usage", TENANT_FORMAT)
            .map_err(|why| error(&group.name, why))?;
        let collected = usage::collect(&self.node, group, Some(info.id), usage::MEMBER_TIMEOUT).await;
        // Whatever became of the entry, the next leader can answer.
        collected.map_err(|_| error(&group.name, orion_group::group::Error::NotLeader.into()))?;
        let entry = group
            .catalog
            .get(info.id)
            .filter(|it| !it.has_left())
            .ok_or_else(Error::moving)?;
        let (now_ms, kept_from_ms) = (self::now_ms() + 1, entry::Usage::kept_from_ms(now_ms));
        if asked.end <= kept_from_ms {
            return Err(Error::new(
                Code::InvalidRequest,
                "usage is kept for 100 days, and that period is older",
            ));
        }
        let end_ms = query.to_ms.unwrap_or(
            now_ms
                .max(asked.start.min(i64::MAX as u64) + 1)
                .next_multiple_of(3_600_000),
        );
        let recorded = entry.usage.load_full().unwrap_or_default();
        let (mut total, periods) = recorded.within(asked.start.max(kept_from_ms)..end_ms);
        if end_ms >= now_ms {
            total.stored_bytes = info.size_bytes;
        }
        Ok(Usage {
            database_id: info.id,
            total,
            periods,
        })
    }
}
