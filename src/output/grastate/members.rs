//! One member in the document of `galera grastate`.

use serde::Serialize;

use crate::decide::bootstrap_election::{
    BootstrapEligibility, ElectionCandidate, PositionSource, ReportedPosition,
};
use crate::decide::grastate_report::GrastateReport;
use crate::model::disk::{DataDirState, ServerProcess, StateFile};
use crate::model::names::Ordinal;
use crate::output::status::UnknownReason;

use super::messages;

/// A member of the cluster, by its ordinal.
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
    pub files_unknown: Option<UnknownReason>,
    /// The best known position of the member, whether or not it can be trusted.
    pub position: Option<PositionStatus>,
    /// Why the member's position is unknown. `null` if the position is known, or if a recovery
    /// showed that the member has none.
    pub position_unknown: Option<String>,
    /// Whether the member's data can be used for a bootstrap: `whole` (it is complete), `never` (it
    /// must not be used) or `unread` (it could not be read).
    pub trust: String,
    /// The reasons against bootstrapping this member.
    #[serde(rename = "because")]
    pub objections: Vec<String>,
    /// The data that would be lost by bootstrapping from this member. Empty if nothing would be
    /// lost, and also if the member must not be bootstrapped.
    pub losses: Vec<String>,
}

/// The state files in a data directory.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesStatus {
    /// Where the files were read: `container` (in the member's own container) or `helper` (in a
    /// helper pod).
    pub read_by: String,
    pub datadir: String,
    /// The state of `grastate.dat`: `absent`, `empty`, `damaged` or `present`.
    pub grastate: String,
    pub uuid: Option<String>,
    /// The seqno in `grastate.dat`; `-1` means unknown. `null` if the file is absent, empty or
    /// damaged.
    pub seqno: Option<String>,
    pub safe_to_bootstrap: Option<bool>,
    /// The state of `gvwstate.dat`: `absent`, `empty`, `damaged` or `present`. It is present unless
    /// the server stopped cleanly.
    pub gvwstate: String,
    /// The marker files that show a running or interrupted state transfer.
    #[serde(rename = "markers")]
    pub transfer_markers: Vec<String>,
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
        BootstrapEligibility::Complete => "whole",
        BootstrapEligibility::Disqualified(_) => "never",
        BootstrapEligibility::Unread(_) => "unread",
    };
    let unread = match &candidate.eligibility {
        BootstrapEligibility::Unread(why) => Some(why),
        _ => None,
    };
    let files = member.files.known().ok().filter(|_| unread.is_none());

    GrastateMember {
        name: report.snapshot.pod_name(ordinal),
        pod_exists: member.pod.is_some(),
        files: files.map(|disk| FilesStatus::new(disk, report.read_by_helper.contains(&ordinal))),
        files_unknown: unread.map(Into::into),
        position: candidate.known_position().map(|at| PositionStatus {
            uuid: at.uuid.to_string(),
            seqno: at.seqno.to_string(),
            source: position_source_name(at.source).to_owned(),
        }),
        position_unknown: match &candidate.position {
            ReportedPosition::Unknown(why)
                if candidate.may_have_unique_data() && unread.is_none() =>
            {
                Some(why.clone())
            }
            _ => None,
        },
        trust: trust.to_owned(),
        objections: messages::describe_objections(candidate),
        losses: candidate
            .losses
            .iter()
            .map(|loss| messages::describe_loss(report, loss))
            .chain(
                messages::describe_external_data_loss(report)
                    .filter(|_| candidate.eligibility == BootstrapEligibility::Complete),
            )
            .collect(),
    }
}

const fn position_source_name(source: PositionSource) -> &'static str {
    match source {
        PositionSource::Sql => "sql",
        PositionSource::Grastate => "grastate",
        PositionSource::Recovery => "recovery",
        PositionSource::StartLog => "startLog",
    }
}

impl FilesStatus {
    fn new(disk: &DataDirState, is_read_by_helper: bool) -> Self {
        let grastate = disk.grastate.parsed();
        let seqno =
            |seqno: Option<u64>| seqno.map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());

        Self {
            read_by: if is_read_by_helper {
                "helper"
            } else {
                "container"
            }
            .to_owned(),
            datadir: disk.datadir.clone(),
            grastate: file_state_name(&disk.grastate).to_owned(),
            uuid: grastate.map(|state| state.uuid.to_string()),
            seqno: grastate.map(|state| seqno(state.seqno)),
            safe_to_bootstrap: grastate.and_then(|state| state.safe_to_bootstrap),
            gvwstate: file_state_name(&disk.gvwstate).to_owned(),
            transfer_markers: disk.transfer_markers.clone(),
            is_initialised: disk.is_initialised,
            is_server_running: disk.process != ServerProcess::NotRunning,
            version: disk.upgrade_info.clone(),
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
