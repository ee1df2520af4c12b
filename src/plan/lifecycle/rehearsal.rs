//! Which starts are rehearsed before an operation begins, and what follows from the results.

use std::collections::{BTreeMap, BTreeSet};

use diagnose::manager::edit_options_command;
use diagnose::manager::has_operator;
use diagnose::manifests::helper::rehearsal::{RehearsalOutcome, RehearsalRequest};
use diagnose::report::age::seconds_since;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::volumes::series::SeriesChange;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::{Incompatibility, count_by_kind};
use model::fact::{Fact, Why};
use model::kubernetes::Container;
use model::names::Ordinal;
use model::passwords::CheckedCredentials;
use model::version::image_with_version;
use model::version::{Version, image_repository};

use crate::engine::decision::Note;
use crate::engine::guards::{Objection, REHEARSAL, judge_pod_passwords};

use super::preview::PreparedOperation;

/// After this time, ConfigMaps and Secrets may have changed since the start of a canary.
const CANARY_VALIDITY_SECONDS: i64 = 3600;
const UNPROVEN_ADVICE: &str =
    "remove that obstacle; to continue without the rehearsal, add --skip-rehearsal";

/// The members whose start is rehearsed. Of the serving ones that the plan restarts, these are the
/// first and the last of each StatefulSet, because start scripts choose the role by the ordinal.
/// A canary that has just started on the same revision stands for all but the lowest ordinal.
#[must_use]
pub fn starts_to_rehearse(prepared: &PreparedOperation) -> Vec<RehearsalRequest<'_>> {
    if !REHEARSAL.applies_to(prepared.goal) {
        return Vec::new();
    }
    let snapshot = &prepared.snapshot;
    let mut ordinals = BTreeSet::from_iter(prepared.impact().interrupted());
    let mut new_options = &[][..];
    if let Some(change) = prepared.task.traits().new_settings {
        new_options = change.options;
        if change.needs_rehearsal {
            ordinals.extend(snapshot.desired_ordinals());
        }
    }
    let new_image = new_image(prepared);
    let request = |ordinal: &Ordinal| {
        let member = snapshot.members.get(ordinal)?;
        Some(RehearsalRequest {
            ordinal: *ordinal,
            pod: member.pod.as_ref()?,
            new_image,
            new_options,
            checks_passwords: prepared.has_unread_passwords,
        })
    };

    let first_and_last = snapshot.workloads().flat_map(|set| {
        let has_canary = prepared.goal.kind().changes_image
            && !prepared.has_unread_passwords
            && new_image.is_none_or(|image| image == set.pod_layout.image)
            && snapshot.member_pods().any(|pod| {
                pod.is_ready
                    && pod.revision.as_ref() == Some(&set.update_revision)
                    && seconds_since(snapshot.taken_at, pod.created_at) < CANARY_VALIDITY_SECONDS
            });
        let mut requests = ordinals
            .iter()
            .filter(|ordinal| snapshot.workload_of(**ordinal).name == set.name)
            .filter(move |ordinal| !has_canary || **ordinal == set.first_ordinal())
            .filter_map(request);
        [requests.next(), requests.next_back()]
    });
    first_and_last.flatten().collect()
}

/// The image that an upgrade sets.
pub(super) fn new_image(prepared: &PreparedOperation) -> Option<&str> {
    if !prepared.goal.kind().changes_image {
        return None;
    }
    let mut steps = prepared.plan.steps.iter().rev();
    steps.find_map(|it| Some(it.action.old_and_new_rollout()?.1.image.as_str()))
}

/// The member whose definitions are tried on the image of an upgrade to another series, with that image.
#[must_use]
pub fn image_to_check(prepared: &PreparedOperation) -> Option<(Ordinal, &str)> {
    let snapshot = &prepared.snapshot;
    let mut changes = starts_to_rehearse(prepared)
        .into_iter()
        .filter_map(|it| Some((it.ordinal, it.new_image?)));
    changes.find(|(member, image)| {
        !prepared.task.traits().is_undo
            && responding_server(snapshot, *member).is_some()
            && SeriesChange::find(snapshot, *member, image).is_some()
    })
}

