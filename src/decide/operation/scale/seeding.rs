//! Creates new replicas: first the PVCs, then a copy of a healthy replica on them, and only then the pod. A server that started without
//! data would stop with error 1236, or lack rows without an error (safety D2, D5).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::formation::{Formation, LAG, keeps_up, lag, server};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::STALE_VOLUME;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::left::{self, LeftoverHandling};
use super::memo::{Scale, ScaleRequest, Seeding, Volumes};
use super::outwards;
use super::steps::{around, not_now};

/// The annotation that says which operation created a PVC.
pub const MADE_BY: &str = "kubectl-mariadb/made-by";

/// Whether new replicas can be seeded, and how.
pub fn begin(
    seen: &Snapshot,
    number: &ScaleRequest,
    now: Range,
) -> Result<Result<Seeding, Refusal>, Why> {
    let formation = match Formation::of(seen, "scale-out", &BTreeSet::new())? {
        // Its replicas were removed, and are added again.
        Ok(Formation::Single) => {
            let primary = Ordinal(now.start);
            let server = server(seen, primary)
                .ok_or_else(|| Why::Failed("the only server does not respond".to_owned()))?;
            Formation::Replication {
                primary,
                writable: !server.read_only,
            }
        }
        Ok(formation) => formation,
        Err(refusal) => return Ok(Err(refusal)),
    };
    if let Err(why) = formation.within(seen, &BTreeSet::new(), u64::MAX) {
        return Ok(Err(not_now(seen, [why])));
    }
    if let Some(refusal) = left::unchecked(seen, now, number)? {
        return Ok(Err(refusal));
    }
    let there = left::there(seen, now, number.replicas)?;
    if !(there && number.volumes == Volumes::Reuse)
        && let Err(reasons) = donor(seen, formation, now.end())
    {
        let name = &seen.target.name;
        let summary = format!("no replica of {name} can be copied for a new one");
        let refusal = Refusal::new(&rules::NO_SEED, summary).because(reasons);
        let reuse = format!("scale {name} --replicas {} --reuse-pvcs", number.replicas);
        return Ok(Err(refusal.plugin(&if there {
            reuse
        } else {
            format!("status {name}")
        })));
    }
    if let Some(refusal) = unbound(seen, number.replicas, now)? {
        return Ok(Err(refusal));
    }
    let mark = seen.taken.to_string();
    Ok(Ok(Seeding {
        formation,
        first: now.end(),
        mark,
        made: BTreeMap::new(),
        seeded: BTreeSet::new(),
    }))
}

/// Whether all replicas replicate, and the new ones have caught up as far as the others. The lag of the others does not matter: under
/// load they may always be behind.
///
/// # Errors
/// What is missing, in words that follow "waiting: ".
pub fn in_step(seen: &Snapshot, seeding: &Seeding) -> Result<(), String> {
    seeding.formation.within(seen, &BTreeSet::new(), u64::MAX)?;
    let (old, new): (Vec<Ordinal>, Vec<Ordinal>) = seen
        .objects
        .stateful_set
        .wanted()
        .partition(|ordinal| ordinal.0 < seeding.first);
    let usual = old
        .into_iter()
        .filter_map(|ordinal| lag(seen, ordinal))
        .max()
        .unwrap_or(0)
        .max(LAG);
    new.into_iter()
        .try_for_each(|ordinal| keeps_up(seen, ordinal, usual))
}

/// The refusal if PVCs at the new ordinals have no volume, so that they cannot be read.
fn unbound(seen: &Snapshot, replicas: u32, now: Range) -> Result<Option<Refusal>, Why> {
    let (set, name) = (&seen.objects.stateful_set, &seen.target.name);
    let new = now.end()..now.with(replicas).end();
    let claims = seen.objects.claims.known().map_err(Clone::clone)?;
    let there = claims.iter().filter(|claim| claim.volume.is_none());
    let there = there.filter(|claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| new.contains(&ordinal.0))
    });
    let because: Vec<String> = there
        .map(|claim| format!("PVC {}: {}", claim.name, claim.phase))
        .collect();
    Ok((!because.is_empty()).then(|| {
        let summary = format!("PVCs without a volume exist at the ordinals of new replicas of {name}: delete them first");
        let refusal = Refusal::new(&STALE_VOLUME, summary).because(because);
        refusal.plugin(&format!("pvc list {name}")).plugin(&format!("pvc prune {name}"))
    }))
}

