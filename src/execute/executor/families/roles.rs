//! Actions that decide which server is written to, and which ones follow it.

use api::PodRef;
use api::writes::ChangeFailure;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::action::Action;
use plan::engine::decision::action_results::ActionResults;

use crate::executor::server::{demote_server, execute_idempotent, make_writable};

use crate::executor::StepExecutor;

impl StepExecutor<'_> {
    pub(super) async fn change_roles(
        &self,
        action: &Action,
        snapshot: &Snapshot,
    ) -> Result<ActionResults, ChangeFailure> {
        match action {
            Action::LogEmptyTransaction { ordinal } => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                Box::pin(execute_idempotent(self.api, &pod, &["FLUSH ENGINE LOGS"])).await?;
            }
            Action::SetReplicaPosition { ordinal, position } => {
                let pod = PodRef::for_member(snapshot, *ordinal);
                let gtids = position.clone().unwrap_or_default();
                let set_position = format!("SET GLOBAL gtid_slave_pos = '{gtids}'");
                let mut statements = vec!["STOP SLAVE", &set_position];
                statements.extend(position.is_none().then_some("RESET SLAVE ALL"));
                Box::pin(execute_idempotent(self.api, &pod, &statements)).await?;
            }
            Action::MakeWritable { ordinal } => {
                Box::pin(make_writable(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
                Box::pin(self.align_option_file(snapshot, *ordinal)).await;
            }
            Action::ReleaseWriteLock { ordinal, primary } => {
                Box::pin(self.align_option_file(snapshot, *primary)).await;
                // The events must not wait for a client that stays behind.
                Box::pin(self.move_events(snapshot, Some(*ordinal), *primary)).await?;
                Box::pin(self.unlock_former_primary(snapshot, *ordinal)).await?;
            }
            Action::MakeReadOnly { ordinal } => {
                Box::pin(demote_server(
                    self.api,
                    &PodRef::for_member(snapshot, *ordinal),
                ))
                .await?;
            }
            Action::SetReadOnly {
                ordinals,
                read_only,
            } => {
                Box::pin(self.set_read_only_on_members(snapshot, ordinals, *read_only)).await?;
            }
            Action::BeginPrimaryMove { primary_move } => {
                Box::pin(self.prepare_primary_move(snapshot, primary_move)).await?;
            }
            Action::RepointReplicas { ordinals, source } => {
                Box::pin(self.repoint_replicas(snapshot, ordinals, *source)).await?;
            }
            Action::FinishPrimaryMove { ordinal, from } => {
                Box::pin(self.align_option_file(snapshot, *ordinal)).await;
                Box::pin(self.remove_start_marks(snapshot, |member| member == *ordinal)).await;
                Box::pin(self.move_events(snapshot, *from, *ordinal)).await?;
                Box::pin(self.restore_declared_sources(snapshot, *ordinal)).await?;
            }
            Action::PromoteReplica {
                ordinal,
                semi_sync_to_apply,
            } => {
                Box::pin(self.promote_server(snapshot, *ordinal, *semi_sync_to_apply)).await?;
                Box::pin(self.align_option_file(snapshot, *ordinal)).await;
            }
            Action::ApplyRelayLog { ordinal } => {
                Box::pin(self.apply_member_relay_log(snapshot, *ordinal)).await?;
            }
            Action::RepointServices {
                services,
                from,
                to,
                role_label,
            } => {
                self.repoint_services(snapshot, services, role_label.as_ref(), (*from, *to))
                    .await?;
                if !self.api.is_dry_run() {
                    Box::pin(self.disconnect_clients(snapshot, *from)).await;
                }
            }
            Action::RouteClients { service, from, to } => {
                let services = std::slice::from_ref(service);
                let moving = self.repoint_services(snapshot, services, None, (*from, *to));
                match moving.await {
                    Err(ChangeFailure::Forbidden(_)) => self.api.log_notice(&format!(
                        "you may not patch Service {service}: its clients wait for {}",
                        from.name()
                    )),
                    result => result?,
                }
            }
            _ => return Err(super::of_other_family(action)),
        }
        Ok(ActionResults::default())
    }
}
