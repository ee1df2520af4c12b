//! Checks a wish to change settings, and works out what it takes.

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::member_lookup::responding_server;
use model::cluster::settings::{Variable, VariableValue, split_option};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::cluster::transfer::ByteSize;
use model::failure::Failure;
use model::names::Ordinal;

use super::ClusterConfig;
use super::declarations::MemberConfig;
pub use super::edits::SettingsEdit;
use super::edits::{EditCollector, as_argument};
use super::values::{
    Assignment, BUFFER_POOL, expand_number, has_value, is_free_text, is_number, is_repeatable,
    shorten_size,
};
use super::wishes::OptionsAnswer;
use crate::manifests::helper::memory::BASE_MEMORY_BYTES;
use crate::manifests::limits::memory_needed;
use crate::servers::limited_account::limited_account;
use crate::servers::next_start::{noticeable_effect, parse_number};

const MAX_SETTINGS: usize = 50;
const NAMED_ZONE_WARNING: &str = "A server whose time zone tables are empty first loads them from its image. A server on a new volume \
    starts only if the image loads them, so do not set MARIADB_INITDB_SKIP_TZINFO.";
/// The beginnings of variables that a replica cannot change while it replicates.
const REPLICATION_SETTINGS: [&str; 4] = [
    "replicate_",
    "slave_parallel_",
    "slave_domain_parallel_",
    "gtid_",
];
/// The only values with which other pods can connect.
const OPEN_VALUES: [(&str, &[&str]); 2] = [
    ("bind_address", &["*", "0.0.0.0", "::"]),
    ("skip_networking", &["OFF"]),
];
const GALERA_VALUES: [(&str, &[&str]); 2] = [
    ("binlog_format", &["ROW"]),
    ("innodb_autoinc_lock_mode", &["2"]),
];
/// A value, or `*` for any, and its risk.
const RISKS: [(&str, &str, &str); 10] = [
    (
        "innodb_flush_log_at_trx_commit",
        "0",
        "a crash of the server can lose the last second of commits",
    ),
    (
        "innodb_flush_log_at_trx_commit",
        "2",
        "a crash of the node can lose the last second of commits",
    ),
    (
        "innodb_doublewrite",
        "OFF",
        "a crash of the node can damage pages",
    ),
    (
        "general_log",
        "ON",
        "every statement is logged, which can fill the volume",
    ),
    (
        "skip_name_resolve",
        "ON",
        "accounts with a host name other than localhost stop working",
    ),
    (
        "init_connect",
        "*",
        "if the statement fails, no application can connect",
    ),
    (
        "wsrep_osu_method",
        "RSU",
        "a schema change reaches only one member",
    ),
    ("log_bin", "OFF", "point-in-time recovery ends"),
    (
        "binlog_do_db",
        "*",
        "replicas and point-in-time recovery miss all other databases",
    ),
    (
        "binlog_ignore_db",
        "*",
        "replicas and point-in-time recovery miss this database",
    ),
];

#[derive(Clone, Debug, Default)]
pub struct ConfigChange {
    /// With the names and values as options take them.
    pub assignments: Vec<Assignment>,
    /// For each running server that changes: the new values, and the present ones.
    pub live: BTreeMap<Ordinal, (Vec<VariableValue>, Vec<VariableValue>)>,
    /// What each server has in the end.
    pub expected: BTreeMap<Ordinal, Vec<VariableValue>>,
    /// The settings that only a restart changes.
    pub static_names: BTreeSet<String>,
    pub session_names: BTreeSet<String>,
    pub edits: Vec<SettingsEdit>,
    /// Whether only a start can show that the server accepts the options.
    pub needs_rehearsal: bool,
    pub warnings: Vec<String>,
    pub undo: BTreeSet<Assignment>,
    /// Whether only the running servers change, and no object.
    pub is_temporary: bool,
}

impl ConfigChange {
    /// Whether a server has the change only after a start.
    #[must_use]
    pub fn needs_start(&self) -> bool {
        !self.static_names.is_empty() || self.edits.iter().any(|edit| !edit.is_option_file)
    }

