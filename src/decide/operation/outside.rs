//! What `galera recover`, `galera bootstrap` and `start` do about members outside of the
//! StatefulSet: read those that are stopped, and refuse with a way on (safety A11).

use std::collections::BTreeSet;

use crate::decide::election::outside::{
    BootstrapData, Conflict, ConflictKind, LastComponent, OutsideAssessment, assess_outside,
    is_primary,
};
use crate::decide::finding::NextCommand;
use crate::decide::rules::operations as rules;
use crate::decide::volumes::members;
use crate::model::names::{Ordinal, Target};
use crate::model::outside::{OtherSet, OutsideRecord};
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::gates::{LEAVE, wait};
use super::manager;
use super::memo::Memo;
use super::plan::{Decision, Loss, Refusal, Step};

/// The outside members in the last primary view of the servers that still respond.
pub(super) fn record_last_view(snapshot: &Snapshot) -> OutsideRecord {
    let views = snapshot
        .members
        .values()
        .filter_map(|member| Some(&member.server.known().ok()?.galera.as_ref()?.view));
    let rows = views.max_by_key(|view| view.len()).into_iter().flatten();
    let (arbitrators, servers): (Vec<_>, Vec<_>) = rows.partition(|row| row.address.is_empty());

    // Members may have any `wsrep_node_name`, so a foreign name alone proves nothing.
    let own_count = (members(snapshot).unwrap_or_default() as usize).max(snapshot.members.len());
    let last_view = servers
        .iter()
        .filter(|row| {
            servers.len() > own_count && Ordinal::of_pod(&snapshot.target.name, &row.name).is_none()
        })
        .map(|row| {
            row.name
                .replace(|c: char| c.is_whitespace() || c == '+', "_")
        });

    OutsideRecord {
        last_view: last_view.collect(),
        arbitrators: arbitrators.len(),
        ..OutsideRecord::default()
    }
}

/// The refusal to stop pods that may still join an outside primary component.
pub(super) fn refuse_to_stop_pods(snapshot: &Snapshot, memo: &Memo) -> Option<Refusal> {
    let name = &snapshot.target.name;
    let other_members = || {
        snapshot.outside.sets.iter().flat_map(|set| {
            let ordinals = set.snapshot.members.keys();
            ordinals.map(move |ordinal| (set, *ordinal))
        })
    };

    let primary: Vec<String> = other_members()
        .filter(|(set, ordinal)| !set.is_presumed && is_primary(set, *ordinal))
        .map(|(set, ordinal)| set.member_name(ordinal, &snapshot.target))
        .collect();
    if !primary.is_empty() {
        let summary = format!(
            "the cluster of {name} has a primary component on {}: a bootstrap would create a \
             second one. The pods of {name} join it as soon as they can reach it",
            primary.join(", ")
        );
        let refusal = Refusal::new(&rules::MEMBERS_ELSEWHERE, summary);
        return Some(refusal.plugin(&format!("wait {name} --for=synced")));
    }

    let observed: BTreeSet<String> = other_members()
        .map(|(set, ordinal)| set.snapshot.pod_name(ordinal))
        .collect();
    let unobserved: Vec<&String> = memo
        .recovery
        .outside
        .last_view
        .difference(&observed)
        .collect();
    if unobserved.is_empty() || memo.recovery.choice.is_some() {
        return None;
    }

    let summary = format!(
        "the last primary component of {name} had members that cannot be checked, and that may \
         still be Primary"
    );
    let evidence = unobserved
        .iter()
        .map(|member| format!("member of the last primary component: {member}"));
    let decision = "If one of them runs, repair the network: the members then rejoin by \
                    themselves. Otherwise choose a member to bootstrap.";
    let first = snapshot.pod_name(Ordinal(memo.range.start));
    Some(
        Refusal::new(&rules::MEMBERS_ELSEWHERE, summary)
            .because(evidence.chain([decision.to_owned()]))
            .plugin(&format!("galera bootstrap {first}")),
    )
}

/// The step that reads the volumes of other StatefulSets. One with pods is not read: its servers
/// may start at any moment.
pub(super) fn read_step(snapshot: &Snapshot, memo: &Memo) -> Option<Step> {
    let (mut sets, mut unread_members) = (Vec::new(), Vec::new());
    for set in snapshot.outside.sets.iter().filter(|set| !set.has_pods()) {
        let ordinals = set.snapshot.members.keys();
        let unread: Vec<String> = ordinals
            .map(|ordinal| set.member_name(*ordinal, &snapshot.target))
            .filter(|member| !memo.recovery.outside.volumes.contains_key(member))
            .collect();
        if !unread.is_empty() {
            sets.push(set.snapshot.target.clone());
            unread_members.extend(unread);
        }
    }

    (!sets.is_empty()).then(|| {
        let description = format!(
            "read the state files of the members outside of this StatefulSet ({}) with helper \
             pods, and recover their positions if necessary",
            unread_members.join(", ")
        );
        Step::new(
            "read the other StatefulSets",
            description,
            Action::ReadOutside { sets },
        )
    })
}

