//! The binary logs that continue a backup.

use jiff::Timestamp;

use crate::failure::{Failure, Kind};
use crate::model::backup::{Backup, Method, Origin};
use crate::model::binary_log::LogStart;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// The binary logs that lead from a backup to the present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// The server that has them.
    pub ordinal: Ordinal,
    /// The GTID position of the backup.
    pub since: String,
}

/// The window, if `until` is in it.
///
/// # Errors
/// This backup cannot be continued to that time.
pub fn window(seen: &Snapshot, backup: &Backup, until: Timestamp) -> Result<Window, Failure> {
    if until > seen.taken {
        return Err(Failure::new(
            Kind::Usage,
            format!("{until} is in the future: the changes until then are not known"),
        ));
    }
    let window = Window {
        since: since(backup, until)?.to_owned(),
        ordinal: continues(seen, backup)?,
    };
    hole(seen, &window).map_or(Ok(window), |why| Err(Failure::new(Kind::Refused, why)))
}

/// What is known to be missing between the backup and the binary logs.
fn hole(seen: &Snapshot, Window { ordinal, since }: &Window) -> Option<String> {
    let (server, pod) = (
        seen.members.get(ordinal)?.server.known().ok()?,
        seen.pod_name(*ordinal),
    );
    if server.binlog.in_innodb {
        return Some(format!(
            "the binary log of {pod} is in InnoDB (binlog_storage_engine), which --to-time cannot read: leave it out to restore the backup as it is"
        ));
    }
    let (position, end): (GtidList, _) = (since.parse().ok()?, &server.gtid.current_pos);
    if server.galera.is_none() && !LogStart::after(position.0.values().copied()).reaches(end) {
        return Some(format!(
            "{pod} has not reached {since}, the position of the backup: the cluster was restored or created again"
        ));
    }
    let start = server.binlog.start.as_ref()?.known().ok()?;
    (!start.reaches(&position))
        .then(|| format!("the backup ends with {since}, and the binary log of {pod} {start}: the changes in between are missing"))
}

/// The GTID position from which changes are applied to reach the time `until`.
fn since(backup: &Backup, until: Timestamp) -> Result<&str, Failure> {
    let refused = |why: String| Failure::new(Kind::Refused, why);
    if until < backup.as_of() {
        let why = format!(
            "the backup shows the databases as of {}, which is after {until}: choose an older backup",
            backup.as_of()
        );
        return Err(refused(why));
    }
    if backup.method == Method::Logical {
        let why = "binary logs continue only physical backups: a dump contains no accounts, and may not contain all databases";
        return Err(refused(why.to_owned()));
    }
    if backup.origin.is_none() || backup.method == Method::Offline {
        return Err(refused(
            "binary logs continue only backups of `backup create`, which records their position"
                .to_owned(),
        ));
    }
    let position = backup.gtid.as_deref();
    let position = position.ok_or_else(|| {
        refused("the backup contains no GTID position: its server has no binary log".to_owned())
    })?;
    if position.contains(',') {
        return Err(refused(format!(
            "the position of the backup, {position}, has several GTID domains, whose order is not known"
        )));
    }
    Ok(position)
}

