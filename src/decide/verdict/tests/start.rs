//! Reasons from logs: every known cause, and the moments in which a container runs between two failures.

use super::*;
use crate::decide::finding::Finding;
use crate::decide::rules::{galera, kubernetes, start as rule};
use crate::model::start_failure::{Cause, FailedStart, StartFailure};
use crate::model::testing::{healthy_galera, single};

const CAUSES: &[Cause] = &[
    Cause::DiskFull,
    Cause::InitScriptFailed,
    Cause::WrongArchitecture,
    Cause::DataNotWritable,
    Cause::UnknownSetting,
    Cause::ConfigUnreadable,
    Cause::NoRootPassword,
    Cause::DataInUse,
    Cause::PortInUse,
    Cause::NoMemory,
    Cause::LibraryMissing,
    Cause::UpgradeAfterCrash,
    Cause::DataOfNewerVersion,
    Cause::DataCorrupt,
    Cause::BootstrapRefused,
    Cause::OwnNameNotResolved,
    Cause::PeersNotResolved,
    Cause::TransferRefused,
    Cause::TransferFailed,
    Cause::NoPrimaryComponent,
];

pub(super) fn cases() -> Vec<Case> {
    vec![Case {
        rule: &rule::JOB_FAILS,
        base: healthy_galera,
        hit: |seen| {
            fail(seen, 0, Some(Cause::UnknownSetting));
            seen.failed_starts[0].job = Some("db-0-recovery".to_owned());
        },
        miss: |seen| fail(seen, 0, Some(Cause::UnknownSetting)),
    }]
}

/// The codes of all reasons.
pub(super) fn reasons() -> BTreeSet<&'static str> {
    CAUSES
        .iter()
        .map(|cause| explained(*cause).reason.unwrap().rule.unwrap().code)
        .collect()
}

/// The log of this ordinal's last run names this cause.
fn fail(seen: &mut Snapshot, ordinal: u32, cause: Option<Cause>) {
    let failure = StartFailure {
        cause,
        line: "the line".to_owned(),
        seen_by: None,
    };
    let container = seen.objects.stateful_set.layout.container.clone();
    let pod = seen.pod_name(Ordinal(ordinal));
    seen.failed_starts.push(FailedStart {
        pod,
        container,
        job: None,
        failure: Fact::Known(Some(failure)),
    });
}

fn explained(cause: Cause) -> Finding {
    let mut seen = single();
    crash(&mut seen, 0, "Error", 1);
    fail(&mut seen, 0, Some(cause));
    let finding = verdict(&seen)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == kubernetes::CRASH_LOOP.code);
    finding.unwrap()
}

#[test]
fn every_cause_has_a_reason_and_an_action_in_one_line() {
    for cause in CAUSES {
        let finding = explained(*cause);
        let (reason, action) = finding
            .summary
            .strip_prefix("db-0 does not start: ")
            .unwrap()
            .split_once(". ")
            .unwrap();
        assert!(
            reason.len() > 5 && action.len() > 20 && !action.ends_with('.'),
            "{}",
            finding.summary
        );
        assert!(
            !finding.summary.contains(['\n', '\t']) && !finding.summary.contains("LINE"),
            "{}",
            finding.summary
        );
        assert!(
            finding
                .evidence
                .iter()
                .any(|evidence| evidence.value == "the line"),
            "{finding:?}"
        );
    }
}

/// Otherwise the exit code of `status` would change with every start and every end.
#[test]
fn a_container_that_runs_between_two_failures_has_the_same_finding() {
    let between = |cause: Option<Cause>, running: i64| {
        let mut seen = healthy_galera();
        quiet(&mut seen, 2);
        let container = container_of(&mut seen, 2);
        container.state = ContainerState::Running {
            since: Some(at(-running)),
        };
        container.restarts = 1;
        // It ran for 20 s.
        container.last_end = Some(end("Error", 1, running + 5));
        fail(&mut seen, 2, cause);
        codes(&seen)
    };
    let on_its_way = |codes: &BTreeSet<&str>| {
        codes.contains(kubernetes::STARTING.code) || codes.contains(galera::JOINING.code)
    };
    let crashes = |codes: &BTreeSet<&str>| codes.contains(kubernetes::CRASH_LOOP.code);
    let refused = between(Some(Cause::TransferRefused), 15);
    assert!(crashes(&refused) && !on_its_way(&refused), "{refused:?}");
    // It runs for longer than before: the cause is gone.
    let later = between(Some(Cause::TransferRefused), 40);
    assert!(!crashes(&later) && on_its_way(&later), "{later:?}");
    for passes in [Some(Cause::NoPrimaryComponent), None] {
        assert!(!crashes(&between(passes, 15)), "{passes:?}");
    }
}
