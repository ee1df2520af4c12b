//! The plugin dies at any point or loses any response, or the API server is unavailable for a
//! while: the operation can be resumed or aborted, and the cluster is whole in the end.
//!
//! Which requests are cut points: [`crate::support::interruptions`].

use futures::stream::{self, StreamExt as _};

use super::*;
use crate::support::interruptions::{CONCURRENT_RUNS, interruption_points};

/// An operation to interrupt.
#[derive(Clone, Copy)]
struct Play {
    args: &'static [&'static str],
    ordered: bool,
    /// `whenScaled` was `Delete`.
    deletes: bool,
}

const STOPS: Play = Play {
    args: STOP,
    ordered: true,
    deletes: true,
};
const STARTS: Play = Play {
    args: START,
    ordered: false,
    deletes: true,
};

impl Play {
    async fn world(self) -> SharedWorld {
        if self.args == START {
            return stopped(self.ordered, self.deletes).await;
        }
        let mut cluster = cluster(self.ordered);
        cluster.controller.deletes_claims = self.deletes;
        World::with_clusters([cluster])
    }

    fn whole(self) -> Standing {
        runs(self.deletes)
    }

    fn before(self) -> Standing {
        if self.args == START {
            down()
        } else {
            self.whole()
        }
    }

    fn after(self) -> Standing {
        if self.args == START {
            self.whole()
        } else {
            down()
        }
    }

    /// How many of these requests it makes without an interruption.
    async fn count(self, of: Of) -> usize {
        let fates = Fates::new(of, None);
        let server = serve(&self.world().await, &fates).await;
        played(&server, self.args, 0).await;
        fates.count()
    }

    /// Gives one of its requests this fate, then resumes or aborts what is unfinished. Returns
    /// whether the set is as before.
    async fn cut(self, of: Of, number: usize, fate: Fate, way: &'static [&'static str]) -> bool {
        let cut = format!(
            "{:?}, request {number} of {of:?} {fate:?}, then {way:?}",
            self.args
        );
        let world = self.world().await;
        let files = files(&world);
        let server = serve(&world, &Fates::new(of, Some((number, fate)))).await;
        let first = run_quickly(&server, self.args).await;
        drop(server);
        let server = serve(&world, &Fates::default()).await;
        if !unfinished(&world) {
            let stands = standing(&world);
            assert!(
                stands == self.before() || stands == self.after(),
                "{cut}: {stands:?}\n{}",
                first.stderr
            );
            return stands == self.before();
        }
        let run = run_quickly(&server, way).await;
        let back = way == ABORT && run.exit_code == 0;
        if back {
            assert_eq!(
                standing(&world),
                self.before(),
                "{cut}\n{}{}",
                run.stdout,
                run.stderr
            );
            // An aborted stop has started servers; an aborted start has started none.
            assert!(
                self.args == STOP || self::files(&world) == files,
                "{cut}: the state files are not as they were"
            );
        } else {
            if way == ABORT {
                assert!(
                    run.exit_code == 5 && run.stdout.contains("MDB718"),
                    "{cut}\n{}{}",
                    run.stdout,
                    run.stderr
                );
                played(&server, RESUME, 0).await;
            } else {
                assert_eq!(
                    run.exit_code, 0,
                    "{cut}\n{}{}{}",
                    first.stderr, run.stdout, run.stderr
                );
            }
            assert_eq!(standing(&world), self.after(), "{cut}");
        }
        assert!(
            !unfinished(&world) && world.lock().cluster("db").bootstrap_pod().is_none(),
            "{cut}: something is left"
        );
        let record = world
            .lock()
            .config_maps
            .json_value("kubectl-mariadb.db", "stopped");
        assert_eq!(
            record["last"].is_null(),
            standing(&world) == self.whole(),
            "{cut}: {record}"
        );
        back
    }

    /// Interrupts it at each of its [`interruption_points`]; returns how often the set was as
    /// before, and how often not.
    async fn cut_at(self, of: Of, fate: Fate, way: &'static [&'static str]) -> (usize, usize) {
        let all = self.count(of).await;
        assert!(all > 12, "begin and act, step by step: {all} of {of:?}");
        let numbers = interruption_points(all);
        let cuts = numbers.len();
        let back: Vec<bool> = stream::iter(numbers)
            .map(|number| self.cut(of, number, fate, way))
            .buffer_unordered(CONCURRENT_RUNS)
            .collect()
            .await;
        let back = back.into_iter().filter(|back| *back).count();
        (back, cuts - back)
    }
}

/// The state files of all members.
fn files(world: &SharedWorld) -> Vec<String> {
    let mut world = world.lock();
    let galera = world.cluster("db").as_galera();
    (0..3)
        .map(|ordinal| galera.grastate_file(ordinal))
        .collect()
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_stop_that_dies_after_any_change_can_be_resumed() {
    STOPS.cut_at(Of::Changes, Fate::Dies, RESUME).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_stop_that_dies_after_any_change_can_be_aborted_until_the_last_member_stops() {
    let (back, refused) = STOPS.cut_at(Of::Changes, Fate::Dies, ABORT).await;
    assert!(back > 0 && refused > 0, "{back} aborted, {refused} refused");
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_start_that_dies_after_any_change_can_be_resumed() {
    STARTS.cut_at(Of::Changes, Fate::Dies, RESUME).await;
}

#[tokio::test]
#[ignore = "sweep"]
async fn a_start_that_dies_after_any_change_can_be_aborted_until_a_server_runs() {
    let (back, refused) = STARTS.cut_at(Of::Changes, Fate::Dies, ABORT).await;
    assert!(back > 0 && refused > 0, "{back} aborted, {refused} refused");
}

#[tokio::test]
#[ignore = "sweep"]
async fn dying_before_any_response_leaves_what_can_be_resumed_or_aborted() {
    for play in [STOPS, STARTS] {
        for way in [RESUME, ABORT] {
            play.cut_at(Of::All, Fate::Dies, way).await;
        }
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn any_response_may_be_lost_and_any_change_may_not_arrive() {
    for play in [STOPS, STARTS] {
        for fate in [Fate::Lost, Fate::Never] {
            play.cut_at(Of::Changes, fate, RESUME).await;
        }
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn any_exec_may_be_lost() {
    for play in [STOPS, STARTS] {
        play.cut_at(Of::Execs, Fate::Lost, RESUME).await;
    }
}

#[tokio::test]
#[ignore = "sweep"]
async fn the_api_server_may_be_unavailable_for_a_while_at_any_change() {
    for play in [STOPS, STARTS] {
        play.cut_at(Of::Changes, Fate::Away, RESUME).await;
    }
}
