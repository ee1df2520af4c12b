//! Servers that respond and do not replicate from the primary: an old primary that is back after a failover, or a replica that still
//! follows another server. The primary stays where it is, and they are told to replicate from it.

use crate::decide::disputed_primary::read_only_command;
use crate::decide::operation::action::{Action, PrimaryMove};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::formation::server;
use crate::decide::operation::gates::wait;
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::operation::primary_move::{
    AWAITED, Following, cannot_attach, following, services,
};
use crate::decide::rules::primary::STRAYED;
use crate::model::fact::Why;
use crate::model::kubernetes::Service;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::source::{Source, source_of};
use crate::model::writer_service::{selected_pod, writer_services};

use super::{Switchover, SwitchoverMethod};

struct Stray {
    ordinal: Ordinal,
    /// What keeps it from replicating from the primary, in words that follow the name of its pod.
    own: Option<String>,
}

fn strays(seen: &Snapshot, primary: Ordinal) -> Vec<Stray> {
    let Some(new) = server(seen, primary) else {
        return Vec::new();
    };
    let others = seen
        .expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary);
    let apart = others.filter(|ordinal| !is_led(seen, *ordinal, primary));
    let stray = |ordinal: Ordinal| {
        let gtid = &server(seen, ordinal)?.gtid;
        // It receives nothing from the new primary, so its additional transactions are its own.
        let errant = server(seen, ordinal)?
            .errant_against(new)
            .into_iter()
            .next();
        let own = errant.map(|errant| {
            format!(
                "has transactions that {} lacks ({errant})",
                seen.pod_name(primary)
            )
        });
        let tells = !gtid.binlog_pos.is_empty() || !gtid.slave_pos.is_empty();
        let own = own.or_else(|| {
            (!tells).then(|| "has no GTID position, so what its data holds is not known".to_owned())
        });
        Some(Stray {
            ordinal,
            own: own.or_else(|| cannot_attach(seen, ordinal, primary)),
        })
    };
    apart.filter_map(stray).collect()
}

/// Whether it replicates from the primary, or from a server outside of the set.
fn is_led(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> bool {
    let outside = |channel| !matches!(source_of(seen, ordinal, channel), Source::Pod(_));
    following(seen, ordinal, primary) != Following::No
        || server(seen, ordinal).is_some_and(|server| server.channels.iter().any(outside))
}

/// `primary` is the primary already, or the server that the user names.
pub fn begin(seen: &Snapshot, primary: Ordinal) -> Result<Beginning<Switchover>, Why> {
    let (name, pod) = (&seen.target.name, seen.pod_name(primary));
    let strays = strays(seen, primary);
    let Some(first) = strays.first() else {
        return Ok(Beginning::Nothing(format!(
            "{pod} is the primary of {name} already"
        )));
    };
    let diverged: Vec<&Stray> = strays.iter().filter(|stray| stray.own.is_some()).collect();
    // A server that has to be rebuilt does not keep the others from being attached.
    if diverged.len() == strays.len() {
        let pods: Vec<String> = diverged
            .iter()
            .map(|stray| seen.pod_name(stray.ordinal))
            .collect();
        let because = diverged
            .iter()
            .zip(&pods)
            .filter_map(|(stray, pod)| Some(format!("{pod} {}", stray.own.as_ref()?)));
        let refusal = Refusal::new(
            &STRAYED,
            format!("{} cannot replicate from {pod}", pods.join(" and ")),
        )
        .because(because)
        .commands(
            writable_strays(seen, &strays)
                .map(|pod| read_only_command(seen, pod))
                .collect(),
        );
        return Ok(Beginning::Refuse(
            pods.iter().fold(refusal, |refusal, pod| {
                refusal.plugin(&format!("rebuild {pod}"))
            }),
        ));
    }
    Ok(Beginning::of(
        seen,
        Switchover::new(first.ordinal, primary, SwitchoverMethod::Strays),
    ))
}

pub fn decide(seen: &Snapshot, primary: Ordinal) -> Decision {
    if server(seen, primary).is_none() {
        return wait(
            format!("{} does not respond", seen.pod_name(primary)),
            AWAITED,
        );
    }
    match steps(seen, primary, &[]) {
        Err(why) => wait(why, AWAITED),
        Ok(steps) if !steps.is_empty() => Decision::Go(Plan {
            steps,
            notes: unattached_notes(seen, primary),
            ..Plan::default()
        }),
        Ok(_) => arrived(seen, primary).map_or_else(|why| wait(why, AWAITED), |()| Decision::Done),
    }
}

/// Whether all that were told to replicate from the primary do.
///
/// # Errors
/// Which one does not, in words that follow "waiting: ".
pub fn arrived(seen: &Snapshot, primary: Ordinal) -> Result<(), String> {
    let others = seen
        .expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|ordinal| *ordinal != primary);
    let mut waits = others.filter_map(|ordinal| match following(seen, ordinal, primary) {
        Following::Waits(why) => Some(why),
        Following::Yes | Following::No => None,
    });
    waits.next().map_or(Ok(()), Err)
}

