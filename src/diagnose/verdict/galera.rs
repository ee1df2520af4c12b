//! Galera findings about components: which member is in which one, judged by sets of members.

mod files;
mod load;
mod members;
mod switches;
mod transfer;

pub(super) use load::check_mixed_versions;

use std::collections::BTreeSet;

use model::cluster::galera::{Component, UnconfirmedMemberKind};
use model::cluster::server::{GaleraState, Server};
use model::galera::wsrep::{ClusterStatus, LocalState, WsrepStatus};
use model::names::Ordinal;

use crate::report::finding::Finding;
use crate::report::rules::galera as rule;

use crate::evidence::exit::ServerAvailability;
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

pub(super) fn galera_findings(context: &VerdictContext) -> Vec<Finding> {
    if !context.is_galera() {
        return Vec::new();
    }

    let mut findings = component_findings(context);
    findings.extend(check_no_primary_component(context));
    findings.extend(check_pods_not_in_component(context));
    findings.extend(external_member_findings(context));
    findings.extend(check_quorum_margin(context));
    let file_findings = files::state_file_findings(context);
    findings.extend(members::member_findings(context, &file_findings));
    findings.extend(transfer::state_transfer_findings(context));
    findings.extend(file_findings);
    findings.extend(load::workload_findings(context));
    findings
}

/// A phrase that says how many members are Synced, if there is exactly one primary component.
pub(super) fn galera_summary(context: &VerdictContext) -> Option<String> {
    let [_] = primary_components(context).as_slice() else {
        return None;
    };

    let wanted: BTreeSet<Ordinal> = context.desired_ordinals().collect();
    let synced_count = responding_members(context)
        .filter(|(ordinal, galera)| wanted.contains(ordinal) && galera.status.is_synced())
        .count();
    Some(format!(
        "{synced_count} of {} members Synced in one primary component",
        wanted.len()
    ))
}

/// Whether clients can use a Galera member with this status. `None` for a member that is Primary
/// and in a transitional state, such as joining or donating.
pub(super) fn member_serves_clients(status: &WsrepStatus) -> Option<bool> {
    match (&status.cluster_status, &status.local_state) {
        (ClusterStatus::Primary, LocalState::Synced) => Some(status.is_serving()),
        (ClusterStatus::Primary, LocalState::Inconsistent) => Some(false),
        (ClusterStatus::Primary, _) => None,
        _ => Some(false),
    }
}

/// The Galera state of every server that responded and has one.
fn responding_members<'a>(
    context: &VerdictContext<'a>,
) -> impl Iterator<Item = (Ordinal, &'a GaleraState)> + use<'a> {
    context
        .responding_servers()
        .filter_map(|(ordinal, server): (_, &Server)| Some((ordinal, server.galera.as_ref()?)))
}

fn primary_components<'a>(context: &'a VerdictContext) -> Vec<&'a Component> {
    context.components.primary_components().collect()
}

/// The ordinals of all pods that a Galera component counts as members, including pods that do not
/// respond.
fn ordinals_in_view(component: &Component) -> BTreeSet<Ordinal> {
    let unresponsive = component
        .unconfirmed_members
        .iter()
        .filter_map(|other| match other.kind {
            UnconfirmedMemberKind::Unresponsive(ordinal) => Some(ordinal),
            UnconfirmedMemberKind::Arbitrator
            | UnconfirmedMemberKind::InOtherView(_)
            | UnconfirmedMemberKind::External => None,
        });
    component
        .ordinals
        .iter()
        .copied()
        .chain(unresponsive)
        .collect()
}

pub(super) fn has_primary_component(context: &VerdictContext) -> bool {
    responding_members(context).any(|(_, galera)| galera.status.is_primary())
}

/// The ordinals of the members whose server is hung or could not be queried, and so may still be
/// running.
fn unresponsive_members(context: &VerdictContext) -> Vec<Ordinal> {
    let may_be_running = |ordinal: &Ordinal| {
        matches!(
            context.availability(*ordinal),
            ServerAvailability::Unknown(_)
        ) || (context.availability(*ordinal) == ServerAvailability::Hung)
    };
    context
        .snapshot
        .members
        .keys()
        .copied()
        .filter(may_be_running)
        .collect()
}

/// Adds evidence for each responding member for which `value_of` returns a value.
fn with_member_evidence<'a>(
    context: &VerdictContext<'a>,
    mut finding: Finding,
    source: &str,
    value_of: impl Fn(Ordinal, &'a GaleraState) -> Option<String>,
) -> Finding {
    for (ordinal, galera) in responding_members(context) {
        if let Some(value) = value_of(ordinal, galera) {
            finding =
                finding.with_evidence(format!("{source} on {}", context.pod_name(ordinal)), value);
        }
    }
    finding
}

/// The names in a member's own view of the cluster.
fn format_view(galera: &GaleraState) -> String {
    galera
        .last_primary_view_members
        .iter()
        .map(|member| member.name.as_str())
        .collect::<Vec<_>>()
        .join(", ")
}

