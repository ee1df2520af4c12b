//! The steps from the present state to the desired one, one pod at a time.

use std::collections::BTreeSet;

use crate::decide::operation::action::{Action, PrimaryMove, Rollout};
use crate::decide::operation::formation::{BACK, Formation, does_not_start, server};
use crate::decide::operation::gates::{AGREE, LEAVE, wait};
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::operation::primary_move::{AWAITED, PromotionObstacle};
use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::version::Version;

use super::Upgrade;
use super::pods::{self, is_new, runs, unstarted};

/// The way from the present state to `aim`: one pod at a time, from the highest ordinal down.
pub struct UpgradePlanner<'a> {
    pub seen: &'a Snapshot,
    pub upgrade: &'a Upgrade,
    pub aim: &'a Rollout,
    /// The pods that do not match it yet.
    pub open: Vec<Ordinal>,
    /// The pods that were replaced on this way. After its restart, a primary among them is read-only or writable as its configuration says.
    pub restarted: BTreeSet<Ordinal>,
    pub forth: bool,
    /// The switchover in progress.
    pub primary_move: Option<PrimaryMove>,
}

impl UpgradePlanner<'_> {
    /// The remaining steps, after `steps`.
    pub fn advance(&self, mut steps: Vec<Step>) -> Decision {
        if let Some(primary_move) = &self.primary_move {
            return match primary_move.left(self.seen) {
                Ok(left) => self.after(primary_move, [steps, left].concat()),
                Err(why) => wait(why, AWAITED),
            };
        }
        let Self { seen, upgrade, .. } = *self;
        let broken = unstarted(seen, &self.open);
        let restarted = |ordinal: &Ordinal| self.restarted.contains(ordinal);
        let restarted_primary = upgrade
            .primary(seen)
            .filter(|primary| restarted(&primary.0));
        let correction = (upgrade.labels.corrections(seen).into_iter().next())
            .or_else(|| restarted_primary?.correction(seen))
            .or_else(|| upgrade.formation.corrected(seen, restarted));
        if let Some(step) = correction {
            return Decision::Go(Plan {
                steps: vec![step],
                ..Plan::default()
            });
        }
        if let Err(why) = upgrade.formation.whole(seen, &broken) {
            return wait(why, BACK);
        }
        let primary = upgrade.formation.primary().filter(|_| self.forth);
        let Some((from, to)) =
            primary.and_then(|primary| pods::required_switchover(seen, primary, &self.open))
        else {
            return self.replace_all(steps);
        };
        if let Some(broken) = broken.first() {
            return Decision::Refuse(self.mend_first(*broken, from));
        }
        match PrimaryMove::of(seen, from, to, BTreeSet::new()) {
            Err(why) => wait(why.to_string(), AGREE),
            Ok(Err(obstacle)) => Decision::Refuse(not_last(seen, from, to, &obstacle)),
            Ok(Ok(primary_move)) => match primary_move.left(seen) {
                Err(why) => wait(why, AGREE),
                Ok(left) => {
                    steps.push(primary_move.begun(seen));
                    steps.extend(left);
                    self.after(&primary_move, steps)
                }
            },
        }
    }

    /// The refusal because every server has to replicate from the new primary, and this one does not start.
    fn mend_first(&self, broken: Ordinal, from: Ordinal) -> Refusal {
        let (seen, name) = (self.seen, &self.seen.target.name);
        let (pod, primary) = (seen.pod_name(broken), seen.pod_name(from));
        let summary = format!(
            "{pod} does not start, and a switchover from {primary} requires that all replicas replicate"
        );
        let refusal =
            Refusal::new(&rules::PRIMARY_NOT_LAST, summary).because(does_not_start(seen, broken));
        if broken < from {
            return refusal.kubectl(&format!("describe pod {pod}"));
        }
        let partition = broken.0 - seen.objects.stateful_set.start;
        refusal.plugin(&format!(
            "upgrade {name} --image {} --partition {partition}",
            self.aim.image
        ))
    }

    /// The remaining steps after the switchover.
    fn after(&self, primary_move: &PrimaryMove, steps: Vec<Step>) -> Decision {
        let formation = Formation::Replication {
            primary: primary_move.to,
            writable: true,
        };
        let upgrade = &Upgrade {
            formation,
            ..self.upgrade.clone()
        };
        let way = UpgradePlanner {
            upgrade,
            open: self.open.clone(),
            restarted: self.restarted.clone(),
            primary_move: None,
            ..*self
        };
        match way.replace_all(steps) {
            Decision::Go(mut plan) => {
                plan.notes.push(primary_move.note(self.seen));
                Decision::Go(plan)
            }
            other => other,
        }
    }

    fn replace_all(&self, mut steps: Vec<Step>) -> Decision {
        let Self {
            seen, upgrade, aim, ..
        } = *self;
        let set = &seen.objects.stateful_set;
        let Some(now) = Rollout::of(seen) else {
            return wait("the update strategy was changed", AGREE);
        };
        let broken = unstarted(seen, &self.open);
        let mut partition = now.partition;
        if now.image != aim.image {
            partition = if self.forth {
                pods::closed(seen, &broken, aim)
            } else {
                set.replicas
            };
            steps.push(set_image(seen, &now, &aim.held_at(partition)));
        } else if let Some(decision) = self.under_way(&now, &broken).filter(|_| steps.is_empty()) {
            return decision;
        }
        steps.extend(self.unconverted().map(|ordinal| convert(seen, ordinal)));
        let (mut formation, mut left) = (upgrade.formation, self.open.clone());
        for ordinal in &self.open {
            if let Some((moved, step)) = formation.moved_off(seen, *ordinal, &left) {
                steps.push(step);
                formation = moved;
            }
            partition = self.replacing(*ordinal, partition, &broken, &mut steps);
            left.retain(|due| due != ordinal);
        }
        // Nothing was changed yet, so the operator still has its own update strategy.
        let last = if self.open.is_empty() && now.image == aim.image {
            now.clone()
        } else {
            aim.held_at(partition)
        };
        if last != *aim {
            steps.push(hold(seen, last, aim.clone()));
        }
        let first = self.open.first().filter(|first| !broken.contains(first));
        match first.and_then(|first| upgrade.formation.holds_back(seen, *first)) {
            Some(why)
                if matches!(
                    steps.first().map(|step| &step.act),
                    Some(Action::Rollout { .. })
                ) =>
            {
                wait(why, BACK)
            }
            _ if steps.is_empty() => Decision::Done,
            _ => Decision::Go(Plan {
                steps,
                notes: pods::notes(seen, upgrade, &self.open),
                ..Plan::default()
            }),
        }
    }

    /// The wait if the partition has released a pod that the controller has not replaced yet.
    fn under_way(&self, now: &Rollout, broken: &BTreeSet<Ordinal>) -> Option<Decision> {
        let released =
            |ordinal: &&Ordinal| ordinal.0 >= self.seen.objects.stateful_set.start + now.partition;
        // Kubernetes might never replace a pod that does not start.
        let ordinal = self
            .open
            .iter()
            .filter(released)
            .find(|ordinal| !broken.contains(ordinal))?;
        Some(wait(
            format!(
                "Kubernetes has not stopped {} yet",
                self.seen.pod_name(*ordinal)
            ),
            LEAVE,
        ))
    }

    /// Adds the steps that replace one pod. Returns the partition after them.
    fn replacing(
        &self,
        ordinal: Ordinal,
        partition: u32,
        broken: &BTreeSet<Ordinal>,
        steps: &mut Vec<Step>,
    ) -> u32 {
        let Self {
            seen,
            upgrade,
            aim,
            forth,
            ..
        } = *self;
        let index = ordinal.0 - seen.objects.stateful_set.start;
        if index < partition {
            let step = replace(
                seen,
                upgrade,
                ordinal,
                aim.held_at(partition),
                aim.held_at(index),
            );
            steps.push(if forth && upgrade.is_for_good() {
                step.without_return()
            } else {
                step
            });
        }
        if broken.contains(&ordinal) {
            steps.push(delete(seen, ordinal));
        }
        steps.extend(upgrade.labels.forecast(seen, ordinal));
        if forth {
            steps.extend(will_convert(seen, upgrade, ordinal));
        }
        let primary = upgrade.primary(seen).filter(|primary| primary.0 == ordinal);
        steps.extend(primary.map(|primary| primary.forecast(seen)));
        partition.min(index)
    }

    /// The servers of the new series whose system tables are of an older one.
    fn unconverted(&self) -> impl Iterator<Item = Ordinal> {
        let set = &self.seen.objects.stateful_set;
        set.wanted()
            .filter(|ordinal| self.forth && needs_converting(self.seen, self.upgrade, *ordinal))
    }
}

