//! The names of settings, and the values that a server accepts for them.

use serde::{Deserialize, Serialize};

use model::cluster::settings::{
    SWITCH_PREFIXES, ServerSettings, Variable, canonical_name, split_option,
};
use model::containers::redaction::{is_secret_name, may_contain_secret};
use model::failure::Failure;
use model::option_file::unquote;

use crate::servers::next_start::{is_same_value, parse_number};

const MAX_VALUE_BYTES: usize = 4096;
const MIN_SIMILARITY: f64 = 0.8;
pub(super) const BUFFER_POOL: &str = "innodb_buffer_pool_size";
/// Before 10.8, the server rounds the buffer pool up to chunks of this size.
const BUFFER_POOL_CHUNK: f64 = 128.0 * 1024.0 * 1024.0;

/// The beginnings of the names that `config set` refuses, with the reason.
const FIXED_SETTINGS: [(&str, &str); 4] = [
    (
        "aria_block_size aria_log_dir_path basedir binlog_directory binlog_storage_engine datadir defaults_ file_key_management innodb_data_ innodb_log_archive innodb_log_group_home_dir innodb_page_size innodb_undo_directory log_bin_basename log_bin_index lower_case_table_names plugin_dir relay_log_basename relay_log_in",
        "defines the files of the server, which it may then not find or read",
    ),
    (
        "gtid_domain_id gtid_slave_pos gtid_binlog_state report_host server_id wsrep_cluster_ wsrep_gtid_ wsrep_node_ wsrep_on wsrep_provider wsrep_start_position wsrep_sst_receive_address",
        "defines the cluster, or one member of it",
    ),
    (
        "innodb_force_recovery innodb_read_only read_only rpl_semi_sync_master_enabled rpl_semi_sync_slave_enabled skip_grant_tables transaction_read_only tx_read_only wsrep_desync wsrep_reject_queries",
        "sets the role or a passing state of one server",
    ),
    (
        "pid_file port socket",
        "is how probes and clients find the server",
    ),
];

/// Whole names that `config set` refuses, with the index of the reason in [`FIXED_SETTINGS`].
const FIXED_OPTIONS: [(&str, usize); 3] = [
    (
        "aria chroot innodb log_basename log_tc master_info_file plugin_load relay_log user",
        0,
    ),
    ("wsrep wsrep_new_cluster", 1),
    (
        "bootstrap flashback help tc_heuristic_recover unix_socket verbose version wsrep_recover",
        2,
    ),
];

/// One line of `config set`, or without a value one `KEY` of `config unset`. The key of a
/// repeatable option includes its value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Assignment {
    pub name: String,
    pub value: Option<String>,
    /// Whether it is written without its value, which is ON.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_bare: bool,
}

impl Assignment {
    pub fn new(name: impl Into<String>, value: Option<String>) -> Self {
        Self {
            name: name.into(),
            value,
            is_bare: false,
        }
    }

    /// Reads a line as an option file has it. Outside of quotes, `#` and `\` are part of the value.
    #[must_use]
    pub fn from_line(line: &str) -> Self {
        let (name, Some(value)) = split_option(line) else {
            return Self {
                is_bare: true,
                ..Self::new(line.trim(), Some("ON".to_owned()))
            };
        };
        let value = value.trim();
        let is_quoted = ['"', '\'']
            .iter()
            .any(|quote| value.len() > 1 && value.starts_with(*quote) && value.ends_with(*quote));
        Self::new(
            name.trim(),
            Some(if is_quoted {
                unquote(value)
            } else {
                value.to_owned()
            }),
        )
    }

    pub(super) fn key(&self) -> String {
        line_key(&self.name, self.value.as_deref())
    }
}

impl std::fmt::Display for Assignment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.value {
            Some(value) if !self.is_bare => write!(f, "{}={value}", self.name),
            _ => f.write_str(&self.name),
        }
    }
}

/// Options of which each line adds a value to those of the other lines.
const REPEATABLE_OPTIONS: [&str; 3] = ["plugin_load_add", "binlog_do_db", "binlog_ignore_db"];

pub(super) fn is_repeatable(name: &str) -> bool {
    REPEATABLE_OPTIONS.contains(&name)
}

