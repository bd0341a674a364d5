//! A [`Client`] has logged in. Each of its requests carries its token to the keyspace that the request is
//! for.

use super::{Request, describe, system};
use crate::Server;
use crate::error::{self, ALREADY_EXISTS, CONFIGURATION, error, invalid, of_class, of_session};
use crate::job::{CATALOG, Job, RUN, Work};
use crate::syntax::Statement;
use crate::table::Table;
use crate::wire::{ERROR, Metadata, Put, RESULT, Reader, schema_change, void};
use bytes::Bytes;
use futures::{StreamExt, stream};
use orion_api::admin::{CreateDatabase, ListDatabases};
use orion_api::{Code, DatabaseName, Kind, hrana};
use orion_core::memory_pool::Reservation;
use orion_graph::Result;
use orion_session::{Caller, Login, Session, TraceContext};
use std::net::IpAddr;
use std::sync::Arc;

const PROTOCOL: &str = "CQL";

/// LIMIT: the keyspaces that the system tables list, because drivers read all of them when they connect.
const LISTED_MAX: u32 = 100;

/// The name of a database, and its tables.
pub(super) type Keyspace = (String, Vec<Table>);

pub(super) struct Client {
    server: Arc<Server>,
    token: Option<String>,
    address: Option<IpAddr>,
    /// The token's only database, or the default one, or the one with the user's name.
    pub home: Option<Session>,
}

/// The outcome of requests.
#[derive(Default)]
pub(super) struct Done {
    /// The stream, the opcode and the body of each.
    pub replies: Vec<(i16, u8, Bytes)>,
    pub has_written: bool,
    /// The keyspace that `USE` has chosen.
    pub keyspace: Option<String>,
    pub reservation: Option<Reservation>,
}

fn class(error: &hrana::Error) -> Kind {
    error.known_code().unwrap_or(Code::Internal).kind()
}

impl Client {
    pub async fn log_in(
        server: Arc<Server>,
        token: Option<&str>,
        user: Option<&str>,
        address: Option<IpAddr>,
    ) -> Result<Client> {
        let login = |database| {
            server.gateway.log_in(Login {
                protocol: PROTOCOL,
                database,
                token,
                address,
            })
        };
        let home = match login(None).await {
            Ok(session) => Some(session),
            Err(_)
                if user.is_some()
                    && let Ok(session) = login(user).await =>
            {
                Some(session)
            }
            // The token is valid, because these checks come after its own.
            Err(error) if matches!(class(&error), Kind::NotFound | Kind::Invalid | Kind::Forbidden) => None,
            Err(error) => return Err(of_session(error)),
        };
        Ok(Client {
            token: token.map(str::to_owned),
            address,
            home: home.map(|session| session.following_moves()),
            server,
        })
    }

    fn session(&self, keyspace: &str) -> Session {
        self.server.gateway.open(
            PROTOCOL,
            Caller::new(Some(keyspace), self.token.as_deref()),
            self.address,
            "/",
            TraceContext::default(),
        )
    }

    fn admin(&self) -> orion_api::client::Client {
        self.server.client.with_authorization(
            self.token
                .as_ref()
                .and_then(|token| format!("Bearer {token}").try_into().ok()),
        )
    }

    async fn catalog(&self, session: &Session) -> std::result::Result<Keyspace, hrana::Error> {
        let (body, _reservation) = session.ask(&*self.server, CATALOG, Bytes::new()).await?;
        serde_json::from_slice(&body).map_err(|cause| hrana::Error::new(Code::Internal, cause.to_string()))
    }

    /// `None` if it does not exist.
    pub async fn keyspace(&self, name: &str) -> Result<Option<Keyspace>> {
        match self.catalog(&self.session(name)).await {
            Err(error) if matches!(class(&error), Kind::NotFound | Kind::Invalid) => Ok(None),
            found => found.map(Some).map_err(of_session),
        }
    }

    /// Those that the token may read, among its own and the first of the admin API's list.
    pub async fn keyspaces(&self) -> Vec<Keyspace> {
        let listed = self
            .admin()
            .list_databases(&ListDatabases {
                limit: Some(LISTED_MAX),
                ..ListDatabases::default()
            })
            .await;
        let names = listed
            .map(|list| list.databases)
            .unwrap_or_default()
            .into_iter()
            .map(|database| self.session(database.name.as_str()));
        let sessions = Vec::from_iter(self.home.clone().into_iter().chain(names));
        let catalogs = stream::iter(sessions)
            .map(|session| async move { self.catalog(&session).await })
            .buffered(8);
        let mut all = Vec::from_iter(catalogs.collect::<Vec<_>>().await.into_iter().flatten());
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all.dedup_by(|a, b| a.0 == b.0);
        all
    }

