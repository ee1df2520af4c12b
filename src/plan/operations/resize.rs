//! `scale --memory --cpu`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use diagnose::manager::mariadb_object;
use diagnose::manifests::limits::{Resize, ResizePlan};
use diagnose::report::command::{NextCommand, Verb};
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use sql::quote::shell_join;

use crate::engine::decision::Note;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::procedure::OperationSummary;
use crate::operations::edit_rollout::begin::{Edits, ServerSteps};
use crate::operations::edit_rollout::{EditRollout, Purpose};

#[derive(Clone, Debug)]
pub struct ResizeRequest {
    pub plan: ResizePlan,
    /// By the name of the workload.
    pub sources: BTreeMap<String, ConfigSources>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitsChange {
    resize: Resize,
}

impl ResizeRequest {
    pub(crate) fn command_line(&self, cluster: &str) -> String {
        shell_join(&self.plan.resize.limits.command(cluster).words())
    }

    pub(crate) fn edits(&self, snapshot: &Snapshot) -> Edits<'_> {
        Edits {
            edits: Vec::from_iter(self.plan.edits.iter().map(|(member, edit)| (*member, edit))),
            sources: &self.sources,
            needs_start: self.plan.resize.limits.member_without(snapshot).is_some(),
        }
    }

    pub(crate) fn begin(
        &self,
        snapshot: &Snapshot,
    ) -> Result<BeginDecision<EditRollout<LimitsChange>>, Why> {
        let (resize, name) = (self.plan.resize.clone(), &snapshot.target.name);
        let way_back = if let Some(former) = resize.former {
            format!(
                "`kubectl mariadb {}`",
                shell_join(&former.command(name).words())
            )
        } else {
            let object = mariadb_object(snapshot).map_or_else(
                || snapshot.target_workload().path(),
                |_| format!("mariadb/{name}"),
            );
            format!("Remove the new limits from `resources`, with `kubectl edit {object}`.")
        };
        let notes = self
            .plan
            .warnings
            .iter()
            .map(Note::warning)
            .chain([Note::undo(way_back)]);
        self.edits(snapshot).begin(
            snapshot,
            LimitsChange { resize },
            ServerSteps::default(),
            notes.collect(),
        )
    }
}

impl LimitsChange {
    fn list_limits(&self) -> String {
        let fields = self.resize.limits.fields().into_iter();
        Vec::from_iter(
            fields.map(|(key, value)| format!("a {key} limit of {value}").replace("cpu", "CPU")),
        )
        .join(" and ")
    }
}

impl Purpose for LimitsChange {
    fn title(&self, cluster: &str) -> String {
        format!("Set {} on {cluster}", self.list_limits())
    }

    fn command(&self, cluster: &str) -> NextCommand {
        self.resize.limits.command(cluster)
    }

    fn is_reached(&self, snapshot: &Snapshot) -> bool {
        self.resize.limits.member_without(snapshot).is_none()
    }

    fn summary(&self, snapshot: &Snapshot) -> OperationSummary {
        let (cluster, list) = (&snapshot.target.name, self.list_limits());
        match (self.resize.limits.member_without(snapshot), self.resize.offered_pool) {
            (Some(member), _) => OperationSummary::new(format!(
                "The template is changed, but {} has other limits: a webhook or an autoscaler may set them.",
                snapshot.pod_name(member)
            )),
            (None, Some(pool)) => OperationSummary::new(format!("{cluster} runs with {list}. The server uses more memory for data only with a larger buffer pool."))
                .suggest(Verb::SetConfig, &format!("{cluster} innodb_buffer_pool_size={}M", pool >> 20)),
            (None, None) => OperationSummary::new(format!("{cluster} runs with {list}, also after a restart.")),
        }
    }
}
