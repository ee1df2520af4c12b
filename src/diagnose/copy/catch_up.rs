//! Whether the target of a move can catch up with a source that is in use.

use model::cluster::server::Server;

/// What a snapshot does not tell about the binary log of a source.
pub struct LogFacts {
    pub is_encrypted: bool,
    /// `binlog_row_event_fragment_threshold`, from 12.3 on. A larger row is logged in pieces.
    pub fragment_size: Option<u64>,
    /// `binlog_do_db` or `binlog_ignore_db` leaves out a database that is moved.
    pub is_filtered: bool,
    /// Versions differ in how their logs mark a current row.
    pub has_versioned_tables: bool,
    pub has_other_engines: bool,
}

/// Why writes have to pause for the whole copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatchUpObstacle {
    pub reason: String,
    /// The settings of the source that end it. Empty if none do.
    pub options: Vec<&'static str>,
}

#[must_use]
pub fn find_catch_up_obstacle(source: &Server, log: &LogFacts) -> Option<CatchUpObstacle> {
    let is_galera = source.galera.is_some();
    let has_sources = is_galera || !source.channels.is_empty();
    let mut options = Vec::new();
    if !source.binlog.is_enabled {
        options.extend(["log_bin=ON", "log_bin_trust_function_creators=ON"]);
    }
    options.extend(
        (has_sources && !source.binlog.logs_replica_updates).then_some("log_slave_updates=ON"),
    );
    let has_fragments = log.fragment_size.is_some_and(|size| size < 1 << 30);
    options.extend(has_fragments.then_some("binlog_row_event_fragment_threshold=1G"));

    let (reason, options) = if is_galera && log.has_other_engines {
        ("has tables that only one member may log", Vec::new())
    } else if log.has_versioned_tables {
        ("has tables with system versioning", Vec::new())
    } else if log.is_encrypted || source.binlog.is_in_innodb {
        ("keeps its binary log encrypted, or in InnoDB", Vec::new())
    } else if log.is_filtered {
        ("leaves a database out of its binary log", Vec::new())
    } else if !source.binlog.is_enabled {
        ("has no binary log", options)
    } else if !source.logs_all_changes() {
        ("does not log what it gets from other servers", options)
    } else if has_fragments {
        ("logs large rows in pieces", options)
    } else {
        return None;
    };
    Some(CatchUpObstacle {
        reason: reason.to_owned(),
        options,
    })
}