    /// Answers one request, or several that write rows in one keyspace.
    pub async fn answer(self: Arc<Self>, mut requests: Vec<Request>) -> Done {
        let jobs: Arc<[Job]> = requests
            .iter_mut()
            .map(|request| std::mem::take(&mut request.job))
            .collect();
        let mut done = Done {
            has_written: jobs[0].writes_rows(),
            ..Done::default()
        };
        let mut replies = self.results(&jobs, &mut done).await;
        if let (Ok([(_, metadata)]), true) = (replies.as_deref(), jobs[0].is_prepared) {
            replies = self
                .server
                .prepared
                .add(&jobs[0].parts[0].0, jobs[0].keyspace.as_deref(), metadata)
                .map(|body| vec![(RESULT, body.into())]);
        }
        let replies = replies.unwrap_or_else(|error| vec![(ERROR, error::encode(&error).into()); jobs.len()]);
        done.replies = requests
            .iter()
            .zip(replies)
            .map(|(request, (opcode, body))| (request.stream, opcode, body))
            .collect();
        done
    }

    async fn results(&self, jobs: &Arc<[Job]>, done: &mut Done) -> Result<Vec<(u8, Bytes)>> {
        let job = &jobs[0];
        let keyspace = || {
            job.keyspace.as_deref().map_or_else(|| invalid("No keyspace has been specified. USE a keyspace, or explicitly specify keyspace.tablename"), Ok)
        };
        let body = match job.statement() {
            Some(Statement::Keyspace(..) | Statement::Use | Statement::Describe(..)) if job.is_prepared => {
                Metadata::default().prepared(None)
            }
            Some(Statement::Use) => {
                let name = keyspace()?;
                if !system::is_keyspace(name) && Box::pin(self.keyspace(name)).await?.is_none() {
                    return invalid(format!("Keyspace '{name}' does not exist"));
                }
                done.keyspace = Some(name.to_owned());
                let mut body = 3i32.to_be_bytes().to_vec();
                body.string(name);
                body
            }
            Some(Statement::Describe(what, name)) => {
                Box::pin(describe::run(
                    self,
                    what,
                    job.keyspace.as_deref(),
                    name.as_deref(),
                ))
                .await?
            }
            Some(Statement::Select(select)) if system::is_keyspace(keyspace()?) => {
                Box::pin(system::select(self, keyspace()?, select, job)).await?
            }
            _ if job.keyspace.as_deref().is_some_and(system::is_keyspace) => {
                return Err(error(
                    error::UNAUTHORIZED,
                    "a system keyspace is not user-modifiable",
                ));
            }
            Some(Statement::Keyspace(verb, is_optional)) => {
                Box::pin(self.define_keyspace(verb, keyspace()?, *is_optional)).await?
            }
            Some(Statement::Batch(_, writes))
                if writes.is_empty() && job.keyspace.is_none() && jobs.len() == 1 =>
            {
                void()
            }
            None if job.parts.is_empty() => void(),
            _ => {
                return self
                    .run(
                        Work {
                            keyspace: keyspace()?.to_owned(),
                            jobs: Arc::clone(jobs),
                        },
                        done,
                    )
                    .await;
            }
        };
        Ok(vec![(RESULT, body.into())])
    }

    async fn run(&self, work: Work, done: &mut Done) -> Result<Vec<(u8, Bytes)>> {
        let (session, count) = (
            self.session(&work.keyspace).combining(work.jobs.len() as u32),
            work.jobs.len(),
        );
        let bytes = work
            .jobs
            .iter()
            .flat_map(|job| &job.parts)
            .map(|(_, values)| values.len() as u64)
            .sum();
        // The endpoint checks the token's rights on the schema.
        let called = match work.jobs[0].is_definition() {
            true => session.ask(&*self.server, RUN, work.encode()).await,
            false => {
                session
                    .call(work.clone(), &*self.server, RUN, bytes, || work.encode())
                    .await
            }
        };
        let (output, reservation) = called.map_err(of_session)?;
        done.reservation = Some(reservation);
        let mut reader = Reader(&output);
        (0..count)
            .map(|_| {
                Ok((
                    reader.array::<1>()?[0],
                    output.slice_ref(reader.bytes()?.unwrap_or_default()),
                ))
            })
            .collect()
    }

    async fn define_keyspace(&self, verb: &str, name: &str, is_optional: bool) -> Result<Vec<u8>> {
        let database: DatabaseName = name
            .parse()
            .map_err(|cause| error(CONFIGURATION, format!("a keyspace is a database: {cause}")))?;
        let refused = |cause: orion_api::client::Error| of_class(cause.kind(), cause.to_string());
        let change = match (verb, self.keyspace(name).await?.is_some()) {
            ("CREATE", false) => self
                .admin()
                .create_database(&CreateDatabase::named(database))
                .await
                .map(|_| "CREATED")
                .map_err(refused)?,
            ("DROP", true) => self
                .admin()
                .drop_database(&database)
                .await
                .map(|_| "DROPPED")
                .map_err(refused)?,
            ("ALTER", true) => return Ok(void()),
            _ if is_optional => return Ok(void()),
            ("CREATE", true) => return Err(error(ALREADY_EXISTS, format!("{name}."))),
            _ => return invalid(format!("Keyspace '{name}' doesn't exist")),
        };
        Ok(schema_change(change, name, None))
    }
}
