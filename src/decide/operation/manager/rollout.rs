//! Image and partition, and the object that has them: the StatefulSet, or the `MariaDB` object from which mariadb-operator creates it.

use crate::decide::operation::action::Rollout;
use crate::decide::operation::plan::Refusal;
use crate::decide::rules::operations as rules;
use crate::decide::verdict::before;
use crate::model::kubernetes::{Pod, UpdateStrategy};
use crate::model::operator::OperatorView;
use crate::model::snapshot::Snapshot;

use super::{owner, view};

/// The only update strategy of the operator that respects a partition (25.10.4, seen).
const HELD: &str = "RollingUpdate";

impl Rollout {
    /// The present state. `None`: Kubernetes holds no pod back (`OnDelete`).
    #[must_use]
    pub fn of(seen: &Snapshot) -> Option<Self> {
        let set = &seen.objects.stateful_set;
        if let Some(view) = view(seen) {
            let image = view
                .spec
                .image
                .clone()
                .unwrap_or_else(|| set.layout.image.clone());
            return Some(Self {
                image,
                partition: view.spec.partition.unwrap_or(0),
                strategy: Some(strategy(view).to_owned()),
            });
        }
        let UpdateStrategy::RollingUpdate { partition } = set.update_strategy else {
            return None;
        };
        Some(Self {
            image: set.layout.image.clone(),
            partition,
            strategy: None,
        })
    }

    /// The same, with pods below an index held back.
    #[must_use]
    pub fn held_at(&self, partition: u32) -> Self {
        let strategy = self.strategy.as_ref().map(|_| HELD.to_owned());
        Self {
            image: self.image.clone(),
            partition,
            strategy,
        }
    }

    #[must_use]
    pub fn told(&self) -> String {
        let strategy = self.strategy.as_ref().map_or_else(String::new, |strategy| {
            format!(", updateStrategy {strategy}")
        });
        format!(
            "image {}, partition {}{strategy}",
            self.image, self.partition
        )
    }
}

fn strategy(view: &OperatorView) -> &str {
    view.spec
        .update_strategy
        .as_deref()
        .unwrap_or("ReplicasFirstPrimaryLast")
}

/// A change that the operator has not applied to the StatefulSet yet, in words that follow "waiting: ".
#[must_use]
pub fn not_passed_on(seen: &Snapshot) -> Option<String> {
    let (view, told, set) = (view(seen)?, Rollout::of(seen)?, &seen.objects.stateful_set);
    let held = match (&told.strategy, set.update_strategy) {
        (Some(strategy), UpdateStrategy::RollingUpdate { partition }) => {
            strategy == HELD && partition == told.partition
        }
        (Some(strategy), UpdateStrategy::OnDelete) => strategy != HELD,
        (None, _) => true,
    };
    let same = set.layout.image == told.image && held;
    (!same).then(|| {
        format!(
            "mariadb-operator has not applied the last change to the StatefulSet yet: {}",
            view.says()
        )
    })
}

