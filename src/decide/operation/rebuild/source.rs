//! Where the SST comes from: exactly one primary component without the member, with a possible donor in it.

use std::collections::BTreeSet;

use crate::decide::can_stop::{Leave, Load, StopScope};
use crate::decide::exit::{Standing, database, standing};
use crate::decide::operation::gates::{against, galera};
use crate::decide::operation::plan::Refusal;
use crate::decide::recover::proof;
use crate::decide::rules::operations as rules;
use crate::decide::rules::start::TRANSFER_REFUSED;
use crate::model::fact::Why;
use crate::model::galera::{Component, Groups, OtherMemberKind, donors};
use crate::model::kubernetes::PodManagement;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::start_failure::Cause;

/// The component that continues without the member, and the possible donors in it.
pub struct DonorComponent {
    pub component: Component,
    /// The members that can be the donor: Synced, and not desynced by hand.
    pub able: BTreeSet<Ordinal>,
}

impl DonorComponent {
    /// The members of the component other than the one that is rebuilt.
    pub fn others(&self, member: Ordinal) -> BTreeSet<Ordinal> {
        self.component
            .ordinals
            .iter()
            .copied()
            .filter(|ordinal| *ordinal != member)
            .collect()
    }

    /// What the SST is like, and which member gives it.
    pub fn predicts(&self, seen: &Snapshot, name: &str) -> String {
        let from: Vec<String> = self
            .able
            .iter()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect();
        let first = self.able.first().copied();
        let method = first
            .and_then(|donor| galera(seen, donor))
            .map_or("", |galera| galera.sst_method.as_str());
        let size = first
            .and_then(|donor| seen.members.get(&donor)?.files.known().ok()?.data_bytes)
            .map_or_else(String::new, |bytes| format!(", up to {} MiB", bytes >> 20));
        let blocks = match (method, self.able.len()) {
            ("rsync" | "mysqldump", 1) => {
                " It is the only possible donor, and accepts no writes meanwhile."
            }
            ("rsync" | "mysqldump", _) => " The donor accepts no writes meanwhile.",
            (_, 1) => {
                " It is the only possible donor: until the SST is complete, no other member has a good copy."
            }
            _ => "",
        };
        format!(
            "{name} receives an SST ({method}{size}), not IST, from {}.{blocks}",
            from.join(" or ")
        )
    }
}

/// The source, or why there is none.
///
/// # Errors
/// The state of a running member is unknown: it may be in a component of its own.
pub fn of(seen: &Snapshot, member: Ordinal) -> Result<Result<DonorComponent, Refusal>, Why> {
    let unseen = seen
        .members
        .keys()
        .filter(|ordinal| proof(seen, **ordinal).is_none())
        .find_map(|ordinal| match standing(seen, *ordinal) {
            Standing::Unseen(why) => Some(match why {
                Why::Forbidden(_) => why.clone(),
                why => Why::Failed(format!(
                    "the state of {} is unknown: {why}",
                    seen.pod_name(*ordinal)
                )),
            }),
            _ => None,
        });
    if let Some(why) = unseen {
        return Err(why);
    }
    let groups = Groups::of(seen);
    let has_others =
        |component: &&Component| component.ordinals.iter().any(|ordinal| *ordinal != member);
    let primaries: Vec<&Component> = groups.primaries().filter(has_others).collect();
    let name = seen.pod_name(member);
    // Checked first: until all members know of one that joined or left, they seem to be in several components. That passes.
    if groups.unsettled() {
        let summary = format!(
            "{name} cannot be rebuilt at this moment: the members are negotiating their membership"
        );
        let refusal = Refusal::new(&rules::NOT_SPARED, summary)
            .may_pass()
            .because(told(seen, &groups));
        return Ok(Err(refusal.plugin(&format!("status {}", seen.target.name))));
    }
    let [component] = primaries[..] else {
        let (summary, because) = if primaries.is_empty() {
            (
                format!(
                    "no other member can be the donor for {name}: none is in a primary component"
                ),
                told(seen, &groups),
            )
        } else {
            (
                format!(
                    "the other members of {} are in two primary components",
                    seen.target.name
                ),
                told(seen, &groups),
            )
        };
        return Ok(Err(refusal(seen, summary, because)));
    };
    if component.state_uuid.is_nil() {
        return Ok(Err(refusal(
            seen,
            "the other members have no state UUID (zero UUID), so it is unknown whether their data is the same".to_owned(),
            Vec::new(),
        )));
    }
    let able: BTreeSet<Ordinal> = component
        .ordinals
        .iter()
        .copied()
        .filter(|ordinal| *ordinal != member && can_give(seen, *ordinal))
        .collect();
    if able.is_empty() {
        let summary = format!(
            "no other member can be the donor for {name}: none is Synced, or it is desynced by hand"
        );
        return Ok(Err(refusal(seen, summary, told(seen, &groups))));
    }
    Ok(Ok(DonorComponent {
        component: component.clone(),
        able,
    }))
}

