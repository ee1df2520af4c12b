//! The two ends of a copy between pods, on both routes.

use std::time::Duration;

use super::super::streams::FakeExec;
use super::SharedWorld;
use super::backups::sha256_hex;

const DONE_LINE: &str = "kubectl-mariadb: done\n";

fn is_through_exec(script: &[String]) -> bool {
    script.iter().any(|line| line == "relay_route='exec'")
}

/// Whether a script is one end of a copy.
pub(super) fn is_relayed(script: &[String]) -> bool {
    script.iter().any(|line| line.starts_with("relay_route="))
}

pub(super) fn is_probe_script(script: &[String]) -> bool {
    script
        .last()
        .is_some_and(|call| call == "send_probe" || call == "accept_probe")
}

impl SharedWorld {
    pub(super) async fn answer_probe(&self, mut exec: FakeExec) {
        if !self.lock_quietly().backups.is_port_blocked {
            exec.write_stdout("kubectl-mariadb: probe connected\n")
                .await;
        }
        exec.write_stdout(DONE_LINE).await;
        exec.exit(0).await;
    }

    /// Sends `data`, prints `report`, and ends the script.
    pub(super) async fn send_to_peer(
        &self,
        mut exec: FakeExec,
        script: &[String],
        data: &str,
        report: &str,
    ) {
        if is_through_exec(script) {
            let measures = format!(
                "kubectl-mariadb: relayed {} {}\n",
                data.len(),
                sha256_hex(data)
            );
            exec.write_stdout(data).await;
            exec.write_stderr(measures).await;
            if exec.read_line().await.as_deref() != Some("received") {
                return;
            }
            exec.write_stderr(format!("{report}{DONE_LINE}")).await;
        } else {
            assert!(
                !self.lock_quietly().backups.is_port_blocked,
                "it cannot connect"
            );
            self.lock().backups.in_flight.push(data.to_owned());
            exec.write_stdout(format!("{report}{DONE_LINE}")).await;
        }
        exec.exit(0).await;
    }

    /// Receives the data that the peer sends, or returns `None` if the sender has failed.
    pub(super) async fn receive_from_peer(
        &self,
        exec: &mut FakeExec,
        script: &[String],
    ) -> Option<String> {
        if is_through_exec(script) {
            return read_chunks(exec).await;
        }

        let listens = |line: &String| line.contains("OPENSSL-LISTEN:4444,pf=ip4,reuseaddr,range=");
        assert!(script.iter().any(listens), "any client could connect");
        loop {
            if !self.lock_quietly().backups.in_flight.is_empty() {
                return self.lock().backups.in_flight.pop();
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
}

/// Reads the data that is relayed through the exec. In tests it fits into one chunk.
async fn read_chunks(exec: &mut FakeExec) -> Option<String> {
    let header = exec.read_line().await?;
    let Some(length) = header.strip_prefix("chunk ") else {
        return Some(String::new());
    };
    let length: usize = length.parse().unwrap();

    let mut text = String::new();
    while text.len() <= length {
        text += &(exec.read_line().await? + "\n");
    }
    let end = text.split_off(length);
    assert_eq!(end, format!("end {length} {}\n", sha256_hex(&text)));
    Some(text)
}