/// The warning of a plan that does not try the new series.
#[must_use]
pub fn unchecked_image_note(prepared: &PreparedOperation) -> Option<Note> {
    let (_, image) = image_to_check(prepared)?;
    Some(Note::warning(format!(
        "The new version may change settings, or reject your SQL: `kubectl mariadb upgrade {} --image {image} --check` asks it.",
        prepared.snapshot.target.name
    )))
}

/// The refusal of `command_line`, if the new version is incompatible with any definition.
#[must_use]
pub fn incompatibility_refusal(
    version: &Version,
    found: &[Incompatibility],
    command_line: &str,
) -> Option<Refusal> {
    found.first()?;
    let summary = format!("{} would fail with {version}", count_by_kind(found));
    let lines = (found.iter())
        .map(|it| format!("{} {}: {}", it.subject.kind(), it.subject.name(), it.reason));
    let advice =
        "correct these, and run the command again; to upgrade all the same, add --allow-rejected";
    let refusal = Refusal::new(&rules::DEFINITIONS_REJECTED, summary);
    Some(
        (refusal.with_evidence(lines.chain([advice.to_owned()])))
            .suggest_plugin_command(command_line),
    )
}

/// The refusal of a command with `--yes`, if the definitions could not be tried.
#[must_use]
pub fn unchecked_image_refusal(image: &str, why: &Why, command_line: &str) -> Refusal {
    let summary = format!(
        "the definitions could not be tried with {image}, and the upgrade cannot be undone"
    );
    Refusal::new(&rules::REHEARSAL_FAILED, summary)
        .with_evidence([why.to_string(), UNPROVEN_ADVICE.to_owned()])
        .suggest_plugin_command(command_line)
}

/// The members whose settings the plan compares with those of their next start.
#[must_use]
pub fn restarted_servers(prepared: &PreparedOperation) -> BTreeSet<Ordinal> {
    let mut members = BTreeSet::from_iter(prepared.impact().interrupted());
    members.retain(|it| {
        REHEARSAL.applies_to(prepared.goal)
            && !prepared.goal.kind().is_urgent
            && responding_server(&prepared.snapshot, *it).is_some()
    });
    members
}

/// What the rehearsal of one member has shown.
#[derive(Clone, Debug)]
pub struct RehearsalReport {
    pub image: String,
    /// The version of the server in that image, if it has run.
    pub version: Option<Version>,
    /// The variables of that server that the rehearsal itself does not set, as far as it has reported them.
    pub variables: BTreeMap<String, String>,
    pub outcome: RehearsalOutcome,
    /// From the creation of its pod to the result, if it has passed.
    pub start_seconds: Option<u32>,
    /// The passwords that its pod has got, if the request asks for them.
    pub passwords: Fact<CheckedCredentials>,
}

impl RehearsalReport {
    /// For how long the server of `member` would not be Ready, without the time that its data takes.
    #[must_use]
    pub fn estimate_restart_seconds(&self, snapshot: &Snapshot, member: Ordinal) -> Option<u32> {
        let layout = snapshot.layout_of(member);
        // The kubelet notices the start at its next probe.
        let probes = layout.startup_probe.iter().chain(&layout.readiness_probe);
        Some(probes.fold(self.start_seconds?, |elapsed, probe| {
            elapsed
                .max(probe.initial_delay_seconds)
                .saturating_add(probe.period_seconds.div_ceil(2))
        }))
    }