/// The present state, if Kubernetes and the operator respect a partition.
///
/// # Errors
/// They do not.
pub fn held_back(seen: &Snapshot) -> Result<Rollout, Refusal> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    if let Some(view) = view(seen) {
        not_steered(seen, view).map_or(Ok(()), Err)?;
    }
    let Some(from) = Rollout::of(seen) else {
        let summary = format!(
            "{name} has the update strategy OnDelete: any pod that restarts would get the new image"
        );
        let refusal = Refusal::new(&rules::NOT_HELD, summary)
            .because(["spec.updateStrategy.type: OnDelete".to_owned()]);
        // Otherwise Kubernetes would replace them all at once, by readiness alone.
        let is_old = |pod: &&Pod| {
            pod.revision
                .as_ref()
                .is_some_and(|revision| *revision != set.update_revision)
        };
        let old = seen
            .members
            .values()
            .filter_map(|member| member.pod.as_ref())
            .rfind(is_old);
        return Err(match old {
            Some(pod) => {
                let told = format!(
                    "{} has an older revision: replace such pods, one at a time, before you change the strategy",
                    pod.name
                );
                refusal
                    .because([told])
                    .plugin(&format!("can-stop {}", pod.name))
                    .kubectl(&format!("delete pod {}", pod.name))
            }
            None => {
                let change = r#"{"spec":{"updateStrategy":{"type":"RollingUpdate","rollingUpdate":{"partition":0}}}}"#;
                refusal.kubectl(&format!("patch sts {name} --type merge -p {change}"))
            }
        });
    };
    if let Some(most) = set.max_unavailable.as_ref().filter(|most| *most != "1") {
        let summary = format!("{name} lets Kubernetes replace several pods at once");
        let change = r#"{"spec":{"updateStrategy":{"rollingUpdate":{"maxUnavailable":null}}}}"#;
        return Err(Refusal::new(&rules::NOT_HELD, summary)
            .because([format!(
                "spec.updateStrategy.rollingUpdate.maxUnavailable: {most}"
            )])
            .kubectl(&format!("patch sts {name} --type merge -p {change}")));
    }
    Ok(from)
}

/// The refusal if the operator would not apply a change of its object, or has other work.
fn not_steered(seen: &Snapshot, view: &OperatorView) -> Option<Refusal> {
    let name = &seen.target.name;
    let refuse = |summary: String| Some(Refusal::new(&rules::NOT_HELD, summary));
    if view.spec.suspended {
        let summary =
            format!("mariadb-operator is suspended for {name}: it would not apply the image");
        return refuse(summary).map(|refusal| refusal.plugin(&format!("unsuspend {name}")));
    }
    if strategy(view) == "Never" {
        let because = format!("spec.updateStrategy.type of MariaDB {}: Never", view.name);
        let change = r#"{"spec":{"updateStrategy":{"type":"ReplicasFirstPrimaryLast"}}}"#;
        return refuse(format!(
            "mariadb-operator is configured never to change the StatefulSet {name}"
        ))
        .map(|refusal| {
            refusal.because([because]).kubectl(&format!(
                "patch mariadbs.{} {} --type merge -p {change}",
                view.group.name(),
                view.name
            ))
        });
    }
    if view.spec.max_scale.is_some() {
        return refuse(format!(
            "a MaxScale moves the primary of {name}: that is not supported"
        ));
    }
    None
}

/// Whether pods return with another revision. If pods are replaced by hand or by an operator, the StatefulSet keeps its old revision in
/// `status.currentRevision`: then only the pods themselves show it.
pub fn rolling_out(seen: &Snapshot) -> bool {
    let set = &seen.objects.stateful_set;
    if set.update_strategy == UpdateStrategy::OnDelete {
        let pods = seen
            .members
            .values()
            .filter_map(|member| member.pod.as_ref());
        return pods
            .filter_map(|pod| pod.revision.as_ref())
            .any(|revision| *revision != set.update_revision);
    }
    set.current_revision != set.update_revision
}

/// What is known of backups: after an upgrade to a newer series, only a backup restores the old state.
pub fn backed_up(seen: &Snapshot) -> String {
    let name = &seen.target.name;
    let Some(operator) = owner(seen) else {
        return format!(
            "It is unknown whether {name} has a backup: make one, and test that it can be restored."
        );
    };
    match operator.backups.known() {
        Err(why) => format!("The backups of {name} could not be read: {why}"),
        Ok(backups) => {
            let last = backups
                .iter()
                .filter_map(|backup| Some((backup.last_success()?, backup)))
                .max_by_key(|(at, _)| *at);
            match last {
                Some((at, backup)) => {
                    let (kind, ago) = (backup.kind.name(), before(seen.taken, at));
                    format!(
                        "The newest backup of {name} that is known to have succeeded is {kind} {}, {ago} ago.",
                        backup.name
                    )
                }
                None => format!("No backup of {name} is known to have succeeded."),
            }
        }
    }
}
