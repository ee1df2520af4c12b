//! Checks whether the cluster survives the loss of any one node or zone.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use diagnose::manager::chart::KnownChart;
use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::member_pod;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::kubernetes::{Node, Workload, ZONE_LABEL};
use model::names::Ordinal;

use super::context::{AuditContext, required};
use super::fix::{PodChange, fix_by_pod_change, known_release};

const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

pub(super) fn check_placement(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let snapshot = context.snapshot;
    let node_of = |ordinal| member_pod(snapshot, ordinal)?.node.clone();
    if let Some(unplaced) = snapshot
        .desired_ordinals()
        .find(|it| node_of(*it).is_none())
    {
        let pod = snapshot.pod_name(unplaced);
        return Err(Why::NotRunning(format!("{pod} is on no node")));
    }

    // A quorum survives the loss of a zone only with three of them.
    let domains_needed = if context.topology == Topology::Galera {
        3
    } else {
        2
    };
    let nodes = required(&context.facts.nodes);
    let all_nodes = nodes.as_ref().map_or(&[][..], |nodes| nodes.as_slice());
    let zones: BTreeSet<&String> = all_nodes.iter().flat_map(|node| &node.zone).collect();
    let has_zones = zones.len() >= domains_needed;
    let zone_of = |ordinal| {
        let name = node_of(ordinal)?;
        let is_own = |node: &&Node| node.name == name;
        all_nodes.iter().find(is_own)?.zone.clone()
    };

    let crowded = find_fatal_domain(context, "node", node_of)?;
    let crowded = match crowded {
        None if has_zones => find_fatal_domain(context, "zone", zone_of)?,
        crowded => crowded,
    };
    let Some((domain, members)) = crowded else {
        let note = match (nodes, has_zones) {
            (Err(why), _) => format!("spread over nodes; zones are unknown: {why}"),
            (Ok(_), true) => "spread over nodes and zones".to_owned(),
            (Ok(_), false) => "spread over nodes; there are too few zones".to_owned(),
        };
        return Ok(CheckOutcome::Passed(note));
    };

    let pods = context.pod_names(&members);
    let finding = Finding::new(
        &rules::SHARED_FAILURE_DOMAIN,
        format!("the loss of {domain} stops the cluster"),
    )
    .with_evidence(format!("members in {domain}"), pods.join(", "))
    .with_pods(pods);

    let finding = if nodes.is_ok() && all_nodes.len() < domains_needed {
        let fix = format!("Add nodes: the members require {domains_needed} or more.");
        AuditFinding::new(finding, fix)
    } else {
        fix_by_spreading(context, finding, &members, has_zones)?
    };
    Ok(CheckOutcome::Found(vec![finding]))
}

/// Finds a node or zone with several members, without which the others cannot continue.
fn find_fatal_domain(
    context: &AuditContext,
    kind: &str,
    domain_of: impl Fn(Ordinal) -> Option<String>,
) -> Result<Option<(String, Vec<Ordinal>)>, Why> {
    let snapshot = context.snapshot;
    let mut members_by_domain: BTreeMap<String, Vec<Ordinal>> = BTreeMap::new();
    for ordinal in snapshot.desired_ordinals() {
        if let Some(domain) = domain_of(ordinal) {
            members_by_domain.entry(domain).or_default().push(ordinal);
        }
    }
    members_by_domain.retain(|_, members| members.len() > 1);

    let mut quorum = None;
    if context.topology == Topology::Galera && !members_by_domain.is_empty() {
        let components = GaleraComponents::from_snapshot(snapshot);
        let primary = components.primary_components().next();
        let unknown = || Why::Failed("the votes of the members are unknown".to_owned());
        quorum = Some(
            primary
                .and_then(|it| it.quorum(snapshot))
                .ok_or_else(unknown)?,
        );
    }
    let is_fatal = |members: &[Ordinal]| match &quorum {
        Some(quorum) => !quorum.survives_loss(members.iter().copied()),
        None => members.len() == snapshot.desired_ordinals().count(),
    };

    let mut domains = members_by_domain.into_iter();
    let fatal = domains.find(|(_, members)| is_fatal(members));
    Ok(fatal.map(|(domain, members)| (format!("{kind} {domain}"), members)))
}

fn fix_by_spreading(
    context: &AuditContext,
    finding: Finding,
    members: &[Ordinal],
    has_zones: bool,
) -> Result<AuditFinding, Why> {
    let snapshot = context.snapshot;
    let mut movable = members.iter().copied();
    let mover = movable.rfind(|member| Some(*member) != context.primary());
    let mover = mover.unwrap_or(members[0]);
    let set = snapshot.workload_of(mover);

    if let Some(node) = &set.pod_layout.pinned_node {
        let fix = format!(
            "Remove what ties the pod template of {} to {node}.",
            set.name
        );
        return Ok(AuditFinding::new(finding, fix));
    }
    if !set.pod_layout.shared_pvcs_by_volume.is_empty() && set.claim_template_names.is_empty() {
        let fix = "Give each member a PVC of its own, from a volumeClaimTemplate.";
        return Ok(AuditFinding::new(finding, fix));
    }

    let pod = snapshot.pod_name(mover);
    let rebuild = Verb::Rebuild.command(&format!("{pod} --new-volume"));
    let keys = [HOSTNAME_LABEL]
        .into_iter()
        .chain(has_zones.then_some(ZONE_LABEL));
    let Some(constraints) = constraints_with(context, set, keys)? else {
        let fix = format!("Move {pod}. Its volume may be what keeps it in place.");
        return Ok(AuditFinding::new(finding, fix).with_commands([rebuild]));
    };

    let field = json!({"topologySpreadConstraints": constraints});
    // The schema of this chart rejects a list of constraints.
    let chart_values = match known_release(context, set).map(|release| release.chart.kind) {
        Some(KnownChart::CloudPiratesGalera) => {
            let terms = Vec::from_iter(constraints.iter().map(|constraint| {
                json!({"weight": 100, "podAffinityTerm": {
                    "topologyKey": constraint["topologyKey"],
                    "labelSelector": constraint["labelSelector"],
                }})
            }));
            json!({"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}})
        }
        _ => field.clone(),
    };
    let change = PodChange {
        action: format!(
            "Spread the pods. If its volume keeps {pod} in place after that, rebuild it with \
             --new-volume"
        ),
        pod_spec: field.clone(),
        operator_spec: Some(field),
        chart_values: Some(chart_values),
    };
    Ok(fix_by_pod_change(context, set, finding, change))
}

/// The spread constraints of `set`, with one for each of `keys`. `None` if it has them already.
fn constraints_with<'a>(
    context: &AuditContext,
    set: &Workload,
    keys: impl Iterator<Item = &'a str>,
) -> Result<Option<Vec<Value>>, Why> {
    let spec = &context.definition(set)?.pod_template["spec"];
    let existing = spec["topologySpreadConstraints"].as_array();
    let existing = existing.map_or(&[][..], Vec::as_slice);

    // The members of all StatefulSets count.
    let mut labels = set.selector.clone();
    for other in context.snapshot.workloads() {
        labels.retain(|key, value| other.pod_layout.pod_labels.get(key) == Some(value));
    }
    let added: Vec<Value> = keys
        .filter(|key| existing.iter().all(|it| it["topologyKey"] != *key))
        .map(|key| {
            json!({
                "maxSkew": 1,
                "topologyKey": key,
                "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {"matchLabels": labels},
            })
        })
        .collect();

    Ok((!added.is_empty()).then(|| [existing, &added].concat()))
}