/// The replica that is copied, with its data directory: the one with the highest ordinal among those that are not new. The primary is not
/// copied, so that it has no additional load.
///
/// # Errors
/// Why no replica can be copied.
fn donor(
    seen: &Snapshot,
    formation: Formation,
    first: u32,
) -> Result<(Ordinal, &str), Vec<String>> {
    let mut reasons = Vec::new();
    let ordinals: Vec<Ordinal> = seen
        .objects
        .stateful_set
        .wanted()
        .filter(|ordinal| ordinal.0 < first)
        .collect();
    for ordinal in ordinals
        .into_iter()
        .rev()
        .filter(|ordinal| formation.primary() != Some(*ordinal))
    {
        match gives(seen, ordinal) {
            Ok(datadir) => return Ok((ordinal, datadir)),
            Err(why) => reasons.push(format!("{}: {why}", seen.pod_name(ordinal))),
        }
    }
    Err(reasons)
}

/// The data directory of a replica, if it can be copied.
pub fn gives(seen: &Snapshot, ordinal: Ordinal) -> Result<&str, String> {
    let server = server(seen, ordinal).ok_or("it does not respond")?;
    let [channel] = &server.channels[..] else {
        return Err(format!(
            "it has {} replication channels, and only one can be copied",
            server.channels.len()
        ));
    };
    if !channel.uses_gtid {
        return Err("it replicates by file and position of the binary log, not by GTID".to_owned());
    }
    // A filter that all replicas have is in the configuration, so the copy has it, too.
    let mut channels = seen
        .members
        .values()
        .filter_map(|member| member.server.known().ok())
        .flat_map(|other| &other.channels);
    if let Some(filter) = channel
        .filters
        .first()
        .filter(|_| channels.any(|other| other.filters != channel.filters))
    {
        return Err(format!(
            "it has a replication filter of its own ({filter}), so it may lack rows"
        ));
    }
    if let Some(setting) = server.skips_errors.first() {
        return Err(format!(
            "it skips replication errors ({setting}), so its rows may differ"
        ));
    }
    if channel.delay_seconds > 0 {
        return Err(format!(
            "it has a replication delay of {} s",
            channel.delay_seconds
        ));
    }
    if !server.binlog.logs_replicated && server.binlog.enabled {
        return Err(
            "log_slave_updates is OFF, so a copy of it would not log what it replicates either"
                .to_owned(),
        );
    }
    let member = &seen.members[&ordinal];
    member
        .pod
        .as_ref()
        .and_then(|pod| pod.ip.as_ref())
        .ok_or("its pod has no address")?;
    member
        .files
        .known()
        .map(|disk| disk.datadir.as_str())
        .map_err(|why| format!("its data directory is unknown: {why}"))
}

/// The next steps towards more replicas.
pub fn next(
    seen: &Snapshot,
    memo: &Memo,
    scale: &Scale,
    seeding: &Seeding,
    now: Range,
) -> Result<Decision, Why> {
    if let Err(why) = in_step(seen, seeding) {
        return Ok(outwards::waits(seen, memo, scale, now, why));
    }
    let LeftoverHandling {
        mut steps,
        kept,
        losses,
        mut notes,
    } = match left::next(seen, memo, scale, now)? {
        Ok(left) => left,
        Err(decision) => return Ok(decision),
    };
    let mut giver = None;
    for replicas in now.replicas..scale.replicas {
        let range = now.with(replicas);
        if kept.contains(&Ordinal(range.end())) {
            steps.push(start(seen, seeding, range, " on its old volume"));
            continue;
        }
        let donor = donor(seen, seeding.formation, seeding.first)
            .map_err(|reasons| Why::Failed(reasons.join("; ")))?;
        giver = Some(donor.0);
        steps.extend(self::steps(seen, seeding, donor, range)?);
    }
    notes.extend(self::notes(seen, memo, seeding, giver));
    Ok(Decision::Go(Plan {
        steps: around(seen, memo, steps),
        losses,
        notes,
        ..Plan::default()
    }))
}

