//! Dumps of databases. A physical backup of this world is the text that its databases hold.

use super::super::streams::FakeExec;
use super::SharedWorld;
use super::tables::{ScratchDatabases, render_dump};

/// The contents of a cluster's databases, and how dumps of them end.
pub struct SimDatabases {
    pub content: String,
    /// How the next dump ends.
    pub next_dump_outcome: DumpOutcome,
    /// The error with which the next load stops halfway.
    pub next_load_error: Option<&'static str>,
    /// The binary log leaves out a database, so that a restore cannot be staged.
    pub filters_binary_log: bool,
    pub scratch: ScratchDatabases,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DumpOutcome {
    #[default]
    Complete,
    /// The program ends with an error.
    Fails,
    /// A schema change ends it.
    Disturbed,
    /// The end of the output is lost, and the exit code is 0.
    Truncated,
}

impl Default for SimDatabases {
    fn default() -> Self {
        Self {
            content: "all rows".to_owned(),
            next_dump_outcome: DumpOutcome::Complete,
            next_load_error: None,
            filters_binary_log: false,
            scratch: ScratchDatabases::default(),
        }
    }
}

impl SharedWorld {
    pub(super) async fn run_dump_script(
        self,
        mut exec: FakeExec,
        cluster: String,
        script: Vec<String>,
    ) {
        let request = script.iter().find(|line| line.starts_with("dump_request="));
        let database = request.map(|request| {
            let selected = request.split_once("@attempt").unwrap().0;
            selected.split('"').nth(1).unwrap_or("shop")
        });
        let (content, outcome) = {
            let mut world = self.lock();
            let databases = &mut world.cluster(&cluster).databases;
            let text = match database {
                Some(name) => render_dump(name, databases.text_of(name)),
                None => databases.content.clone(),
            };
            (text, std::mem::take(&mut databases.next_dump_outcome))
        };

        if super::relay::is_relayed(&script) {
            let size = content.len();
            let report = format!(
                "kubectl-mariadb: position 0-100-7\nkubectl-mariadb: compression zstd\nkubectl-mariadb: sent {size}\n"
            );
            return self.send_to_peer(exec, &script, &content, &report).await;
        }

        let sent = if outcome == DumpOutcome::Complete {
            &content
        } else {
            &content[..3]
        };
        exec.write_stdout(sent).await;
        if outcome == DumpOutcome::Fails {
            exec.write_stderr("mariadb-dump: Error 2013: Lost connection to server during query\nmariadb-dump did not finish\n").await;
            return exec.exit(1).await;
        }

        if outcome == DumpOutcome::Disturbed {
            exec.write_stderr("kubectl-mariadb: cause disturbed\n")
                .await;
            exec.write_stderr("a schema change or a lock has disturbed the dump\n")
                .await;
            return exec.exit(1).await;
        }

        let size = content.len();
        exec.write_stderr(format!(
            "kubectl-mariadb: position 0-100-7\n.\nkubectl-mariadb: compression zstd\nkubectl-mariadb: sent {size}\n"
        ))
        .await;
        if outcome == DumpOutcome::Complete {
            assert_eq!(
                exec.read_line().await.as_deref(),
                Some("received"),
                "the end could be lost"
            );
        }
        exec.exit(0).await;
    }

    /// Simulates the script that prints the errant transactions after `since`: the last one that
    /// the same server wrote. A purged log has none.
    pub(super) async fn print_errant_transactions(
        self,
        mut exec: FakeExec,
        cluster: &str,
        ordinal: u32,
        since: &str,
    ) {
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
            std::mem::take(&mut self.lock().cluster(cluster).databases.next_dump_outcome)
                == DumpOutcome::Fails;
        let text = if is_purged {
            "DELIMITER ;\n".to_owned()
        } else {
            format!("#260102  3:59:01 server id 1  end_log_pos 99 \tGTID {last} trans\n")
        };

        exec.write_stdout(&text).await;
        exec.write_stderr(format!("kubectl-mariadb: sent {}\n", text.len()))
            .await;
        exec.read_line().await;
        exec.exit(0).await;
    }
}