/// The refusal if the primary would be replaced before a replica, and a switchover is not possible.
fn not_last(seen: &Snapshot, from: Ordinal, to: Ordinal, obstacle: &PromotionObstacle) -> Refusal {
    let (old, new, name) = (seen.pod_name(from), seen.pod_name(to), &seen.target.name);
    let refusal = match obstacle {
        PromotionObstacle::StartsWritable(_) => {
            let summary =
                format!("{old} would become a replica, and would accept writes after its restart");
            Refusal::new(&rules::OPENS_ITSELF, summary)
        }
        _ => {
            let summary = format!(
                "the primary {old} would be newer than {new}, and {new} cannot be promoted first"
            );
            Refusal::new(&rules::PRIMARY_NOT_LAST, summary).plugin(&format!("status {name}"))
        }
    };
    refusal.because([obstacle.because().to_owned()])
}

fn rollout(id: String, say: String, from: Rollout, to: Rollout, revision: Option<String>) -> Step {
    let undo = Some(Action::Rollout {
        from: to.clone(),
        to: from.clone(),
        revision: None,
    });
    Step {
        undo,
        ..Step::new(id, say, Action::Rollout { from, to, revision })
    }
}

fn set_image(seen: &Snapshot, from: &Rollout, to: &Rollout) -> Step {
    let set = &seen.objects.stateful_set;
    let held = if to.partition >= set.replicas {
        format!(
            "with the partition at {}, so that no pod is replaced yet",
            to.partition
        )
    } else {
        format!(
            "with the partition at {}, so that only the pod that does not start is replaced",
            to.partition
        )
    };
    // mariadb-operator gives its own containers their images.
    let others: Vec<&str> = set
        .layout
        .same_image()
        .filter(|_| to.strategy.is_none())
        .collect();
    let others = match &others[..] {
        [] => String::new(),
        [one] => format!(" (also in {one}, which has the same image)"),
        several => format!(
            " (also in {}, which have the same image)",
            several.join(", ")
        ),
    };
    rollout(
        format!("set the image {}", to.image),
        format!(
            "set the image {} in the pod template{others}, {held}",
            to.image
        ),
        from.clone(),
        to.clone(),
        None,
    )
}

