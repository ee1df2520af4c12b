//! The two ends of a copy between pods, on both routes.

use std::time::Duration;

use super::super::streams::Exec;
use super::Shared;
use super::backups::sum;

const DONE: &str = "kubectl-mariadb: done\n";

fn is_through_exec(script: &[String]) -> bool {
    script.iter().any(|line| line == "relay_route='exec'")
}

/// Whether a script is one end of a copy.
pub(super) fn is_relayed(script: &[String]) -> bool {
    script.iter().any(|line| line.starts_with("relay_route="))
}

pub(super) fn is_probe(script: &[String]) -> bool {
    script
        .last()
        .is_some_and(|call| call == "send_probe" || call == "accept_probe")
}

impl Shared {
    pub(super) async fn answer_probe(&self, mut exec: Exec) {
        if !self.peek().backups.is_port_blocked {
            exec.stdout("kubectl-mariadb: probe connected\n").await;
        }
        exec.stdout(DONE).await;
        exec.exit(0).await;
    }

    /// Sends `data`, prints `report`, and ends the script.
    pub(super) async fn send_to_peer(
        &self,
        mut exec: Exec,
        script: &[String],
        data: &str,
        report: &str,
    ) {
        if is_through_exec(script) {
            let measures = format!("kubectl-mariadb: relayed {} {}\n", data.len(), sum(data));
            exec.stdout(data).await;
            exec.stderr(measures).await;
            if exec.line().await.as_deref() != Some("received") {
                return;
            }
            exec.stderr(format!("{report}{DONE}")).await;
        } else {
            assert!(!self.peek().backups.is_port_blocked, "it cannot connect");
            self.lock().backups.sent.push(data.to_owned());
            exec.stdout(format!("{report}{DONE}")).await;
        }
        exec.exit(0).await;
    }

    /// `None`: the sender has failed.
    pub(super) async fn receive_from_peer(
        &self,
        exec: &mut Exec,
        script: &[String],
    ) -> Option<String> {
        if is_through_exec(script) {
            return read_chunks(exec).await;
        }

        let listens = |line: &String| line.contains("TCP4-LISTEN:4444,reuseaddr,range=");
        assert!(script.iter().any(listens), "any client could connect");
        loop {
            if !self.peek().backups.sent.is_empty() {
                return self.lock().backups.sent.pop();
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
}

/// The data of the tests fits into one chunk.
async fn read_chunks(exec: &mut Exec) -> Option<String> {
    let header = exec.line().await?;
    let Some(length) = header.strip_prefix("chunk ") else {
        return Some(String::new());
    };
    let length: usize = length.parse().unwrap();

    let mut text = String::new();
    while text.len() <= length {
        text += &(exec.line().await? + "\n");
    }
    let end = text.split_off(length);
    assert_eq!(end, format!("end {length} {}\n", sum(&text)));
    Some(text)
}
