//! Members that a certificate locks out, and the commands that give all servers the same valid one.

use std::path::Path;

use model::cluster::replication_source::upstream_channel;
use model::containers::start_failure::certificate_error::{
    is_certificate_error, is_wrong_key_alert,
};
use model::kubernetes::SecretMount;
use model::names::Ordinal;
use model::replication::replica::IoThreadState;
use model::volumes::disk::Certificate;

use super::context::{VerdictContext, join_with_and};
use crate::evidence::exit::ServerAvailability;
use crate::evidence::restarts::is_in_back_off;
use crate::report::command::NextCommand;
use crate::report::finding::{Finding, Rule};
use crate::report::rules::{galera, kubernetes, managers, replication};

/// What a rejected certificate looks like to the other checks.
const SYMPTOM_RULES: &[&Rule] = &[
    &kubernetes::STARTING,
    &kubernetes::SLOW_START,
    &kubernetes::CRASH_LOOP,
    &kubernetes::CONTAINER_ENDED,
    &kubernetes::PROBE_KILLS,
    &galera::JOINING,
    &replication::CONNECTING,
    &replication::IO_STOPPED,
];

pub(super) fn attribute_to_certificates(context: &VerdictContext, findings: &mut Vec<Finding>) {
    for (ordinal, pod) in context.pods() {
        if let Some(finding) = check_rejected_certificate(context, ordinal) {
            findings
                .retain(|it| !(SYMPTOM_RULES.contains(&it.rule) && it.pods == [pod.name.as_str()]));
            findings.push(finding);
        }
    }
}

fn check_rejected_certificate(context: &VerdictContext, ordinal: Ordinal) -> Option<Finding> {
    let pod = context.pod_name(ordinal);
    let (effect, source, error) = if context.availability(ordinal) == ServerAvailability::Responding
    {
        let error = upstream_channel(context.snapshot, ordinal)
            .filter(|channel| channel.io_thread != IoThreadState::Yes)?
            .current_io_error()
            .filter(|error| is_certificate_error(&error.text))?;
        ("cannot connect to its source", "Last_IO_Error", &error.text)
    } else {
        (
            "cannot join",
            "log",
            context.snapshot.certificate_errors.get(&ordinal)?,
        )
    };

    // The files of a container that is down cannot be read. The others have the same Secret.
    let (holder, certificate) = std::iter::once(ordinal)
        .chain(context.desired_ordinals())
        .find_map(|member| Some((member, certificate_file(context, member)?)))?;
    let (cause, next_commands) = find_cause(context, ordinal, (holder, certificate));
    let summary = format!(
        "{pod} {effect}: the certificate {} {cause}",
        describe_file(context, holder, &certificate.path)
    );
    let finding = Finding {
        next_commands,
        ..Finding::new(&managers::CERTIFICATE_REJECTED, summary)
    };
    Some(
        finding
            .with_evidence(format!("{source} of {pod}"), error)
            .with_pods([pod]),
    )
}

/// What is wrong with the certificate, as the end of a sentence, and the commands for that.
fn find_cause(
    context: &VerdictContext,
    rejected: Ordinal,
    (holder, certificate): (Ordinal, &Certificate),
) -> (String, Vec<NextCommand>) {
    let edit = vec![edit_command(context, holder, &certificate.path)];
    if let Some(defect) = find_defect(context, certificate) {
        return (format!("{defect}. Replace it"), edit);
    }

    let digest = |file: &Certificate| file.authority.as_ref().map(|it| it.digest.clone());
    let (outdated, current): (Vec<Ordinal>, Vec<Ordinal>) = context
        .responding_servers()
        .map(|(member, _)| member)
        .partition(|member| {
            certificate_file(context, *member).is_some_and(|file| {
                digest(file) != digest(certificate) || find_defect(context, file).is_some()
            })
        });
    if !outdated.is_empty() {
        let cause = format!(
            "differs from the one in {}",
            join_with_and(&context.pod_names(outdated))
        );
        if !secret_mount(context, holder, &certificate.path).is_some_and(|it| it.is_updated) {
            return (
                format!("{cause}, where the files are not updated. Put the previous one back"),
                edit,
            );
        }
        // Any change of a pod makes the kubelet update its files, which otherwise takes a minute.
        let pods = context
            .pod_names(context.pods().map(|(member, _)| member))
            .join(" ");
        let now = context.snapshot.taken_at.as_second();
        let refresh = format!("annotate pod {pods} --overwrite kubectl-mariadb/refreshed={now}");
        return (
            format!("{cause}: not all pods have the new files yet"),
            vec![NextCommand::kubectl(&refresh)],
        );
    }

    let mut stale = servers_to_reload(context);
    // A reload adds the new CA to those that Galera has, and the first one of a name is used.
    let error = context.snapshot.certificate_errors.get(&rejected);
    if stale.is_empty()
        && error.is_some_and(|error| is_wrong_key_alert(error))
        && !is_in_back_off(context.snapshot, rejected)
    {
        let cause = "is checked against the previous CA, which has the same name. Issue it again \
                     with an authorityKeyIdentifier, or by a CA of another name";
        return (cause.to_owned(), edit);
    }
    let cause = if stale.is_empty() {
        // Two certificates may expire at the same time, and the CA may have changed alone. But the
        // error of a member that waits for its next start may be over.
        if !is_in_back_off(context.snapshot, rejected) {
            stale.extend(current.into_iter().filter(|member| *member != rejected));
        }
        "is valid, but the servers have not accepted each other".to_owned()
    } else {
        format!(
            "has changed, and the previous one is still loaded on {}",
            join_with_and(&context.pod_names(stale.clone()))
        )
    };
    let mut commands = reload_commands(context, &stale);
    commands.extend(retry_command(context, rejected));
    (cause, commands)
}