/// The same for two options that replace each other.
#[must_use]
pub fn setting_key(name: &str) -> &str {
    let name = name.trim_start_matches("loose_");
    let switched = SWITCH_PREFIXES
        .iter()
        .find_map(|(prefix, _)| name.strip_prefix(prefix));
    match switched.unwrap_or(name) {
        "expire_logs_days" => "binlog_expire_logs_seconds",
        name => canonical_name(name),
    }
}

/// The same for two lines that replace each other.
pub(super) fn line_key(name: &str, value: Option<&str>) -> String {
    match value {
        Some(value) if is_repeatable(name) => format!("{name}={}", value.trim_end_matches(".so")),
        _ => setting_key(name).to_owned(),
    }
}

pub(super) fn suggest_name<'a>(settings: &'a ServerSettings, name: &str) -> Option<&'a str> {
    let names = settings.variables.keys().map(|other| canonical_name(other));
    let scored = names.map(|other| (strsim::normalized_damerau_levenshtein(name, other), other));
    let (score, best) = scored.max_by(|one, other| one.0.total_cmp(&other.0))?;
    (score >= MIN_SIMILARITY).then_some(best)
}

/// Why `config set` leaves this setting alone.
#[must_use]
pub fn why_fixed(name: &str) -> Option<&'static str> {
    let is_listed = |starts: &str| starts.split(' ').any(|start| name.starts_with(start));
    let listed = FIXED_SETTINGS.iter().find(|(starts, _)| is_listed(starts));
    let is_named = |names: &str| names.split(' ').any(|fixed| fixed == setting_key(name));
    let named = FIXED_OPTIONS.iter().find(|(names, _)| is_named(names));
    listed
        .or(named.map(|(_, index)| &FIXED_SETTINGS[*index]))
        .map(|(_, reason)| *reason)
}

pub(super) fn is_number(variable: &Variable) -> bool {
    variable.data_type.contains("INT") || variable.data_type == "DOUBLE"
}

/// Whether only the server can tell which values it accepts.
pub(super) fn is_free_text(variable: &Variable) -> bool {
    !is_number(variable) && variable.data_type != "BOOLEAN" && variable.choices.is_empty()
}

pub(super) fn is_secret(name: &str, variable: Option<&Variable>, value: &str) -> bool {
    variable.is_none_or(is_free_text) && (is_secret_name(name) || may_contain_secret(value))
}

/// Whether the variable has the value that the option `name` with this text gives it.
#[must_use]
pub fn has_value(name: &str, variable: &Variable, text: &str) -> bool {
    let numbers = || parse_number(&variable.value).zip(parse_number(&text.to_uppercase()));
    match name {
        // Any other value is the name of the files.
        "log_bin" => (variable.value == "OFF") == (text == "OFF"),
        BUFFER_POOL if let Some((running, wanted)) = numbers() => {
            running == wanted || running == (wanted / BUFFER_POOL_CHUNK).ceil() * BUFFER_POOL_CHUNK
        }
        _ if variable.data_type == "FLAGSET" => {
            let running = Vec::from_iter(variable.value.split(','));
            text.to_lowercase()
                .split(',')
                .all(|flag| running.contains(&flag.trim()))
        }
        _ => {
            let by_index = text
                .parse()
                .ok()
                .and_then(|index: usize| variable.choices.get(index));
            is_same_value(variable, text)
                || (variable.data_type == "ENUM" && by_index == Some(&variable.value))
                || variable.value.trim_end_matches('/') == text.trim_end_matches('/')
        }
    }
}

/// A size in the largest unit that divides it.
#[must_use]
pub(crate) fn shorten_size(name: &str, value: &str) -> String {
    let is_size = name.ends_with("_size") || name.ends_with("_packet");
    let bytes = value
        .parse::<u64>()
        .ok()
        .filter(|bytes| is_size && *bytes >= 1 << 16);
    let in_unit = |(shift, unit): (u32, char)| {
        let bytes = bytes.filter(|bytes| bytes.trailing_zeros() >= shift)?;
        Some(format!("{}{unit}", bytes >> shift))
    };
    let units = [(30, 'G'), (20, 'M'), (10, 'K')];
    units
        .into_iter()
        .find_map(in_unit)
        .unwrap_or_else(|| value.to_owned())
}

