//! Checks whether clients write to several Galera members, and conflict there.

use serde_json::json;

use diagnose::replication::primary_services::select_pod_command;
use diagnose::report::advice::SpecChange;
use diagnose::report::check::{AuditFinding, CheckOutcome, Snippet};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use model::client_access::ClientKind;
use model::cluster::applications::pods::{containers_of, is_live, workload_of_pod};
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{selected_pod, selector_for_pod, writer_services};
use model::fact::Why;
use model::kubernetes::json::items;
use model::kubernetes::{POD_NAME_LABEL, Service};
use model::names::Ordinal;

use super::context::AuditContext;

const GALERA_PORT: u16 = 4567;
const AVAILABILITY: &str =
    "If that pod stops, writes fail until it is back, or until a switchover.";

pub(super) fn check_conflicts(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let (snapshot, load) = (context.snapshot, context.load()?);
    let Some(writers) = load.conflicting_writers() else {
        let note = context.note_for_servers("no frequent ones between members", load.servers.len());
        return Ok(CheckOutcome::Passed(note));
    };

    let pods = context.pod_names(&writers);
    let spreads = |service: &&Service| {
        let slices = snapshot.objects.endpoint_slices.known_items();
        let endpoints = slices
            .filter(|slice| slice.service == service.name)
            .flat_map(|slice| slice.is_ready_by_pod.keys());
        !service.is_for_readers()
            && selected_pod(snapshot, service).is_none()
            && endpoints.filter(|pod| pods.contains(pod)).count() > 1
    };
    let mut spreading = Vec::from_iter(snapshot.objects.services.known_items().filter(spreads));
    // The one that clients name, or else the usual way in.
    spreading.sort_by_cached_key(|service| {
        (
            redirect_clients(snapshot, service, "").is_empty(),
            service.is_headless,
            service.name.len(),
        )
    });
    let service = spreading.first().copied();

    let cause = service.map_or_else(
        || "clients write to".to_owned(),
        |service| format!("Service {} spreads writers over", service.name),
    );
    let summary = format!(
        "transactions fail with error 1213 (deadlock): {cause} {}",
        pods.join(", ")
    );
    let (conflicts, transactions) = load.conflict_counts();
    let finding = Finding::new(&rules::WRITE_CONFLICTS, summary)
        .with_evidence(
            "conflicts since the start",
            format!("{conflicts} of {transactions} transactions"),
        )
        .with_pods(pods);
    Ok(CheckOutcome::Found(vec![send_writers_to_one(
        snapshot, finding, service, writers[0],
    )]))
}

fn send_writers_to_one(
    snapshot: &Snapshot,
    finding: Finding,
    spreading: Option<&Service>,
    member: Ordinal,
) -> AuditFinding {
    let (cluster, pod) = (&snapshot.target.name, snapshot.pod_name(member));
    let redirect_to = |name: &str| {
        let mut commands =
            spreading.map_or_else(Vec::new, |from| redirect_clients(snapshot, from, name));
        if commands.is_empty() {
            commands.push(Verb::Top.command(&format!("{cluster} --by client")));
        }
        commands
    };
    let mut for_writers = writer_services(snapshot).into_iter();
    if let Some(Service { name, .. }) =
        for_writers.find(|service| selected_pod(snapshot, service).is_some())
    {
        let fix = format!(
            "Give the applications the host {name}, which leads to one member, and restart them."
        );
        return AuditFinding::new(finding, fix).with_commands(redirect_to(name));
    }

    // The members may find each other through such a Service.
    match spreading
        .filter(|service| !service.is_headless && !service.unchanged_ports.contains(&GALERA_PORT))
    {
        Some(service) if service.gitops.is_some() => {
            let fix = format!(
                "Send all clients to {pod}. {AVAILABILITY} Set in the source of Service {}:",
                service.name
            );
            let patch = json!({"spec": {"selector": selector_for_pod(snapshot, service, member)}});
            AuditFinding::new(finding, fix).with_snippet(Snippet::Yaml(patch))
        }
        Some(service) => {
            let fix = format!(
                "Send all clients to {pod}, and restart those that keep connections open. Change your manifest, too. {AVAILABILITY}"
            );
            AuditFinding::new(finding, fix)
                .with_commands([select_pod_command(snapshot, service, member)])
        }
        None => {
            let name = format!("{cluster}-primary");
            let fix = format!(
                "Add a Service for {pod}, and give the applications the host {name}. {AVAILABILITY}"
            );
            let expose = format!(
                "expose pod {pod} --name {name} --port 3306 --selector {POD_NAME_LABEL}={pod}"
            );
            AuditFinding::new(finding, fix)
                .with_commands([NextCommand::kubectl(&expose)])
                .with_commands(redirect_to(&name))
        }
    }
}

/// The commands that change the host of the Deployments that name `from` in a plain variable.
fn redirect_clients(snapshot: &Snapshot, from: &Service, to: &str) -> Vec<NextCommand> {
    let pods = snapshot
        .clients
        .objects
        .iter()
        .flat_map(|objects| objects.pods.known_items());
    let own_domain = format!(".{}", snapshot.target.namespace);
    let mut commands = Vec::new();
    for pod in pods.filter(|pod| is_live(pod)) {
        let client = workload_of_pod(pod);
        for container in containers_of(&pod["spec"]) {
            let changes = items(&container["env"]).iter().filter_map(|variable| {
                let name = variable["name"]
                    .as_str()
                    .filter(|name| name.to_uppercase().contains("HOST"))?;
                let rest = variable["value"].as_str()?.strip_prefix(&from.name)?;
                let is_service =
                    rest.is_empty() || rest.starts_with(':') || rest.starts_with(&own_domain);
                is_service.then_some(SpecChange::SetVariable {
                    container: container["name"].as_str()?.to_owned(),
                    assignment: format!("{name}={to}{rest}"),
                })
            });
            for command in changes.map(|change| change.of(client.path())) {
                if client.kind == ClientKind::Deployment && !commands.contains(&command) {
                    commands.push(command);
                }
            }
        }
    }
    commands
}
