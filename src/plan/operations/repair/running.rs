//! The repairs of running servers: `mariadb-upgrade`, and damaged tables.

use crate::operations::repair::NextCommand;
use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::start_fault::outdated_system_tables;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::NOT_REPAIRABLE;
use diagnose::servers::limited_account::refuse_unconverted_upgrade;
use diagnose::verdict::compute_verdict;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note, Step, StepId};
use crate::engine::procedure::{OperationSummary, Procedure, Traits};
use crate::operations::upgrade::planner::upgrade_system_tables_step;

#[derive(Clone, Debug, Default)]
pub struct TableRepairRequest {
    /// Each as database and name.
    pub tables: Vec<(String, String)>,
    pub member: Option<Ordinal>,
    /// The flags as the user has typed them.
    pub flags: String,
}

/// The state of the operation, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TableRepair {
    remaining: Vec<Step>,
    still_damaged: Vec<String>,
    remarks: Vec<String>,
}

#[must_use]
pub fn can_administer(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal).is_some_and(|it| it.limited_account.is_none())
}

impl TableRepairRequest {
    /// # Errors
    /// It is unknown whether a server runs.
    pub fn begin(&self, snapshot: &Snapshot) -> Result<BeginDecision<TableRepair>, Why> {
        let name = &snapshot.target.name;
        let refuse = |summary: String| Refusal::new(&NOT_REPAIRABLE, summary);
        let members = || {
            snapshot
                .desired_ordinals()
                .filter(|it| self.member.is_none_or(|member| member == *it))
        };
        let outdated = Vec::from_iter(members().filter(|it| {
            self.tables.is_empty() && outdated_system_tables(snapshot, *it).is_some()
        }));
        if let Some(member) = outdated.iter().find(|it| !can_administer(snapshot, **it)) {
            let refusal = refuse_unconverted_upgrade(snapshot, &snapshot.layout_of(*member).image);
            return Ok(BeginDecision::Refuse(refusal.unwrap_or_else(|| {
                refuse("mariadb-upgrade requires the password of an administrator".to_owned())
                    .suggest(Verb::ResetPassword, name)
            })));
        }
        let mut remaining = Vec::from_iter(
            outdated
                .iter()
                .map(|it| upgrade_system_tables_step(snapshot, *it)),
        );

        for (database, table) in self.tables.iter().cloned() {
            let ordinal = match (self.member, Topology::from_snapshot(snapshot)) {
                (Some(member), _)
                | (
                    _,
                    Topology::Replication {
                        primary: ReplicationPrimary::Pod(member),
                    },
                ) => member,
                _ if let [only] = Vec::from_iter(snapshot.desired_ordinals())[..] => only,
                _ => {
                    return Ok(BeginDecision::Refuse(
                        refuse("each member has its own files: name one with --pod".to_owned())
                            .suggest(Verb::VerifyData, &format!("{name} --check-tables")),
                    ));
                }
            };
            let text = format!(
                "repair {database}.{table} on {}",
                snapshot.pod_name(ordinal)
            );
            let description = (&text, " if it is damaged, after making a copy of its files");
            remaining.push(Step::new(
                StepId::Repair(text.clone()),
                description,
                Action::RepairTable {
                    ordinal,
                    database,
                    table,
                },
            ));
        }
        if !remaining.is_empty() {
            return Ok(BeginDecision::begin_from_snapshot(
                snapshot,
                TableRepair {
                    remaining,
                    still_damaged: Vec::new(),
                    remarks: Vec::new(),
                },
            ));
        }

        for ordinal in members() {
            if let ServerAvailability::Unknown(why) = server_availability(snapshot, ordinal)
                && !super::is_login_denied(why)
            {
                return Err(why.clone());
            }
        }
        let verdict = compute_verdict(snapshot);
        Ok(match verdict.focus(None) {
            Some(focus) => BeginDecision::Refuse(
                refuse(format!(
                    "this is no case for `repair`: {}",
                    verdict.findings[focus.cause].summary
                ))
                .with_commands(focus.command_chain),
            ),
            None => BeginDecision::NothingToDo(format!(
                "no server of {name} fails to start; `kubectl mariadb verify-data {name} --check-tables` finds damaged tables"
            )),
        })
    }
}

impl Procedure for TableRepair {
    fn decide(&self, _: &Snapshot, _: &Memo) -> Result<Decision, Why> {
        let mut decision = Decision::Done
            .with_steps_appended(self.remaining.iter().cloned().map(Step::into_irreversible));
        if let Decision::Proceed(plan) = &mut decision
            && plan
                .steps
                .iter()
                .any(|it| matches!(it.action, Action::RepairTable { .. }))
        {
            plan.notes.extend([Note::clients("They wait for a table while it is repaired."), Note::data("Aria and MyISAM drop the rows that they cannot read. Other members are not changed.")]);
        }
        Ok(decision)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: true,
            ..Traits::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        if self.still_damaged.is_empty() {
            return OperationSummary::new(format!("The tables of {name} are repaired."));
        }
        let backup = snapshot
            .last_backup()
            .map_or_else(|| "BACKUP".to_owned(), |it| it.location);
        let tables = self.still_damaged.iter().flat_map(|it| ["--table", it]);
        let words = ["restore", name, "--from", &backup]
            .into_iter()
            .chain(tables);
        OperationSummary {
            message: format!("Not repaired: {}.", self.still_damaged.join(", ")),
            next_commands: vec![NextCommand::from_words(words)],
        }
    }

    fn has_missed_goal(&self, _: &Snapshot) -> bool {
        !self.still_damaged.is_empty()
    }

    fn final_remarks(&self, _: &Snapshot) -> Vec<String> {
        self.remarks.clone()
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _: bool) {
        self.remaining.retain(|step| step.action != *action);
        self.remarks.extend_from_slice(&results.remarks);
        self.still_damaged
            .extend_from_slice(&results.damaged_tables);
    }
}
