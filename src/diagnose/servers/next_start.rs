//! The settings that the next start of a server changes: a `SET GLOBAL` that no option repeats, and
//! what a rehearsal of that start has reported.

pub mod pod_quota;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use model::cluster::settings::{ServerSettings, Variable, canonical_name};
use model::cluster::snapshot::Snapshot;
use model::cluster::upgrade_check::WATCH_LOG_FILE;
use sql::quote::shell_join;

/// The prefixes of variables that describe a role or a passing state. The operator, Galera, backup
/// programs and this plugin set them, and they must not be put into an option file.
pub(crate) const RUNTIME_STATE_PREFIXES: [&str; 23] = [
    "read_only",
    "tx_read_only",
    "transaction_read_only",
    "gtid_",
    "rpl_semi_sync_",
    "server_id",
    "sql_slave_skip_counter",
    "slave_connections_needed_for_purge",
    "wsrep_cluster_address",
    "wsrep_desync",
    "wsrep_on",
    "wsrep_provider",
    "wsrep_reject_queries",
    "wsrep_start_position",
    "innodb_buffer_pool_dump_now",
    "innodb_buffer_pool_load_",
    "innodb_disallow_writes",
    "innodb_fast_shutdown",
    "innodb_ft_aux_table",
    "innodb_log_checkpoint_now",
    "innodb_max_dirty_pages_pct",
    "innodb_max_purge_lag_wait",
    "innodb_monitor_",
];
/// mariadb-operator sets it on each server of a replication.
const OPERATOR_VARIABLE: &str = "sync_binlog";
/// The prefixes of the variables with free text that is known not to be secret.
const PUBLIC_TEXT_PREFIXES: [&str; 4] = [
    "time_zone",
    "character_set_",
    "default_storage_engine",
    "wsrep_sst_method",
];

pub(crate) const BINARY_LOG_VARIABLES: [&str; 4] = [
    "log_bin",
    "binlog_format",
    "binlog_row_image",
    "binlog_expire_logs_seconds",
];
/// The prefixes of variables that follow from the small and isolated server of a rehearsal.
const SET_BY_REHEARSAL: [&str; 5] = [
    "skip_grant_tables",
    "port",
    "report_port",
    "performance_schema",
    "innodb_buffer_pool_",
];

/// A variable whose change applications notice.
struct Noticeable {
    name: &'static str,
    effect: &'static str,
    /// How a server behaves that lacks the variable.
    value_if_absent: Option<&'static str>,
    /// The only flag that matters, and only if it is lost.
    flag: Option<&'static str>,
}

impl Noticeable {
    const fn new(name: &'static str, effect: &'static str) -> Self {
        Self {
            name,
            effect,
            value_if_absent: None,
            flag: None,
        }
    }

    const fn if_it_loses(mut self, flag: &'static str) -> Self {
        self.flag = Some(flag);
        self
    }

    const fn if_absent(mut self, value: &'static str) -> Self {
        self.value_if_absent = Some(value);
        self
    }
}

const NOTICEABLE: [Noticeable; 13] = [
    Noticeable::new("character_set_server", "applies to new databases"),
    Noticeable::new("collation_server", "new databases sort differently"),
    Noticeable::new(
        "character_set_collations",
        "joins of old and new tables can fail with error 1267",
    )
    .if_absent(""),
    Noticeable::new(
        "innodb_snapshot_isolation",
        "if ON, concurrent updates can fail with error 1020",
    )
    .if_absent("OFF"),
    Noticeable::new(
        "explicit_defaults_for_timestamp",
        "if ON, new TIMESTAMP columns are not set automatically",
    ),
    // 10.6 has added the flag in order to keep the meaning.
    Noticeable::new("old_mode", "without UTF8_IS_UTF8MB3, utf8 means utf8mb4")
        .if_it_loses("UTF8_IS_UTF8MB3"),
    Noticeable::new("sql_mode", "decides which statements are accepted"),
    Noticeable::new("tx_isolation", "decides what transactions see"),
    Noticeable::new("lower_case_table_names", "tables may not be found"),
    Noticeable::new("max_allowed_packet", "limits the size of statements"),
    Noticeable::new("wait_timeout", "closes idle connections"),
    Noticeable::new("local_infile", "decides whether LOAD DATA LOCAL is allowed"),
    Noticeable::new("require_secure_transport", "rejects clients without TLS"),
];

/// The variables that a rehearsal reports. None of them is secret.
pub fn noticeable_variables() -> impl Iterator<Item = &'static str> {
    NOTICEABLE.iter().map(|it| it.name)
}