/// Why no member can receive an SST now: the log of a donor says that it has just rejected the login of the SST account.
pub fn rejects_account(seen: &Snapshot) -> Option<Refusal> {
    let mut failures = seen
        .failed_starts
        .iter()
        .filter_map(|start| Some((&start.pod, start.failure.known().ok()?.as_ref()?)));
    let (pod, failure) =
        failures.find(|(_, failure)| failure.cause == Some(Cause::TransferRefused))?;
    let refusal = account_rejected(
        failure.seen_by.as_deref().unwrap_or("the donor"),
        &failure.line,
    );
    Some(refusal.because([format!(
        "once the account is corrected, delete the pod {pod}: it then joins without `rebuild`"
    )]))
}

/// The refusal where a donor rejects the login of the SST account, which is the same for every joining member.
pub fn account_rejected(donor: &str, error: &str) -> Refusal {
    let summary = format!(
        "no member can receive an SST: {donor} rejects the login of the SST account (wsrep_sst_auth)"
    );
    let refusal = Refusal::new(&TRANSFER_REFUSED, summary).because([format!("{donor}: {error}")]);
    refusal.plugin(&format!("explain {}", TRANSFER_REFUSED.code))
}

/// The members that may become the donor for `member` and log in with the SST account then.
pub fn donors_with_account(seen: &Snapshot, member: Ordinal) -> impl Iterator<Item = Ordinal> + '_ {
    let logs_in = move |ordinal: Ordinal| {
        galera(seen, ordinal).is_some_and(|galera| galera.sst_method == "mariabackup")
    };
    seen.members
        .keys()
        .copied()
        .filter(move |ordinal| *ordinal != member && can_give(seen, *ordinal) && logs_in(*ordinal))
}

/// Whether the server of the member is crash-looping. While its container runs for a moment, it may respond or not: that proves nothing,
/// and passes.
pub fn crashes(seen: &Snapshot, member: Ordinal) -> bool {
    let own = seen
        .members
        .get(&member)
        .and_then(|member| database(seen, member));
    let unseen = matches!(standing(seen, member), Standing::Unseen(why) if !matches!(why, Why::Forbidden(_) | Why::NotAsked));
    unseen && own.is_some_and(|container| container.restarts > 0 && !container.ready)
}

fn can_give(seen: &Snapshot, ordinal: Ordinal) -> bool {
    galera(seen, ordinal).is_some_and(|galera| galera.status.serves() && !galera.desync)
}

fn told(seen: &Snapshot, groups: &Groups) -> Vec<String> {
    let of = |component: &Component| {
        let names: Vec<String> = component
            .ordinals
            .iter()
            .map(|ordinal| seen.pod_name(*ordinal))
            .collect();
        format!(
            "{} component: {}",
            if component.primary {
                "primary"
            } else {
                "non-primary"
            },
            names.join(", ")
        )
    };
    groups.components.iter().map(of).collect()
}

fn refusal(seen: &Snapshot, summary: String, because: Vec<String>) -> Refusal {
    Refusal::new(&rules::NO_SOURCE, summary)
        .because(because)
        .plugin(&format!("status {}", seen.target.name))
}