/// Findings about how the primary components relate to each other: split brain, two clusters,
/// renegotiation, zero UUID.
fn component_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings = Vec::new();
    let zero_uuid_members: Vec<Ordinal> = responding_members(context)
        .filter(|(_, galera)| {
            galera.status.is_primary() && galera.status.cluster_state_uuid.is_nil()
        })
        .map(|(ordinal, _)| ordinal)
        .collect();
    if !zero_uuid_members.is_empty() {
        let names = context.pod_names(zero_uuid_members.iter().copied());
        let summary = format!(
            "the cluster of {} has a zero UUID: the data of its members was never compared",
            join_with_and(&names)
        );
        let finding = Finding::new(&rule::ZERO_UUID, summary);
        let finding = with_member_evidence(
            context,
            finding,
            "wsrep_cluster_state_uuid, wsrep_last_committed",
            |ordinal, galera| {
                let position = galera
                    .status
                    .last_committed
                    .map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
                zero_uuid_members
                    .contains(&ordinal)
                    .then(|| format!("{}, {position}", galera.status.cluster_state_uuid))
            },
        );
        findings.push(finding.with_pods(names));
    }

    let is_negotiating = |galera: &GaleraState| {
        galera
            .status
            .evs_state
            .as_deref()
            .is_some_and(|state| state != "OPERATIONAL")
    };
    let is_settled = !responding_members(context).any(|(_, galera)| is_negotiating(galera));
    let split = context.components.split_brain_components();
    if !split.is_empty() && is_settled {
        findings.push(split_brain_finding(context, &split));
    } else if !split.is_empty()
        || !is_settled
        || context.components.is_membership_changing()
        || conf_ids_differ(context)
    {
        let finding = Finding::new(
            &rule::RENEGOTIATING,
            "membership is being renegotiated: check again in ten seconds",
        );
        let finding =
            with_member_evidence(context, finding, "wsrep_evs_state, view", |_, galera| {
                Some(format!(
                    "{}; {}",
                    galera.status.evs_state.as_deref().unwrap_or("none"),
                    format_view(galera)
                ))
            });
        let status = context.status_command_arguments();
        findings.push(finding.suggest_plugin_command(&format!("{status} --settled")));
    }

    findings
}

/// Whether members of one component have different `wsrep_cluster_conf_id`s: one of them does not
/// know the newest view yet.
fn conf_ids_differ(context: &VerdictContext) -> bool {
    context.components.primary_components().any(|component| {
        let ids: BTreeSet<Option<u64>> = responding_members(context)
            .filter(|(ordinal, galera)| {
                component.ordinals.contains(ordinal) && galera.status.is_primary()
            })
            .map(|(_, galera)| galera.status.conf_id)
            .collect();
        ids.len() > 1
    })
}

fn split_brain_finding(context: &VerdictContext, primaries: &[&Component]) -> Finding {
    let state_uuids: BTreeSet<_> = primaries
        .iter()
        .map(|component| component.state_uuid)
        .collect();
    let groups: Vec<String> = primaries
        .iter()
        .map(|component| {
            format!(
                "[{}]",
                join_with_and(&context.pod_names(component.ordinals.iter().copied()))
            )
        })
        .collect();

    let (rule, problem) = if state_uuids.len() > 1 {
        let count = match primaries.len() {
            2 => "two".to_owned(),
            count => count.to_string(),
        };
        (
            &rule::TWO_CLUSTERS,
            format!("{count} clusters with different histories"),
        )
    } else {
        (&rule::SPLIT_BRAIN, "split brain".to_owned())
    };

    let finding = Finding::new(
        rule,
        format!(
            "{problem}: {} are separate primary components",
            join_with_and(&groups)
        ),
    );
    let finding = with_member_evidence(context, finding, "state UUID, view", |_, galera| {
        galera.status.is_primary().then(|| {
            format!(
                "{}; {}",
                galera.status.cluster_state_uuid,
                format_view(galera)
            )
        })
    });
    let members: BTreeSet<Ordinal> = primaries
        .iter()
        .flat_map(|component| component.ordinals.iter().copied())
        .collect();
    finding.with_pods(context.pod_names(members))
}

/// Returns a finding if no responding Galera member is in a primary component.
fn check_no_primary_component(context: &VerdictContext) -> Option<Finding> {
    let responding: Vec<Ordinal> = responding_members(context)
        .map(|(ordinal, _)| ordinal)
        .collect();
    if responding.is_empty() || has_primary_component(context) {
        return None;
    }

    let names = context.pod_names(responding);
    let unresponsive = context.pod_names(unresponsive_members(context));
    let (rule, summary) = if unresponsive.is_empty() {
        (
            &rule::NO_PRIMARY,
            format!(
                "no primary component: {} {} no statements",
                join_with_and(&names),
                singular_or_plural(&names, "accepts", "accept")
            ),
        )
    } else {
        let summary = format!(
            "no member that responds is Primary; {} could not be queried, and may be Primary",
            join_with_and(&unresponsive)
        );
        (&rule::PRIMARY_UNCERTAIN, summary)
    };

    let finding = with_member_evidence(
        context,
        Finding::new(rule, summary),
        "wsrep_cluster_status, live members",
        |_, galera| {
            let live: Vec<&str> = galera
                .status
                .incoming_addresses
                .iter()
                .map(String::as_str)
                .collect();
            Some(format!(
                "{}; {}",
                cluster_status_name(&galera.status),
                if live.is_empty() {
                    "none".to_owned()
                } else {
                    live.join(", ")
                }
            ))
        },
    );
    Some(finding.with_pods(names))
}