/// What has them replicate from the primary. One with transactions of its own stays as it is, but accepts no writes any more.
///
/// # Errors
/// The Services are not known.
pub fn steps(
    seen: &Snapshot,
    primary: Ordinal,
    detached: &[(Ordinal, String)],
) -> Result<Vec<Step>, String> {
    let mut strays = strays(seen, primary);
    strays.retain(|stray| {
        detached
            .iter()
            .all(|(ordinal, _)| *ordinal != stray.ordinal)
    });
    let mut steps: Vec<Step> = writable_strays(seen, &strays)
        .map(|ordinal| make_read_only(seen, ordinal, primary))
        .collect();
    let follows: Vec<Ordinal> = strays
        .iter()
        .filter(|stray| stray.own.is_none())
        .map(|stray| stray.ordinal)
        .collect();
    let mut leading =
        services(seen).map_err(|why| format!("the Services could not be read: {why}"))?;
    let primary_move = |from: Ordinal, services: Vec<String>| PrimaryMove {
        promoting: true,
        ..PrimaryMove::new(from, primary).moving(seen, services)
    };

    // The Services come first: a server that is attached is no stray any more. A Service may also
    // have been left on a server that is down.
    let unresponsive = seen.members.keys().copied().filter(|ordinal| {
        let is_for_writers = |service: &&Service| selected_pod(seen, service) == Some(*ordinal);
        server(seen, *ordinal).is_none() && writer_services(seen).iter().any(is_for_writers)
    });
    for ordinal in strays.iter().map(|stray| stray.ordinal).chain(unresponsive) {
        steps.extend(
            primary_move(ordinal, leading.remove(&ordinal).unwrap_or_default()).lead(seen)?,
        );
    }
    if let Some(first) = follows.first() {
        steps.push(primary_move(*first, Vec::new()).follow(seen, follows.clone()));
    }
    Ok(steps)
}

/// One note for each server that cannot replicate from the primary, with the command to run.
pub fn unattached_notes(seen: &Snapshot, primary: Ordinal) -> Vec<String> {
    let note = |stray: Stray| {
        let (pod, obstacle) = (seen.pod_name(stray.ordinal), stray.own?);
        Some(format!(
            "{pod} {obstacle}, so it is not attached. `kubectl mariadb rebuild {pod}` replaces its data."
        ))
    };
    strays(seen, primary).into_iter().filter_map(note).collect()
}

fn writable_strays(seen: &Snapshot, strays: &[Stray]) -> impl Iterator<Item = Ordinal> {
    let ordinals = strays.iter().map(|stray| stray.ordinal);
    ordinals.filter(|ordinal| server(seen, *ordinal).is_some_and(|server| !server.read_only))
}

fn make_read_only(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Step {
    let (pod, primary) = (seen.pod_name(ordinal), seen.pod_name(primary));
    Step::new(
        format!("close {pod}"),
        format!("make {pod} read-only: {primary} is the primary"),
        Action::MakeReadOnly { ordinal },
    )
}