/// The refusal if the state UUID of the others has changed.
pub fn another_history(seen: &Snapshot) -> Refusal {
    refusal(
        seen,
        format!(
            "the other members of {} have another state UUID than when this operation began",
            seen.target.name
        ),
        Vec::new(),
    )
}

/// Why the member cannot be stopped now. For one in the component, that is what `can-stop` says (safety D1). For one outside of it, only
/// a transfer or a negotiation among the others is a reason. `load`: the limit for the others (safety D7), which counts only before the
/// first step.
pub fn spares(
    seen: &Snapshot,
    source: &DonorComponent,
    member: Ordinal,
    load: Load,
) -> Result<Option<Refusal>, Why> {
    let component = &source.component;
    let counted = component
        .others
        .iter()
        .any(|other| other.who == OtherMemberKind::Unresponsive(member));
    let is_inside = component.ordinals.contains(&member) || counted;
    let mut reasons = if is_inside {
        inside(seen, member, load)?
    } else {
        outside(seen, source)
    };
    reasons.extend(held_back(seen, member));
    if reasons.is_empty() {
        return Ok(None);
    }
    let name = seen.pod_name(member);
    let summary = format!("{name} cannot be rebuilt at this moment");
    Ok(Some(
        Refusal::new(&rules::NOT_SPARED, summary)
            .may_pass()
            .because(reasons)
            .plugin(&format!("can-stop {name}")),
    ))
}

fn inside(seen: &Snapshot, member: Ordinal, load: Load) -> Result<Vec<String>, Why> {
    against(
        seen,
        &StopScope {
            ordinals: BTreeSet::from([member]),
            nodes: false,
            load,
            leave: Leave::EitherWay,
        },
    )
}

/// Why Kubernetes would create no new pod for the member: with `OrderedReady`, it creates none above a pod that is not Ready (safety B1).
pub fn held_back(seen: &Snapshot, member: Ordinal) -> Option<String> {
    let set = &seen.objects.stateful_set;
    let is_ready = |ordinal: &Ordinal| {
        let pod = seen
            .members
            .get(ordinal)
            .and_then(|member| member.pod.as_ref());
        pod.is_some_and(|pod| pod.ready && pod.deletion.is_none())
    };
    let below = set
        .wanted()
        .filter(|ordinal| *ordinal < member)
        .find(|ordinal| !is_ready(ordinal))?;
    let (name, below) = (seen.pod_name(member), seen.pod_name(below));
    (set.pod_management == PodManagement::OrderedReady)
        .then(|| format!("{below} is not Ready, and Kubernetes creates the pod {name} only after it (OrderedReady)"))
}

fn outside(seen: &Snapshot, source: &DonorComponent) -> Vec<String> {
    let mut reasons = Vec::new();
    let groups = Groups::of(seen);
    let joining = groups.joiners(seen);
    for ordinal in &source.component.ordinals {
        let name = seen.pod_name(*ordinal);
        let state = galera(seen, *ordinal)
            .and_then(|galera| galera.status.evs_state.as_deref())
            .unwrap_or("unknown");
        if state != "OPERATIONAL" {
            reasons.push(format!(
                "membership is being negotiated (wsrep_evs_state {state} on {name})"
            ));
        }
    }
    reasons.extend(
        donors(seen)
            .iter()
            .map(|ordinal| format!("{} is the donor of another member", seen.pod_name(*ordinal))),
    );
    reasons.extend(joining.iter().map(|ordinal| {
        format!(
            "{} is already receiving a state transfer",
            seen.pod_name(*ordinal)
        )
    }));
    let hangs = source
        .component
        .others
        .iter()
        .find_map(|other| match other.who {
            OtherMemberKind::Unresponsive(ordinal) | OtherMemberKind::Elsewhere(ordinal)
                if !joining.contains(&ordinal) =>
            {
                Some(ordinal)
            }
            _ => None,
        });
    reasons.extend(hangs.map(|ordinal| {
        format!(
            "the others still count {} as a member",
            seen.pod_name(ordinal)
        )
    }));
    reasons
}
