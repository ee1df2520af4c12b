//! Compares the live objects with what their owner has declared, and will apply again.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use diagnose::manager::chart::place_options;
use diagnose::manifests::config::values::setting_key;
use diagnose::report::check::{AuditFinding, CheckOutcome, Snippet};
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit::DECLARATION_DIFFERS;
use model::cluster::audit::{AuditFacts, container_named};
use model::cluster::settings::ConfigSources;
use model::containers::redaction::may_contain_secret;
use model::declared::{Declarer, HelmRelease, NextApply, StoredRelease, last_applied_manifest};
use model::fact::Why;
use model::kubernetes::gitops::record::{AppliedKind, AppliedObject, FieldRole};
use model::kubernetes::json::items;
use model::kubernetes::{Workload, WorkloadKind};
use model::option_file::{Entry, format_option, join_arguments, parse_lines};
use model::volumes::quantity::parse_thousandths;

use super::context::{AuditContext, required};
use super::fix::known_release;
use crate::engine::gitops::commit::{CommitPart, merge_parts};
use crate::engine::gitops::fields::{WrittenField, is_generated, resolve_names};

/// By the name of the setting, the text that declares it.
type Options = BTreeMap<String, String>;
type OptionsReader = fn(&Value) -> Options;

/// A live object with its declaration. Only declared fields are compared: applying keeps the others.
struct DeclaredObject<'a> {
    live: &'a Value,
    manifest: Value,
    declarer: Declarer,
    next_apply: NextApply,
}

struct Difference {
    subject: String,
    present: String,
    declared: String,
}

/// False if the objects are known to have no declaration.
pub(super) fn may_be_declared(facts: &AuditFacts) -> bool {
    facts.config_sources.known().is_none_or(|sources| {
        let mut objects = sources.values().flat_map(compared_objects);
        objects.any(|live| declarer_of(live).is_some())
    })
}

pub(super) fn check_drift(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let journal = context.snapshot.objects.journal_summary.known();
    if journal.is_some_and(|journal| journal.unfinished_operation.is_some()) {
        return Err(Why::Failed("an operation is unfinished".to_owned()));
    }
    let sources = required(&context.facts.config_sources)?;
    let release = required(&context.facts.release)?;

    let (mut findings, mut declarer) = (Vec::new(), None);
    for set in context.snapshot.workloads() {
        let sources = sources.get(&set.name).ok_or(Why::NotRequested)?;
        for live in compared_objects(sources) {
            let Some(object) = DeclaredObject::find(live, release) else {
                continue;
            };
            findings.extend(object.field_findings(context, set));
            findings.extend(object.option_finding(context, set));
            declarer.get_or_insert(object.declarer);
        }
    }
    let declarer =
        declarer.ok_or_else(|| Why::Failed("its release lacks the objects".to_owned()))?;
    let mut distinct: Vec<AuditFinding> = Vec::new();
    for found in findings {
        if !distinct.contains(&found) {
            distinct.push(found);
        }
    }
    let note = format!("{declarer} would undo no image, resources, replicas or options");
    Ok(CheckOutcome::from_findings(distinct, note))
}

fn compared_objects(sources: &ConfigSources) -> impl Iterator<Item = &Value> {
    std::iter::once(sources.declared_object()).chain(sources.config_maps.values())
}

fn declarer_of(live: &Value) -> Option<Declarer> {
    if is_generated(live) {
        return None;
    }
    // A server-side apply leaves the annotation of an earlier client-side one outdated.
    let managers = items(&live["metadata"]["managedFields"]);
    let is_server_side = managers.iter().any(|entry| entry["operation"] == "Apply");
    let is_applied = !is_server_side && last_applied_manifest(live).is_some();
    (HelmRelease::of_object(live).map(Declarer::Helm))
        .or_else(|| is_applied.then_some(Declarer::KubectlApply))
}

impl<'a> DeclaredObject<'a> {
    fn find(live: &'a Value, release: &StoredRelease) -> Option<Self> {
        let declarer = declarer_of(live)?;
        let (manifest, next_apply) = match declarer {
            Declarer::Helm(_) => {
                let (kind, name) = (live["kind"].as_str()?, live["metadata"]["name"].as_str()?);
                (
                    release.manifest(kind, name)?.clone(),
                    release.next_apply(kind),
                )
            }
            Declarer::KubectlApply => (last_applied_manifest(live)?, NextApply::SetsBack),
        };
        Some(Self {
            live,
            manifest,
            declarer,
            next_apply,
        })
    }

    fn title(&self) -> String {
        let text = |field: &'a Value| field.as_str().unwrap_or_default();
        format!(
            "{} {}",
            text(&self.live["kind"]),
            text(&self.live["metadata"]["name"])
        )
    }