/// Of one ordinal.
fn steps(
    seen: &Snapshot,
    seeding: &Seeding,
    (donor, datadir): (Ordinal, &str),
    now: Range,
) -> Result<Vec<Step>, Why> {
    let ordinal = Ordinal(now.end());
    let (pod, source) = (seen.pod_name(ordinal), seen.pod_name(donor));
    let there = seen.objects.claims.known().map_err(Clone::clone)?;
    let is_made = |name: &String| {
        let claim = there.iter().find(|claim| claim.name == *name);
        claim.is_some_and(|claim| {
            seeding.made.get(name) == Some(&claim.uid) && claim.deletion.is_none()
        })
    };
    let made = seen
        .objects
        .stateful_set
        .server_claims_of(ordinal)
        .all(|name| is_made(&name));
    let mut steps = Vec::new();
    if !made {
        let say = format!("create the PVCs of {pod}, as large as those of {source}");
        steps.push(Step::new(
            format!("make the volume of {pod}"),
            say,
            Action::Claim {
                ordinal,
                like: donor,
                mark: seeding.mark.clone(),
            },
        ));
    }
    if !made || !seeding.seeded.contains(&ordinal) {
        let say = format!(
            "copy the data and the replication settings of {source} to {pod} with mariadb-backup, from pod to pod"
        );
        let act = Action::Seed {
            ordinal,
            donor,
            datadir: datadir.to_owned(),
        };
        steps.push(Step::new(format!("seed {pod}"), say, act));
    }
    steps.push(start(seen, seeding, now, ""));
    Ok(steps)
}

fn start(seen: &Snapshot, seeding: &Seeding, now: Range, how: &str) -> Step {
    let pod = seen.pod_name(Ordinal(now.end()));
    let primary = seeding.formation.primary().map_or_else(
        || "the primary".to_owned(),
        |primary| seen.pod_name(primary),
    );
    let say =
        format!("start {pod}{how}, and wait until it replicates from {primary} and has caught up");
    Step::range(format!("start {pod}"), say, now, now.with(now.replicas + 1))
}

/// What has to be done first about the replica that was added last.
pub fn newest(seen: &Snapshot, memo: &Memo, seeding: &Seeding, now: Range) -> Option<Decision> {
    let newest = outwards::newest(memo, now)?;
    let name = seen.pod_name(newest);
    let replica = server(seen, newest)?;
    let twin = seen
        .expected()
        .map(|(ordinal, _)| ordinal)
        .filter(|other| *other != newest);
    let twin = twin
        .filter_map(|other| Some((other, server(seen, other)?)))
        .find(|(_, other)| other.server_id == replica.server_id);
    if let Some((twin, other)) = twin {
        let summary = format!(
            "{name} has the same server_id as {}: the primary sends data to only one of them",
            seen.pod_name(twin)
        );
        return Some(Decision::Refuse(lost(
            seen,
            summary,
            format!("server_id of both: {}", other.server_id),
        )));
    }
    // Errors that do not pass by themselves.
    let error = replica.channels.iter().find_map(|channel| {
        channel
            .sql_error
            .as_ref()
            .or_else(|| channel.io_error.as_ref().filter(|error| error.code == 1236))
    });
    if let Some(error) = error {
        let summary = format!("{name} cannot replicate from the primary");
        return Some(Decision::Refuse(lost(
            seen,
            summary,
            format!("replication of {name}: {} {}", error.code, error.text),
        )));
    }
    let open = !replica.read_only
        && !replica.channels.is_empty()
        && seeding.formation.primary() != Some(newest);
    open.then(|| {
        let say = format!(
            "make {name} read-only: it is a replica, but its configuration does not set read_only"
        );
        let step = Step {
            unasked: true,
            ..Step::new(
                format!("close {name}"),
                say,
                Action::MakeReadOnly { ordinal: newest },
            )
        };
        Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        })
    })
}

