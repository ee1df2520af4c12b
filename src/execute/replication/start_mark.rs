//! A replica whose configuration lacks `read_only` still starts read-only when an operation starts it,
//! by an option file on its volume. The end of the operation removes that file.
//!
//! A failure stops nothing: the planners make a server read-only that has started writable.

use std::time::Duration;

use futures::future::join_all;

use api::PodRef;
use api::exec::in_pod::{build_plain_script, run_script};
use diagnose::manifests::helper::{
    HelperBuilder, START_MARK_SHELL_FUNCTIONS, confirm_file_changed,
};
use model::cluster::member_lookup::{member_datadir_state, responding_server};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use plan::engine::checks::writable_replicas::starts_writable;
use plan::engine::decision::action::Action;
use plan::engine::decision::effect::Effect;

use crate::executor::{StepExecutor, scheduled_pod};

/// It is short, because a failover waits for it.
const EXEC_TIMEOUT: Duration = Duration::from_secs(3);

impl StepExecutor<'_> {
    pub(crate) async fn mark_replicas_stopped_by(&self, action: &Action, snapshot: &Snapshot) {
        let stopped = (action.effects(snapshot).into_iter()).filter_map(|effect| match effect {
            Effect::Replaces(it) | Effect::Holds(it) | Effect::Removes(it) => Some(it),
            _ => None,
        });
        let needs_mark = |member: &Ordinal| {
            starts_writable(snapshot, *member)
                && responding_server(snapshot, *member).is_some_and(|it| {
                    it.read_only && it.galera.is_none() && !it.channels.is_empty()
                })
        };
        (self.mark_start_read_only(snapshot, stopped.filter(needs_mark))).await;
    }

    pub(crate) async fn mark_start_read_only(
        &self,
        snapshot: &Snapshot,
        members: impl IntoIterator<Item = Ordinal>,
    ) {
        self.call_on(snapshot, members.into_iter(), "add_start_mark")
            .await;
    }

    /// Writes the file with a helper pod, if a failover keeps this server stopped.
    pub(crate) async fn mark_failed_primary(&self, snapshot: &Snapshot, member: Ordinal) {
        let pod = scheduled_pod(snapshot, member).filter(|pod| pod.is_held_by_failover());
        let Some((pod, datadir)) = pod.zip(datadir_of(snapshot, member)) else {
            return;
        };
        let set = snapshot.workload_of(member);
        let pod_template = &self.template_of(snapshot, member);
        let helper = HelperBuilder { set, pod_template }.start_mark_helper(member, pod, datadir);
        let writing = self.change_file(set, (member, ".my.cnf"), helper, confirm_file_changed);
        if let Err(why) = writing.await {
            (self.api).log_notice(&format!("{} may start writable: {why}", pod.name));
        }
    }

    /// A failed primary that has not become a replica keeps its file.
    pub(crate) async fn remove_start_marks(
        &self,
        snapshot: &Snapshot,
        is_selected: impl Fn(Ordinal) -> bool,
    ) {
        let members = snapshot.expected_ordinals().filter(|member| {
            is_selected(*member)
                && member_datadir_state(snapshot, *member).is_some_and(|it| it.has_start_mark)
                && responding_server(snapshot, *member)
                    .is_some_and(|server| !server.read_only || !server.channels.is_empty())
        });
        self.call_on(snapshot, members, "remove_start_mark").await;
    }

    async fn call_on(
        &self,
        snapshot: &Snapshot,
        members: impl Iterator<Item = Ordinal>,
        function: &str,
    ) {
        let call = format!("{function} && echo \"$done\"");
        let calls = members
            .filter(|_| !self.api.is_dry_run())
            .map(async |member| {
                let variables = [("datadir", datadir_of(snapshot, member)?)];
                let script = build_plain_script(&variables, &[START_MARK_SHELL_FUNCTIONS], &call);
                let pod = PodRef::for_member(snapshot, member);
                Box::pin(run_script(self.api, &pod, &script, EXEC_TIMEOUT))
                    .await
                    .ok()
            });
        join_all(calls).await;
    }
}

/// The check of a server that hangs or is stopped has no result, so its siblings are asked too.
fn datadir_of(snapshot: &Snapshot, member: Ordinal) -> Option<&str> {
    let mut alike = std::iter::once(member).chain(snapshot.workload_of(member).desired_ordinals());
    alike.find_map(|it| Some(&*member_datadir_state(snapshot, it)?.datadir))
}