/// The wait for another StatefulSet that is being scaled to 0: it can be read afterwards.
pub(super) fn wait_for_stopping_pods(snapshot: &Snapshot) -> Option<Decision> {
    let sets = snapshot.outside.sets.iter();
    let stopping = sets
        .filter(|set| set.snapshot.objects.stateful_set.replicas == 0)
        .flat_map(|set| set.snapshot.members.values())
        .find_map(|member| member.pod.as_ref().filter(|pod| pod.deletion.is_some()))?;
    Some(wait(format!("{} is stopping", stopping.name), LEAVE))
}

/// A further sentence if the pods of the StatefulSet `name` would not find those of `other`.
fn address_advice(name: &str, other: &OtherSet) -> String {
    if other.is_named {
        return String::new();
    }

    let set = &other.snapshot.objects.stateful_set;
    let pod = other.snapshot.pod_name(Ordinal(set.start));
    format!(
        " Before they start, make sure that wsrep_cluster_address of {name} contains {pod}.{}.{}: otherwise they do not find it.",
        set.service_name, set.namespace
    )
}

/// The outside members, compared with the member that is to be bootstrapped.
pub(super) struct OutsideCheck<'a> {
    snapshot: &'a Snapshot,
    memo: &'a Memo,
    ordinal: Ordinal,
    own: BootstrapData,
    pub assessment: OutsideAssessment,
}

impl<'a> OutsideCheck<'a> {
    pub fn new(
        snapshot: &'a Snapshot,
        memo: &'a Memo,
        ordinal: Ordinal,
        own: BootstrapData,
    ) -> Self {
        let assessment = assess_outside(snapshot, &memo.recovery.outside, &own);
        Self {
            snapshot,
            memo,
            ordinal,
            own,
            assessment,
        }
    }

    /// The refusal if a member may be Primary.
    pub fn refuse_second_component(&self) -> Option<Refusal> {
        let mut conflicts = self.assessment.conflicts.iter();
        conflicts
            .any(Conflict::may_be_primary)
            .then(|| self.refusal())
    }

    /// The refusal because of any conflict.
    pub fn refuse_any_conflict(&self) -> Option<Refusal> {
        (!self.assessment.conflicts.is_empty()).then(|| self.refusal())
    }

    /// For each conflict: the value of `--accept-data-loss`, and what is lost.
    pub fn losses(&self) -> Vec<(Loss, String)> {
        let own_seqno = self.own.seqno;
        let loss_of = |conflict: &Conflict| {
            let range = match conflict.kind {
                ConflictKind::Ahead { seqno } => format!("{}-{seqno}", own_seqno + 1),
                ConflictKind::Diverged { state_uuid, seqno } => format!("{state_uuid}:{seqno}"),
                _ => format!("after-{own_seqno}"),
            };
            let description = format!(
                "lost: data outside of this StatefulSet: {}",
                conflict.describe()
            );
            (Loss(format!("{}:{range}", conflict.member)), description)
        };
        self.assessment.conflicts.iter().map(loss_of).collect()
    }

    /// What the user has to know about the outside members before the bootstrap.
    pub fn notes(&self) -> Vec<String> {
        let mut notes: Vec<String> = self
            .assessment
            .caveat()
            .map(|caveat| caveat + ".")
            .into_iter()
            .collect();

        for conflict in &self.assessment.conflicts {
            notes.push(format!(
                "Delete the data of {} before it starts again. Otherwise it may join by IST and \
                 keep rows that no other member has.",
                conflict.member
            ));
        }

        for set in &self.snapshot.outside.sets {
            let mut ordinals = set.snapshot.members.keys();
            let is_behind = ordinals.any(|ordinal| {
                let member = set.member_name(*ordinal, &self.snapshot.target);
                self.assessment.behind.contains_key(&member)
            });
            if is_behind {
                notes.push(format!(
                    "StatefulSet {} was read, and has no later data. It stays stopped: its members \
                     join when it is scaled up afterwards.",
                    set.snapshot.target.name
                ));
            }
        }
        notes
    }

    fn refusal(&self) -> Refusal {
        let name = &self.snapshot.target.name;
        let conflicts = &self.assessment.conflicts;
        let risk = if conflicts.iter().any(Conflict::may_be_primary) {
            "create a second primary component"
        } else {
            "lose data"
        };
        let summary = format!(
            "the cluster has members outside of StatefulSet {name}, and a bootstrap of {} at \
             seqno {} could {risk}",
            self.snapshot.pod_name(self.ordinal),
            self.own.seqno
        );

        let (advice, commands) = self.way_on();
        Refusal::new(&rules::MEMBERS_ELSEWHERE, summary)
            .because(conflicts.iter().map(Conflict::describe).chain([advice]))
            .commands(commands)
    }