fn lost(seen: &Snapshot, summary: String, because: String) -> Refusal {
    let refusal = Refusal::new(&rules::NO_SEED, summary).because([because]);
    refusal.plugin(&format!("operation abort {}", seen.target.name))
}

/// `giver`: the replica that is copied.
fn notes(seen: &Snapshot, memo: &Memo, seeding: &Seeding, giver: Option<Ordinal>) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(donor) = giver {
        let used = seen
            .members
            .get(&donor)
            .and_then(|member| member.files.known().ok())
            .and_then(|disk| disk.data_bytes);
        let size = used.map_or_else(String::new, |used| format!(", up to {} MiB", used >> 20));
        notes.push(format!(
            "The data is copied from {}{size}. That server stays in service and continues to replicate. The copy goes from pod to pod \
             unencrypted, as an SST does; the password of the replication account goes through the API server.",
            seen.pod_name(donor)
        ));
    }
    if seeding
        .formation
        .primary()
        .and_then(|primary| server(seen, primary))
        .is_some_and(|primary| primary.read_only)
    {
        notes.push("The primary is read-only, and stays so.".to_owned());
    }
    if memo.deleted_claims {
        notes.push(
            "whenScaled is Delete. During this operation it is Retain, so that `operation abort` deletes no volume.".to_owned(),
        );
    }
    notes
}

/// Deletes the PVCs that were created for replicas that never started: they have only a copy, or a part of one.
pub fn unused(seen: &Snapshot, scale: &Scale) -> Vec<Step> {
    let Some(seeding) = &scale.seeding else {
        return Vec::new();
    };
    let set = &seen.objects.stateful_set;
    let never = |name: &str| {
        set.ordinal_of_claim(name)
            .is_some_and(|ordinal| ordinal.0 >= scale.reached && !set.wants(ordinal))
    };
    let there = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| claim.deletion.is_none());
    there
        .filter(|claim| seeding.made.get(&claim.name) == Some(&claim.uid) && never(&claim.name))
        .map(|claim| {
            let say = format!(
                "delete PVC {}, which was created for a replica that never started",
                claim.name
            );
            let act = Action::DeleteClaim {
                name: claim.name.clone(),
                uid: claim.uid.clone(),
            };
            Step::new(format!("delete {}", claim.name), say, act)
        })
        .collect()
}

/// The PVC of an ordinal as the StatefulSet controller would create it, but as large as `like`. `set`: the object as the API server
/// returns it.
///
/// # Errors
/// Why it cannot be created, as one sentence.
pub fn claim(
    set: &Value,
    template: &str,
    pod: &str,
    like: &Value,
    mark: &str,
) -> Result<Value, String> {
    let templates = set["spec"]["volumeClaimTemplates"].as_array();
    let from = templates
        .into_iter()
        .flatten()
        .find(|one| one["metadata"]["name"] == template);
    let from =
        from.ok_or_else(|| format!("the StatefulSet has no volumeClaimTemplate {template}"))?;
    let size = &like["spec"]["resources"]["requests"]["storage"];
    if size.is_null() {
        return Err(format!(
            "the size of the PVC {template} of the copied replica is unknown"
        ));
    }
    let mut metadata =
        json!({"name": format!("{template}-{pod}"), "labels": from["metadata"]["labels"]});
    metadata["annotations"] = from["metadata"]["annotations"].clone();
    metadata["annotations"][MADE_BY] = json!(mark);
    // The controller does the same with the labels of the selector.
    for (key, value) in set["spec"]["selector"]["matchLabels"]
        .as_object()
        .into_iter()
        .flatten()
    {
        metadata["labels"][key] = value.clone();
    }
    let mut spec = from["spec"].clone();
    spec["resources"]["requests"]["storage"] = size.clone();
    Ok(
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}),
    )
}
