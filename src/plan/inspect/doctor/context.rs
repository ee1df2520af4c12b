//! What all checks of an audit have in common.

use serde_json::Value;

use diagnose::Verdict;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::servers::load::ClusterLoad;
use model::cluster::audit::{AuditFacts, GlobalVariables, SetDefinition, container_named};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::{Fact, Why};
use model::kubernetes::Workload;
use model::names::Ordinal;

pub(super) const MIB: u64 = 1 << 20;

pub(super) struct AuditContext<'a> {
    pub snapshot: &'a Snapshot,
    pub facts: &'a AuditFacts,
    pub topology: Topology,
    pub verdict: Verdict,
    /// Whether the checks of `upgrade` allow replacing the pods.
    pub can_replace_pods: bool,
}

/// The value of a fact, or the reason to skip the check that requires it.
pub(super) fn required<T>(fact: &Fact<T>) -> Result<&T, Why> {
    fact.required()
}

impl<'a> AuditContext<'a> {
    pub fn cluster_name(&self) -> &'a str {
        &self.snapshot.target.name
    }

    pub fn pod_names(&self, ordinals: &[Ordinal]) -> Vec<String> {
        let name = |ordinal: &Ordinal| self.snapshot.pod_name(*ordinal);
        ordinals.iter().map(name).collect()
    }

    pub const fn primary(&self) -> Option<Ordinal> {
        match self.topology {
            Topology::Replication {
                primary: ReplicationPrimary::Pod(primary),
            } => Some(primary),
            _ => None,
        }
    }

    /// Whether a pod of `set` has the only copy of its data, on storage that is deleted with it.
    pub fn loses_data_with_pod(&self, set: &Workload) -> bool {
        let is_only_copy = !set.is_stateful_set() || self.snapshot.desired_member_count() == 1;
        is_only_copy
            && self
                .snapshot
                .folder_lost_with_pod(set.first_ordinal())
                .is_some()
    }

    pub(crate) fn backup_command(&self) -> NextCommand {
        Verb::CreateBackup.command(self.cluster_name())
    }

    pub fn definition(&self, set: &Workload) -> Result<&'a SetDefinition, Why> {
        let definition = required(&self.facts.definitions)?.get(&set.name);
        definition.ok_or(Why::NotRequested)
    }

    /// The server's container in the pod template of `set`.
    pub fn server_container(&self, set: &Workload) -> Result<&'a Value, Why> {
        let template = &self.definition(set)?.pod_template;
        Ok(container_named(template, &set.pod_layout.server_container))
    }

    /// The variables of the servers that have reported them. Fails if none has.
    pub fn variables(&self) -> Result<Vec<(Ordinal, &'a GlobalVariables)>, Why> {
        let facts = self.facts.variables.iter();
        let known: Vec<_> = facts
            .filter_map(|(ordinal, variables)| Some((*ordinal, variables.known()?)))
            .collect();
        if !known.is_empty() {
            return Ok(known);
        }

        let mut facts = self.facts.variables.values();
        let unread = facts.find_map(|variables| variables.as_result().err());
        Err(unread.cloned().unwrap_or_else(|| self.why_no_server()))
    }

    /// Fails unless the load of every server that responds is known.
    pub fn load(&self) -> Result<ClusterLoad<'a>, Why> {
        self.variables()?;
        for load in self.facts.load.values() {
            load.required()?;
        }
        Ok(ClusterLoad::new(self.snapshot, &self.facts.load))
    }

    /// The reason to skip a check because no server responds.
    pub(crate) fn why_no_server(&self) -> Why {
        let mut members = self.snapshot.members.values();
        let why = members.find_map(|member| member.server.as_result().err());
        why.cloned()
            .unwrap_or_else(|| Why::NotRunning("no server runs".to_owned()))
    }

    /// The size of the largest data directory, if any was measured.
    pub fn data_bytes(&self) -> Option<u64> {
        let members = self.snapshot.members.values();
        members
            .filter_map(|member| member.data_dir.known()?.data_bytes)
            .max()
    }

    /// `note` for a check that has passed, and on how many servers if that is not all.
    pub(crate) fn note_for_servers(&self, note: &str, checked_count: usize) -> String {
        let total = self.snapshot.desired_ordinals().count();
        if checked_count < total {
            format!("{note} ({checked_count} of {total} servers were read)")
        } else {
            note.to_owned()
        }
    }
}
