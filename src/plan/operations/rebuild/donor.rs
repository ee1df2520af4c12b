//! Finds the source of the SST: exactly one primary component without the rebuilt member, with a
//! possible donor in it.

use std::collections::BTreeSet;

use diagnose::evidence::exit::{ServerAvailability, database_container, server_availability};
use diagnose::recover::find_server_down_proof;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::start::TRANSFER_REFUSED;
use model::cluster::galera::{Component, GaleraComponents, UnconfirmedMemberKind, donor_ordinals};
use model::cluster::member_lookup::{galera_state_of, member_datadir_state};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::LoggedFailureCause;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::can_stop::{MemberShutdownMode, PodStopRequest, ToleratedLoad};
use crate::engine::checks::gates::{
    reasons_against_removal, reasons_against_stop, why_pod_would_not_be_recreated,
};

/// The Galera component that keeps running while a member is rebuilt, and which of its members can
/// be the SST donor.
pub struct DonorComponent {
    pub component: Component,
    /// The members that can be the donor: Synced, and not desynced by hand.
    pub possible_donors: BTreeSet<Ordinal>,
}

impl DonorComponent {
    /// The members of the component other than the one that is rebuilt.
    pub(crate) fn members_except(&self, member: Ordinal) -> BTreeSet<Ordinal> {
        self.component
            .ordinals
            .iter()
            .copied()
            .filter(|ordinal| *ordinal != member)
            .collect()
    }

    /// A note on the expected SST: its method, its size and the possible donors.
    pub(crate) fn describe_sst(&self, snapshot: &Snapshot, name: &str) -> String {
        let donor_pods = snapshot.pod_names(self.possible_donors.iter());
        let first_donor = self.possible_donors.first().copied();
        let method = first_donor
            .and_then(|donor| galera_state_of(snapshot, donor))
            .map_or("", |galera| galera.sst_method.as_str());
        let size = first_donor
            .and_then(|donor| member_datadir_state(snapshot, donor)?.data_bytes)
            .map_or_else(String::new, |bytes| format!(", up to {} MiB", bytes >> 20));

        let donor_impact = match (method, self.possible_donors.len()) {
            ("rsync" | "mysqldump", 1) => {
                " It is the only possible donor, and accepts no writes meanwhile."
            }
            ("rsync" | "mysqldump", _) => " The donor accepts no writes meanwhile.",
            (_, 1) => {
                " It is the only possible donor: until the SST is complete, no other member has a good copy."
            }
            _ => "",
        };

        let deleted_files = match method {
            "mariabackup" => {
                " The SST deletes all other files in its data directory, unless `cpat` in the option group [sst] matches them (by default *.pem, *.err and *.log)."
            }
            "rsync" => {
                " The SST replaces all folders in its data directory by those of the donor, even if they are no databases."
            }
            _ => "",
        };

        format!(
            "{name} receives an SST ({method}{size}), not IST, from {}.{donor_impact}{deleted_files}",
            donor_pods.join(" or ")
        )
    }
}

