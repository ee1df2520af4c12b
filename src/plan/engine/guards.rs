//! The safety rules that follow from the effects of steps. The engine applies this table to every
//! operation, so no procedure calls a guard. `docs/guards.md` is generated from it.

mod impact;
#[cfg(feature = "testing")]
pub mod page;
mod series;
mod servers;
#[cfg(test)]
mod tests;
mod volumes;

use crate::engine::decision::Note;
use diagnose::operation::goal::Goal::{
    self, Bootstrap, Failover, PhysicalRestore, Rebuild, Recover, Repair, ResetPassword, Scale,
    Start, Stop,
};
use diagnose::report::refusal::Refusal;
use model::fact::Why;

pub use impact::Impact;
pub(crate) use series::announce_series_changes;
pub use servers::{judge_pod_passwords, needs_pod_passwords};

#[cfg_attr(
    not(feature = "testing"),
    expect(dead_code, reason = "the texts are for the manual")
)]
pub struct Guard {
    name: &'static str,
    /// What the guard ensures.
    promise: &'static str,
    check: Check,
    /// The operations that are exempt, with the reason.
    waivers: &'static [(&'static [Goal], &'static str)],
}

enum Check {
    /// Judges the whole plan, and again each step before it runs, also in a resume or an abort.
    EachStep(Judge),
    /// Judges the whole plan before the operation begins.
    Plan(Judge),
    /// The same, with facts that the engine reads only if the guard needs them.
    PlanWithQuery,
}

