//! Repeated checks: two that agree end a wait.

use super::{Met, Wish, is_delayed, met, others, server};
use crate::decide::exit::unobserved;
use crate::decide::operation::formation::received;
use crate::decide::settled::settled;
use crate::model::fact::Why;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

/// Repeated checks, until all conditions are met and confirmed.
#[derive(Clone, Debug)]
pub struct Waiting {
    wishes: Vec<Wish>,
    /// The first check that met them; nothing has changed since.
    first: Option<Box<Snapshot>>,
}

/// The result of one more check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitProgress {
    /// Two checks met all conditions.
    Done,
    /// This check met them; the second one, some seconds later, has to confirm it.
    Confirming,
    /// What is missing, one thing each.
    NotYet(Vec<String>),
    /// Waiting cannot help; why, in one sentence.
    Never(String),
    /// This permission is missing, so that it cannot be known.
    Forbidden(String),
}

impl Waiting {
    #[must_use]
    pub const fn new(wishes: Vec<Wish>) -> Self {
        Self {
            wishes,
            first: None,
        }
    }

    /// Two checks have to agree (safety G1): nothing changed between them, and in the second one every replica has what the primary
    /// had in the first. A lag of 0 alone does not prove that.
    pub fn check(&mut self, seen: &Snapshot) -> WaitProgress {
        let mut missing = Vec::new();
        for wish in &self.wishes {
            match met(wish, seen) {
                Met::Yes => {}
                Met::NotYet(more) => missing.extend(more),
                Met::Never(why) => return WaitProgress::Never(why),
            }
        }
        if !missing.is_empty() {
            self.first = None;
            let forbidden = unobserved(seen)
                .needed
                .into_iter()
                .find_map(|gap| match gap.why {
                    Why::Forbidden(permission) => Some(permission),
                    _ => None,
                });
            return forbidden.map_or(WaitProgress::NotYet(missing), WaitProgress::Forbidden);
        }
        let Some(first) = &self.first else {
            self.first = Some(Box::new(seen.clone()));
            return WaitProgress::Confirming;
        };
        let settlement = settled(first, seen);
        let moved = !settlement.moved.is_empty();
        if moved {
            self.first = Some(Box::new(seen.clone()));
            return WaitProgress::NotYet(settlement.moved);
        }
        if settlement.too_soon.is_some() {
            return WaitProgress::Confirming;
        }
        let mut missing = settlement.unseen;
        if self.wishes.contains(&Wish::Synced) {
            missing.extend(behind(first, seen));
        }
        if missing.is_empty() {
            return WaitProgress::Done;
        }
        self.first = Some(Box::new(seen.clone()));
        WaitProgress::NotYet(missing)
    }
}

/// Replicas that have not applied what the primary had at the first check.
fn behind(first: &Snapshot, second: &Snapshot) -> Vec<String> {
    let primary = match Topology::of(second) {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } => primary,
        Topology::Replication {
            primary: Primary::Outside { .. },
        } => return received(first, second).into_iter().collect(),
        _ => return Vec::new(),
    };
    let Some(before) = server(first, primary) else {
        return Vec::new();
    };
    let wanted = &before.gtid.binlog_pos;
    // A replica by file and position may have no GTID position.
    let by_gtid = |server: &Server| server.channels.iter().all(|channel| channel.uses_gtid);
    let lags = |server: &Server| {
        server
            .channels
            .iter()
            .any(|channel| channel.lag_seconds != Some(0))
    };
    let behind = others(second, Some(primary)).filter(|(_, server)| {
        !is_delayed(server)
            && if by_gtid(server) {
                !server.gtid.slave_pos.covers(wanted)
            } else {
                lags(server)
            }
    });
    behind
        .map(|(name, server)| {
            format!(
                "{name} is at {} and has not applied {wanted} yet",
                server.gtid.slave_pos
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;
    use crate::model::fact::Fact;
    use crate::model::testing::{
        galera_of, gtids, healthy_galera, healthy_replication, noon, server_of, silence,
    };

    /// The same check, so many seconds later.
    fn later(seen: &Snapshot, seconds: i64) -> Snapshot {
        let mut later = seen.clone();
        for member in later.members.values_mut() {
            if let Fact::Known(server) = &mut member.server {
                server.asked = noon() + SignedDuration::from_secs(seconds);
            }
        }
        later
    }

    #[test]
    fn two_checks_have_to_agree() {
        let seen = healthy_galera();
        let mut waiting = Waiting::new(vec![Wish::Healthy, Wish::Synced]);
        assert_eq!(waiting.check(&seen), WaitProgress::Confirming);
        assert_eq!(waiting.check(&later(&seen, 5)), WaitProgress::Confirming);
        let mut broken = later(&seen, 6);
        silence(&mut broken, 1);
        assert!(matches!(waiting.check(&broken), WaitProgress::NotYet(_)));
        // From the beginning.
        for (second, progress) in [
            (7, WaitProgress::Confirming),
            (9, WaitProgress::Confirming),
            (14, WaitProgress::Confirming),
            (15, WaitProgress::Done),
        ] {
            assert_eq!(waiting.check(&later(&seen, second)), progress, "{second}");
        }
        // Each check meets the condition, but something changed between them.
        let mut waiting = Waiting::new(vec![Wish::Synced]);
        waiting.check(&seen);
        let mut moved = later(&seen, 9);
        (0..3).for_each(|ordinal| galera_of(&mut moved, ordinal).status.conf_id = Some(20));
        assert!(
            matches!(waiting.check(&moved), WaitProgress::NotYet(moved) if moved[0].contains("wsrep_cluster_conf_id"))
        );
        assert_eq!(waiting.check(&later(&moved, 17)), WaitProgress::Done);
    }

    #[test]
    fn a_replica_has_caught_up_when_it_has_what_the_primary_had_before() {
        let first = healthy_replication();
        let mut second = later(&first, 9);
        // The primary has more by now; what it had at first has arrived.
        server_of(&mut second, 0).gtid = gtids("0-10-9000", "");
        let mut waiting = Waiting::new(vec![Wish::Synced]);
        waiting.check(&first);
        assert_eq!(waiting.check(&second), WaitProgress::Done);
        let mut ahead = first;
        server_of(&mut ahead, 0).gtid = gtids("0-10-8000", "");
        let mut waiting = Waiting::new(vec![Wish::Synced]);
        waiting.check(&ahead);
        let WaitProgress::NotYet(missing) = waiting.check(&second) else {
            panic!("it is behind")
        };
        assert_eq!(
            missing[0],
            "db-1 is at 0-10-3514 and has not applied 0-10-8000 yet"
        );
    }
}
