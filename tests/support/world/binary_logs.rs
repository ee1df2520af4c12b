//! Binary logs of the model world. They hold real events, and a temporary server records the
//! statements that it applies.

use std::io::{Read as _, Write as _};

use jiff::Timestamp;
use model::replication::gtid::{Gtid, GtidList};
use model::replication::log_event::{
    BINLOG_MAGIC, EVENT_HEADER_LENGTH, EventKind, LogEvent, encode_event, event_length,
};

use super::super::streams::FakeExec;
use super::SharedWorld;
use super::backups::script_variable;

/// Parses a time of day on the model world's date. The current time there is always 04:00:00.
pub fn world_time(time: &str) -> Timestamp {
    format!("2026-01-02T{time}Z").parse().unwrap()
}

#[derive(Clone)]
pub struct BinaryLogFile {
    pub bytes: Vec<u8>,
    start_position: String,
    /// The timestamp and server ID of the next events.
    event_origin: (Timestamp, u32),
}

impl BinaryLogFile {
    pub fn new(created: &str, start_position: &str) -> Self {
        let gtids = start_position.parse::<GtidList>().unwrap().0;
        let mut list = (gtids.len() as u32).to_le_bytes().to_vec();
        for gtid in gtids.values() {
            list.extend([gtid.domain, gtid.server].map(u32::to_le_bytes).concat());
            list.extend(gtid.sequence.to_le_bytes());
        }

        let log = Self {
            bytes: BINLOG_MAGIC.to_vec(),
            start_position: start_position.to_owned(),
            event_origin: (world_time(created), 100),
        };
        log.add_event(15, &[4, 0, 1]).add_event(163, &list)
    }

    pub fn add_event(mut self, type_code: u8, body: &[u8]) -> Self {
        let mut header = [0; EVENT_HEADER_LENGTH];
        header[..4].copy_from_slice(&(self.event_origin.0.as_second() as u32).to_le_bytes());
        header[4] = type_code;
        header[5..9].copy_from_slice(&self.event_origin.1.to_le_bytes());
        self.bytes.extend(encode_event(header, body, true));
        self
    }

    pub fn begin_transaction(mut self, gtid: &str, time: &str) -> Self {
        let gtid: Gtid = gtid.parse().unwrap();
        self.event_origin = (world_time(time), gtid.server);
        self.add_event(
            162,
            &[
                &gtid.sequence.to_le_bytes()[..],
                &gtid.domain.to_le_bytes(),
                &[0],
            ]
            .concat(),
        )
    }

    pub fn add_statement(self, database: &str, text: &str) -> Self {
        let mut fixed = [0; 13];
        fixed[8] = database.len() as u8;
        self.add_event(
            2,
            &[&fixed, database.as_bytes(), &[0], text.as_bytes()].concat(),
        )
    }

    /// Adds the row events of one statement that changes a row in each of these databases.
    pub fn add_row_events(mut self, databases: &[&str]) -> Self {
        for (id, database) in (0..).zip(databases) {
            self = self.add_event(
                19,
                &[
                    &[id, 0, 0, 0, 0, 0, 0, 0, database.len() as u8],
                    database.as_bytes(),
                ]
                .concat(),
            );
        }
        for id in 0..databases.len() {
            self = self.add_event(
                23,
                &[
                    id as u8,
                    0,
                    0,
                    0,
                    0,
                    0,
                    u8::from(id + 1 == databases.len()),
                    0,
                ],
            );
        }
        self
    }

    pub fn commit(self) -> Self {
        self.add_event(16, &[0; 8])
    }

    /// Adds transactions given as `GTID@TIME`. The statement of each is its GTID.
    pub fn with_transactions(self, transactions: &str) -> Self {
        transactions
            .split_whitespace()
            .fold(self, |log, transaction| {
                let (gtid, time) = transaction.split_once('@').unwrap();
                log.begin_transaction(gtid, time)
                    .add_statement("shop", gtid)
                    .commit()
            })
    }

    pub fn rotate_at(mut self, time: &str) -> Self {
        self.event_origin.0 = world_time(time);
        self.add_event(4, &[])
    }

    pub fn gzip(&self) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&self.bytes).unwrap();
        encoder.finish().unwrap()
    }
}

/// The binary logs that every server reports. The first one is `binlog.000001`.
pub struct BinaryLogs {
    pub server_id: u32,
    pub files: Vec<BinaryLogFile>,
    /// What was applied to a temporary server.
    pub applied: Vec<String>,
}

impl Default for BinaryLogs {
    fn default() -> Self {
        let log = BinaryLogFile::new("01:00:00", "0-100-6")
            .with_transactions("0-100-7@02:59:00 0-100-8@03:30:00 0-100-9@03:59:01");
        Self {
            server_id: 100,
            files: vec![log],
            applied: Vec::new(),
        }
    }
}

impl SharedWorld {
    pub(super) async fn list_logs(self, mut exec: FakeExec) {
        let listing = {
            let logs = &self.lock_quietly().backups.logs;
            let mut listing = format!(
                "kubectl-mariadb: server {}\t{}\t0\n",
                logs.server_id,
                world_time("04:00:00").as_second()
            );
            for (
                number,
                BinaryLogFile {
                    bytes,
                    start_position,
                    ..
                },
            ) in (1..).zip(&logs.files)
            {
                let head: Vec<String> = bytes[..8]
                    .iter()
                    .map(|byte| format!(" {byte:02x}"))
                    .collect();
                listing += &format!(
                    "kubectl-mariadb: log {}|{}|{start_position}|binlog.{number:06}\n",
                    bytes.len(),
                    head.concat()
                );
            }
            listing
        };
        exec.write_stdout(listing + "kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    pub(super) async fn send_log(self, mut exec: FakeExec, script: &[String]) {
        let number: usize = script_variable(script, "log")
            .strip_prefix("binlog.")
            .unwrap()
            .parse()
            .unwrap();
        let file = self.lock_quietly().backups.logs.files[number - 1].gzip();
        exec.write_stdout(&file).await;
        exec.write_stderr(format!("kubectl-mariadb: sent {}\n", file.len()))
            .await;
        exec.read_line().await;
        exec.exit(0).await;
    }

    pub(super) async fn replay_log(&self, exec: &mut FakeExec, script: &[String]) {
        let mut compressed = Vec::new();
        let mut log = Vec::new();
        while compressed.len() < script_variable(script, "size").parse().unwrap() {
            compressed.extend(exec.read_available().await.expect("the whole log"));
        }
        flate2::read::MultiGzDecoder::new(&compressed[..])
            .read_to_end(&mut log)
            .unwrap();

        let applied = &mut self.lock().backups.logs.applied;
        let mut rest = log.strip_prefix(&BINLOG_MAGIC).unwrap();
        while let Some(header) = rest.first_chunk() {
            let event =
                LogEvent::new(rest.split_off(..event_length(header)).unwrap(), true).unwrap();
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            match event.kind() {
                EventKind::Statement => applied.push(text(&event.statement().unwrap().text)),
                EventKind::TableMap => applied.push(format!(
                    "table of {}",
                    text(event.table_database().unwrap())
                )),
                EventKind::Rows if event.ends_statement() => applied.push("last rows".to_owned()),
                EventKind::Rows => applied.push("rows".to_owned()),
                _ => {}
            }
        }
    }
}
