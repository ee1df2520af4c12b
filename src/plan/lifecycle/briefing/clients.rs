//! What clients notice of a plan, by the effects of its steps.

use diagnose::operation::goal::GoalEffect;
use diagnose::replication::errant::find_replication_primary;
use model::cluster::member_lookup::responding_server;
use model::cluster::writer_service::{selected_pod, writer_services};
use model::names::Ordinal;

use super::Briefer;
use crate::engine::decision::action::Action;
use crate::engine::decision::effect::Effect;
use crate::engine::guards::Impact;

impl Briefer<'_> {
    pub(super) fn describe_clients(&self) -> String {
        let snapshot = self.snapshot;
        let impact = Impact::of_steps(snapshot, &self.plan.steps, &[]);
        let members = snapshot.members.keys().copied();
        let serving = Vec::from_iter(members.filter(|member| impact.may_serve(*member)));
        let mut stopped = impact.stopped();
        stopped.retain(|member| serving.contains(member));
        let has = |is_wanted: fn(&Effect) -> bool| impact.effects.iter().any(is_wanted);
        let starts_server = has(|effect| matches!(effect, Effect::Starts(_) | Effect::Replaces(_)));

        let is_removed = |member: &Ordinal| impact.effects.contains(&Effect::Removes(*member));
        let stops_all = match &serving[..] {
            [] => true,
            [_] => !stopped.is_empty(),
            _ => serving.iter().all(is_removed),
        };
        if stops_all {
            let until = match self.goal.effect() {
                GoalEffect::StopsCluster if !self.is_aborting => {
                    "until the servers are started again"
                }
                _ if self.holds_traffic() => "until you have checked the data, and resume",
                _ if self.has_bootstrap_pod() => {
                    "until a member has started; later they reconnect once"
                }
                _ if self.goal.kind().elects_bootstrap_node && !self.is_aborting => {
                    "until a member is bootstrapped"
                }
                _ if starts_server && serving.len() == 1 => "while the server restarts",
                _ if starts_server => "until a server has started",
                _ => return "They cannot connect: no server is available.".to_owned(),
            };
            return format!("They cannot connect {until}.");
        }

        let primary = find_replication_primary(snapshot);
        let is_writer = |member: &Ordinal| {
            primary.is_none_or(|primary| primary == *member)
                && responding_server(snapshot, *member).is_none_or(|server| !server.read_only)
        };
        let promotes = self
            .actions()
            .any(|action| action.promoted_member().is_some());
        let allows_writes = self.actions().any(|action| {
            matches!(
                action,
                Action::MakeWritable { .. }
                    | Action::SetReadOnly {
                        read_only: false,
                        ..
                    }
            )
        });

        let writes = if self.goal.kind().is_urgent || !serving.iter().any(is_writer) {
            match (promotes, allows_writes) {
                (true, _) => "They cannot write until the promotion.",
                (false, true) => "They cannot write until the primary is made writable.",
                (false, false) => "They cannot write: no server is writable.",
            }
            .to_owned()
        } else if let Some(outage) = self.describe_restart_of_writer(primary) {
            outage
        } else if promotes && !self.is_galera() {
            if let Some(primary) = primary.filter(|primary| !stopped.contains(primary)) {
                stopped.push(primary);
            }
            "They cannot write for a moment, while the primary changes.".to_owned()
        } else if has(|effect| matches!(effect, Effect::BlocksWrites(_))) {
            "They can only read until the end.".to_owned()
        } else if let Some(pause) =
            primary.and_then(|primary| self.describe_semi_sync_wait(primary, &stopped))
        {
            pause
        } else {
            "They keep working.".to_owned()
        };

        if stopped.is_empty() {
            return writes;
        }
        stopped.sort();
        format!(
            "{writes} Connections to {} are closed.",
            self.pod_list(stopped)
        )
    }

    /// The pause if a semi-synchronous primary loses the only replica that acknowledges its commits.
    fn describe_semi_sync_wait(&self, primary: Ordinal, stopped: &[Ordinal]) -> Option<String> {
        let server = responding_server(self.snapshot, primary)?;
        let replicas = (self.snapshot.servers_by_member()).filter(|(member, replica)| {
            *member != primary
                && replica.semi_sync.is_enabled_as_replica
                && !replica.channels.is_empty()
        });
        let [(only, _)] = replicas.collect::<Vec<_>>()[..] else {
            return None;
        };
        (server.semi_sync.is_enabled_as_primary && stopped.contains(&only)).then(|| {
            let limit = (server.semi_sync_timeout_ms).map_or_else(String::new, |ms| {
                format!(" for up to {} s", ms.div_ceil(1000))
            });
            format!(
                "Their commits wait{limit} while {}, the only semi-synchronous replica, is away.",
                only.name()
            )
        })
    }

    fn has_bootstrap_pod(&self) -> bool {
        (self.actions()).any(|action| matches!(action, Action::CreateBootstrapPod { .. }))
    }

    fn holds_traffic(&self) -> bool {
        (self.actions()).any(|action| matches!(action, Action::PauseForDataCheck { .. }))
    }

    /// The outage if a step stops the server that takes the writes at that moment.
    fn describe_restart_of_writer(&self, primary: Option<Ordinal>) -> Option<String> {
        let snapshot = self.snapshot;
        let route = (writer_services(snapshot).into_iter())
            .find_map(|service| Some((&service.name, selected_pod(snapshot, service)?)))
            .filter(|_| self.is_galera());
        let mut writer = primary.or(route.map(|(_, pod)| pod))?;

        // The effects of a rollout include the pods of its earlier steps.
        let mut restarted = Vec::new();
        for action in self.actions() {
            writer = action.promoted_member().unwrap_or(writer);
            for effect in action.effects(snapshot) {
                let (Effect::Replaces(member) | Effect::Holds(member)) = effect else {
                    continue;
                };
                if member == writer && !restarted.contains(&member) {
                    let pod = writer.name();
                    return Some(match route {
                        Some((service, _)) => {
                            format!("Writes through Service {service} fail when {pod} restarts.")
                        }
                        None => format!("They cannot write while the primary {pod} restarts."),
                    });
                }
                restarted.push(member);
            }
        }
        None
    }
}