    /// The refusal of the command `command_line`, if the pod must not be replaced.
    #[must_use]
    pub fn refusal(
        &self,
        snapshot: &Snapshot,
        request: &RehearsalRequest<'_>,
        command_line: &str,
    ) -> Option<Refusal> {
        let (pod, image) = (&request.pod.name, &self.image);
        if let Some((running, next)) = self.unrequested_version_change(snapshot, request)
            && running.series() != next.series()
        {
            let name = &snapshot.target.name;
            let summary = format!(
                "{pod} runs {running}, but would start with {next}, which cannot be undone"
            );
            let choices = [running]
                .into_iter()
                .chain((next > running).then_some(next));
            let refusal = Refusal::new(&rules::RESTART_CHANGES_SERIES, summary)
                .with_evidence([format!("version of {image} now: {next}")]);
            let container = snapshot.server_container_in(request.pod);
            let image_for = |version: &Version| {
                let untagged = if version == running {
                    container.and_then(Container::image_by_digest)
                } else {
                    Some(image.as_str())
                };
                image_with_version(image, &version.to_string()).or(untagged.map(str::to_owned))
            };
            return Some(
                choices
                    .filter_map(image_for)
                    .fold(refusal, |refusal, image| {
                        refusal.suggest(Verb::Upgrade, &format!("{name} --image {image}"))
                    }),
            );
        }

        let present_image = &snapshot.layout_of(request.ordinal).image;
        let move_advice = (image_repository(image) != image_repository(present_image)).then(|| {
            "for another vendor's image, install a second cluster, and restore a backup into it"
                .to_owned()
        });
        match &self.outcome {
            RehearsalOutcome::OtherDatadir { present, next } => {
                let summary = format!(
                    "{pod} would start without its data: with {image} it would use {next}, but the data is in {present}"
                );
                let limit = "if an option file on a PVC sets datadir, the rehearsal lacks it: add --skip-rehearsal";
                let refusal = Refusal::new(&rules::REHEARSAL_FAILED, summary);
                Some(match move_advice {
                    Some(advice) => refusal
                        .with_evidence([advice])
                        .suggest(Verb::CreateBackup, &snapshot.target.name),
                    None => refusal
                        .with_evidence([
                            format!("set datadir to {present}, and run the command again"),
                            limit.to_owned(),
                        ])
                        .suggest_plugin_command(command_line),
                })
            }
            RehearsalOutcome::Passed => request.new_numbers().find_map(|(name, wanted)| {
                let used: f64 = self.variables.get(name)?.parse().ok()?;
                ((used - wanted).abs() > 1e-6).then(|| {
                    let summary =
                        format!("{pod} would start with {name}={used}, not with {wanted}");
                    let lines = request.new_options.iter().map(|option| {
                        match option[2..].split_once('=') {
                            Some((other, _)) if other == name => format!("{name}={used}"),
                            _ => option[2..].to_owned(),
                        }
                    });
                    let set = Verb::SetConfig
                        .with_arguments([snapshot.target.name.clone()].into_iter().chain(lines));
                    Refusal::new(&rules::REHEARSAL_FAILED, summary).with_command(set)
                })
            }),
            RehearsalOutcome::Inconclusive(_) => None,
            RehearsalOutcome::Failed(why) if !request.new_options.is_empty() => {
                let summary = format!("{pod} would not start with these settings: {why}");
                let advice = "correct the values; if only the rehearsal has this fault, add --skip-rehearsal";
                let show = format!("config show {}", snapshot.target.name);
                Some(
                    Refusal::new(&rules::REHEARSAL_FAILED, summary)
                        .with_evidence([advice.to_owned()])
                        .suggest_plugin_command(&show),
                )
            }
            RehearsalOutcome::NotAdmitted(why) => {
                let summary = format!("{pod} would not come back, because of a policy or a quota");
                let advice = "adapt the pod template, the policy or the quota; if the policy only forbids you to create pods, add --skip-rehearsal";
                Some(
                    Refusal::new(&rules::REHEARSAL_FAILED, summary)
                        .with_evidence([why.clone(), advice.to_owned()])
                        .suggest_plugin_command(command_line),
                )
            }
            RehearsalOutcome::ImageUnavailable(why) if request.new_image.is_some() => {
                let summary = format!("{image} cannot be used: it cannot be pulled");
                Some(Refusal::new(&rules::IMAGE_UNUSABLE, summary).with_evidence([why.clone()]))
            }
            RehearsalOutcome::Failed(why) | RehearsalOutcome::ImageUnavailable(why) => {
                let summary = format!("{pod} would not work after a start with {image}: {why}");
                let is_about_option = why.contains("variable '") || why.contains("option '");
                let edit = edit_options_command(snapshot, request.ordinal)
                    .filter(|_| is_about_option && !has_operator(snapshot));
                let advice = "correct this and run the command again; if only the rehearsal has this fault, add --skip-rehearsal";
                Some(
                    Refusal::new(&rules::REHEARSAL_FAILED, summary)
                        .with_evidence([advice.to_owned()].into_iter().chain(move_advice))
                        .with_commands(Vec::from_iter(edit))
                        .suggest_plugin_command(command_line),
                )
            }
        }
    }