/// Finds the Galera component that can provide the SST for `member`.
///
/// # Errors
/// No component can provide it. Also fails if the state of a running member is unknown, because
/// that member may have formed a separate component.
pub(crate) fn find_donor_component(
    snapshot: &Snapshot,
    member: Ordinal,
) -> Result<DonorComponent, PreconditionFailure> {
    let unknown_state = snapshot
        .members
        .keys()
        .filter(|ordinal| find_server_down_proof(snapshot, **ordinal).is_none())
        .find_map(|ordinal| match server_availability(snapshot, *ordinal) {
            ServerAvailability::Unknown(why) => Some(match why {
                Why::Forbidden(_) => why.clone(),
                why => Why::Failed(format!(
                    "the state of {} is unknown: {why}",
                    snapshot.pod_name(*ordinal)
                )),
            }),
            _ => None,
        });
    if let Some(why) = unknown_state {
        return Err(why.into());
    }

    let groups = GaleraComponents::from_snapshot(snapshot);
    let has_others =
        |component: &&Component| component.ordinals.iter().any(|ordinal| *ordinal != member);
    let primaries: Vec<&Component> = groups.primary_components().filter(has_others).collect();
    let name = snapshot.pod_name(member);

    // This is checked first: until all members know that one has joined or left, they appear to be
    // in several components for a moment.
    if groups.is_membership_changing() {
        let summary = format!(
            "{name} cannot be rebuilt at this moment: the members are negotiating their membership"
        );
        let refusal = Refusal::new(&rules::CANNOT_STOP_MEMBER, summary)
            .mark_as_transient()
            .with_evidence(describe_components(snapshot, &groups));
        return Err(refusal.suggest(Verb::Status, &snapshot.target.name).into());
    }

    let [component] = primaries[..] else {
        let (summary, because) = if primaries.is_empty() {
            (
                format!(
                    "no other member can be the donor for {name}: none is in a primary component"
                ),
                describe_components(snapshot, &groups),
            )
        } else {
            (
                format!(
                    "the other members of {} are in two primary components",
                    snapshot.target.name
                ),
                describe_components(snapshot, &groups),
            )
        };
        return Err(no_donor_refusal(snapshot, summary, because).into());
    };

    if component.state_uuid.is_nil() {
        return Err(no_donor_refusal(
            snapshot,
            "the other members have no state UUID (zero UUID), so it is unknown whether their data is the same".to_owned(),
            Vec::new(),
        ).into());
    }

    let possible_donors: BTreeSet<Ordinal> = component
        .ordinals
        .iter()
        .copied()
        .filter(|ordinal| *ordinal != member && can_be_donor(snapshot, *ordinal))
        .collect();
    if possible_donors.is_empty() {
        let summary = format!(
            "no other member can be the donor for {name}: none is Synced, or it is desynced by hand"
        );
        return Err(
            no_donor_refusal(snapshot, summary, describe_components(snapshot, &groups)).into(),
        );
    }

    Ok(DonorComponent {
        component: component.clone(),
        possible_donors,
    })
}

/// Refuses if a donor's recent log shows a rejected login of the SST account, because no member can
/// then receive an SST.
pub(crate) fn sst_login_refusal_from_logs(snapshot: &Snapshot) -> Option<Refusal> {
    let mut failures = snapshot
        .failing_containers
        .iter()
        .filter_map(|start| Some((&start.pod, start.failure.known()?.as_ref()?)));
    let (pod, failure) = failures
        .find(|(_, failure)| failure.cause == Some(LoggedFailureCause::SstLoginRejected))?;

    let refusal = sst_login_refusal(
        failure.logged_by_pod.as_deref().unwrap_or("the donor"),
        &failure.log_line,
    );
    Some(refusal.with_evidence([format!(
        "once the account is corrected, delete the pod {pod}: it then joins without `rebuild`"
    )]))
}

/// Builds the refusal for a donor that rejects the login of the SST account. All members use that
/// account, so none can receive an SST.
pub fn sst_login_refusal(donor: &str, error: &str) -> Refusal {
    let summary = format!(
        "no member can receive an SST: {donor} rejects the login of the SST account (wsrep_sst_auth)"
    );
    let refusal =
        Refusal::new(&TRANSFER_REFUSED, summary).with_evidence([format!("{donor}: {error}")]);
    refusal.suggest(Verb::Explain, TRANSFER_REFUSED.code)
}

/// The possible donors for `member` that would log in with the SST account to send their data.
pub fn donors_using_sst_account(
    snapshot: &Snapshot,
    member: Ordinal,
) -> impl Iterator<Item = Ordinal> + '_ {
    let uses_account = move |ordinal: Ordinal| {
        galera_state_of(snapshot, ordinal).is_some_and(|galera| galera.sst_method == "mariabackup")
    };
    snapshot.members.keys().copied().filter(move |ordinal| {
        *ordinal != member && can_be_donor(snapshot, *ordinal) && uses_account(*ordinal)
    })
}

/// Whether the member's server is crash-looping: its container has restarted and is not ready, and
/// the server does not respond. The container may be running for a moment between crashes, which
/// proves nothing.
pub fn is_crash_looping(snapshot: &Snapshot, member: Ordinal) -> bool {
    let database_container = snapshot
        .members
        .get(&member)
        .and_then(|member| database_container(snapshot, member));
    let is_unreachable = matches!(server_availability(snapshot, member), ServerAvailability::Unknown(why) if !matches!(why, Why::Forbidden(_) | Why::NotRequested));
    is_unreachable
        && database_container
            .is_some_and(|container| container.restart_count > 0 && !container.is_ready)
}

