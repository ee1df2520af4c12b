//! The hosts in `wsrep_cluster_address`, found in the texts that configure a server: option files,
//! start scripts, arguments and environment variables.

use std::collections::{BTreeMap, BTreeSet};

const GCOMM_SCHEME: &str = "gcomm://";

/// The hosts that a pod template tells its Galera server to connect to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterAddress {
    /// DNS names and IP addresses, without ports.
    pub hosts: BTreeSet<String>,
    /// Whether `hosts` is the whole list. `false` if no address was found, or if a start script
    /// computes a part of it.
    pub has_all_hosts: bool,
}

impl ClusterAddress {
    /// Collects the hosts of every `gcomm://` address in `texts` and in `environment`.
    #[must_use]
    pub fn from_config(texts: &[String], environment: &BTreeMap<String, String>) -> Self {
        // Start scripts of images add the scheme to such a variable themselves.
        let bare_lists = environment
            .iter()
            .filter(|(name, value)| {
                name.ends_with("CLUSTER_ADDRESS") && !value.contains(GCOMM_SCHEME)
            })
            .map(|(_, value)| format!("{GCOMM_SCHEME}{value}"));
        let all_texts = texts.iter().chain(environment.values()).cloned();

        let mut hosts = BTreeSet::new();
        let mut has_computed_entry = false;
        for text in all_texts.chain(bare_lists) {
            let lines = text.lines().filter(|line| line.contains(GCOMM_SCHEME));
            for line in lines.filter(|line| !line.trim_start().starts_with(['#', ';'])) {
                // The value of a variable may refer to another variable.
                let line = expand_variables(&expand_variables(line, environment), environment);
                for entry in address_entries(&line.replace(", ", ",")) {
                    match literal_host(entry) {
                        Some(host) => drop(hosts.insert(host.to_owned())),
                        None => has_computed_entry = true,
                    }
                }
            }
        }

        let has_all_hosts = !hosts.is_empty() && !has_computed_entry;
        Self {
            hosts,
            has_all_hosts,
        }
    }
}

/// Replaces `$(NAME)`, `${NAME}` and `$NAME` in `line` with their values from `environment`.
/// Unknown variables stay as they are.
fn expand_variables(line: &str, environment: &BTreeMap<String, String>) -> String {
    let mut pieces = line.split('$');
    let mut expanded = pieces.next().unwrap_or_default().to_owned();

    for piece in pieces {
        let (name, rest) = match piece.split_at_checked(1) {
            Some(("(", inner)) => inner.split_once(')').unwrap_or_default(),
            Some(("{", inner)) => inner.split_once('}').unwrap_or_default(),
            _ => {
                let end = piece.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                piece.split_at(end.unwrap_or(piece.len()))
            }
        };
        match environment.get(name) {
            Some(value) => expanded.extend([value, rest]),
            None => expanded.extend(["$", piece]),
        }
    }
    expanded
}

/// The `HOST[:PORT]` entries of every `gcomm://` address in `line`.
fn address_entries(line: &str) -> impl Iterator<Item = &str> {
    let ends_list = |c: char| c.is_whitespace() || "\"';?\\".contains(c);
    line.split(GCOMM_SCHEME)
        .skip(1)
        .filter_map(move |rest| rest.split(ends_list).next())
        .flat_map(|list| list.split(','))
        .filter(|entry| !entry.is_empty())
}

/// The host of a `HOST[:PORT]` entry. Returns `None` if the entry is an expression or a placeholder
/// that a script replaces.
fn literal_host(entry: &str) -> Option<&str> {
    if let Some(bracketed) = entry.strip_prefix('[') {
        let (address, _port) = bracketed.split_once(']')?;
        let is_ipv6 = address.chars().all(|c| c.is_ascii_hexdigit() || c == ':');
        return is_ipv6.then_some(address);
    }

    let host = entry.split(':').next()?.trim_end_matches('.');
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-".contains(c);
    let is_name = !host.is_empty() && host.chars().all(is_allowed) && !host.ends_with('-');
    is_name.then_some(host)
}

#[cfg(test)]
mod tests;
