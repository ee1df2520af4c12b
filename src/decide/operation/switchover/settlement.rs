//! The evidence disagrees about the primary, and the user names it with `switchover --to`.
//!
//! The other servers become read-only, and the named one is promoted, which the journal records. No
//! data is deleted: a server with transactions of its own stays apart until it is rebuilt.

use crate::decide::disputed_primary::{disputed_candidates, servers_ahead_of};
use crate::decide::operation::action::Action;
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::formation::server;
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::rules::primary::{CANNOT_LEAD, PRIMARY_MAY_RUN};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::failover::{may_run, must_be_fenced};
use super::{Switchover, SwitchoverMethod, strays};

/// `None`: the primary is not disputed, or `chosen` is not among the servers that may be it.
pub fn begin(seen: &Snapshot, chosen: Ordinal) -> Result<Option<Beginning<Switchover>>, Why> {
    let has_no_source = server(seen, chosen).is_some_and(|server| server.channels.is_empty());
    let Some(mut rivals) = disputed_candidates(seen).filter(|_| has_no_source) else {
        return Ok(None);
    };
    if !rivals.contains(&chosen) {
        return Ok(None);
    }
    rivals.retain(|rival| *rival != chosen);

    for rival in &rivals {
        if let Some(refusal) = rival_refusal(seen, chosen, *rival)? {
            return Ok(Some(Beginning::Refuse(refusal)));
        }
    }

    let from = rivals.first().copied().unwrap_or(chosen);
    let switchover = Switchover {
        settles_dispute: true,
        ..Switchover::new(from, chosen, SwitchoverMethod::Strays)
    };
    Ok(Some(Beginning::of(seen, switchover)))
}

/// Why `chosen` must not replace `rival`: that one may still accept writes, or has all that
/// `chosen` has and more.
fn rival_refusal(seen: &Snapshot, chosen: Ordinal, rival: Ordinal) -> Result<Option<Refusal>, Why> {
    let name = &seen.target.name;
    let (chosen_pod, rival_pod) = (seen.pod_name(chosen), seen.pod_name(rival));

    if let Some(better) = server(seen, rival) {
        let is_behind = servers_ahead_of(seen, chosen).contains(&rival)
            && !servers_ahead_of(seen, rival).contains(&chosen);
        let summary = format!("{rival_pod} has every transaction of {chosen_pod}, and more");
        let state = &better.gtid.binlog_state;
        return Ok(is_behind.then(|| {
            Refusal::new(&CANNOT_LEAD, summary)
                .because([format!("gtid_binlog_state on {rival_pod}: {state}")])
                .plugin(&format!("switchover {name} --to {rival_pod}"))
        }));
    }

    let repeat = format!("switchover --to {chosen_pod}");
    let may_be_writable = must_be_fenced(seen, rival).then(|| {
        let summary = format!("{rival_pod} does not respond, but runs and may accept writes");
        Refusal::new(&PRIMARY_MAY_RUN, summary)
            .kubectl(&format!("delete pod {rival_pod}"))
            .plugin(&format!("{repeat} {name}"))
    });
    Ok(may_run(seen, rival, &repeat)?.or(may_be_writable))
}

/// The steps that attach the other servers, with the promotion after those that make them
/// read-only.
pub fn decide(seen: &Snapshot, switchover: &Switchover) -> Decision {
    let (primary, pod) = (switchover.to, seen.pod_name(switchover.to));
    let decision = strays::decide(seen, primary);
    if switchover.moved || server(seen, primary).is_none() {
        return decision;
    }

    let mut plan = match decision {
        Decision::Go(plan) => plan,
        _ => Plan::default(),
    };
    let fences = plan
        .steps
        .iter()
        .take_while(|step| matches!(step.act, Action::MakeReadOnly { .. }))
        .count();
    let promotion = Step::new(
        format!("promote {pod}"),
        format!("make {pod} writable, and record in the journal that it is the primary"),
        Action::Promote {
            ordinal: primary,
            semi_sync: None,
        },
    );
    plan.steps.insert(fences, promotion.without_return());

    let unread = seen
        .members
        .keys()
        .filter(|other| server(seen, **other).is_none());
    plan.notes.extend(unread.map(|other| {
        let other = seen.pod_name(*other);
        format!("{other} does not respond, and may have transactions that {pod} lacks.")
    }));
    Decision::Go(plan)
}