fn can_be_donor(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    galera_state_of(snapshot, ordinal)
        .is_some_and(|galera| galera.status.is_serving() && !galera.desync)
}

fn describe_components(snapshot: &Snapshot, groups: &GaleraComponents) -> Vec<String> {
    let describe = |component: &Component| {
        let names = snapshot.pod_names(component.ordinals.iter());
        format!(
            "{} component: {}",
            if component.is_primary {
                "primary"
            } else {
                "non-primary"
            },
            names.join(", ")
        )
    };
    groups.components.iter().map(describe).collect()
}

fn no_donor_refusal(snapshot: &Snapshot, summary: String, because: Vec<String>) -> Refusal {
    Refusal::new(&rules::NO_DONOR, summary)
        .with_evidence(because)
        .suggest(Verb::Status, &snapshot.target.name)
}

/// Builds the refusal for a rebuild during which the other members' state UUID has changed.
pub(crate) fn state_uuid_changed_refusal(snapshot: &Snapshot) -> Refusal {
    no_donor_refusal(
        snapshot,
        format!(
            "the other members of {} have another state UUID than when this operation began",
            snapshot.target.name
        ),
        Vec::new(),
    )
}

/// Refuses if the member cannot be stopped now.
///
/// If the member is in the primary component, the rules of `can-stop` apply (safety D1). Otherwise
/// it has to wait for a state transfer or a membership change among the other members. In both
/// cases Kubernetes must be able to recreate its pod. `load` is the load allowed on the other
/// members, which is limited only before the first step (safety D7).
pub(crate) fn member_stop_refusal(
    snapshot: &Snapshot,
    source: &DonorComponent,
    member: Ordinal,
    load: ToleratedLoad,
) -> Result<Option<Refusal>, Why> {
    let component = &source.component;
    let is_still_counted = component
        .unconfirmed_members
        .iter()
        .any(|other| other.kind == UnconfirmedMemberKind::Unresponsive(member));

    let mut reasons = if component.ordinals.contains(&member) {
        reasons_against_removal(snapshot, [member], load)?
    } else if is_still_counted {
        let mode = MemberShutdownMode::PossiblyAbrupt;
        reasons_against_stop(snapshot, &PodStopRequest::of_members([member], load, mode))?
    } else {
        why_component_is_busy(snapshot, source)
    };
    reasons.extend(why_pod_would_not_be_recreated(snapshot, member));
    if reasons.is_empty() {
        return Ok(None);
    }

    let name = snapshot.pod_name(member);
    let summary = format!("{name} cannot be rebuilt at this moment");
    Ok(Some(
        Refusal::new(&rules::CANNOT_STOP_MEMBER, summary)
            .mark_as_transient()
            .with_evidence(reasons)
            .suggest(Verb::CanStop, &name),
    ))
}

fn why_component_is_busy(snapshot: &Snapshot, source: &DonorComponent) -> Vec<String> {
    let mut reasons = Vec::new();
    let groups = GaleraComponents::from_snapshot(snapshot);
    let joiners = groups.joiners(snapshot);

    for ordinal in &source.component.ordinals {
        let name = snapshot.pod_name(*ordinal);
        let state = galera_state_of(snapshot, *ordinal)
            .and_then(|galera| galera.status.evs_state.as_deref())
            .unwrap_or("unknown");
        if state != "OPERATIONAL" {
            reasons.push(format!(
                "membership is being negotiated (wsrep_evs_state {state} on {name})"
            ));
        }
    }

    reasons.extend(donor_ordinals(snapshot).iter().map(|ordinal| {
        format!(
            "{} is the donor of another member",
            snapshot.pod_name(*ordinal)
        )
    }));
    reasons.extend(joiners.iter().map(|ordinal| {
        format!(
            "{} is already receiving a state transfer",
            snapshot.pod_name(*ordinal)
        )
    }));

    let hanging_member = source
        .component
        .unconfirmed_members
        .iter()
        .find_map(|other| match other.kind {
            UnconfirmedMemberKind::Unresponsive(ordinal)
            | UnconfirmedMemberKind::InOtherView(ordinal)
                if !joiners.contains(&ordinal) =>
            {
                Some(ordinal)
            }
            _ => None,
        });
    reasons.extend(hanging_member.map(|ordinal| {
        format!(
            "the others still count {} as a member",
            snapshot.pod_name(ordinal)
        )
    }));

    reasons
}