    /// The refusal of a command with `--yes`, if the rehearsal has proved nothing about a start
    /// that cannot be undone.
    #[must_use]
    pub fn unproven_start_refusal(
        &self,
        snapshot: &Snapshot,
        request: &RehearsalRequest<'_>,
        command_line: &str,
    ) -> Option<Refusal> {
        let RehearsalOutcome::Inconclusive(why) = &self.outcome else {
            return None;
        };
        let series = SeriesChange::find(snapshot, request.ordinal, &self.image)?.to;
        let summary = format!(
            "the start of {} could not be rehearsed, and the change to {series} cannot be undone",
            request.pod.name
        );
        Some(
            Refusal::new(&rules::REHEARSAL_FAILED, summary)
                .with_evidence([why.clone(), UNPROVEN_ADVICE.to_owned()])
                .suggest_plugin_command(command_line),
        )
    }

    /// The refusal if the next pod would get a password that the server rejects.
    #[must_use]
    pub fn password_refusal(&self, prepared: &PreparedOperation) -> Option<Refusal> {
        let Objection::Refusal(refusal) =
            judge_pod_passwords(&prepared.impact(), self.passwords.known()?)?
        else {
            return None;
        };
        Some(refusal.with_evidence([
            "someone who may read that Secret must run the reset, with their own login".to_owned(),
        ]))
    }

    /// Why a password of the server's container is still unknown, unless the outcome ends the command anyway.
    #[must_use]
    pub fn why_passwords_are_unread(&self, snapshot: &Snapshot, member: Ordinal) -> Option<&Why> {
        if !matches!(
            self.outcome,
            RehearsalOutcome::Passed | RehearsalOutcome::Inconclusive(_)
        ) {
            return None;
        }
        let server = &snapshot.layout_of(member).server_container;
        match &self.passwords {
            Fact::Unknown(why) => Some(why),
            Fact::Known(checked) => checked
                .credentials
                .iter()
                .map(|it| &it.credential)
                .filter(|it| {
                    it.is_in_unread_secret() && it.uses_of(member).any(|it| it.container == *server)
                })
                .find_map(|it| it.hash.as_result().err()),
        }
    }

    /// What the user should know before the operation continues.
    #[must_use]
    pub fn warnings(&self, snapshot: &Snapshot, request: &RehearsalRequest<'_>) -> Vec<String> {
        let pod = &request.pod.name;
        let mut warnings = Vec::new();
        if let RehearsalOutcome::Inconclusive(why) = &self.outcome {
            warnings.push(format!("the start of {pod} could not be rehearsed: {why}"));
        }
        if request.checks_passwords
            && let Some(why) = self.why_passwords_are_unread(snapshot, request.ordinal)
        {
            warnings.push(format!(
                "the next passwords of {pod} could not be checked: {why}"
            ));
        }
        if let Some((running, next)) = self.unrequested_version_change(snapshot, request) {
            warnings.push(format!(
                "{pod} runs {running}, and will start with {next} from {}",
                self.image
            ));
        }
        warnings
    }

    /// The running and the next version, if they differ although the operation is no upgrade.
    fn unrequested_version_change<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        request: &RehearsalRequest<'_>,
    ) -> Option<(&'a Version, &'a Version)> {
        let running = &responding_server(snapshot, request.ordinal)?.version;
        let next = self.version.as_ref()?;
        let revision = snapshot.revision_of(request.ordinal).name;
        let is_in_rollout = request.pod.revision != Some(revision);
        (request.new_image.is_none() && !is_in_rollout && running != next)
            .then_some((running, next))
    }
}
