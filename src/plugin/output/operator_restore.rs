//! The rows for `Restore` objects of mariadb-operator.

use jiff::Timestamp;
use serde::Serialize;

use diagnose::backup::operator_restore::{RestoreRun, RestoreState};

use super::age::format_age;
use super::style::TextStyle;
use super::styled::{Column, Span, StyledText};

/// A `Restore` object of mariadb-operator.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RestoreStatus {
    /// The `Restore` object, as `restore/NAME`.
    pub object: String,
    #[serde(rename = "created")]
    pub created_at: Option<Timestamp>,
    /// The state of the restore's Job: `waiting` if there is none yet, `running`, `succeeded` or
    /// `failed`.
    pub state: &'static str,
    /// Why the restore is waiting or has failed.
    pub problem: Option<String>,
}

impl From<RestoreRun> for RestoreStatus {
    fn from(run: RestoreRun) -> Self {
        let (state, problem) = match run.state {
            RestoreState::Waiting(message) => ("waiting", message),
            RestoreState::Running => ("running", None),
            RestoreState::Succeeded => ("succeeded", None),
            RestoreState::Failed(reason) => ("failed", Some(reason)),
        };

        Self {
            object: format!("restore/{}", run.name),
            created_at: run.created_at,
            state,
            problem,
        }
    }
}

pub fn render_restores(restores: &[RestoreStatus], now: Timestamp, out: &mut StyledText) {
    if restores.is_empty() {
        return;
    }

    let columns = ["RESTORE", "AGE", "STATE"].map(|header| Column {
        header,
        drop_priority: 0,
    });
    let row = |restore: &RestoreStatus| {
        let state = match &restore.problem {
            Some(problem) => Span::new(TextStyle::Error, format!("{}: {problem}", restore.state)),
            None => Span::plain(restore.state),
        };
        let age = restore
            .created_at
            .map_or_else(|| "?".to_owned(), |at| format_age(at, now));
        vec![Span::plain(&restore.object), Span::plain(age), state]
    };

    out.end_line();
    out.push_table(&columns, &restores.iter().map(row).collect::<Vec<_>>());
}
