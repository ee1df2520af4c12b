use model::cluster::dropped_clients::{DropReason, DroppedClient};
use model::cluster::programs::{ServerPrograms, StoredProgram, has_definer};
use sql::dump::meaning::Account;

use super::*;

fn account(user: &str, host: &str) -> Account {
    Account {
        user: user.to_owned(),
        host: host.to_owned(),
    }
}

fn program(kind: &str) -> StoredProgram {
    StoredProgram {
        kind: kind.to_owned(),
        database: "my_shop".to_owned(),
        name: "nightly".to_owned(),
    }
}

impl Cluster {
    fn programs(&mut self, member: u32) -> &mut ServerPrograms {
        known(self.facts.programs.get_mut(&Ordinal::new(member)).unwrap())
    }

    fn drop_client(&mut self, reason: DropReason, wait_timeout: &str) {
        let client = DroppedClient {
            at: self.snapshot.taken_at,
            user: "shop".to_owned(),
            reason,
        };
        self.facts.dropped_clients = Fact::Known(vec![client]);
        self.set_variable(0, "wait_timeout", wait_timeout);
        self.set_variable(0, "max_allowed_packet", "16777216");
    }

    fn enable_event(&mut self, member: u32) {
        self.programs(member).enabled_events.push(program("event"));
        self.set_variable(member, "event_scheduler", "OFF");
    }
}

pub(super) fn cases() -> Vec<Case> {
    vec![
        (
            &rules::OPEN_ACCOUNTS,
            Cluster::galera,
            |cluster| cluster.facts.open_accounts = Fact::Known(vec!["'open'@'%'".to_owned()]),
            |_| {},
        ),
        (
            &rules::UNPARSED_PROGRAMS,
            Cluster::galera,
            |cluster| cluster.programs(0).unparsed = vec![program("trigger")],
            |_| {},
        ),
        (
            &rules::DEFINER_MISSING,
            Cluster::galera,
            |cluster| {
                cluster.programs(0).by_missing_definer =
                    [(account("admin", "%"), vec![program("view")])].into();
            },
            |_| {},
        ),
        (
            &rules::MIXED_COLLATIONS,
            Cluster::galera,
            |cluster| {
                let key = ("shop".to_owned(), "utf8mb4_general_ci".to_owned());
                cluster.programs(0).by_needed_collation = [(key, vec![program("trigger")])].into();
            },
            |_| {},
        ),
        (
            &rules::LARGE_PACKETS,
            Cluster::galera,
            |cluster| cluster.drop_client(DropReason::LargePacket, "28800"),
            |cluster| cluster.drop_client(DropReason::ReadTimeout, "28800"),
        ),
        (
            &rules::CLIENTS_TIMED_OUT,
            Cluster::galera,
            |cluster| cluster.drop_client(DropReason::ReadTimeout, "60"),
            |cluster| cluster.drop_client(DropReason::ReadTimeout, "28800"),
        ),
        (
            &rules::SCHEDULER_OFF,
            Cluster::replication,
            |cluster| cluster.enable_event(0),
            |cluster| cluster.enable_event(1),
        ),
    ]
}

#[test]
fn the_scheduler_is_not_turned_on_for_an_event_that_would_run_twice() {
    let mut cluster = Cluster::galera();
    let fix = |cluster: &Cluster| commands(&cluster.find(&rules::SCHEDULER_OFF).unwrap()).remove(0);
    cluster.enable_event(0);
    assert_eq!(fix(&cluster), "config set db event_scheduler=ON");
    cluster.enable_event(1);
    assert!(fix(&cluster).starts_with("sql db --on all"));
}

#[test]
fn an_account_serves_the_definers_that_its_host_matches() {
    let accounts = [account("root", "localhost"), account("shop", "%")].into();
    assert!(has_definer(&accounts, &account("shop", "localhost")));
    assert!(!has_definer(&accounts, &account("root", "%")));
    assert!(!has_definer(&accounts, &account("admin", "localhost")));
}

#[test]
fn events_are_not_said_to_run_on_a_server_whose_variables_are_unknown() {
    let mut cluster = Cluster::galera();
    cluster.enable_event(0);
    let unknown = Fact::Unknown(Why::NotRequested);
    cluster.facts.variables.insert(Ordinal::new(0), unknown);
    assert!(cluster.result_of("programs").is_err());
}