    /// No server records whether its clients use TLS, and open connections hide the lock-out until they
    /// end. So no check of ours could notice it.
    ///
    /// # Errors
    /// The change begins to require TLS.
    pub fn ensure_plain_clients_stay(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        let requires_tls = self.assignments.iter().any(|it| {
            it.name.trim_start_matches("loose_") == "require_secure_transport"
                && it.value.as_deref() == Some("ON")
        });
        let mut servers = snapshot.servers_by_member();
        if !requires_tls || servers.all(|(_, it)| it.client_access.require_secure_transport) {
            return Ok(());
        }
        Err(Failure::refused(
            "require_secure_transport locks out each client without TLS, and whether yours use it is unknown; nothing was changed",
        )
        .with_hint(
            "turn TLS on in each application, exporter and replica, and then add --clients-use-tls; \
             on a connection that uses it, SHOW STATUS LIKE 'Ssl_cipher' has a value",
        ))
    }

    /// The options for a rehearsal.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        self.assignments.iter().filter_map(as_argument).collect()
    }
}

impl ClusterConfig<'_> {
    /// `answer` is that of the server to [`Self::options_to_try`].
    ///
    /// # Errors
    /// A name or a value is wrong, or the change is not safe, or could not last.
    pub fn plan_change(
        &self,
        wishes: &[Assignment],
        answer: &OptionsAnswer,
        is_temporary: bool,
    ) -> Result<ConfigChange, Failure> {
        if wishes.len() > MAX_SETTINGS {
            return Err(Failure::usage(format!(
                "one command changes at most {MAX_SETTINGS} settings"
            )));
        }
        let mut change = ConfigChange {
            is_temporary,
            ..ConfigChange::default()
        };
        let mut by_key = BTreeMap::new();
        for wish in wishes.iter().flat_map(|wish| self.resolve_wish(wish)) {
            let mut assignment = self.check_wish(&wish, answer)?;
            // SET GLOBAL keeps what the value does not name.
            if !is_temporary {
                assignment.value = self.complete_value(&assignment.name, assignment.value)?;
            }
            self.ensure_safe(&assignment)?;
            // As in a file, the last line counts.
            by_key.insert(assignment.key(), assignment);
        }
        change.warnings.extend(answer.warnings.iter().cloned());
        change.assignments = by_key.into_values().collect();

        let may_set_global = limited_account(self.snapshot).is_none();
        let mut edits = EditCollector::default();
        for assignment in change.assignments.clone() {
            for (member, config) in &self.members {
                change.add_running_value((*member, config), &assignment, may_set_global)?;
                if is_temporary {
                    continue;
                }
                let variable = config
                    .variable(&assignment.name)
                    .map(|(_, variable)| variable);
                edits.add((*member, config), &assignment, |name, declared| {
                    let wanted = variable.zip(assignment.value.as_deref());
                    let is_same_text = assignment.value.as_deref() == Some(declared)
                        || (assignment.value.is_some() && is_repeatable(name));
                    name == assignment.name.trim_start_matches("loose_")
                        && (is_same_text
                            || wanted.is_some_and(|(variable, value)| {
                                is_equivalent(name, variable, declared, value)
                            }))
                })?;
            }
            change.warnings.extend(self.warn_of(&assignment));
        }
        for (member, config) in &self.members {
            change.keep_collation(*member, config);
        }
        if change
            .live
            .values()
            .flat_map(|(new, _)| new)
            .any(VariableValue::is_named_time_zone)
        {
            change.warnings.push(NAMED_ZONE_WARNING.to_owned());
        }
        if is_temporary {
            change.needs_rehearsal = false;
            return match change.static_names.first() {
                Some(name) => Err(Failure::refused(format!("only a restart changes {name}"))
                    .with_hint("leave out --until-restart")),
                None => Ok(change),
            };
        }
        if self.turns_query_cache_on(&change.assignments) {
            let message = "the server would start with query_cache_type=ON, because query_cache_size is set and is not 0";
            return Err(Failure::refused(message).with_hint("add query_cache_size=0"));
        }
        change
            .warnings
            .extend(self.warn_of_triggers(&change.assignments));
        change.edits = edits.into_edits();
        change.warnings.extend(self.warn_of_reloader(&change));
        Ok(change)
    }

    fn turns_query_cache_on(&self, assignments: &[Assignment]) -> bool {
        let wish = |name| {
            assignments
                .iter()
                .find(|assignment| assignment.name == name)
        };
        let is_off =
            wish("query_cache_type").is_some_and(|wish| wish.value.as_deref() == Some("OFF"));
        is_off
            && self.members.values().any(|config| {
                let declared = config
                    .declarations_of("query_cache_size")
                    .next_back()
                    .map(|declared| &declared.value);
                wish("query_cache_size")
                    .map_or(declared, |wish| wish.value.as_ref())
                    .is_some_and(|size| parse_number(&size.to_uppercase()) != Some(0.0))
            })
    }

    /// Adds what the new declaration would otherwise lose: other flags, or the name of the binary log.
    fn complete_value(&self, name: &str, value: Option<String>) -> Result<Option<String>, Failure> {
        let (Some(value), Some(first)) = (&value, self.members.values().next()) else {
            return Ok(value);
        };
        if name == "log_bin" && value != "OFF" {
            let names = BTreeSet::from_iter(self.members.values().filter_map(|config| {
                let path = &config.variable("log_bin_basename")?.1.value;
                let name = path
                    .strip_prefix(&config.variable("datadir")?.1.value)
                    .unwrap_or(path);
                Some(name).filter(|name| !name.is_empty())
            }));
            if names.len() > 1 {
                return Err(Failure::refused("the binary logs of the members have different names, and one option would rename them").with_hint("add log_bin to the option file of the members that lack it"));
            }
            let wanted = (value != "ON").then_some(value.as_str());
            return match (names.first(), wanted) {
                (Some(present), Some(wanted)) if *present != wanted => Err(Failure::refused(format!(
                    "the binary log is on, and is called {present}: replicas and backups would lose their position in a log of another name"
                ))
                .with_hint("leave out the name")),
                (present, wanted) => Ok(Some(present.copied().or(wanted).unwrap_or("mariadb-bin").to_owned())),
            };
        }
        if first
            .variable(name)
            .is_some_and(|(_, variable)| variable.data_type == "FLAGSET")
        {
            let declared = first
                .declarations_of(name)
                .map(|declared| declared.value.as_str());
            let flags = declared
                .chain([value.as_str()])
                .flat_map(|text| text.split(','));
            let flags = BTreeMap::from_iter(flags.filter_map(|flag| flag.trim().split_once('=')));
            return Ok(Some(
                Vec::from_iter(flags.iter().map(|(flag, state)| format!("{flag}={state}")))
                    .join(","),
            ));
        }
        Ok(Some(value.clone()))
    }

    fn ensure_safe(&self, Assignment { name, value, .. }: &Assignment) -> Result<(), Failure> {
        let (snapshot, value) = (self.snapshot, value.as_deref());
        let required = |table: &[(&str, &'static [&'static str])]| {
            let (_, values) = table.iter().find(|(listed, _)| listed == name)?;
            value
                .is_none_or(|value| !values.contains(&value))
                .then_some(values[0])
        };
        if let Some(open) = required(&OPEN_VALUES).filter(|_| value.is_some()) {
            return Err(Failure::refused(format!(
                "other pods could not connect unless {name} is {open}"
            ))
            .with_hint("restrict clients with a NetworkPolicy"));
        }
        if name == "autocommit" && value == Some("OFF") {
            return Err(Failure::refused(
                "without autocommit, a client that sends no COMMIT loses its writes, and gets no error",
            )
            .with_hint("turn it off in the connection of the application that needs that"));
        }
        if Topology::from_snapshot(snapshot) == Topology::Galera
            && let Some(needed) = required(&GALERA_VALUES)
        {
            return Err(Failure::refused(format!("Galera requires {name}={needed}")));
        }
        if name == "log_bin"
            && value.is_none_or(|value| value == "OFF")
            && matches!(
                Topology::from_snapshot(snapshot),
                Topology::Replication { .. }
            )
        {
            return Err(
                Failure::refused("replication requires the binary log").with_hint(format!(
                    "to free space, run `kubectl mariadb binlog purge {} --keep 1d`",
                    snapshot.target.name
                )),
            );
        }
        if name == BUFFER_POOL
            && let Some(pool) = value.and_then(parse_number)
        {
            for (member, config) in &self.members {
                let present = config
                    .variable(name)
                    .and_then(|(_, variable)| parse_number(&variable.value));
                let needed = memory_needed(pool as u64);
                let own_limit = snapshot.memory_limit_of(*member);
                if let Some(limit) = own_limit
                    .or(config.settings.node_memory_bytes)
                    .filter(|limit| needed > *limit)
                    && present.is_none_or(|present| pool > present)
                {
                    let fitting = (limit.saturating_sub(BASE_MEMORY_BYTES) / 11 * 10) >> 23 << 3;
                    let (pod, needed) = (snapshot.pod_name(*member), ByteSize(needed));
                    let (room, hint) = match own_limit {
                        Some(_) => (
                            "its limit is",
                            format!(
                                "choose at most {fitting}M, or first raise resources.limits.memory"
                            ),
                        ),
                        None => (
                            "its node has",
                            "choose a size that leaves room for the other pods of that node"
                                .to_owned(),
                        ),
                    };
                    let message = format!(
                        "{pod} would be OOMKilled: this buffer pool takes {needed} of memory, and {room} {}",
                        ByteSize(limit)
                    );
                    return Err(Failure::refused(message).with_hint(hint));
                }
            }
        }
        Ok(())
    }

    fn warn_of(&self, assignment: &Assignment) -> Option<String> {
        let (name, value) = (assignment.name.as_str(), assignment.value.as_deref()?);
        if name == "max_connections" {
            let servers = self
                .members
                .keys()
                .filter_map(|member| responding_server(self.snapshot, *member));
            let used = servers
                .map(|server| {
                    server
                        .connections
                        .limit
                        .saturating_sub(server.connections.available())
                })
                .max()?;
            return (parse_number(value)? < used as f64).then(|| {
                format!("{used} connections are open now: further clients are rejected.")
            });
        }
        let mut datadirs = self
            .members
            .values()
            .filter_map(|config| config.variable("datadir"));
        if name == "log_bin"
            && value.contains('/')
            && !datadirs.all(|(_, path)| value.starts_with(&path.value))
        {
            return Some(format!(
                "Unless {value} is on a PVC, the binary log is lost with the pod."
            ));
        }
        if name == "sql_mode"
            && !["STRICT_", "TRADITIONAL"]
                .iter()
                .any(|mode| value.to_uppercase().contains(mode))
        {
            return Some("Without a strict sql_mode, the server cuts or changes values that do not fit, instead of rejecting them.".to_owned());
        }
        let risk = RISKS
            .iter()
            .find(|(listed, risky, _)| *listed == name && (*risky == value || *risky == "*"));
        let effect = risk
            .map(|(.., risk)| *risk)
            .or_else(|| noticeable_effect(name).filter(|_| name != "max_allowed_packet"))?;
        Some(format!("{name}: {effect}."))
    }

    fn warn_of_triggers(&self, assignments: &[Assignment]) -> Option<String> {
        const TRUST: &str = "log_bin_trust_function_creators";
        let wish = |name| {
            assignments
                .iter()
                .find(|assignment| assignment.name == name)
        };
        let is_off = |config: &MemberConfig<'_>, name| {
            config
                .variable(name)
                .is_some_and(|(_, variable)| variable.value == "OFF")
        };
        wish("log_bin")?
            .value
            .as_ref()
            .filter(|value| *value != "OFF")?;
        let takes_triggers_away = self
            .members
            .values()
            .any(|config| is_off(config, "log_bin") && is_off(config, TRUST));
        (takes_triggers_away && wish(TRUST).is_none()).then(|| {
            format!("With binary logs, applications cannot create triggers or functions (error 1419). To keep that, add {TRUST}=ON.")
        })
    }

    fn warn_of_reloader(&self, change: &ConfigChange) -> Option<String> {
        let mut sources = self
            .members
            .values()
            .filter_map(|config| Some(config.objects.as_ref()?.sources));
        let has_reloader = sources.any(|sources| super::has_reloader(&sources.workload));
        (has_reloader && !change.edits.is_empty())
            .then(|| "Reloader may restart the pods when their ConfigMap changes.".to_owned())
    }
}