    /// One sentence of advice, and the commands for it.
    fn way_on(&self) -> (String, Vec<NextCommand>) {
        let (home, name) = (&self.snapshot.target, &self.snapshot.target.name);
        let set_with = |is_meant: &dyn Fn(&ConflictKind, &OtherSet) -> bool| {
            self.assessment.conflicts.iter().find_map(|conflict| {
                let set = &self.snapshot.outside.sets[conflict.set?];
                is_meant(&conflict.kind, set).then_some(set)
            })
        };

        if let Some(set) = set_with(&|kind, _| *kind == ConflictKind::Primary { can_join: false }) {
            let other = &set.snapshot.target.name;
            let advice = format!(
                "{name} may have rows that {other} lacks, and only you can choose which to keep. \
                 For those of {other}, delete the PVCs of {name} and scale it up. For those of \
                 {name}, stop {other} and run this command again."
            );
            return (
                advice,
                vec![command_about(set, home, &format!("status {other}"))],
            );
        }
        if let Some(set) = set_with(&|kind, _| matches!(kind, ConflictKind::Primary { .. })) {
            let advice =
                format!("No bootstrap is required: the pods of {name} join when they start.");
            return (advice + &address_advice(name, set), self.commands_to_join());
        }
        if let Some(set) = set_with(&|kind, _| *kind == ConflictKind::MayBePrimary) {
            let status = format!("status {}", set.snapshot.target.name);
            let advice = "Bring that server back, or prove that it is off.".to_owned();
            return (advice, vec![command_about(set, home, &status)]);
        }

        // The recovery of the other StatefulSet stops its pods, and reads this one in turn.
        let ahead = set_with(&|kind, _| matches!(kind, ConflictKind::Ahead { .. }));
        if let Some(set) = ahead.or_else(|| set_with(&|_, set| set.has_pods())) {
            let other = &set.snapshot.target.name;
            let advice =
                format!("Recover {other} first. Then start the pods of {name}: they join it.");
            let recover = command_about(set, home, &recovery_arguments(&set.snapshot));
            let commands = [vec![recover], self.commands_to_join()].concat();
            return (advice + &address_advice(name, set), commands);
        }

        self.way_without_other_set()
    }

    fn way_without_other_set(&self) -> (String, Vec<NextCommand>) {
        let name = &self.snapshot.target.name;
        let replicas = self.memo.range.replicas;

        let claimed = members(self.snapshot).unwrap_or_default();
        if claimed > replicas && matches!(self.own.last_component, LastComponent::Larger { .. }) {
            let advice =
                format!("{name} has the PVCs of {claimed} members: recover it with all of them.");
            let commands = [
                format!("operation abort {name} --give-up"),
                format!("galera recover {name} --replicas {claimed}"),
            ];
            return (
                advice,
                commands
                    .iter()
                    .map(|command| NextCommand::plugin(command))
                    .collect(),
            );
        }

        let advice = format!(
            "Only you can check the other members. If one runs or has the data to keep, make it \
             Primary, then start the pods of {name}: they join it. Bootstrap here only if none \
             runs and you accept the loss."
        );
        let size = if self.began_at_zero() && manager::declared_members(self.snapshot).is_none() {
            format!(" --replicas {replicas}")
        } else {
            String::new()
        };
        let losses = self.losses();
        let bootstrap = format!(
            "galera bootstrap {}{size} --accept-data-loss={}",
            self.snapshot.pod_name(self.ordinal),
            Loss::all(losses.iter().map(|(loss, _)| loss)).0
        );
        let abort = NextCommand::plugin(&format!("operation abort {name}"));
        (advice, vec![abort, NextCommand::plugin(&bootstrap)])
    }

    /// The commands that start the pods of the StatefulSet without a bootstrap.
    fn commands_to_join(&self) -> Vec<NextCommand> {
        let name = &self.snapshot.target.name;
        let mut commands = vec![NextCommand::plugin(&format!("operation abort {name}"))];
        if self.began_at_zero() {
            let replicas = self.memo.range.replicas;
            commands.push(NextCommand::kubectl(&format!(
                "scale statefulset {name} --replicas={replicas}"
            )));
        }
        commands.push(NextCommand::plugin(&format!("wait {name} --for=synced")));
        commands
    }

    /// Whether the StatefulSet was stopped before this operation, so that an abort starts no pod.
    const fn began_at_zero(&self) -> bool {
        self.memo.recovery.members.is_some() || self.memo.stopped_at.is_some()
    }
}

/// The arguments that recover a StatefulSet in its present state.
#[must_use]
pub fn recovery_arguments(snapshot: &Snapshot) -> String {
    let name = &snapshot.target.name;
    let undertaking = snapshot.objects.undertaking.known();
    if undertaking.is_ok_and(|undertaking| undertaking.unfinished.is_some()) {
        return format!("operation resume {name}");
    }

    let is_unsized = snapshot.objects.stateful_set.replicas == 0
        && manager::declared_members(snapshot).is_none();
    match members(snapshot).filter(|_| is_unsized) {
        Some(members) => format!("galera recover {name} --replicas {members}"),
        None => format!("galera recover {name}"),
    }
}

/// A command of the plugin about another StatefulSet, which may be in another namespace.
fn command_about(set: &OtherSet, home: &Target, arguments: &str) -> NextCommand {
    match &set.snapshot.target.namespace {
        namespace if *namespace == home.namespace => NextCommand::plugin(arguments),
        namespace => NextCommand::plugin(&format!("{arguments} -n {namespace}")),
    }
}
