//! What is left of a move, in any state that a killed command can leave.

use diagnose::copy::is_closed_by_move;
use diagnose::operation::goal::Goal;
use model::cluster::journal_summary::{MoveSide, OpenMove};
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;

use super::record::describe_removal;

/// What `operation resume` or `abort` has ended on the cluster that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    Nothing,
    /// A logical restore was completed.
    Load,
    /// It was reverted.
    AbortedLoad,
    Stop,
}

/// What that command then does about the cluster's move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// The operation that has ended was no part of it.
    Nothing,
    /// The command names the source, and continues as if it named the target.
    OnTarget,
    /// The load has ended, which is recorded before the move continues.
    AfterLoad,
    Resume,
    Abort,
    /// The stop of the source was its last step.
    Forget,
}

/// `own_uid` is the workload that the command names. `has_target` says whether the target has the same
/// record, in the context of the command.
///
/// # Errors
/// A resume that does not reach the target.
pub fn decide_continuation(
    open: &OpenMove,
    (own_uid, has_target): (&str, bool),
    ended: Ended,
    should_abort: bool,
) -> Result<Continuation, Failure> {
    let is_target = own_uid == open.target.workload_uid;
    Ok(match ended {
        Ended::Stop if !is_target && open.is_complete => Continuation::Forget,
        Ended::Stop => Continuation::Nothing,
        Ended::Load | Ended::AbortedLoad if !is_target => Continuation::Nothing,
        _ if !is_target && has_target => Continuation::OnTarget,
        _ if should_abort => Continuation::Abort,
        _ if !is_target => {
            let message = format!(
                "{} is moving to {}, which is gone or in another context",
                open.source, open.target
            );
            return Err(Failure::refused(message).with_hint("resume it there, or abort it here"));
        }
        Ended::Load if open.awaits_load => Continuation::AfterLoad,
        _ => Continuation::Resume,
    })
}

/// `goal` is the unfinished operation of the workload `own_uid`.
///
/// # Errors
/// It is the stop that ends a move. Its abort would start the old copy writable, beside the new one.
pub fn ensure_may_abort(open: &OpenMove, own_uid: &str, goal: Goal) -> Result<(), Failure> {
    if open.is_complete && own_uid == open.source.workload_uid && goal == Goal::Stop {
        return Err(refuse_abort(open).with_hint(resume_hint(&open.source)));
    }
    Ok(())
}

fn refuse_abort(open: &OpenMove) -> Failure {
    let new = &open.target;
    Failure::refused(format!(
        "clients may have written to {new}, so the move cannot be aborted"
    ))
}

fn resume_hint(
    MoveSide {
        name, namespace, ..
    }: &MoveSide,
) -> String {
    format!("`kubectl mariadb operation resume {name} -n {namespace}` ends it")
}

/// Where a `copy --final` or `--catch-up` begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Copy,
    /// The source is closed. Only the Services and its stop are left.
    Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StageRefusal {
    HasMovedElsewhere,
    NothingToCatchUp,
    SourceIsOpenAgain,
}

/// `only_ends_move` is set for the resume of a complete move.
///
/// # Errors
/// A source that a move has closed allows only the end of that move, and no other source allows that alone.
pub fn decide_stage(
    source: &Snapshot,
    target_uid: &str,
    (is_final, only_ends_move): (bool, bool),
) -> Result<Stage, StageRefusal> {
    let is_to_this_target = (source.outgoing_move())
        .is_some_and(|open| open.is_final && open.target.workload_uid == target_uid);
    match is_closed_by_move(source) {
        true if !is_to_this_target => Err(StageRefusal::HasMovedElsewhere),
        true if !is_final => Err(StageRefusal::NothingToCatchUp),
        true => Ok(Stage::Ending),
        false if only_ends_move => Err(StageRefusal::SourceIsOpenAgain),
        false => Ok(Stage::Copy),
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct MoveAbort {
    pub reopens_source: bool,
    pub removes_copy: bool,
    /// What becomes of both, for the plan and the result.
    pub fate: String,
}

/// `source` and `target_clients` are `None` if that side is gone or out of reach.
///
/// # Errors
/// Clients may have written to the target.
pub fn decide_abort(
    open: &OpenMove,
    source: Option<&Snapshot>,
    target_clients: Option<&[String]>,
) -> Result<MoveAbort, Failure> {
    let (old, new) = (&open.source, &open.target);
    let is_closed = source.is_some_and(is_closed_by_move);
    let has_switched =
        (is_closed || open.is_complete) && source.is_some_and(|it| it.move_record().is_some());
    if has_switched && target_clients.is_some()
        || is_closed && target_clients.is_none_or(|it| !it.is_empty())
    {
        return Err(refuse_abort(open).with_hint(match target_clients {
            Some(_) => resume_hint(new),
            None => format!("resume it in the context of {new}; if that is gone, `kubectl mariadb start {} -n {}` ends the pause", old.name, old.namespace),
        }));
    }

    let keeps = |why| format!("{new} keeps the copy, with its events disabled: {why}.");
    let why_kept = match target_clients {
        None => Some(format!(
            "{new} is gone or out of reach, so nothing is removed there."
        )),
        _ if open.is_complete => Some(format!("{new} keeps its complete copy.")),
        _ if source.is_none_or(|it| it.servers().next().is_none()) => {
            Some(keeps(format!("{old} is not seen in service")))
        }
        Some([]) => None,
        Some(clients) => Some(keeps(format!("it is in use by {}", clients.join(", ")))),
    };
    let reopening = is_closed.then(|| format!("{old} accepts writes again. "));
    Ok(MoveAbort {
        reopens_source: is_closed,
        removes_copy: why_kept.is_none(),
        fate: reopening.unwrap_or_default() + &why_kept.unwrap_or_else(|| describe_removal(open)),
    })
}