fn is_equivalent(name: &str, variable: &Variable, declared: &str, wanted: &str) -> bool {
    if variable.data_type == "FLAGSET" || (is_free_text(variable) && name != "log_bin") {
        return declared == wanted;
    }
    let value = if is_number(variable) {
        expand_number(declared)
    } else {
        declared.to_owned()
    };
    has_value(
        name,
        &Variable {
            value,
            block_size: 0,
            ..variable.clone()
        },
        wanted,
    )
}

impl ConfigChange {
    fn add_running_value(
        &mut self,
        (member, config): (Ordinal, &MemberConfig<'_>),
        assignment: &Assignment,
        may_set_global: bool,
    ) -> Result<(), Failure> {
        let name = assignment.name.as_str();
        let own = config
            .declarations_of(name)
            .rfind(|declared| !declared.spots.is_empty());
        let fixed = config
            .declarations_of(name)
            .rfind(|declared| declared.spots.is_empty());
        if let (None, None, Some(fixed)) = (&assignment.value, own, fixed)
            && config
                .variable(name)
                .is_none_or(|(_, variable)| !variable.is_set_by_sql)
        {
            return Err(Failure::refused(format!(
                "{name} is set in {}, from which this command cannot remove it",
                fixed.place
            ))
            .with_hint("`config set` can override it"));
        }
        // After `unset`, a declaration in the image counts.
        let (name, wanted) = match (&assignment.value, fixed) {
            (None, Some(fixed)) => (fixed.name.as_str(), Some(fixed.value.as_str())),
            (value, _) => (name, value.as_deref()),
        };
        let Some((variable_name, variable)) =
            config.variable(name).filter(|_| !is_repeatable(name))
        else {
            self.add_start_option(config, assignment);
            return Ok(());
        };
        let is_number = is_number(variable);
        let as_value = |text: Option<&str>| VariableValue {
            name: variable_name.to_owned(),
            value: text.map(|text| {
                if is_number {
                    expand_number(text)
                } else {
                    text.to_owned()
                }
            }),
            is_number,
        };
        let was_declared = own.is_some() || variable.is_set_by_sql;
        if self.undo.iter().all(|undo| undo.name != name) {
            let value = match own {
                // It counts days, and its twin seconds.
                Some(own) if (own.name == "expire_logs_days") != (name == "expire_logs_days") => {
                    Some(variable.value.clone())
                }
                // The server may not run with it.
                Some(own) if !variable.is_set_by_sql && (is_number || name == "log_bin") => {
                    Some(own.value.clone())
                }
                // Otherwise the configured text would be gone without a trace.
                Some(own) if variable.is_set_by_sql && is_free_text(variable) => {
                    Some(own.value.clone())
                }
                // An earlier `unset`, or a revert, also counts as SET GLOBAL.
                None if is_free_text(variable) || has_value(name, variable, &variable.default) => {
                    None
                }
                // Only the declaration is new.
                None if wanted.is_some_and(|value| has_value(name, variable, value)) => None,
                _ => was_declared.then(|| shorten_size(name, &variable.value)),
            };
            self.undo.insert(Assignment::new(name, value));
        }
        self.expected
            .entry(member)
            .or_default()
            .push(as_value(wanted));
        self.needs_rehearsal |= wanted.is_some() && (is_free_text(variable) || !variable.is_option);

        let is_running = wanted.map_or(
            !was_declared || variable.value == variable.default,
            |value| has_value(name, variable, value),
        );
        if is_running {
            return Ok(());
        }
        if !may_set_global || is_static(config, name, variable, wanted) {
            self.static_names.insert(name.to_owned());
        } else {
            let (new, old) = self.live.entry(member).or_default();
            new.push(as_value(wanted));
            old.push(as_value(Some(&variable.value)));
            self.session_names
                .extend(variable.has_session_value.then(|| name.to_owned()));
        }
        Ok(())
    }

    /// For an option that is no variable, which only a start applies.
    fn add_start_option(&mut self, config: &MemberConfig<'_>, assignment: &Assignment) {
        let key = assignment.key();
        let last = config
            .declarations
            .iter()
            .rfind(|declared| declared.key() == key);
        let own = last.filter(|declared| !declared.spots.is_empty());
        // With that prefix, it is meant for a later version.
        let is_ignored = assignment.value.is_some()
            && assignment.name.starts_with("loose_")
            && !self.is_temporary;
        let is_in_effect = match (&assignment.value, last) {
            (None, _) => own.is_none(),
            (Some(value), Some(last)) => {
                !last.is_new
                    && last.name == assignment.name
                    && (last.value == *value || is_repeatable(&last.name))
            }
            (Some(_), None) => false,
        };
        if !is_ignored && !is_in_effect {
            self.static_names
                .insert(split_option(&assignment.name).0.to_owned());
        }
        self.undo.extend(match own {
            Some(own) if own.value == "ON" => Some(Assignment::from_line(&own.name)),
            Some(own) => Some(Assignment::new(&own.name, Some(own.value.clone()))),
            None if is_repeatable(&assignment.name) => Some(Assignment::new(key, None)),
            None => assignment
                .value
                .as_ref()
                .map(|_| Assignment::new(&assignment.name, None)),
        });
    }

    /// `SET GLOBAL character_set_server` also resets the collation.
    fn keep_collation(&mut self, member: Ordinal, config: &MemberConfig<'_>) {
        const COLLATION: &str = "collation_server";
        let Some((new, old)) = self.live.get_mut(&member) else {
            return;
        };
        let has = |name: &str| new.iter().any(|value| value.name == name);
        if has("character_set_server")
            && !has(COLLATION)
            && let Some((_, present)) = config.variable(COLLATION)
        {
            let as_value = |text: &str| VariableValue {
                name: COLLATION.to_owned(),
                value: Some(text.to_owned()),
                is_number: false,
            };
            let wish = self
                .assignments
                .iter()
                .find(|assignment| assignment.name == COLLATION);
            let declared = config
                .declarations_of(COLLATION)
                .next_back()
                .map(|declared| declared.value.as_str());
            new.extend(
                wish.map_or(declared, |wish| wish.value.as_deref())
                    .map(as_value),
            );
            old.push(as_value(&present.value));
        }
    }
}

fn is_static(
    config: &MemberConfig<'_>,
    name: &str,
    variable: &Variable,
    wanted: Option<&str>,
) -> bool {
    if name == BUFFER_POOL {
        // Earlier versions resize it in the background, and block clients meanwhile.
        let most = config
            .variable("innodb_buffer_pool_size_max")
            .and_then(|(_, most)| parse_number(&most.value));
        let wanted = parse_number(&wanted.unwrap_or(&variable.default).to_uppercase());
        return most.zip(wanted).is_none_or(|(most, wanted)| wanted > most);
    }
    let has_thread_pool = config
        .variable("thread_handling")
        .is_some_and(|(_, handling)| handling.value == "pool-of-threads");
    variable.is_read_only
        || (name == "thread_pool_size" && !has_thread_pool)
        || (name == "key_buffer_size" && (wanted == Some("0") || variable.value == "0"))
        || [Some(variable.value.as_str()), wanted].contains(&Some("DISABLED"))
        || (name != "gtid_strict_mode"
            && REPLICATION_SETTINGS
                .iter()
                .any(|start| name.starts_with(start)))
}
