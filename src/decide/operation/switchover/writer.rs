//! A plain Galera cluster: every member is writable, and a Service may send all writes to one of them. A switchover changes that Service.

use std::collections::BTreeSet;

use crate::decide::operation::action::Action;
use crate::decide::operation::formation::server;
use crate::decide::operation::gates::{AGREE, wait};
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::operation::primary_move::{routing, services};
use crate::decide::rules::operations::NOT_THIS_KIND;
use crate::decide::rules::primary::CANNOT_LEAD;
use crate::model::fact::Why;
use crate::model::kubernetes::POD_NAME;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::{Switchover, SwitchoverMethod};

/// The member to which a Service sends the writes.
///
/// # Errors
/// The Services are not known. Inside of it: there is no such member, or several.
pub fn primary(seen: &Snapshot) -> Result<Result<Ordinal, Refusal>, Why> {
    let name = &seen.target.name;
    let services = services(seen)?;
    let mut members = services.keys();
    Ok(match (members.next(), members.next()) {
        (Some(only), None) => Ok(*only),
        (None, _) => {
            let summary = format!(
                "{name} is a Galera cluster: every member is writable, and no Service selects a single one"
            );
            Err(Refusal::new(&NOT_THIS_KIND, summary).because([format!(
                "Services that select a single pod by {POD_NAME}, its ordinal or its role: none"
            )]))
        }
        _ => {
            let told = services.iter().map(|(ordinal, names)| {
                format!("{}: {}", seen.pod_name(*ordinal), names.join(", "))
            });
            let summary =
                format!("several Services select a single member of {name}, each another one");
            Err(Refusal::new(&NOT_THIS_KIND, summary).because(told.collect::<Vec<_>>()))
        }
    })
}

pub fn begin(seen: &Snapshot, from: Ordinal, to: Option<Ordinal>) -> Result<Switchover, Refusal> {
    let others = || {
        seen.expected()
            .map(|(ordinal, _)| ordinal)
            .filter(|ordinal| *ordinal != from)
    };
    let summary = format!("{} has no other member", seen.target.name);
    let to = to
        .or_else(|| others().next())
        .ok_or_else(|| Refusal::new(&CANNOT_LEAD, summary))?;
    let names = services(seen)
        .unwrap_or_default()
        .remove(&from)
        .unwrap_or_default();
    Ok(Switchover::new(
        from,
        to,
        SwitchoverMethod::Services { names },
    ))
}

pub fn decide(seen: &Snapshot, switchover: &Switchover) -> Decision {
    let whole = switchover
        .formation(seen)
        .and_then(|formation| formation.whole(seen, &BTreeSet::new()));
    match whole {
        Err(why) => wait(why, AGREE),
        Ok(()) => moved(seen, switchover, switchover.from, switchover.to),
    }
}

/// The abort requires only that the old member responds.
pub fn back(seen: &Snapshot, switchover: &Switchover) -> Decision {
    match server(seen, switchover.from) {
        None => wait(
            format!("{} does not respond", seen.pod_name(switchover.from)),
            AGREE,
        ),
        Some(_) => moved(seen, switchover, switchover.to, switchover.from),
    }
}

fn moved(seen: &Snapshot, switchover: &Switchover, from: Ordinal, to: Ordinal) -> Decision {
    let SwitchoverMethod::Services { names } = &switchover.way else {
        return Decision::Done;
    };
    let now = match services(seen) {
        Err(why) => return wait(format!("the Services could not be read: {why}"), AGREE),
        Ok(now) => now,
    };
    let services: Vec<String> = now
        .get(&from)
        .into_iter()
        .flatten()
        .filter(|name| names.contains(name))
        .cloned()
        .collect();
    if services.is_empty() {
        return routing::reached(seen, to).map_or_else(|why| wait(why, AGREE), |()| Decision::Done);
    }
    let (old, new, which) = (
        seen.pod_name(from),
        seen.pod_name(to),
        services.join(" and "),
    );
    let step = Step::new(
        format!("lead clients to {new}"),
        format!("point Service {which} to {new}"),
        Action::Lead {
            services,
            from,
            to,
            label: routing::primary_label(seen, from),
        },
    );
    let stay = match switchover.drain {
        None => format!(
            " Connections that clients keep open stay on {old}, which remains writable: `--drain` closes them."
        ),
        Some(_) => String::new(),
    };
    let note = format!("New connections through Service {which} reach {new}.{stay}");
    Decision::Go(Plan {
        steps: vec![step],
        notes: vec![note],
        ..Plan::default()
    })
}

/// The decision, with the step that closes the client connections to the old Galera member at the end.
pub fn drained(seen: &Snapshot, switchover: &Switchover, decision: Decision) -> Decision {
    let Some(drain) = switchover.drain.filter(|drain| !drain.done) else {
        return decision;
    };
    let pod = seen.pod_name(switchover.from);
    let say = format!(
        "close the client connections to {pod}, each after its transaction, the last ones after {} s",
        drain.seconds
    );
    let act = Action::Drain {
        ordinal: switchover.from,
        seconds: drain.seconds,
    };
    let step = Step::new(format!("drain {pod}"), say, act);
    match decision {
        Decision::Done => Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }),
        Decision::Go(mut plan) => {
            plan.steps.push(step);
            Decision::Go(plan)
        }
        other => other,
    }
}
