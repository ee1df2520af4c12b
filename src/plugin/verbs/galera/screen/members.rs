//! One member in the document of `galera grastate`.

use serde::Serialize;

use diagnose::galera::bootstrap_election::{
    BootstrapEligibility, ElectionCandidate, GaleraPositionOrigin, ReportedPosition,
};
use diagnose::galera::grastate_report::GrastateReport;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use super::messages;
use crate::output::unknown::UnknownReason;

/// A member of a Galera cluster, with its state files and whether it can be bootstrapped.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GrastateMember {
    /// The name of the member's pod, whether or not it exists.
    pub name: String,
    #[serde(rename = "exists")]
    pub pod_exists: bool,
    /// The state files in the member's data directory. `null` if they could not be read.
    pub files: Option<FilesStatus>,
    #[serde(rename = "filesUnknown")]
    pub files_unknown_reason: Option<UnknownReason>,
    /// The member's Galera position (state UUID and seqno) from the best available source. It is
    /// given even if it cannot be trusted.
    pub position: Option<PositionStatus>,
    /// Why the member's position is unknown. `null` if the position is known, or if a recovery
    /// showed that the member has none.
    #[serde(rename = "positionUnknown")]
    pub position_unknown_reason: Option<String>,
    /// Whether the member's data can be used for a bootstrap: `whole` (it is complete), `never` (it
    /// must not be used) or `unread` (it could not be read).
    #[serde(rename = "trust")]
    pub bootstrap_eligibility: String,
    /// The reasons against bootstrapping this member.
    #[serde(rename = "because")]
    pub bootstrap_objections: Vec<String>,
    /// The data that would be lost by bootstrapping from this member. Empty if nothing would be
    /// lost, and also if the member must not be bootstrapped.
    #[serde(rename = "losses")]
    pub losses_if_bootstrapped: Vec<String>,
}

/// The state files in a data directory.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesStatus {
    /// Where the files were read: `container` (in the member's own container) or `helper` (in a
    /// helper pod).
    #[serde(rename = "readBy")]
    pub read_location: String,
    pub datadir: String,
    /// The state of `grastate.dat`: `absent`, `empty`, `damaged` or `present`.
    #[serde(rename = "grastate")]
    pub grastate_file_state: String,
    pub uuid: Option<String>,
    /// The seqno in `grastate.dat`; `-1` means unknown. `null` if the file is absent, empty or
    /// damaged.
    pub seqno: Option<String>,
    pub safe_to_bootstrap: Option<bool>,
    /// The state of `gvwstate.dat`: `absent`, `empty`, `damaged` or `present`. Galera removes this
    /// file when the server stops cleanly.
    #[serde(rename = "gvwstate")]
    pub gvwstate_file_state: String,
    /// The marker files that show a running or interrupted state transfer.
    #[serde(rename = "markers")]
    pub sst_marker_files: Vec<String>,
    /// Whether there is a database in the directory.
    #[serde(rename = "initialised")]
    pub is_initialised: bool,
    /// Whether a server process is running.
    #[serde(rename = "serverRuns")]
    pub is_server_running: bool,
    /// The MariaDB version that last installed or upgraded the system tables.
    pub version: Option<String>,
}

/// A Galera position: state UUID and seqno.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PositionStatus {
    pub uuid: String,
    pub seqno: String,
    /// The source of the position: `sql`, `grastate`, `recovery` (in a helper pod) or `startLog`
    /// (the log of the last start).
    #[serde(rename = "from")]
    pub source: String,
}

pub(super) fn member_statuses(report: &GrastateReport) -> Vec<GrastateMember> {
    report
        .election
        .candidates
        .iter()
        .map(|(ordinal, candidate)| member_status(report, *ordinal, candidate))
        .collect()
}

fn member_status(
    report: &GrastateReport,
    ordinal: Ordinal,
    candidate: &ElectionCandidate,
) -> GrastateMember {
    let member = &report.snapshot.members[&ordinal];
    let trust = match &candidate.eligibility {
        BootstrapEligibility::Eligible => "whole",
        BootstrapEligibility::Disqualified(_) => "never",
        BootstrapEligibility::FilesUnreadable(_) => "unread",
    };
    let unread = match &candidate.eligibility {
        BootstrapEligibility::FilesUnreadable(why) => Some(why),
        _ => None,
    };
    let files = member.data_dir.known().filter(|_| unread.is_none());

    GrastateMember {
        name: report.snapshot.pod_name(ordinal),
        pod_exists: member.pod.is_some(),
        files: files
            .map(|disk| FilesStatus::new(disk, report.members_read_by_helper.contains(&ordinal))),
        files_unknown_reason: unread.map(Into::into),
        position: candidate.known_position().map(|at| PositionStatus {
            uuid: at.uuid.to_string(),
            seqno: at.seqno.to_string(),
            source: position_source_name(at.origin).to_owned(),
        }),
        position_unknown_reason: match &candidate.position {
            ReportedPosition::Unknown(why)
                if candidate.may_have_unique_data() && unread.is_none() =>
            {
                Some(why.clone())
            }
            _ => None,
        },
        bootstrap_eligibility: trust.to_owned(),
        bootstrap_objections: messages::describe_objections(candidate),
        losses_if_bootstrapped: candidate
            .data_lost_if_elected
            .iter()
            .map(|loss| messages::describe_loss(report, loss))
            .chain(
                messages::describe_external_data_loss(report)
                    .filter(|_| candidate.eligibility == BootstrapEligibility::Eligible),
            )
            .collect(),
    }
}

const fn position_source_name(source: GaleraPositionOrigin) -> &'static str {
    match source {
        GaleraPositionOrigin::RunningServer => "sql",
        GaleraPositionOrigin::Grastate => "grastate",
        GaleraPositionOrigin::WsrepRecover => "recovery",
        GaleraPositionOrigin::StartupLog => "startLog",
    }
}

impl FilesStatus {
    fn new(disk: &DataDirState, is_read_by_helper: bool) -> Self {
        let grastate = disk.grastate.parsed();
        let seqno =
            |seqno: Option<u64>| seqno.map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());

        Self {
            read_location: if is_read_by_helper {
                "helper"
            } else {
                "container"
            }
            .to_owned(),
            datadir: disk.datadir.clone(),
            grastate_file_state: file_state_name(&disk.grastate).to_owned(),
            uuid: grastate.map(|state| state.uuid.to_string()),
            seqno: grastate.map(|state| seqno(state.seqno)),
            safe_to_bootstrap: grastate.and_then(|state| state.safe_to_bootstrap),
            gvwstate_file_state: file_state_name(&disk.gvwstate).to_owned(),
            sst_marker_files: disk.sst_marker_files.clone(),
            is_initialised: disk.has_mysql_schema,
            is_server_running: disk.process != ServerProcess::NotRunning,
            version: (disk.upgrade_info_file_text.clone())
                .filter(|text| text.parse().ok() == disk.tables_version())
                .or_else(|| Some(disk.tables_version()?.text)),
        }
    }
}

const fn file_state_name<T>(file: &StateFile<T>) -> &'static str {
    match file {
        StateFile::Absent => "absent",
        StateFile::Empty => "empty",
        StateFile::Malformed { .. } => "damaged",
        StateFile::Parsed(_) => "present",
    }
}