/// What applications notice of a change of this variable, if anything.
#[must_use]
pub fn noticeable_effect(name: &str) -> Option<&'static str> {
    let row = NOTICEABLE
        .iter()
        .find(|row| canonical_name(row.name) == name)?;
    Some(row.effect)
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SettingChange {
    pub name: String,
    /// The present and the next value, in words.
    pub description: String,
    /// `NAME=VALUE`, which keeps the present value. `None` if the value may be secret.
    pub option: Option<String>,
}

impl SettingChange {
    /// The name, and the values if backups and replicas depend on them.
    #[must_use]
    pub fn headline(&self) -> String {
        if BINARY_LOG_VARIABLES.contains(&&*self.name) {
            self.to_string()
        } else {
            self.name.clone()
        }
    }

    /// `config set` would edit the line in a group that another series does not read.
    fn with_advice_for(mut self, settings: &ServerSettings) -> Self {
        if let Some(group) = settings.series_group_of(&self.name) {
            self.description = format!(
                "{} (to keep it, move its line from [{group}] to [mariadb])",
                self.description
            );
            self.option = None;
        }
        self
    }
}

impl std::fmt::Display for SettingChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.name, self.description)
    }
}

/// The sentence with the command that prevents these changes of a cluster.
#[must_use]
pub fn describe_how_to_keep(cluster: &str, changes: &[SettingChange]) -> Option<String> {
    let options = Vec::from_iter(changes.iter().filter_map(|change| change.option.clone()));
    options.first()?;
    Some(format!(
        "To keep the present values, first run `kubectl mariadb config set {cluster} {}`.",
        shell_join(&options)
    ))
}

fn describe_values(present: &str, next: &str) -> String {
    let [present, next] = [present, next].map(|it| if it.is_empty() { "''" } else { it });
    format!("from {present} to {next}")
}

/// The values that `SET GLOBAL` has set, and that the next start does not set again.
#[must_use]
pub fn lost_settings(settings: &ServerSettings, snapshot: &Snapshot) -> Vec<SettingChange> {
    let has_operator = snapshot.operator().is_some();
    let logs_rows_for_move =
        (snapshot.outgoing_move()).is_some_and(|open| open.earlier_log_format.is_some());
    // Before a restart, this plugin briefly raises the capacity to write dirty pages.
    let is_flushing = settings
        .variables
        .get("innodb_max_dirty_pages_pct")
        .is_some_and(|it| it.is_set_by_sql && is_same_value(it, "0"));
    // `upgrade --check --watch-for` sets these. The server also counts it as a change that it puts the file's name back.
    let value_of = |name| {
        settings
            .variables
            .get(name)
            .map(|variable| variable.value.as_str())
    };
    let set_by_watch: &[&str] = match (value_of("general_log"), value_of("general_log_file")) {
        (_, Some(WATCH_LOG_FILE)) => &["general_log", "general_log_file", "log_output"],
        (Some("ON"), _) => &[],
        _ => &["general_log_file"],
    };
    let is_users_choice = |name: &String| {
        !(RUNTIME_STATE_PREFIXES.iter().any(|it| name.starts_with(it))
            || settings.names_in_init_file.contains(name)
            || set_by_watch.contains(&name.as_str())
            || is_flushing && name == "innodb_io_capacity"
            || logs_rows_for_move && name == "binlog_format"
            || has_operator && name == OPERATOR_VARIABLE)
    };
    let variables = settings.variables.iter();
    let changed = variables.filter(|(name, it)| it.is_set_by_sql && is_users_choice(name));
    changed
        .filter_map(|(name, variable)| {
            let option = settings.option(name);
            let next = option.unwrap_or(&variable.default);
            if is_same_value(variable, next) {
                return None;
            }
            let (present, next) = values_to_show(variable, next);
            let is_public = variable.data_type != "VARCHAR"
                || PUBLIC_TEXT_PREFIXES.iter().any(|it| name.starts_with(it));
            Some(SettingChange {
                name: name.clone(),
                description: if is_public {
                    describe_values(&present, &next)
                } else {
                    "(its value is not shown)".to_owned()
                },
                option: is_public.then(|| format!("{}={present}", canonical_name(name))),
            })
        })
        .collect()
}

/// The present and the next value, without the flags that keep their defaults: another version may
/// not know those, and would not start.
fn values_to_show(variable: &Variable, next: &str) -> (String, String) {
    if variable.data_type != "FLAGSET" {
        return (variable.value.clone(), next.to_owned());
    }
    let name_of = |flag: &str| flag.split('=').next().map(str::to_owned);
    let defaults = || variable.default.split(',');
    let pairs = variable.value.split(',').filter_map(|flag| {
        let next = next
            .split(',')
            .chain(defaults())
            .find(|it| name_of(it) == name_of(flag))?;
        (flag != next || defaults().all(|it| it != flag)).then_some((flag, next))
    });
    let (present, next): (Vec<_>, Vec<_>) = pairs.unzip();
    (present.join(","), next.join(","))
}