/// Why no server may load this file.
fn find_defect(context: &VerdictContext, certificate: &Certificate) -> Option<String> {
    let now = context.snapshot.taken_at;
    if certificate.not_after <= now {
        return Some(format!("expired at {}", certificate.not_after));
    }
    if certificate.not_before > now {
        return Some(format!("is not valid before {}", certificate.not_before));
    }
    let authority = certificate.authority.as_ref()?;
    (authority.has_signed == Some(false))
        .then(|| format!("is not signed by a CA in {}", authority.path))
}

/// The servers that have loaded another certificate than the valid one in their file.
pub(super) fn servers_to_reload(context: &VerdictContext) -> Vec<Ordinal> {
    let stale = context.responding_servers().filter_map(|(member, _)| {
        let file = certificate_file(context, member)?;
        (file.loaded_not_after? != file.not_after && find_defect(context, file).is_none())
            .then_some(member)
    });
    stale.collect()
}

/// `LOCAL` keeps the statement out of the binary log. The Galera provider reloads its files, too.
pub(super) fn reload_commands(context: &VerdictContext, members: &[Ordinal]) -> Vec<NextCommand> {
    let name = &context.snapshot.target.name;
    let reload = |member: &Ordinal| {
        NextCommand::sql_write(name, &context.pod_name(*member), "FLUSH LOCAL SSL")
    };
    members.iter().map(reload).collect()
}

/// The command that spares the wait for the next attempt of a rejected member.
fn retry_command(context: &VerdictContext, ordinal: Ordinal) -> Option<NextCommand> {
    let snapshot = context.snapshot;
    let pod = context.pod_name(ordinal);
    if upstream_channel(snapshot, ordinal).is_some_and(|channel| channel.name.is_empty()) {
        let reconnect = "STOP SLAVE IO_THREAD; START SLAVE IO_THREAD";
        return Some(NextCommand::sql_write(
            &snapshot.target.name,
            &pod,
            reconnect,
        ));
    }

    let claims = snapshot.objects.claims.known()?;
    (is_in_back_off(snapshot, ordinal)
        && snapshot.folder_lost_with_pod(ordinal).is_none()
        && claims
            .iter()
            .all(|claim| claim.deletion_timestamp.is_none() && claim.owner_pod.is_none())
        && context
            .pods()
            .all(|(other, pod)| other >= ordinal || pod.is_ready))
    .then(|| NextCommand::replace_pod(snapshot, ordinal))
}

pub(super) fn certificate_file<'a>(
    context: &VerdictContext<'a>,
    ordinal: Ordinal,
) -> Option<&'a Certificate> {
    context.data_dir_state(ordinal)?.certificate.as_ref()
}

fn secret_mount<'a>(
    context: &VerdictContext<'a>,
    ordinal: Ordinal,
    path: &str,
) -> Option<&'a SecretMount> {
    let mounts = context.snapshot.layout_of(ordinal).secret_mounts.iter();
    mounts
        .filter(|mount| Path::new(path).starts_with(&mount.path))
        .max_by_key(|mount| mount.path.len())
}

pub(super) fn describe_file(context: &VerdictContext, ordinal: Ordinal, path: &str) -> String {
    secret_mount(context, ordinal, path).map_or_else(
        || path.to_owned(),
        |mount| format!("{path} of Secret {}", mount.secret),
    )
}

/// The command that changes the file, or else shows where it comes from.
pub(super) fn edit_command(context: &VerdictContext, ordinal: Ordinal, path: &str) -> NextCommand {
    NextCommand::kubectl(&match secret_mount(context, ordinal, path) {
        Some(mount) => format!("edit secret {}", mount.secret),
        None => format!("describe pod {}", context.pod_name(ordinal)),
    })
}
