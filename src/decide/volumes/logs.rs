//! The transactions of a replicating cluster, to compare them with the binary log on the volume of a stopped replica.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::model::fact::Why;
use crate::model::gtid::{Errant, Gtid, GtidList, GtidState};
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// Stands for the name of the pod in the name of a log.
const POD: &str = "{pod}";

/// All servers log what they replicate, so a volume of the same StatefulSet has nothing that is not in its own log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogHistory {
    /// What the primary has logged, by domain and server, since its first transaction.
    pub primary: GtidState,
    /// The position of each replica. None of them has anything that the primary lacks.
    pub replicas: BTreeMap<String, GtidList>,
    /// The name of the binary log, as in `binlog`; with `{pod}` in it where it holds the pod's name.
    pub name: String,
}

/// Whether the volumes of stopped members can be compared with the running members: by the state files of Galera, or by these logs.
#[must_use]
pub fn are_comparable(seen: &Snapshot) -> bool {
    Topology::of(seen) == Topology::Galera || matches!(BinlogHistory::of(seen), Ok(Ok(_)))
}

impl BinlogHistory {
    /// `Ok(Err)`: they cannot be compared with a log, and why.
    ///
    /// # Errors
    /// A server did not respond.
    pub fn of(seen: &Snapshot) -> Result<Result<Self, String>, Why> {
        let mut servers: BTreeMap<Ordinal, &Server> = BTreeMap::new();
        for (ordinal, member) in seen.expected() {
            servers.insert(ordinal, member.server.known().map_err(Clone::clone)?);
        }
        Ok(Self::of_servers(seen, &servers))
    }

    fn of_servers(seen: &Snapshot, servers: &BTreeMap<Ordinal, &Server>) -> Result<Self, String> {
        let first = match Topology::of(seen) {
            Topology::Replication {
                primary: Primary::Pod(ordinal),
            } => Some(ordinal),
            Topology::Single => servers.keys().next().copied(),
            _ => None,
        };
        let (ordinal, primary) = first
            .and_then(|ordinal| Some((ordinal, *servers.get(&ordinal)?)))
            .ok_or(
                "it is unknown which server is the primary, so there is no log to compare with",
            )?;
        let logs_too_little =
            |server: &&&Server| !server.binlog.enabled || !server.binlog.logs_replicated;
        if servers.values().any(|server| logs_too_little(&server)) {
            return Err(
                "the servers do not log what they replicate, so no log can be compared".to_owned(),
            );
        }
        if servers.values().any(|server| server.binlog.in_innodb) {
            return Err(
                "the servers store their binary log in InnoDB, and no file of a stopped server shows the end of it".to_owned()
            );
        }
        let logged = &primary.gtid.binlog_state;
        let is_logged = |gtid: &Gtid| logged.sequence(gtid.domain, gtid.server) >= gtid.sequence;
        if logged.is_empty() || !primary.gtid.slave_pos.0.values().all(is_logged) {
            return Err(format!(
                "the binary log of {} does not go back far enough to compare with",
                seen.pod_name(ordinal)
            ));
        }
        let mut replicas = BTreeMap::new();
        for (other, server) in servers.iter().filter(|(other, _)| **other != ordinal) {
            let pod = seen.pod_name(*other);
            // Transactions that the primary wrote after it was queried are not errant.
            let errant = server.gtid.binlog_state.errant_against(logged);
            if errant
                .iter()
                .any(|errant| errant.server != primary.server_id)
            {
                return Err(format!(
                    "{pod} has transactions that {} lacks",
                    seen.pod_name(ordinal)
                ));
            }
            replicas.insert(pod, server.gtid.slave_pos.furthest(&server.gtid.binlog_pos));
        }
        let names: Vec<String> = servers
            .iter()
            .map(|(ordinal, server)| name(seen, *ordinal, server))
            .collect::<Result<_, _>>()?;
        match names.split_first() {
            Some((name, others)) if others.iter().all(|other| other == name) => Ok(Self {
                primary: logged.clone(),
                replicas,
                name: name.clone(),
            }),
            _ => Err(format!(
                "the servers name their binary logs differently ({})",
                names.join(", ")
            )),
        }
    }

    /// The last state of the binary log on the volume of `pod`. Only a log with the name that the servers use now counts: a server
    /// forgets its old log when the name or the folder changes.
    ///
    /// # Errors
    /// It is unknown, and why.
    pub fn ended<'a>(
        &self,
        pod: &str,
        found: &'a BTreeMap<String, GtidState>,
    ) -> Result<&'a GtidState, String> {
        let name = self.name.replace(POD, pod);
        let others = || {
            found
                .keys()
                .map(String::as_str)
                .collect::<Vec<_>>()
                .join(", ")
        };
        match found.get(&name) {
            Some(state) if state.is_empty() => Err(format!("its binary log {name} was empty")),
            Some(state) => Ok(state),
            None => Err(format!(
                "the servers log to {name}, but the log on this volume is {}",
                others()
            )),
        }
    }

    /// The transactions of a log up to `state` that the primary has not logged, or that a replica has not reached, written so that a shell
    /// needs no quotes.
    #[must_use]
    pub fn lacking(&self, state: &GtidState) -> BTreeSet<String> {
        let words = |Errant {
                         domain,
                         server,
                         from,
                         to,
                     }: Errant| format!("{domain}-{server}-{from}..{to}");
        let unknown: BTreeSet<String> = state
            .errant_against(&self.primary)
            .into_iter()
            .map(words)
            .collect();
        if unknown.is_empty() {
            self.replicas
                .values()
                .flat_map(|position| state.errant_after(position))
                .map(words)
                .collect()
        } else {
            unknown
        }
    }

    /// Whether two checks show the same data, in any order: logs only grow.
    #[must_use]
    pub fn is_of_one_history(&self, other: &Self) -> bool {
        let grew =
            |before: &Self, now: &Self| before.primary.errant_against(&now.primary).is_empty();
        self.replicas.len() == other.replicas.len()
            && self.name == other.name
            && (grew(self, other) || grew(other, self))
    }
}