/// The server whose binary logs contain the changes after a backup. Without GTIDs that all members share, those of a Galera cluster differ.
fn continues(seen: &Snapshot, backup: &Backup) -> Result<Ordinal, Failure> {
    let is_own = |origin: &&Origin| {
        (&origin.namespace, &origin.name) == (&seen.target.namespace, &seen.target.name)
    };
    let Some(origin) = backup.origin.as_ref().filter(is_own) else {
        let why = format!(
            "the changes since the backup are in the binary logs of {}, and not in those of {}",
            backup.cluster(),
            seen.target
        );
        return Err(Failure::new(Kind::Refused, why));
    };
    let of_backup = Ordinal::of_pod(&seen.target.name, &origin.pod);
    let binlog = |ordinal: &Ordinal| {
        Some(&seen.members.get(ordinal)?.server.known().ok()?.binlog)
            .filter(|binlog| binlog.enabled)
    };
    let topology = Topology::of(seen);
    if let Topology::Replication {
        primary: Primary::Pod(primary),
    } = topology
        && binlog(&primary).is_some()
    {
        return Ok(primary);
    }
    // Changes reach other servers by other members, too. Those that it only applied are in its binary log with this setting alone.
    let has_all = |ordinal: &Ordinal| {
        binlog(ordinal).is_some_and(|binlog| binlog.logs_replicated || topology == Topology::Single)
    };
    of_backup.filter(has_all).ok_or_else(|| {
        let why = format!(
            "the changes since the backup would be in the binary logs of {}, which does not respond, has none, or logs only its own changes \
             (log_slave_updates)",
origin.pod
        );
        Failure::new(Kind::Refused, why)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Fact;
    use crate::model::testing::{
        backup, healthy_galera, healthy_replication, noon, server_of, silence,
    };

    #[test]
    fn purged_logs_and_a_new_history_leave_no_window() {
        let mut seen = healthy_replication();
        let mut why = |purged: &str, now: &str| {
            let primary = server_of(&mut seen, 0);
            (primary.binlog.enabled, primary.gtid.current_pos) = (true, now.parse().unwrap());
            primary.binlog.start = Some(Fact::Known(LogStart::after([purged.parse().unwrap()])));
            window(&seen, &backup(), noon())
                .err()
                .map(|failure| failure.message)
        };
        assert_eq!(why("0-100-7", "0-100-20"), None);
        assert!(
            why("0-100-8", "0-100-20")
                .unwrap()
                .contains("in between are missing")
        );
        assert!(why("0-100-1", "0-100-6").unwrap().contains("created again"));
    }

    #[test]
    fn a_binary_log_in_innodb_is_not_replayed() {
        let mut seen = healthy_replication();
        let binlog = &mut server_of(&mut seen, 0).binlog;
        (binlog.enabled, binlog.in_innodb) = (true, true);
        assert!(
            window(&seen, &backup(), noon())
                .unwrap_err()
                .message
                .contains("in InnoDB")
        );
    }

    #[test]
    fn only_a_known_position_before_that_time_is_continued() {
        let why = |backup: &Backup, until| since(backup, until).unwrap_err().message;
        assert_eq!(since(&backup(), noon()).unwrap(), "0-100-7");
        assert!(why(&backup(), noon() - jiff::Span::new().seconds(1)).contains("older backup"));
        assert!(
            why(
                &Backup {
                    method: Method::Logical,
                    ..backup()
                },
                noon()
            )
            .contains("only physical backups")
        );
        assert!(
            why(
                &Backup {
                    gtid: None,
                    ..backup()
                },
                noon()
            )
            .contains("no binary log")
        );
        assert!(
            why(
                &Backup {
                    gtid: Some("0-1-2,1-1-3".to_owned()),
                    ..backup()
                },
                noon()
            )
            .contains("several GTID domains")
        );
    }

    #[test]
    fn the_logs_are_those_of_a_server_that_has_the_same_positions() {
        let mut seen = healthy_replication();
        seen.members
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .iter()
            .for_each(|one| server_of(&mut seen, one.0).binlog.enabled = true);
        assert_eq!(continues(&seen, &backup()).unwrap(), Ordinal(0));
        silence(&mut seen, 0);
        assert_eq!(continues(&seen, &backup()).unwrap(), Ordinal(1));
        assert!(
            continues(
                &seen,
                &Backup {
                    origin: None,
                    ..backup()
                }
            )
            .is_err()
        );
        // Each Galera member has positions of its own.
        let mut seen = healthy_galera();
        seen.members
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .iter()
            .for_each(|one| server_of(&mut seen, one.0).binlog.enabled = true);
        assert_eq!(continues(&seen, &backup()).unwrap(), Ordinal(1));
        server_of(&mut seen, 1).binlog.logs_replicated = false;
        assert!(
            continues(&seen, &backup()).is_err(),
            "it lacks what clients have written on other members"
        );
        server_of(&mut seen, 1).binlog.logs_replicated = true;
        silence(&mut seen, 1);
        assert!(continues(&seen, &backup()).is_err());
    }
}
