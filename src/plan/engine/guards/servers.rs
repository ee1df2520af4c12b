//! The guards of service: a server can be spared, shuts down, and comes back.

use diagnose::operation::goal::Goal;
use diagnose::passwords::{
    find_lockout, find_undeclared_root_password, unchecked_logins, why_root_is_unchecked,
};
use diagnose::replication::errant::find_replication_primary;
use diagnose::replication::primary_services::{select_pod_command, services_in_snapshot};
use diagnose::replication::roles::{
    members_held_by_failover, restore_roles_arguments, successor_of_held_primary,
};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::galera::BOOTSTRAP_SWITCH;
use diagnose::report::rules::operations::KILLED_AT_STOP;
use diagnose::report::rules::primary::REPLICA_WOULD_TAKE_WRITES;
use diagnose::report::rules::replication::HELD_BY_FAILOVER;
use diagnose::verdict::compute_verdict;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::cluster::writer_service::{selected_pod, writer_services};
use model::fact::{Fact, Why};
use model::kubernetes::Service;
use model::names::Ordinal;
use model::passwords::CheckedCredentials;
use model::replication::replica::ReplicationChannel;
use sql::quote::shell_join;

use crate::engine::can_stop::{MemberShutdownMode, PodStopRequest, ToleratedLoad};
use crate::engine::checks::gates::{reasons_against_removal, reasons_against_stop};
use crate::engine::checks::writable_replicas::starts_writable;
use crate::engine::decision::Note;
use crate::engine::decision::effect::Effect;
use crate::engine::held::is_held;

use super::{Impact, Objection, POD_PASSWORDS};

/// The switch may be in a file that an init container writes, which only a running member shows.
pub(super) fn require_join(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let pods = Vec::from_iter(impact.restarted().map(|it| snapshot.pod_name(it)));
    if pods.is_empty() || snapshot.desired_member_count() < 2 {
        return Ok(None);
    }

    let mut findings = compute_verdict(snapshot).findings.into_iter();
    let finding = findings
        .find(|it| it.rule == &BOOTSTRAP_SWITCH && it.pods.iter().any(|pod| pods.contains(pod)));
    Ok(finding.map(|finding| {
        let pods = finding.pods.join(", ");
        Objection::Refusal(Refusal {
            summary: format!("at the next start {pods} would bootstrap a new cluster instead of joining the others"),
            ..Refusal::from_finding(&finding)
        })
    }))
}

/// Galera treats a killed member as failed. In a cluster of two, the other member then loses quorum
/// and becomes NotReady, so an `OrderedReady` StatefulSet never recreates the stopped pod. If all
/// members are killed, it is unknown which one has all the data.
pub(super) fn require_graceful_shutdown(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let is_removed =
        |it: Ordinal| impact.has(Effect::Removes(it)) && !impact.has(Effect::Starts(it));
    let remaining_count = snapshot
        .desired_ordinals()
        .filter(|it| !is_removed(*it))
        .count();
    let is_critical = |it: Ordinal| {
        if is_removed(it) {
            remaining_count < 2
        } else {
            snapshot.desired_member_count() == 2
        }
    };
    let is_killed = |it: Ordinal| {
        let files = snapshot.members[&it].data_dir.as_result();
        files.is_ok_and(|it| it.is_killed_on_pod_stop) && !snapshot.layout_of(it).has_pre_stop_hook
    };

    let stopped = impact.stopped().into_iter();
    let killed = stopped
        .filter(|it| is_killed(*it) && is_critical(*it) && impact.may_serve(*it))
        .min();
    Ok(killed
        .filter(|_| Topology::from_snapshot(snapshot) == Topology::Galera)
        .map(|member| {
            let (name, pod) = (member.workload_name(), snapshot.pod_name(member));
            let summary =
                format!("the servers of {name} would be killed instead of being shut down");
            let evidence =
                format!("process 1 of {pod}: it is not the server, and does not react to SIGTERM");
            Objection::Refusal(Refusal::new(&KILLED_AT_STOP, summary).with_evidence([evidence]))
        }))
}