/// The name of a server's binary log in its data directory.
fn name(seen: &Snapshot, ordinal: Ordinal, server: &Server) -> Result<String, String> {
    let pod = seen.pod_name(ordinal);
    let unknown = || format!("the location of the binary log of {pod} is unknown");
    let basename = server.binlog.basename.as_deref().ok_or_else(unknown)?;
    let datadir = seen.members[&ordinal]
        .files
        .known()
        .map_err(|_| unknown())?
        .datadir
        .trim_end_matches('/');
    let (folder, stem) = basename.rsplit_once('/').ok_or_else(unknown)?;
    if folder.trim_end_matches('/') != datadir {
        return Err(format!(
            "{pod} has its binary log outside of its data directory, in {folder}"
        ));
    }
    Ok(stem.replacen(&pod, POD, 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::server::Gtids;
    use crate::model::testing::{gtids, healthy_replication, server_of, silence, single};

    fn of(seen: &Snapshot) -> BinlogHistory {
        BinlogHistory::of(seen).unwrap().unwrap()
    }

    fn state(text: &str) -> GtidState {
        text.parse().unwrap()
    }

    #[test]
    fn a_log_lacks_nothing_if_the_primary_has_logged_and_the_replicas_have_reached_it() {
        let mut seen = healthy_replication();
        server_of(&mut seen, 0).gtid = Gtids {
            binlog_state: state("0-10-3514,0-11-3500"),
            ..gtids("0-10-3514", "0-11-3500")
        };
        // A new replica: its own log has transactions of one server only.
        server_of(&mut seen, 2).gtid = gtids("0-10-3512", "0-10-3512");
        let logs = of(&seen);
        assert!(logs.lacking(&state("0-11-3500,0-10-3501")).is_empty());
        assert_eq!(
            logs.lacking(&state("0-10-3514")),
            BTreeSet::from(["0-10-3513..3514".to_owned()]),
            "db-2 is behind"
        );
        assert_eq!(
            logs.lacking(&state("0-10-3510,0-12-3511")),
            BTreeSet::from(["0-12-1..3511".to_owned()])
        );
    }

    #[test]
    fn a_primary_without_its_first_binary_logs_cannot_be_compared() {
        let mut seen = healthy_replication();
        server_of(&mut seen, 0).gtid = gtids("0-10-4000", "0-12-3599");
        assert!(
            BinlogHistory::of(&seen)
                .unwrap()
                .unwrap_err()
                .contains("does not go back far enough")
        );
        server_of(&mut seen, 0).gtid = gtids("0-10-4000", "");
        server_of(&mut seen, 1).gtid = Gtids {
            binlog_state: state("0-10-4000,0-11-4001"),
            ..gtids("0-11-4001", "0-10-4000")
        };
        assert!(
            BinlogHistory::of(&seen)
                .unwrap()
                .unwrap_err()
                .contains("db-1 has transactions")
        );
        let id = server_of(&mut seen, 0).server_id;
        server_of(&mut seen, 0).gtid = gtids(&format!("0-{id}-4000"), "");
        server_of(&mut seen, 1).gtid = gtids(&format!("0-{id}-4003"), &format!("0-{id}-4003"));
        server_of(&mut seen, 2).gtid = gtids(&format!("0-{id}-4001"), &format!("0-{id}-4001"));
        assert!(
            BinlogHistory::of(&seen).unwrap().is_ok(),
            "the primary was queried first"
        );
        silence(&mut seen, 1);
        assert!(BinlogHistory::of(&seen).is_err());
    }

    #[test]
    fn only_a_log_with_the_present_name_counts() {
        let mut seen = healthy_replication();
        let found = |names: &[&str]| {
            names
                .iter()
                .map(|name| ((*name).to_owned(), state("0-10-7")))
                .collect::<BTreeMap<_, _>>()
        };
        let logs = of(&seen);
        assert!(
            logs.ended("db-3", &found(&["binlog"])).is_ok()
                && logs.ended("db-3", &found(&["binlog", "old"])).is_ok()
        );
        assert!(
            logs.ended("db-3", &found(&["old"]))
                .unwrap_err()
                .contains("log to binlog, but the log on this volume is old")
        );
        for ordinal in 0..3 {
            server_of(&mut seen, ordinal).binlog.basename =
                Some(format!("/var/lib/mysql/db-{ordinal}-bin"));
        }
        let logs = of(&seen);
        assert!(
            logs.ended("db-3", &found(&["db-3-bin"])).is_ok()
                && logs.ended("db-3", &found(&["db-2-bin"])).is_err()
        );
        server_of(&mut seen, 1).binlog.basename = Some("/logs/db-1-bin".to_owned());
        assert!(
            BinlogHistory::of(&seen)
                .unwrap()
                .unwrap_err()
                .contains("outside of its data directory, in /logs")
        );
        server_of(&mut seen, 1).binlog.basename = None;
        assert!(BinlogHistory::of(&seen).unwrap().is_err());
    }

    #[test]
    fn a_log_in_innodb_cannot_be_compared_with_files() {
        let mut seen = healthy_replication();
        server_of(&mut seen, 1).binlog.in_innodb = true;
        assert!(
            BinlogHistory::of(&seen)
                .unwrap()
                .unwrap_err()
                .contains("in InnoDB")
        );
    }

    #[test]
    fn one_server_alone_may_have_had_replicas() {
        assert!(BinlogHistory::of(&single()).unwrap().is_ok());
    }
}
