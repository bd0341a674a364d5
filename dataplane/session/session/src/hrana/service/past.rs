//! Answers queries with `FOR SYSTEM_TIME AS OF` from a view of the past, before the rest of their plan runs.
//! Nothing in the plan can change the past, so the order does not matter.

use super::{Answer, Batons, Service, Stream};
use crate::hrana::plan::{Call, Plan, Task};
use crate::hrana::unit::for_client;
use crate::hrana::{Databases, Target, Texts};
use futures::FutureExt;
use futures::future::BoxFuture;
use orion_api::hrana::{Outcome, Response};
use orion_api::{Code, Moment};
use orion_core::memory_pool::Reservation;
use orion_engine::database::{Access, Error, RequestOptions};
use orion_lexer::past;
use std::sync::Arc;

/// LIMIT: the SQL of a plan that is searched for the clause. A small body can refer to a large stored text many
/// times.
const SEARCHED_BYTES: usize = 1 << 20;

/// LIMIT: the statements of a pipeline that read the past. Each has the time and the memory of a pipeline.
const QUERIES_MAX: usize = 8;

pub(super) type Views<T> = Box<dyn Fn(T, Moment) -> BoxFuture<'static, Result<T, Error>> + Send + Sync>;

fn refused(why: impl ToString) -> Error {
    Error::new(Code::InvalidRequest, why.to_string())
}

/// Whether a plan may read the past.
pub(super) fn is_asked(plan: &Plan) -> bool {
    let mut searched = 0;
    let mut is_found = false;
    let mut search = |sql: &str| {
        searched += sql.len();
        is_found |= searched <= SEARCHED_BYTES && past::may_have_clause(sql);
    };
    plan.texts(&mut search);
    for task in &plan.tasks {
        if let Task::Describe(sql) = task {
            search(sql);
        }
    }
    is_found && searched <= SEARCHED_BYTES
}

/// Takes the clauses out of a text, and returns their moment.
fn take_clauses(sql: &mut Arc<str>) -> Result<Option<String>, Error> {
    let found = past::as_of(sql, orion_lexer::tokens(sql).map(|(at, _)| at)).map_err(refused)?;
    Ok(found.map(|found| {
        *sql = found.query.into();
        found.moment
    }))
}

impl<T: Target> Service<T> {
    /// Lets queries read the past of these databases.
    pub fn with_views(self, databases: impl Databases<Database = T> + Clone) -> Service<T> {
        let view = move |present: T, moment| {
            let databases = databases.clone();
            async move { databases.view(&present, moment).await }.boxed()
        };
        Service {
            views: Some(Box::new(view)),
            ..self
        }
    }

    /// Gives the statements that read the past their outcomes, and returns the memory of those. It fails only if
    /// `may_forward` is set, and the request belongs on another node.
    pub(super) fn answer_from_past<'a>(
        &'a self,
        present: &'a T,
        plan: &'a mut Plan,
        options: &'a RequestOptions,
        may_forward: bool,
    ) -> BoxFuture<'a, Result<Vec<Reservation>, Error>> {
        Box::pin(async move {
            let mut held = Vec::new();
            let mut count = 0;
            let mut answer = async |moment: Result<String, Error>, task: Task| {
                count += 1;
                let answer = match moment {
                    Ok(_) if count > QUERIES_MAX => Err(refused(format_args!(
                        "a pipeline can read the past in at most {QUERIES_MAX} statements"
                    ))),
                    Ok(moment) => self.run_at(present, &moment, task, options).await,
                    Err(error) => Err(error),
                };
                match answer {
                    Ok(answer) => {
                        held.push(answer.share);
                        Ok(answer.outcomes.into_values()?.swap_remove(0))
                    }
                    Err(error) if may_forward && error.elsewhere.is_some() => Err(error),
                    Err(error) => Ok(Outcome::Error(for_client(error))),
                }
            };
            for task in &mut plan.tasks {
                match task {
                    Task::Execute(Call { sql, .. }) | Task::Describe(sql) => {
                        if let Some(moment) = take_clauses(sql).transpose() {
                            let query = std::mem::replace(task, Task::GetAutocommit);
                            *task = Task::Answered(answer(moment, query).await?);
                        }
                    }
                    Task::Batch(steps) => {
                        for step in steps {
                            let Ok(call) = &mut step.call else { continue };
                            let Some(moment) = take_clauses(&mut call.sql).transpose() else {
                                continue;
                            };
                            match answer(moment, Task::Execute(call.clone())).await? {
                                Outcome::Ok(Response::Execute(result)) => {
                                    step.answer = Some(Box::new(result))
                                }
                                Outcome::Error(error) => step.call = Err(error),
                                Outcome::Ok(_) => {
                                    return Err(Error::new(Code::Internal, "a query has no result"));
                                }
                            }
                        }
                    }
                    _ => {}
                }
            }
            Ok(held)
        })
    }

    async fn run_at(
        &self,
        present: &T,
        moment: &str,
        task: Task,
        options: &RequestOptions,
    ) -> Result<Answer, Error> {
        if !options.may_read_past {
            let message =
                "the token does not allow reading the past; create one with `orion token create --history`";
            return Err(Error::new(Code::AuthForbidden, message));
        }
        let views = self
            .views
            .as_ref()
            .filter(|_| present.id() == present.present_id());
        let views = views.ok_or_else(|| refused("an earlier state has no past of its own"))?;
        let view = views(present.clone(), Moment::parse_relative(moment).map_err(refused)?).await?;
        let options = RequestOptions {
            access: Access::Read,
            session: None,
            min_applied: None,
            idempotency: None,
            fetches_rows: false,
            ..options.clone()
        };
        let plan = Plan {
            tasks: vec![task],
            closes: true,
        };
        let lent = (None, Stream::new(Texts::default()));
        self.run(&view, lent, plan, &options, Batons::ForState).await
    }
}