/// Safety D1 and D7. Members restart one at a time, so only the first can be judged now.
pub(super) fn wait_until_dispensable(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let next = impact.restarted().next().filter(|it| {
        snapshot.desired_member_count() >= 3
            && responding_server(snapshot, *it).is_some()
            && impact.may_serve(*it)
            && !impact.has(Effect::Removes(*it))
    });
    let Some(member) = next else {
        return Ok(None);
    };
    let shutdown_mode = match Topology::from_snapshot(snapshot) {
        Topology::Galera => MemberShutdownMode::PossiblyAbrupt,
        // A server that replicates from this one waits for it to return, and then continues.
        Topology::Replication { primary } if primary != ReplicationPrimary::Pod(member) => {
            MemberShutdownMode::Restart
        }
        _ => return Ok(None),
    };

    // Members that are held with it do not return first, so all of them are judged as one stop.
    let mut members = vec![member];
    if impact.has(Effect::Holds(member)) {
        members.extend(
            snapshot
                .desired_ordinals()
                .filter(|other| is_held(snapshot, *other)),
        );
    }
    let request = PodStopRequest::of_members(members, ToleratedLoad::FullLoad, shutdown_mode);
    let reasons =
        reasons_against_stop(snapshot, &request).unwrap_or_else(|why| vec![why.to_string()]);
    Ok(reasons
        .first()
        .map(|it| Objection::Wait(format!("{}: {it}", snapshot.pod_name(member)))))
}

/// Safety D1 and D2. The load is not judged, because a quiet moment may never come. A pod that has not
/// become a member has no vote, and no server depends on it.
pub(super) fn wait_until_removable(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let is_working = |server: &Server| match &server.galera {
        Some(galera) => galera.status.is_primary() && galera.status.cluster_size > 1,
        None => server.channels.iter().any(ReplicationChannel::is_running),
    };
    let mut removed = impact.stopped();
    removed.retain(|it| {
        impact.has(Effect::Removes(*it)) && responding_server(snapshot, *it).is_some_and(is_working)
    });
    if removed.is_empty() {
        return Ok(None);
    }

    let reasons = reasons_against_removal(snapshot, removed, ToleratedLoad::Any)
        .unwrap_or_else(|why| vec![why.to_string()]);
    Ok((!reasons.is_empty()).then(|| Objection::Wait(reasons.join("; "))))
}

/// A replica whose configuration lacks `read_only` starts with an option file of the operation. If its
/// image does not read that, it accepts writes for a moment. No other server gets those rows.
pub(super) fn keep_writers_off_replicas(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let is_alone = Topology::from_snapshot(snapshot) == Topology::SingleServer;
    let only_server = snapshot.desired_ordinals().next().filter(|_| is_alone);
    let Some(primary) = find_replication_primary(snapshot).or(only_server) else {
        return Ok(None);
    };
    let turning = impact.stopped().into_iter().filter(|it| {
        let will_return =
            impact.has(Effect::Removes(primary)) || impact.restarted().any(|other| other == *it);
        will_return
            && *it != primary
            && starts_writable(snapshot, *it)
            && responding_server(snapshot, *it).is_some_and(|it| it.read_only)
    });
    // A new member has the configuration of the highest one.
    let added = impact.effects.iter().filter_map(|effect| match *effect {
        Effect::Starts(it) if !snapshot.is_desired(it) => {
            let model = snapshot.workload_of(it).desired_ordinals().last()?;
            let is_meant_read_only =
                model == primary || responding_server(snapshot, model)?.read_only;
            (is_meant_read_only && starts_writable(snapshot, model)).then_some(it)
        }
        _ => None,
    });
    let replicas = Vec::from_iter(turning.chain(added));
    if replicas.is_empty() {
        return Ok(None);
    }
    if let Fact::Unknown(why @ (Why::Failed(_) | Why::TimedOut(_))) = &snapshot.objects.services {
        return Err(why.clone());
    }

    let reaches = |service: &Service, member: Ordinal| {
        let labels = &snapshot.layout_of(member).pod_labels;
        !service.selector.is_empty()
            && service
                .selector
                .iter()
                .all(|(key, value)| labels.get(key) == Some(value))
    };
    // If a Service leads to the primary alone, the writers use that one.
    let has_own_route = writer_services(snapshot)
        .into_iter()
        .any(|it| selected_pod(snapshot, it) == Some(primary));
    let shared = services_in_snapshot(snapshot).find(|it| {
        !has_own_route
            && !it.is_headless
            && !it.is_for_readers()
            && reaches(it, primary)
            && replicas.iter().any(|replica| reaches(it, *replica))
    });

    let pods = Vec::from_iter(replicas.iter().map(|it| snapshot.pod_name(*it))).join(", ");
    let Some(service) = shared else {
        return Ok(Some(Objection::Warning(Note::detail(format!(
            "The configuration of {pods} lacks read_only. The official image gets it from a temporary \
             .my.cnf; any other is writable for some seconds after its start."
        )))));
    };
    let summary = format!(
        "{pods} may start writable, and get the writers of Service {}",
        service.name
    );
    let refusal = Refusal::new(&REPLICA_WOULD_TAKE_WRITES, summary)
        .with_evidence(["read_only by the start options: OFF", "let the Service select only the primary, also in your manifest, and repeat this command"].map(str::to_owned))
        .with_command(select_pod_command(snapshot, service, primary));
    Ok(Some(Objection::Refusal(refusal)))
}