    fn finding(&self, differences: &[Difference]) -> Finding {
        let subjects = Vec::from_iter(differences.iter().map(|it| it.subject.as_str()));
        let command = self.declarer.command();
        let fields = format!("{} of {}", subjects.join(", "), self.title());
        let summary = match self.next_apply {
            NextApply::SetsBack => format!("the next `{command}` would change {fields}"),
            NextApply::ConflictsOrSetsBack => {
                format!("the next `{command}` would fail with a conflict, or change {fields}")
            }
            NextApply::Keeps => {
                format!("a `{command}` that changes the same value would overwrite {fields}")
            }
        };
        differences.iter().fold(
            Finding::new(&DECLARATION_DIFFERS, summary),
            |finding, it| {
                let values = format!("{} now; {} in {}", it.present, it.declared, self.declarer);
                finding.with_evidence(&it.subject, values)
            },
        )
    }

    /// One finding for each place in which the image, the resources or the replicas have to be set.
    fn field_findings(&self, context: &AuditContext, set: &Workload) -> Vec<AuditFinding> {
        let container = format!(
            "/spec/template/spec/containers/{}",
            set.pod_layout.server_container
        );
        let (kind, server) = match (context.snapshot.mariadb_object(), set.kind) {
            _ if self.live["kind"] == "ConfigMap" => return Vec::new(),
            (Some(object), _) => (AppliedKind::MariaDb(object.api_group), "/spec"),
            (None, WorkloadKind::Deployment) => (AppliedKind::Deployment, container.as_str()),
            (None, _) => (AppliedKind::StatefulSet, container.as_str()),
        };
        let object = AppliedObject {
            kind,
            name: self.live["metadata"]["name"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
        };
        let value_at = |object: &Value, path: &str| {
            Some(object.pointer(&resolve_names(path, object)?)?.clone())
        };

        let mut changes: Vec<(Difference, CommitPart)> = Vec::new();
        for (subject, role, parent) in [
            ("image", FieldRole::Image, server),
            ("resources", FieldRole::Resources, server),
            ("replicas", FieldRole::Replicas, "/spec"),
        ] {
            let path = format!("{parent}/{subject}");
            let Some(declared) = value_at(&self.manifest, &path) else {
                continue;
            };
            let present = value_at(self.live, &path).unwrap_or_default();
            // A stopped cluster is meant to start again.
            if is_as_declared(&present, &declared) || present == 0 {
                continue;
            }
            let difference = Difference {
                subject: subject.to_owned(),
                present: format_value(&present),
                declared: format_value(&declared),
            };
            let field = WrittenField {
                object: object.clone(),
                path,
                role,
                leaves_failed_primary: false,
            };
            let part = field.manifest_part(context.snapshot, self.live, &declared, present, false);
            changes.push((difference, part));
        }

        let parts = merge_parts(changes.iter().map(|(_, part)| part.clone()));
        let to_finding = |part: CommitPart| {
            let own = changes.extract_if(.., |(_, it)| it.description == part.description);
            let differences = Vec::from_iter(own.map(|(difference, _)| difference));
            AuditFinding::new(self.finding(&differences), part.description)
                .with_snippet(Snippet::Yaml(part.lines))
        };
        parts.into_iter().map(to_finding).collect()
    }

    fn option_finding(&self, context: &AuditContext, set: &Workload) -> Option<AuditFinding> {
        let (mut present, mut declared) = (Options::new(), Options::new());
        for (in_live, in_manifest, parse) in self.option_fields(set) {
            present.extend(parse(in_live));
            declared.extend(parse(in_manifest));
        }
        let mut names = Vec::from_iter(present.keys().chain(declared.keys()));
        names.retain(|name| present.get(*name) != declared.get(*name));
        names.sort();
        names.dedup();
        if names.is_empty() {
            return None;
        }

        let shown = |line: &String| match line.split_once('=') {
            Some((name, _)) if may_contain_secret(line) => format!("{name}=…"),
            _ => line.clone(),
        };
        let describe = |line: Option<&String>| {
            line.map_or("not set".to_owned(), |line| {
                let line = shown(line);
                line.split_once('=')
                    .map_or("set", |(_, value)| value)
                    .to_owned()
            })
        };
        let differences = Vec::from_iter(names.iter().map(|name| Difference {
            subject: (*name).clone(),
            present: describe(present.get(*name)),
            declared: describe(declared.get(*name)),
        }));
        let lines = Vec::from_iter(
            names
                .iter()
                .filter_map(|name| present.get(*name))
                .map(shown),
        );
        let (place, lines) = match (&self.declarer, known_release(context, set)) {
            (Declarer::Helm(_), release @ Some(_)) => {
                place_options(context.snapshot, release.as_ref(), lines)
            }
            (declarer, _) => {
                let source = match declarer {
                    Declarer::Helm(release) => {
                        format!("the values of release {} for", release.name)
                    }
                    Declarer::KubectlApply => "your manifest of".to_owned(),
                };
                (format!("{source} {}", self.title()), lines)
            }
        };

        names.retain(|name| !present.contains_key(*name));
        let removed = names
            .iter()
            .filter_map(|name| declared[*name].split('=').next());
        let removed = Vec::from_iter(removed).join(", ");
        let before = format!("Before the next `{}`", self.declarer.command());
        let finding = self.finding(&differences);
        if lines.is_empty() {
            let fix = format!("{before}, remove {removed} from {place}.");
            return Some(AuditFinding::new(finding, fix));
        }
        let fix = match removed.as_str() {
            "" => format!("{before}, set in {place}:"),
            _ => format!("{before}, remove {removed}, and set in {place}:"),
        };
        Some(AuditFinding::new(finding, fix).with_snippet(Snippet::Lines(lines)))
    }

    /// Each declared field that can hold options: live, declared, and how it is read.
    fn option_fields(&self, set: &Workload) -> Vec<(&Value, &Value, OptionsReader)> {
        let mut fields: Vec<(&Value, &Value, OptionsReader)> = Vec::new();
        for (key, text) in self.manifest["data"].as_object().into_iter().flatten() {
            let is_option_file = key.rsplit('.').next() == Some("cnf");
            let parse = if is_option_file {
                options_in_file
            } else {
                options_in_words
            };
            fields.push((&self.live["data"][key], text, parse));
        }
        let (live, manifest) = (&self.live["spec"], &self.manifest["spec"]);
        fields.push((&live["myCnf"], &manifest["myCnf"], options_in_file));

        let [live, manifest] = [live, manifest]
            .map(|spec| container_named(&spec["template"], &set.pod_layout.server_container));
        for list in ["command", "args"] {
            fields.push((&live[list], &manifest[list], options_in_words));
        }
        for variable in items(&manifest["env"]) {
            let namesake = items(&live["env"])
                .iter()
                .find(|it| it["name"] == variable["name"]);
            let name = variable["name"].as_str().unwrap_or_default();
            if let Some(namesake) = namesake.filter(|_| name.ends_with("_EXTRA_FLAGS")) {
                fields.push((&namesake["value"], &variable["value"], options_in_words));
            }
        }
        fields.retain(|(_, declared, _)| !declared.is_null());
        fields
    }
}

fn named_option(name: &str, value: Option<&str>) -> (String, String) {
    let name = name.replace('-', "_");
    let line = value.map_or_else(|| name.clone(), |value| format_option(&name, value));
    (setting_key(&name).to_owned(), line)
}

fn options_in_file(text: &Value) -> Options {
    let mut is_for_clients = false;
    let lines = parse_lines(text.as_str().unwrap_or_default());
    let options = lines.filter_map(|line| match line.entry {
        Entry::Group(group) => {
            is_for_clients = group.contains("client") || group.contains("dump") || group == "mysql";
            None
        }
        Entry::Option { name, value } if !is_for_clients => {
            Some(named_option(name, value.as_deref()))
        }
        _ => None,
    });
    options.collect()
}

/// In a script, a variable or a list of arguments.
fn options_in_words(field: &Value) -> Options {
    let texts = items(field).iter().chain([field]).filter_map(Value::as_str);
    let arguments = join_arguments(texts.flat_map(str::split_whitespace));
    let options = arguments.iter().map(|argument| {
        let (name, value) = model::cluster::settings::split_option(&argument[2..]);
        named_option(name, value)
    });
    options.collect()
}

/// Kubernetes adds fields, and writes amounts in its own way. A policy may pin an image to its digest.
fn is_as_declared(present: &Value, declared: &Value) -> bool {
    match declared {
        Value::Null => true,
        Value::Object(fields) => {
            (fields.iter()).all(|(key, value)| is_as_declared(&present[key], value))
        }
        _ => {
            let [present, declared] = [present, declared].map(format_value);
            let amount = parse_thousandths(&declared);
            present == declared
                || present.split('@').next() == Some(&declared)
                || amount.is_some() && amount == parse_thousandths(&present)
        }
    }
}

fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => json!(other)
            .to_string()
            .replace('"', "")
            .replace(':', ": ")
            .replace(',', ", "),
    }
}
