//! One data directory in the document.

use serde::Serialize;

use crate::carry_out::grastate::GrastateReport;
use crate::decide::election::{Candidate, PositionSource, ReportedPosition, Trust};
use crate::model::disk::{Disk, ServerProcess, StateFile};
use crate::model::names::Ordinal;
use crate::output::status::Unknown;

use super::words;

/// A member of the cluster, by its ordinal.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GrastateMember {
    /// The name of its pod, whether it exists or not.
    pub name: String,
    pub exists: bool,
    /// The content of its data directory, if it could be read.
    pub files: Option<FilesStatus>,
    pub files_unknown: Option<Unknown>,
    /// The best position that is known, trusted or not.
    pub position: Option<PositionStatus>,
    /// Why no position is known. Also `null` if the recovery found none.
    pub position_unknown: Option<String>,
    /// `whole`, `never` (must not be bootstrapped) or `unread`.
    pub trust: String,
    /// Reasons against it.
    pub because: Vec<String>,
    /// What would be lost if it were bootstrapped. Also empty if it must not be bootstrapped.
    pub losses: Vec<String>,
}

/// The state files.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FilesStatus {
    /// `container` or `helper`.
    pub read_by: String,
    pub datadir: String,
    /// `absent`, `empty`, `damaged` or `present`.
    pub grastate: String,
    pub uuid: Option<String>,
    /// `null`: -1, which means unknown.
    pub seqno: Option<String>,
    pub safe_to_bootstrap: Option<bool>,
    /// `absent`, `empty`, `damaged` or `present`; present unless the server stopped cleanly.
    pub gvwstate: String,
    /// Marks of a state transfer that is running or was interrupted.
    pub markers: Vec<String>,
    /// Whether there is a database in the directory.
    pub initialised: bool,
    /// Whether a server process is running.
    pub server_runs: bool,
    /// The last version whose system tables are installed.
    pub version: Option<String>,
}

/// A position: state UUID and seqno.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PositionStatus {
    pub uuid: String,
    pub seqno: String,
    /// `sql`, `grastate`, `recovery` (in a helper pod) or `startLog` (the log of the last start).
    pub from: String,
}

pub(super) fn all(report: &GrastateReport) -> Vec<GrastateMember> {
    report
        .election
        .candidates
        .iter()
        .map(|(ordinal, candidate)| member(report, *ordinal, candidate))
        .collect()
}

fn member(report: &GrastateReport, ordinal: Ordinal, candidate: &Candidate) -> GrastateMember {
    let member = &report.seen.members[&ordinal];
    let trust = match &candidate.trust {
        Trust::Whole => "whole",
        Trust::Never(_) => "never",
        Trust::Unread(_) => "unread",
    };
    let unread = match &candidate.trust {
        Trust::Unread(why) => Some(why),
        _ => None,
    };
    let files = member.files.known().ok().filter(|_| unread.is_none());
    GrastateMember {
        name: report.seen.pod_name(ordinal),
        exists: member.pod.is_some(),
        files: files.map(|disk| FilesStatus::new(disk, report.by_helper.contains(&ordinal))),
        files_unknown: unread.map(Into::into),
        position: candidate.at().map(|at| PositionStatus {
            uuid: at.uuid.to_string(),
            seqno: at.seqno.to_string(),
            from: source(at.from).to_owned(),
        }),
        position_unknown: match &candidate.position {
            ReportedPosition::Unknown(why) if candidate.counts() && unread.is_none() => {
                Some(why.clone())
            }
            _ => None,
        },
        trust: trust.to_owned(),
        because: words::because(candidate),
        losses: candidate
            .losses
            .iter()
            .map(|loss| words::loss(report, loss))
            .chain(words::outside_loss(report).filter(|_| candidate.trust == Trust::Whole))
            .collect(),
    }
}

const fn source(source: PositionSource) -> &'static str {
    match source {
        PositionSource::Sql => "sql",
        PositionSource::Grastate => "grastate",
        PositionSource::Recovery => "recovery",
        PositionSource::StartLog => "startLog",
    }
}

impl FilesStatus {
    fn new(disk: &Disk, by_helper: bool) -> Self {
        let grastate = disk.grastate.parsed();
        let seqno =
            |seqno: Option<u64>| seqno.map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        Self {
            read_by: if by_helper { "helper" } else { "container" }.to_owned(),
            datadir: disk.datadir.clone(),
            grastate: presence(&disk.grastate).to_owned(),
            uuid: grastate.map(|state| state.uuid.to_string()),
            seqno: grastate.map(|state| seqno(state.seqno)),
            safe_to_bootstrap: grastate.and_then(|state| state.safe_to_bootstrap),
            gvwstate: presence(&disk.gvwstate).to_owned(),
            markers: disk.transfer_markers.clone(),
            initialised: disk.initialised,
            server_runs: disk.process != ServerProcess::None,
            version: disk.upgrade_info.clone(),
        }
    }
}

const fn presence<T>(file: &StateFile<T>) -> &'static str {
    match file {
        StateFile::Absent => "absent",
        StateFile::Empty => "empty",
        StateFile::Malformed { .. } => "damaged",
        StateFile::Parsed(_) => "present",
    }
}
