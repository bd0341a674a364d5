//! Applies the [`Action`]s of a group's plan in order. A deletion or eviction names the uid that was
//! observed, so it cannot hit a newer object with the same name.

use super::Error;
use super::group::Reconciler;
use super::nodes::{settled, wire_role};
use super::objects::{by_us, only};
use super::observe::is_to_go;
use crate::cache::ObjectKey;
use crate::metrics;
use crate::names::{self, MemberName};
use crate::plan::{Action, MemberSeen, Refusal, Restart, action_notice, is_to_run};
use crate::render::{MemberTemplate, check_pod, claim_growth, recovery_pod, statefulset};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, PropagationPolicy};
use kube::{Api, Resource, ResourceExt};
use orion_api::Kind;
use orion_api::admin::ChangeMembers;
use serde_json::{Value, json};

/// What came of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It is done, or begun.
    Done,
    /// Nothing was done: the action is not possible now, or another writer was first. The next reconcile
    /// plans again.
    Nothing,
    /// A disruption budget does not let it pass, in the API server's words.
    Waits(String),
    /// The group's nodes refuse it, and why.
    Refused(String),
}

impl Reconciler<'_> {
    /// Carries out a plan, and tells of it. Returns what the API server refuses: the others do not wait for
    /// it.
    pub(super) async fn carry_out_all(&self, actions: &[Action]) -> Result<Vec<Refusal>, Error> {
        let (mut refusals, mut waits) = (Vec::new(), false);
        let (kept, key) = (&self.shared.kept.refusals, ObjectKey::of(&self.group.metadata));
        for action in actions {
            match self.carry_out(action).await {
                Ok(Outcome::Done) => self.publish(action_notice(&self.observed, action)),
                Ok(Outcome::Nothing) => {}
                Ok(Outcome::Refused(why)) => {
                    let action = action.clone();
                    refusals.push(Refusal { action, why });
                }
                Ok(Outcome::Waits(why)) => {
                    waits = true;
                    refusals.extend(kept.wait(&key, action, &why));
                }
                Err(error) => {
                    let Some(why) = error.refusal() else {
                        return Err(error);
                    };
                    tracing::warn!(
                        group = self.group.name_any(),
                        ?action,
                        why,
                        "an action was refused"
                    );
                    let action = action.clone();
                    refusals.push(Refusal { action, why });
                }
            }
        }
        if !waits {
            kept.go_on(&key);
        }
        Ok(refusals)
    }

    async fn carry_out(&self, action: &Action) -> Result<Outcome, Error> {
        tracing::info!(group = self.group.name_any(), ?action, "applying an action");
        self.shared.metrics.acts(metrics::Kind::Group, action.name());
        match action {
            Action::CreateMember {
                member,
                joins_as_voter,
            } => {
                let runs = is_to_run(&self.observed, member);
                self.write_member(member, *joins_as_voter, runs, false).await
            }
            Action::UpdateMember {
                member,
                runs,
                is_leaving,
            } => {
                let joins = self.seen(member).is_some_and(|seen| seen.joins_as_voter);
                self.write_member(member, joins, *runs, *is_leaving).await
            }
            Action::DeleteMember { member } => self.delete_member(member, &DeleteParams::background()).await,
            Action::OrphanMember { member } => {
                let parameters = DeleteParams {
                    propagation_policy: Some(PropagationPolicy::Orphan),
                    ..DeleteParams::default()
                };
                self.delete_member(member, &parameters).await
            }
            Action::MarkClaim { member } => {
                let mark = json!({ (names::REMOVED): self.group.metadata.uid });
                let patch = json!({ "metadata": { "annotations": mark } });
                self.patch_claim(member, patch).await
            }
            Action::DeleteClaim { member } => self.delete_claim(member).await,
            Action::BindClaim { member } => self.bind_claim(member).await,
            Action::EndGroup => self.end_group().await,
            Action::GrowClaim { member, size } => self.patch_claim(member, claim_growth(size)).await,
            Action::StartRecovery => self.start_pod(&recovery_pod(&self.context())).await,
            Action::StopRecovery { uid } => {
                self.stop_pod(&names::recovery_pod(&self.group.name_any()), uid)
                    .await
            }
            Action::StartCheck => self.start_pod(&check_pod(&self.context())).await,
            Action::StopCheck { uid } => {
                self.stop_pod(&names::check_pod(&self.group.name_any()), uid)
                    .await
            }
            Action::RestartPod { member, uid, how } => self.restart(member, uid, *how).await,
            Action::LabelPod { member, role, leads } => {
                let labels = json!({
                    (names::ROLE): names::role_label(*role), (names::LEADER): leads.to_string()
                });
                let patch = json!({ "metadata": { "labels": labels } });
                self.shared.writes.next()?;
                let name = member.pod(&self.group.name_any());
                ignore_if_gone(
                    self.api::<Pod>()
                        .patch(&name, &by_us(), &Patch::Merge(patch))
                        .await,
                )
            }
            Action::ChangeRoles { .. } | Action::RemoveNode { .. } | Action::ChangeLeader { .. } => {
                self.change_raft(action).await
            }
        }
    }

    async fn change_raft(&self, action: &Action) -> Result<Outcome, Error> {
        let Some(leader) = &self.leader else {
            return Ok(Outcome::Nothing);
        };
        let Ok(name) = self.group.name_any().parse() else {
            return Ok(Outcome::Nothing);
        };
        self.shared.writes.next()?;
        match action {
            Action::ChangeRoles { roles } => {
                let roles = roles
                    .iter()
                    .map(|(node, role)| (*node, wire_role(*role)))
                    .collect();
                settled(leader.change_members(&name, &ChangeMembers { roles }).await)
            }
            Action::RemoveNode { node } => settled(leader.remove_member(&name, *node).await),
            Action::ChangeLeader { node } => settled(leader.change_leader(&name, *node).await),
            _ => Ok(Outcome::Nothing),
        }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>,
    {
        Api::namespaced(
            self.shared.client.clone(),
            &self.group.namespace().unwrap_or_default(),
        )
    }

    fn seen(&self, member: &MemberName) -> Option<&MemberSeen> {
        self.observed.members.get(member)
    }

    async fn write_member(
        &self,
        member: &MemberName,
        joins_as_voter: bool,
        runs: bool,
        is_leaving: bool,
    ) -> Result<Outcome, Error> {
        let set = self
            .group
            .spec
            .member_sets
            .iter()
            .find(|set| set.name == member.set);
        let Some(set) = set else {
            return self.mark_leaving(member, runs).await;
        };
        let template = MemberTemplate {
            set,
            member,
            joins_as_voter,
            runs,
            is_leaving,
        };
        let object = statefulset(&self.context(), template);
        self.objects().put_set(&object).await
    }

    /// Of a set that the spec has no more nothing can be rendered.
    async fn mark_leaving(&self, member: &MemberName, runs: bool) -> Result<Outcome, Error> {
        let name = member.statefulset(&self.group.name_any());
        let patch = json!({
            "metadata": { "annotations": { (names::LEAVING): "true" } },
            "spec": { "replicas": if runs { 1 } else { 0 } }
        });
        self.shared.writes.next()?;
        let api = self.api::<StatefulSet>();
        ignore_if_gone(
            api.patch(&name, &PatchParams::default(), &Patch::Merge(patch))
                .await,
        )
    }

    async fn delete_member(&self, member: &MemberName, parameters: &DeleteParams) -> Result<Outcome, Error> {
        let object = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {
                "name": member.statefulset(&self.group.name_any()),
                "namespace": self.group.namespace(),
                "ownerReferences": [{ "controller": true, "uid": self.group.metadata.uid }]
            }
        });
        Ok(match self.objects().remove(&object, parameters).await? {
            true => Outcome::Done,
            false => Outcome::Nothing,
        })
    }

    async fn patch_claim(&self, member: &MemberName, patch: Value) -> Result<Outcome, Error> {
        let name = member.claim(&self.group.name_any());
        self.shared.writes.next()?;
        let api = self.api::<PersistentVolumeClaim>();
        ignore_if_gone(
            api.patch(&name, &PatchParams::default(), &Patch::Merge(patch))
                .await,
        )
    }

    /// The cluster deletes it once the group is gone, and no pod has it.
    async fn bind_claim(&self, member: &MemberName) -> Result<Outcome, Error> {
        let owner = self.group.owner_ref(&());
        let patch = json!({ "metadata": { "ownerReferences": [owner] } });
        let name = member.claim(&self.group.name_any());
        self.shared.writes.next()?;
        let api = self.api::<PersistentVolumeClaim>();
        ignore_if_gone(
            api.patch(&name, &PatchParams::default(), &Patch::Strategic(patch))
                .await,
        )
    }

    async fn end_group(&self) -> Result<Outcome, Error> {
        let (Some(leader), Ok(name)) = (&self.leader, self.group.name_any().parse()) else {
            return Ok(Outcome::Nothing);
        };
        self.shared.writes.next()?;
        let request = orion_api::admin::EndGroup {
            purge_dropped: self.group.spec.purge_dropped,
        };
        match leader.end_group_with(&name, request).await {
            // This includes an object store that denies deletion, and an older release that cannot end
            // groups.
            Err(error @ orion_api::client::Error::Refused { .. })
                if !matches!(error.kind(), Kind::NotLeader | Kind::Retry) =>
            {
                // The message is constant, because a changed status triggers another reconcile at once.
                Ok(Outcome::Refused(match error.kind() {
                    Kind::Unavailable => "the object store does not answer the nodes or denies them deletion; see the nodes' logs".into(),
                    _ => error.to_string(),
                }))
            }
            answer => settled(answer),
        }
    }

    async fn delete_claim(&self, member: &MemberName) -> Result<Outcome, Error> {
        let name = member.claim(&self.group.name_any());
        let key = ObjectKey::new(&self.group.namespace().unwrap_or_default(), &name);
        // Check the mark again, because the cache may now hold a new claim with the same name.
        let claim = self.shared.caches.claims.get(&key);
        let marked = claim.filter(|claim| is_to_go(claim, self.group));
        let Some(uid) = marked.and_then(|claim| claim.uid()) else {
            return Ok(Outcome::Nothing);
        };
        self.shared.writes.next()?;
        ignore_if_gone(
            self.api::<PersistentVolumeClaim>()
                .delete(&name, &only(&uid))
                .await,
        )
    }

    async fn start_pod(&self, pod: &Value) -> Result<Outcome, Error> {
        // If the pod already exists, the next reconcile sees it.
        Ok(match self.objects().create(pod).await? {
            None => Outcome::Done,
            Some(_) => Outcome::Nothing,
        })
    }

    async fn stop_pod(&self, name: &str, uid: &str) -> Result<Outcome, Error> {
        self.shared.writes.next()?;
        ignore_if_gone(self.api::<Pod>().delete(name, &only(uid)).await)
    }

    /// Only the pod that was seen. A refused eviction is a reason to wait, not an error.
    async fn restart(&self, member: &MemberName, uid: &str, how: Restart) -> Result<Outcome, Error> {
        let name = member.pod(&self.group.name_any());
        let pods = self.api::<Pod>();
        self.shared.writes.next()?;
        match how {
            Restart::Delete => ignore_if_gone(pods.delete(&name, &only(uid)).await),
            // The API server charges the budget before it checks the uid, and keeps the charge for two
            // minutes.
            Restart::Evict
                if pods.get_opt(&name).await?.and_then(|pod| pod.uid()).as_deref() != Some(uid) =>
            {
                Ok(Outcome::Nothing)
            }
            Restart::Evict => match evict(&pods, &name, uid).await {
                Err(kube::Error::Api(status)) if is_of_budgets(&status) => {
                    Ok(Outcome::Waits(status.message.clone()))
                }
                other => ignore_if_gone(other),
            },
        }
    }
}

/// A budget lets no pod go; or the pod has two, for which the API server has only these words.
pub(super) fn is_of_budgets(refusal: &kube::core::Status) -> bool {
    refusal.code == 429 || refusal.message.contains("more than one PodDisruptionBudget")
}

/// Evicts the pod with this uid. A newer pod with the same name yields a conflict.
///
/// `Api::evict` is not used, because it sends its options as `delete_options`, which the API server ignores.
/// Tested by `no_write_hits_the_next_object_of_the_name`.
pub(super) async fn evict(pods: &Api<Pod>, name: &str, uid: &str) -> kube::Result<()> {
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "name": name },
        "deleteOptions": only(uid),
    });
    let parameters = PostParams::default();
    let answer = pods.create_subresource::<_, Value>("eviction", name, &parameters, &eviction);
    answer.await.map(drop)
}

/// Treats a deleted or replaced object as no error. The next reconcile sees the new state.
fn ignore_if_gone<T>(answer: kube::Result<T>) -> Result<Outcome, Error> {
    match answer {
        Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {
            Ok(Outcome::Nothing)
        }
        other => Ok(other.map(|_| Outcome::Done)?),
    }
}