fn replace(
    seen: &Snapshot,
    upgrade: &Upgrade,
    ordinal: Ordinal,
    from: Rollout,
    to: Rollout,
) -> Step {
    let pod = seen.pod_name(ordinal);
    let then = match upgrade.formation {
        Formation::Galera { .. } => "until it is Synced again in one component with all others",
        Formation::Replication { primary, .. } if primary == ordinal => {
            "until it accepts connections again; it is the primary, so no client can write until then"
        }
        Formation::Replication { .. } | Formation::Replicas => {
            "until it replicates from the primary again and has caught up"
        }
        Formation::Single | Formation::Alone { .. } => {
            "until it accepts connections again; no client can connect until then"
        }
    };
    let say = format!(
        "replace {pod} (partition {}), and wait {then}",
        to.partition
    );
    let revision = Some(seen.objects.stateful_set.update_revision.clone())
        .filter(|_| seen.objects.stateful_set.layout.image == to.image);
    rollout(replaces(seen, ordinal), say, from, to, revision)
}

/// The step that replaces a pod.
pub fn replaces(seen: &Snapshot, ordinal: Ordinal) -> String {
    format!("replace {}", seen.pod_name(ordinal))
}

/// With `OrderedReady`, Kubernetes does not replace a pod that is not Ready, but waits for it forever (safety D3).
fn delete(seen: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    let say = format!(
        "delete {pod}, which does not start: Kubernetes creates it again from the current template"
    );
    Step::new(
        format!("delete {pod}"),
        say,
        Action::DeletePods {
            ordinals: vec![ordinal],
        },
    )
}

fn hold(seen: &Snapshot, from: Rollout, to: Rollout) -> Step {
    let say = if to.partition == 0 {
        let strategy = to
            .strategy
            .as_ref()
            .filter(|strategy| from.strategy.as_ref() != Some(*strategy));
        let strategy = strategy.map_or_else(String::new, |strategy| {
            format!(" and the update strategy back to {strategy}")
        });
        format!("set the partition back to 0{strategy}: every pod runs the image")
    } else {
        format!(
            "leave the partition at {}: pods below {} stay as they are",
            to.partition,
            seen.pod_name(Ordinal(seen.objects.stateful_set.start + to.partition))
        )
    };
    let revision = Some(seen.objects.stateful_set.update_revision.clone());
    rollout("set the partition".to_owned(), say, from, to, revision)
}

/// Whether its system tables are of an older series. Every member has its own: their conversion is neither replicated nor logged.
fn needs_converting(seen: &Snapshot, upgrade: &Upgrade, ordinal: Ordinal) -> bool {
    let Some(server) = server(seen, ordinal).filter(|_| !upgrade.converted.contains(&ordinal))
    else {
        return false;
    };
    let files = seen
        .members
        .get(&ordinal)
        .and_then(|member| member.files.known().ok());
    let tables = files
        .and_then(|disk| disk.upgrade_info.as_ref())
        .and_then(|info| info.parse::<Version>().ok());
    let before = || upgrade.before.get(&ordinal).cloned();
    is_new(seen, ordinal)
        && runs(seen, ordinal, &upgrade.to.image)
        && tables.or_else(before).is_some_and(|tables| {
            tables.series() != server.version.series() && tables < server.version
        })
}

fn convert(seen: &Snapshot, ordinal: Ordinal) -> Step {
    let pod = seen.pod_name(ordinal);
    let say = format!(
        "convert the system tables of {pod} (mariadb-upgrade), as every server of a new series requires"
    );
    Step::new(format!("convert {pod}"), say, Action::Convert { ordinal }).without_return()
}

fn will_convert(seen: &Snapshot, upgrade: &Upgrade, ordinal: Ordinal) -> Option<Step> {
    let (before, after) = (upgrade.before.get(&ordinal), upgrade.version());
    let same = before
        .zip(after)
        .is_some_and(|(before, after)| after.series() == before.series());
    (!same).then(|| convert(seen, ordinal))
}