fn cluster_status_name(status: &WsrepStatus) -> &str {
    match &status.cluster_status {
        ClusterStatus::Primary => "Primary",
        ClusterStatus::NonPrimary => "non-Primary",
        ClusterStatus::Disconnected => "Disconnected",
        ClusterStatus::Other(other) => other,
    }
}

/// Returns a finding for pods that could not be queried and are not members of the only primary
/// component.
fn check_pods_not_in_component(context: &VerdictContext) -> Option<Finding> {
    let [component] = primary_components(context)[..] else {
        return None;
    };

    let in_view = ordinals_in_view(component);
    let lost: Vec<Ordinal> = unresponsive_members(context)
        .into_iter()
        .filter(|ordinal| !in_view.contains(ordinal) && !context.is_on_failed_node(*ordinal))
        .collect();
    if lost.is_empty() {
        return None;
    }

    let names = context.pod_names(lost);
    let finding = Finding::new(
        &rule::NOT_IN_VIEW,
        format!(
            "the cluster runs without {}, which could not be queried",
            join_with_and(&names)
        ),
    );
    let finding = with_member_evidence(context, finding, "wsrep_cluster_members", |_, galera| {
        galera.status.is_primary().then(|| format_view(galera))
    });
    Some(
        finding
            .suggest_kubectl(&format!("logs {} --tail=50", names[0]))
            .with_pods(names),
    )
}

/// Findings for members of a primary component that are not pods of this StatefulSet.
fn external_member_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings = Vec::new();
    for component in context.components.primary_components() {
        let others_of_kind = |kind: UnconfirmedMemberKind| {
            component
                .unconfirmed_members
                .iter()
                .filter(move |other| other.kind == kind)
        };
        let empty_addresses = responding_members(context)
            .filter(|(ordinal, _)| component.ordinals.contains(ordinal))
            .map(|(_, galera)| {
                galera
                    .status
                    .incoming_addresses
                    .iter()
                    .filter(|address| address.is_empty())
                    .count()
            })
            .max();
        let arbitrators = others_of_kind(UnconfirmedMemberKind::Arbitrator)
            .count()
            .max(empty_addresses.unwrap_or(0));
        let with_views = |finding| {
            with_member_evidence(
                context,
                finding,
                "wsrep_cluster_members",
                |ordinal, galera| {
                    component
                        .ordinals
                        .contains(&ordinal)
                        .then(|| format_view(galera))
                },
            )
        };

        if arbitrators > 0 {
            let finding = Finding::new(
                &rule::ARBITRATOR,
                format!("{arbitrators} of the votes come from arbitrators without data"),
            );
            findings.push(with_member_evidence(
                context,
                finding,
                "wsrep_incoming_addresses",
                |_, galera| Some(galera.status.incoming_addresses.join(",")),
            ));
        }

        let strangers: Vec<String> = others_of_kind(UnconfirmedMemberKind::External)
            .map(|member| format!("{} ({})", member.name, member.address))
            .collect();
        if !strangers.is_empty() {
            let summary = format!(
                "the cluster has members outside of this StatefulSet: {}",
                join_with_and(&strangers)
            );
            findings.push(with_views(Finding::new(&rule::OUTSIDE_MEMBER, summary)));
        }
    }
    findings
}

/// Returns a finding if losing one more member would end the quorum, or if the number of votes is
/// even.
fn check_quorum_margin(context: &VerdictContext) -> Option<Finding> {
    let [component] = primary_components(context)[..] else {
        return None;
    };

    let quorum = component.quorum(context.snapshot)?;
    let in_view = ordinals_in_view(component);
    let wanted: Vec<Ordinal> = context.desired_ordinals().collect();
    let absent: Vec<Ordinal> = wanted
        .iter()
        .copied()
        .filter(|ordinal| !in_view.contains(ordinal))
        .collect();

    let (rule, summary) = if quorum.tolerated_failures() == 0 && !absent.is_empty() {
        let remaining = wanted.len() - absent.len();
        let summary = format!(
            "one more loss stops all writes: {remaining} of {} members are left in the primary component",
            wanted.len()
        );
        (&rule::NO_QUORUM_MARGIN, summary)
    } else if absent.is_empty() && quorum.total_weight().is_multiple_of(2) {
        (
            &rule::EVEN_SIZE,
            format!(
                "the cluster has an even number of votes ({})",
                quorum.total_weight()
            ),
        )
    } else {
        return None;
    };

    let finding = Finding::new(rule, summary)
        .with_evidence("wsrep_cluster_weight", quorum.total_weight())
        .with_evidence(
            "members that may fail at the same time",
            quorum.tolerated_failures(),
        );
    Some(finding.with_pods(context.pod_names(absent)))
}
