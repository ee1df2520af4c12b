//! Whether a command has done what it was asked, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use bed::testing::shape::PASSWORD_SECRET;
use mysql::prelude::Queryable;
use serde_json::{Value, json};

use super::Player;
use crate::life::backups::BACKUP_FOLDER;
use crate::life::command::{CommandResult, flag};
use crate::life::{name_of, text};

/// Those that a command may change for a while, and that have the same default in all series.
const SETTINGS: &str = "SELECT CONCAT_WS(' ', @@global.sql_mode, @@global.foreign_key_checks, \
    @@global.unique_checks, @@global.max_allowed_packet, @@event_scheduler, @@max_connections, \
    @@log_bin, @@sync_binlog, @@innodb_flush_log_at_trx_commit, @@log_bin_trust_function_creators)";
/// All but those that the plugin names after itself, and the one whose password each server draws.
const ACCOUNTS: &str = "SELECT GROUP_CONCAT(user, '@', host, ' ', \
    MD5(COALESCE(JSON_VALUE(priv, '$.authentication_string'), '')) ORDER BY user, host) \
    FROM mysql.global_priv WHERE user NOT LIKE 'kubectl%' AND user <> 'healthcheck'";

/// Something beside the data that the owner has set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Templates,
    ConfigMaps,
    Secret,
    Schedules,
    Settings,
    Accounts,
}

impl Part {
    /// The commands whose job it may be to change it.
    const fn changed_by(self) -> &'static [&'static str] {
        match self {
            Self::Templates => &["repair", "pvc move", "config", "scale"],
            Self::ConfigMaps | Self::Settings => &["repair", "config"],
            Self::Secret => &["password rotate"],
            Self::Schedules => &["backup schedule"],
            Self::Accounts => &["password", "restore", "sql", "database create"],
        }
    }
}

pub struct Setup {
    /// Without a running server, it lacks the settings and accounts.
    parts: BTreeMap<Part, Value>,
    pods: BTreeSet<String>,
}

impl Player<'_> {
    pub(super) fn read_setup(&self) -> Result<Setup> {
        let by_name = |objects: Vec<Value>, field: fn(Value) -> Value| -> Value {
            let entry = |object: Value| (name_of(&object).to_owned(), field(object));
            objects.into_iter().map(entry).collect()
        };
        let manifest = self.site.manifest();
        let declared = |mut objects: Vec<Value>| {
            objects.retain(|object| {
                object["metadata"]["ownerReferences"].is_null()
                    && manifest.iter().any(|it| name_of(it) == name_of(object))
            });
            objects
        };

        let secret = format!("secret/{PASSWORD_SECRET}");
        let mut parts = BTreeMap::from([
            (
                Part::Templates,
                by_name(declared(self.site.workloads()?), template_without_images),
            ),
            (
                Part::ConfigMaps,
                by_name(declared(self.site.list("configmap")?), |mut map| {
                    map["data"].take()
                }),
            ),
            (
                Part::Schedules,
                by_name(self.site.list("cronjob")?, |job| {
                    json!([job["spec"]["schedule"], job["spec"]["suspend"]])
                }),
            ),
            (
                Part::Secret,
                self.site.cluster.get_object(&secret)?["data"].take(),
            ),
        ]);
        let primary = self.site.primary();
        if let Ok(mut server) = primary.and_then(|pod| self.site.connect_auditor(name_of(&pod))) {
            for (part, query) in [(Part::Settings, SETTINGS), (Part::Accounts, ACCOUNTS)] {
                parts.insert(part, json!(server.query_first::<String, _>(query)?));
            }
        }
        Ok(Setup {
            parts,
            pods: self.member_uids()?,
        })
    }

    /// Says what is wrong with a command that has run undisturbed on a sound installation.
    pub(super) fn judge_effects(
        &self,
        args: &[String],
        result: &CommandResult,
        before: &Setup,
    ) -> Result<Option<String>> {
        // Exit code 3 reports a finding, such as an incomplete backup.
        if !result.is_refusal()
            && !matches!(result.code, Some(0 | 3))
            && !self.admits_partial_backup(&result.output)
        {
            return Ok(Some(result.summary()));
        }

        let after = self.read_setup()?;
        let line = args.join(" ");
        for (part, value) in &after.parts {
            let may_change =
                !result.is_refusal() && part.changed_by().iter().any(|name| line.starts_with(name));
            if let Some(old) = before
                .parts
                .get(part)
                .filter(|old| *old != value && !may_change)
            {
                self.site.log(&format!("before: {old}\nafter: {value}"));
                return Ok(Some(format!("it has changed the {part:?}")));
            }
        }

        Ok(if result.is_refusal() && before.pods != after.pods {
            Some("it was refused, and pods were replaced".to_owned())
        } else if result.is_success() && !self.has_done_its_job(args, before, &after)? {
            Some("it reports success, and has not done its job".to_owned())
        } else {
            None
        })
    }

    fn has_done_its_job(&self, args: &[String], before: &Setup, after: &Setup) -> Result<bool> {
        let has = |name: &str| args.iter().any(|arg| arg.starts_with(name));
        let value = |name| flag(args, &[name]).unwrap_or_default();
        let words: Vec<&str> = args.iter().map(String::as_str).collect();

        Ok(match words[..] {
            _ if has("--dry-run") => before.pods == after.pods && before.parts == after.parts,
            ["stop", ..] => after.pods.is_empty(),
            ["pvc", "move", ..] => before.pods.is_disjoint(&after.pods),
            ["restart", ..] if !has("--pod") => before.pods.is_disjoint(&after.pods),
            ["upgrade", ..] if has("--image") && !has("--partition") => {
                self.site.members()?.iter().all(|pod| {
                    let server = self.site.server_container(pod);
                    server.is_ok_and(|server| text(&server["image"]) == value("--image"))
                })
            }
            ["config", "set", _, setting, ..] => {
                let mut answers = Vec::new();
                for pod in self.site.members()? {
                    let mut server = self.site.connect_auditor(name_of(&pod))?;
                    answers.push(server.query_first(format!("SELECT @@global.{setting}"))?);
                }
                answers.iter().all(|answer| *answer == Some(true))
            }
            ["scale", ..] if has("--memory") => self.site.members()?.iter().all(|pod| {
                let server = self.site.server_container(pod);
                server.is_ok_and(|server| {
                    text(&server["resources"]["limits"]["memory"]) == value("--memory")
                })
            }),
            ["scale", name, ..] => {
                self.site.pods_of(name)?.len().to_string() == value("--replicas")
            }
            ["password", "rotate", ..] if !has("--finish") => {
                before.parts[&Part::Secret] != after.parts[&Part::Secret]
            }
            ["backup", "create", ..] if value("--to").contains(BACKUP_FOLDER) => {
                self.backups.at(value("--to")).is_some()
            }
            ["backup", "schedule", ..] if has("--cron") => {
                after.parts[&Part::Schedules] != json!({})
            }
            // The checks of the data and of the application judge the others.
            _ => true,
        })
    }
}

fn template_without_images(mut workload: Value) -> Value {
    let mut spec = workload["spec"].take();
    let mut pod = spec["template"]["spec"].take();
    for container in pod["containers"].as_array_mut().into_iter().flatten() {
        container["image"].take();
    }
    json!([
        pod,
        spec["strategy"],
        spec["updateStrategy"]["type"],
        spec["ordinals"],
        spec["persistentVolumeClaimRetentionPolicy"]
    ])
}