/// Whether an option with the value `text` gives the variable its present value.
#[must_use]
pub(crate) fn is_same_value(variable: &Variable, text: &str) -> bool {
    let normalize = |text: &str| match text.to_uppercase().as_str() {
        "ON" | "TRUE" | "YES" => "1".to_owned(),
        "OFF" | "FALSE" | "NO" => "0".to_owned(),
        other => other.replace("UTF8MB3", "UTF8"),
    };
    let (present, next) = (normalize(&variable.value), normalize(text));
    if let Some((present, next)) = parse_number(&present).zip(parse_number(&next)) {
        return (present - next).abs() < f64::from(variable.block_size).max(1e-6);
    }
    let items = |text: &str| -> BTreeSet<String> {
        text.split(',')
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    };
    let (present, next) = (items(&present), items(&next));
    if variable.data_type == "FLAGSET" {
        // The option names only the flags that differ from the default.
        let defaults = items(&normalize(&variable.default));
        return next.is_subset(&present) && present.is_subset(&(&next | &defaults));
    }
    // These modes stand for several others.
    let is_expanded = ["ANSI", "ORACLE", "TRADITIONAL"]
        .iter()
        .any(|it| next.contains(*it));
    present == next || is_expanded && next.is_subset(&present)
}

/// A number, with or without the suffix K, M, G or T.
pub(crate) fn parse_number(text: &str) -> Option<f64> {
    let mut suffixes = ['K', 'M', 'G', 'T'].into_iter().zip(1..);
    let scaled = suffixes.find_map(|(suffix, power)| Some((text.strip_suffix(suffix)?, power)));
    let (digits, power) = scaled.unwrap_or((text, 0));
    Some(digits.parse::<f64>().ok()? * 1024_f64.powi(power))
}

/// Compares the variables that applications notice with their values after the next start.
#[must_use]
pub fn noticeable_changes(
    settings: &ServerSettings,
    next_values: &BTreeMap<String, String>,
) -> Vec<SettingChange> {
    let change = |row: &Noticeable| {
        let variable = settings.variables.get(row.name);
        let present = variable
            .map(|it| it.value.as_str())
            .or(row.value_if_absent)?;
        let next = next_values.get(row.name).filter(|it| *it != present)?;
        if row
            .flag
            .is_some_and(|flag| !present.contains(flag) || next.contains(flag))
        {
            return None;
        }
        let is_set_at_start = settings.names_in_init_file.iter().any(|it| it == row.name);
        // Without this prefix, a server that lacks the option does not start.
        let prefix = if row.value_if_absent.is_some() {
            "loose_"
        } else {
            ""
        };
        (!is_set_at_start).then(|| SettingChange {
            name: row.name.to_owned(),
            description: format!("{} ({})", describe_values(present, next), row.effect),
            option: Some(format!("{prefix}{}={present}", canonical_name(row.name))),
        })
    };
    let changes = NOTICEABLE.iter().filter_map(change);
    changes
        .map(|change| change.with_advice_for(settings))
        .collect()
}

/// Compares all other variables with their values after the next start. Returns the changes of the
/// binary log, on which backups and replicas depend, and then the rest.
#[must_use]
pub fn other_changes(
    settings: &ServerSettings,
    next_values: &BTreeMap<String, String>,
) -> (Vec<SettingChange>, Vec<SettingChange>) {
    let change = |(name, next): (&String, &String)| {
        let present = settings.variables.get(name)?;
        let is_synonym =
            canonical_name(name) != name && next_values.contains_key(canonical_name(name));
        let is_named_elsewhere = present.is_set_by_sql
            || is_synonym
            || noticeable_effect(canonical_name(name)).is_some()
            || RUNTIME_STATE_PREFIXES.iter().any(|it| name.starts_with(it))
            || SET_BY_REHEARSAL.iter().any(|it| name.starts_with(it));
        (!is_named_elsewhere && present.value != *next).then(|| {
            let (value, next) = values_to_show(present, next);
            SettingChange {
                name: name.clone(),
                description: describe_values(&value, &next),
                option: Some(format!("{}={value}", canonical_name(name))),
            }
        })
    };
    let changes = next_values.iter().filter_map(change);
    let changes = changes.map(|change| change.with_advice_for(settings));
    changes.partition(|it| BINARY_LOG_VARIABLES.contains(&&*it.name))
}
