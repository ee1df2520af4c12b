//! Dumps of databases. A physical backup of this world is the text that its databases hold.

use super::super::streams::Exec;
use super::Shared;
use super::tables::{Scratch, dump_of};

/// What is in the databases of a cluster, and how dumps of them end.
pub struct Databases {
    pub hold: String,
    /// How the next dump ends.
    pub fate: Fate,
    /// The next load stops halfway.
    pub is_full: bool,
    /// The binary log leaves out a database, so that a restore cannot be staged.
    pub filters_binary_log: bool,
    pub scratch: Scratch,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    #[default]
    Whole,
    /// The program ends with an error.
    Fails,
    /// The end of the output is lost, and the exit code is 0.
    LosesItsEnd,
}

impl Default for Databases {
    fn default() -> Self {
        Self {
            hold: "all rows".to_owned(),
            fate: Fate::Whole,
            is_full: false,
            filters_binary_log: false,
            scratch: Scratch::default(),
        }
    }
}

impl Shared {
    pub(super) async fn dump(self, mut exec: Exec, cluster: String, script: Vec<String>) {
        let call = script.last().unwrap();
        let database = call
            .strip_prefix("dump ")
            .map(|name| name.trim_matches('\''));
        let (hold, fate) = {
            let mut world = self.lock();
            let databases = &mut world.cluster(&cluster).databases;
            let text = match database {
                Some(name) => dump_of(name, databases.text_of(name)),
                None => databases.hold.clone(),
            };
            (text, std::mem::take(&mut databases.fate))
        };
        if super::relay::is_relayed(&script) {
            let size = hold.len();
            let said = format!(
                "gtid_slave_pos='0-100-7'\nkubectl-mariadb: compression zstd\nkubectl-mariadb: sent {size}\n"
            );
            return self.send_to_peer(exec, &script, &hold, &said).await;
        }
        let sent = if fate == Fate::Whole {
            &hold
        } else {
            &hold[..3]
        };
        exec.stdout(sent).await;
        if fate == Fate::Fails {
            exec.stderr("mariadb-dump: Error 2013: Lost connection to server during query\nmariadb-dump did not finish\n").await;
            return exec.exit(1).await;
        }
        let size = hold.len();
        exec.stderr(format!(
            "-- SET GLOBAL gtid_slave_pos='0-100-7';\n.\nkubectl-mariadb: compression zstd\nkubectl-mariadb: sent {size}\n"
        ))
        .await;
        if fate == Fate::Whole {
            assert_eq!(
                exec.line().await.as_deref(),
                Some("received"),
                "the end could be lost"
            );
        }
        exec.exit(0).await;
    }

    /// The last transaction of a server, which wrote it after `since`. A log that was purged has none.
    pub(super) async fn errant(self, mut exec: Exec, cluster: &str, ordinal: u32, since: &str) {
        let state = self
            .lock()
            .cluster(cluster)
            .as_replication()
            .variables(ordinal)["gtid_binlog_state"]
            .clone();
        let writer = |gtid: &str| gtid.rsplit_once('-').unwrap().0.to_owned();
        let last = state.split(',').find(|gtid| writer(gtid) == writer(since));
        let last = last.expect("a transaction of that server");
        let is_purged =
            std::mem::take(&mut self.lock().cluster(cluster).databases.fate) == Fate::Fails;
        let text = if is_purged {
            "DELIMITER ;\n".to_owned()
        } else {
            format!("#260102  3:59:01 server id 1  end_log_pos 99 \tGTID {last} trans\n")
        };
        exec.stdout(&text).await;
        exec.stderr(format!("kubectl-mariadb: sent {}\n", text.len()))
            .await;
        exec.line().await;
        exec.exit(0).await;
    }
}