type Judge = fn(&Impact<'_>) -> Result<Option<Objection>, Why>;

#[derive(Debug, PartialEq, Eq)]
pub enum Objection {
    Refusal(Refusal),
    /// The obstacle passes by itself.
    Wait(String),
    /// A note for the plan (safety H1).
    Warning(Note),
}

const CLUSTER_IS_DOWN: (&[Goal], &str) = (
    &[Recover, Bootstrap, Failover],
    "clients cannot write until it is done",
);
const REPAIR_TESTS_START: (&[Goal], &str) = (
    &[Repair],
    "it corrects the start, and tests it on the real files",
);

const POD_PASSWORDS: Guard = Guard {
    name: "probes",
    promise: "A serving pod is not replaced by one with a password that the server rejects, for root or for its probes.",
    check: Check::PlanWithQuery,
    waivers: &[
        CLUSTER_IS_DOWN,
        REPAIR_TESTS_START,
        (&[ResetPassword], "it gives the server that password"),
    ],
};

pub(crate) const REHEARSAL: Guard = Guard {
    name: "rehearsal",
    promise: "A serving pod is not replaced if its [next start](safety.md#rehearsal) fails in a helper pod.",
    check: Check::PlanWithQuery,
    waivers: &[CLUSTER_IS_DOWN, REPAIR_TESTS_START],
};

pub const OPERATOR_RESTORE: Guard = Guard {
    name: "restore",
    promise: "No operation begins while a `Restore` object of mariadb-operator loads a dump, if the user may list them.",
    check: Check::PlanWithQuery,
    waivers: &[
        CLUSTER_IS_DOWN,
        (
            &[
                Start,
                Repair,
                ResetPassword,
                Goal::ExpandPvcs,
                Goal::Suspend,
                Goal::Unsuspend,
            ],
            "the restore may be waiting for it",
        ),
    ],
};

const UPGRADE_JUDGES_SERIES: (&[Goal], &str) = (
    &[Goal::Upgrade],
    "it names both versions, refuses a downgrade, and orders the members itself",
);

const SERIES: Guard = Guard {
    name: "series",
    promise: "No server opens data of a newer series. It opens that of an older one only if the confirmed plan names both.",
    check: Check::EachStep(series::refuse_downgrade),
    waivers: &[UPGRADE_JUDGES_SERIES],
};

const GUARDS: &[Guard] = &[
    Guard {
        name: "volume",
        promise: "No pod is stopped whose data would go with it: on an `emptyDir`, on a `hostPath` of a node that it may leave, or on a PVC that is being deleted.",
        check: Check::EachStep(volumes::keep_data),
        waivers: &[(
            &[Failover],
            "it requires `--accept-data-loss` if stopping the old primary deletes its data",
        )],
    },
    Guard {
        name: "operator",
        promise: "mariadb-operator is not resumed while a member's PVC is known to be deleted with its pod.",
        check: Check::EachStep(volumes::keep_data_from_operator),
        waivers: &[
            CLUSTER_IS_DOWN,
            (
                &[
                    Rebuild,
                    Goal::Restart,
                    Goal::Switchover,
                    Goal::LogicalRestore,
                ],
                "it has suspended the operator itself, and leaves it nothing to roll out",
            ),
        ],
    },
    Guard {
        name: "join",
        promise: "No Galera member is restarted that would then bootstrap a cluster of its own.",
        check: Check::EachStep(servers::require_join),
        waivers: &[
            (
                &[Start, Recover, Bootstrap, PhysicalRestore],
                "it watches each start, and stops a second cluster at once",
            ),
            (&[Repair], "Kubernetes keeps restarting that server anyway"),
        ],
    },
    Guard {
        name: "shutdown",
        promise: "The last two Galera members are not stopped if SIGTERM does not reach their servers.",
        check: Check::EachStep(servers::require_graceful_shutdown),
        waivers: &[
            CLUSTER_IS_DOWN,
            (
                &[PhysicalRestore],
                "the cluster starts anew from the backup",
            ),
        ],
    },
    Guard {
        name: "quorum",
        promise: "In a cluster of three or more, the restart of a Galera member or a replica waits until `can-stop` agrees.",
        check: Check::EachStep(servers::wait_until_dispensable),
        waivers: &[
            CLUSTER_IS_DOWN,
            (
                &[Rebuild],
                "that member's data is unfit; for Galera, `can-stop` is asked before it is discarded",
            ),
            (
                &[Scale, Repair],
                "the operator or Kubernetes chooses the moment of each restart",
            ),
        ],
    },
    Guard {
        name: "removal",
        promise: "The removal of a working Galera member or replica waits until `can-stop` agrees.",
        check: Check::EachStep(servers::wait_until_removable),
        waivers: &[
            CLUSTER_IS_DOWN,
            (
                &[
                    Stop,
                    Start,
                    PhysicalRestore,
                    Repair,
                    ResetPassword,
                    Goal::MovePvc,
                ],
                "it removes members only to stop a whole workload",
            ),
        ],
    },
    Guard {
        name: "read-only",
        promise: "A read-only replica is not restarted or added if it would start writable behind the Service that writers use.",
        check: Check::EachStep(servers::keep_writers_off_replicas),
        waivers: &[CLUSTER_IS_DOWN],
    },
    Guard {
        name: "held",
        promise: "An old primary that a failover keeps stopped is not started, replaced or removed.",
        check: Check::Plan(servers::keep_failed_primary_stopped),
        waivers: &[
            (
                &[Goal::Switchover, Rebuild],
                "it makes that server a replica",
            ),
            (&[Failover], "it is what keeps that server stopped"),
        ],
    },
    Guard {
        name: "donor",
        promise: "No replica is copied that has errant transactions, skips errors, is delayed, or does not follow the primary.",
        check: Check::EachStep(volumes::require_sound_donor),
        waivers: &[],
    },
    Guard {
        name: "keys",
        promise: "No member gets a new volume, or is marked for an SST, if that leaves it without its encryption keys.",
        check: Check::Plan(volumes::keep_encryption_keys),
        waivers: &[CLUSTER_IS_DOWN, (&[Goal::MovePvc], "it copies all files")],
    },
    Guard {
        name: "room",
        promise: "The volume of a running replica has room for a copy beside its data.",
        check: Check::Plan(volumes::require_room),
        waivers: &[],
    },
    SERIES,
    Guard {
        name: "protocol",
        promise: "The last Galera member of an older version is not restarted, because it may be unable to join again.",
        check: Check::Plan(series::keep_last_older_member),
        waivers: &[
            UPGRADE_JUDGES_SERIES,
            CLUSTER_IS_DOWN,
            (&[Rebuild], "that member gets the version of its donor"),
        ],
    },
    Guard {
        name: "promotion",
        promise: "The plan says so if the new primary has a newer series than another member.",
        check: Check::Plan(series::warn_of_newer_primary),
        waivers: &[UPGRADE_JUDGES_SERIES],
    },
    Guard {
        name: "desync",
        promise: "The plan says so if a canary is kept from being a donor, and may not be Ready meanwhile.",
        check: Check::Plan(series::warn_of_desync),
        waivers: &[UPGRADE_JUDGES_SERIES, CLUSTER_IS_DOWN],
    },
    POD_PASSWORDS,
    REHEARSAL,
    OPERATOR_RESTORE,
    Guard {
        name: "resume",
        promise: "The plan says so if `kill -9` could leave a server stopped or read-only.",
        check: Check::Plan(servers::warn_of_kill),
        waivers: &[CLUSTER_IS_DOWN, (&[Stop], "that is its purpose")],
    },
];

impl Guard {
    #[must_use]
    pub fn applies_to(&self, goal: Goal) -> bool {
        self.waivers.iter().all(|(goals, _)| !goals.contains(&goal))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    WholePlan,
    NextStep,
}

/// What the guards have against `impact`. All refusals are joined into the first one (safety H2).
///
/// # Errors
/// A fact that a guard needs is unknown.
pub(crate) fn find_objections(
    goal: Goal,
    impact: &Impact<'_>,
    scope: Scope,
) -> Result<Vec<Objection>, Why> {
    let mut objections = Vec::new();
    for guard in GUARDS.iter().filter(|it| it.applies_to(goal)) {
        let judge = match guard.check {
            Check::EachStep(judge) => judge,
            Check::Plan(judge) if scope == Scope::WholePlan => judge,
            Check::Plan(_) | Check::PlanWithQuery => continue,
        };
        match (judge(impact)?, objections.first_mut()) {
            (Some(Objection::Refusal(further)), Some(Objection::Refusal(first))) => {
                first
                    .evidence
                    .push(format!("also {}: {}", further.rule.code, further.summary));
            }
            (Some(refusal @ Objection::Refusal(_)), _) => objections.insert(0, refusal),
            (objection, _) => objections.extend(objection),
        }
    }
    Ok(objections)
}
