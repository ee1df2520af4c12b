//! How `password reset` reaches a Galera cluster in which no member may be able to start alone.

use diagnose::evidence::start_fault::describe_rejected_option;
use diagnose::galera::signs::has_signs_of_galera;
use diagnose::manager::mariadb_object;
use diagnose::recover::are_probes_denied;
use diagnose::verdict::do_probes_log_in;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;

use crate::engine::operator_settings::{
    member_bootstrapped_by_operator, operator_considers_cluster_lost,
};
use crate::operations::hold::lacks_primary_component;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetRoute {
    MemberByMember,
    /// All servers reject the password, and their probes are about to notice.
    AwaitProbes,
    /// A restarted member would find no cluster to join.
    Recovery,
    /// During its recovery, mariadb-operator heeds no suspension for minutes.
    AwaitOperator,
    /// That recovery continues once this member has the password.
    UnblockOperator(Ordinal),
}

#[must_use]
pub fn choose_reset_route(snapshot: &Snapshot) -> ResetRoute {
    let denies = |member: &Ordinal| {
        snapshot.members[member]
            .server
            .as_result()
            .is_err_and(Why::is_wrong_password)
            && member_pod(snapshot, *member).is_some_and(|it| it.deletion_timestamp.is_none())
            && do_probes_log_in(snapshot, *member)
    };
    let denying = || snapshot.members.keys().copied().filter(denies);
    let operator = mariadb_object(snapshot).filter(|it| it.recovers_galera());
    if operator.is_some_and(operator_considers_cluster_lost) {
        // That pod bootstraps at each start, so it is restarted only if no other has joined it.
        let member = member_bootstrapped_by_operator(snapshot)
            .and_then(|first| denying().min_by_key(|it| *it == first));
        // Our recovery says what to do about a fault that the operator would never get past.
        let otherwise = describe_rejected_option(snapshot)
            .map_or(ResetRoute::AwaitOperator, |_| ResetRoute::Recovery);
        return member.map_or(otherwise, ResetRoute::UnblockOperator);
    }

    if snapshot.desired_member_count() < 2 || !has_signs_of_galera(snapshot, None) {
        ResetRoute::MemberByMember
    } else if lacks_primary_component(snapshot) || are_probes_denied(snapshot) {
        ResetRoute::Recovery
    } else if denying().next().is_some()
        && snapshot
            .members
            .values()
            .all(|it| it.server.as_result().is_err())
    {
        ResetRoute::AwaitProbes
    } else {
        ResetRoute::MemberByMember
    }
}