/// The value as an option takes it, unless the server would reject or adjust it.
pub(super) fn check_value(name: &str, variable: &Variable, value: &str) -> Result<String, Failure> {
    if value.len() > MAX_VALUE_BYTES || value.contains(char::is_control) {
        return Err(Failure::usage(format!(
            "the value of {name} must be one line of at most {MAX_VALUE_BYTES} bytes"
        )));
    }
    let invalid =
        |expected: &str| Failure::usage(format!("{name} cannot be {value:?}: it takes {expected}"));
    let switch = match value.to_uppercase().as_str() {
        "ON" | "TRUE" | "YES" | "1" => Some("ON"),
        "OFF" | "FALSE" | "NO" | "0" => Some("OFF"),
        _ => None,
    };
    let choice = |text: &str| {
        variable
            .choices
            .iter()
            .find(|choice| choice.eq_ignore_ascii_case(text.trim()))
    };
    let choices = variable.choices.join(", ");

    match variable.data_type.as_str() {
        _ if is_number(variable) => {
            check_number(name, variable, value).map_err(|expected| invalid(&expected))
        }
        // Any other value is the name of the files.
        "BOOLEAN" if name == "log_bin" && !value.is_empty() => {
            Ok(switch.unwrap_or(value).to_owned())
        }
        "BOOLEAN" => switch
            .map(str::to_owned)
            .ok_or_else(|| invalid("ON or OFF")),
        _ if variable.choices.is_empty() => Ok(value.to_owned()),
        "ENUM" => {
            let found = choice(value)
                .or_else(|| choice(&value.replace([' ', '_'], "-")))
                .or_else(|| variable.choices.get(value.parse::<usize>().ok()?))
                .or_else(|| choice(switch?));
            found
                .cloned()
                .ok_or_else(|| invalid(&format!("one of {choices}")))
        }
        "FLAGSET" => {
            let is_flag = |text: &str| {
                text.split_once('=').is_some_and(|(flag, state)| {
                    choice(flag).is_some() && ["on", "off"].contains(&state)
                })
            };
            let flags = value.to_lowercase().replace(' ', "");
            let expected = || invalid("FLAG=on or FLAG=off, separated by commas");
            flags
                .split(',')
                .all(is_flag)
                .then_some(flags.clone())
                .ok_or_else(expected)
        }
        _ => {
            let items: Option<Vec<&str>> = value
                .split_terminator(',')
                .map(|item| Some(choice(item)?.as_str()))
                .collect();
            items
                .map(|items| items.join(","))
                .ok_or_else(|| invalid(&format!("any of {choices}, separated by commas")))
        }
    }
}

/// The error says what is expected.
fn check_number(name: &str, variable: &Variable, value: &str) -> Result<String, String> {
    let upper = value.trim().to_uppercase();
    let text = upper.trim_end_matches('B').trim_end_matches('I');
    let is_integer = variable.data_type != "DOUBLE";
    let digits = text.trim_start_matches('-');
    let digits = if is_integer {
        digits.trim_end_matches(['K', 'M', 'G', 'T']).to_owned()
    } else {
        digits.replacen('.', "", 1)
    };
    let number = parse_number(text).filter(|_| digits.bytes().all(|digit| digit.is_ascii_digit()));
    let number = number.ok_or(if is_integer {
        "a whole number, with K, M or G if you like"
    } else {
        "a number"
    })?;

    let [minimum, maximum] =
        [&variable.minimum, &variable.maximum].map(|bound| shorten_size(name, bound));
    if parse_number(&minimum).is_some_and(|least| number < least) {
        return Err(format!("at least {minimum}"));
    }
    if parse_number(&maximum).is_some_and(|most| number > most) {
        return Err(format!("at most {maximum}"));
    }
    let block = f64::from(variable.block_size);
    if is_integer && block > 1.0 && number % block != 0.0 {
        let nearest = shorten_size(name, &((number / block).round() * block).to_string());
        return Err(format!("a multiple of {block}, such as {nearest}"));
    }
    Ok(text.to_owned())
}

/// A number without its suffix, as SQL takes it.
pub(super) fn expand_number(text: &str) -> String {
    let scaled = parse_number(&text.to_uppercase()).filter(|_| text.ends_with(char::is_alphabetic));
    scaled.map_or_else(|| text.to_owned(), |number| number.to_string())
}