/// That server could start writable, and its finalizer would keep a deletion from ending.
pub(super) fn keep_failed_primary_stopped(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let snapshot = impact.snapshot;
    let is_touched = |held: &Ordinal| {
        let effects = [
            Effect::Starts,
            Effect::Replaces,
            Effect::Holds,
            Effect::Removes,
        ];
        effects.into_iter().any(|effect| impact.has(effect(*held)))
    };
    let Some(held) = members_held_by_failover(snapshot).find(is_touched) else {
        return Ok(None);
    };
    let summary = format!(
        "a failover keeps {} stopped, because it could accept writes",
        snapshot.pod_name(held)
    );
    let refusal = Refusal::new(&HELD_BY_FAILOVER, summary);
    Ok(Some(Objection::Refusal(
        match successor_of_held_primary(snapshot) {
            Some(primary) => {
                refusal.suggest_plugin_command(&restore_roles_arguments(snapshot, primary))
            }
            None => refusal.suggest(Verb::Status, &snapshot.target.name),
        },
    )))
}

pub(super) fn warn_of_kill(impact: &Impact<'_>) -> Result<Option<Objection>, Why> {
    let risk = impact.effects.iter().find_map(|effect| match *effect {
        Effect::Holds(_) => Some("a finalizer can keep a pod stopped"),
        Effect::Removes(it) if impact.has(Effect::Starts(it)) => Some("a server can stay stopped"),
        Effect::BlocksWrites(_) => Some("a server can stay read-only"),
        _ => None,
    });
    Ok(risk.map(|it| {
        Objection::Warning(Note::detail(format!(
            "After kill -9, {it} until `operation resume`."
        )))
    }))
}

/// Whether the operation leads to new containers, which get the declared passwords.
#[must_use]
pub fn needs_pod_passwords(goal: Goal, impact: &Impact<'_>) -> bool {
    let snapshot = impact.snapshot;
    let starts_pod = impact
        .effects
        .iter()
        .any(|it| matches!(it, Effect::Starts(_)));
    POD_PASSWORDS.applies_to(goal)
        && (starts_pod || !impact.stopped().is_empty())
        && snapshot.members.keys().any(|it| impact.may_serve(*it))
}

/// Refuses to replace serving pods by ones that deny their probes or the plugin. Other plans, and
/// an incomplete check for the probes or root, get a warning.
#[must_use]
pub fn judge_pod_passwords(impact: &Impact<'_>, checked: &CheckedCredentials) -> Option<Objection> {
    let interrupts = impact.interrupted().next().is_some();
    let finding = find_lockout(impact.snapshot, checked)
        .or_else(|| find_undeclared_root_password(impact.snapshot, checked));
    let Some(finding) = finding else {
        let mut credentials = checked.credentials.iter();
        let is_probed = credentials.any(|it| !it.credential.probes().is_empty());
        let (whose, why) = if is_probed {
            let gaps = unchecked_logins(impact.snapshot, checked);
            ("the probes", gaps.into_iter().next()?.why)
        } else {
            ("root", why_root_is_unchecked(checked)?.clone())
        };
        return interrupts.then(|| {
            Objection::Warning(Note::warning(format!(
                "It is unknown whether the password of {whose} has changed since the pods were \
                 started: {why}."
            )))
        });
    };
    if interrupts {
        return Some(Objection::Refusal(Refusal::from_finding(&finding)));
    }
    let cure = shell_join(&Vec::from_iter(
        finding.next_commands.iter().flat_map(|it| it.words()),
    ));
    Some(Objection::Warning(Note::warning(format!(
        "{}. Run `kubectl mariadb {cure}` first.",
        finding.summary
    ))))
}
