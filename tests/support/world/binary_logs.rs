//! Binary logs of the model world: real events, of which a temporary server notes the statements.

use std::io::{Read as _, Write as _};

use jiff::Timestamp;
use kubectl_mariadb::model::gtid::{Gtid, GtidList};
use kubectl_mariadb::model::log_event::{
    EventKind, HEADER_LENGTH, LogEvent, MAGIC, encode_event, event_length,
};

use super::super::streams::Exec;
use super::Shared;
use super::backups::setting;

/// A time of the world's day, in which it is always 04:00:00.
pub fn at(time: &str) -> Timestamp {
    format!("2026-01-02T{time}Z").parse().unwrap()
}

#[derive(Clone)]
pub struct Log {
    pub bytes: Vec<u8>,
    start: String,
    /// The time and the server of the next events.
    writer: (Timestamp, u32),
}

impl Log {
    pub fn new(created: &str, start: &str) -> Self {
        let gtids = start.parse::<GtidList>().unwrap().0;
        let mut list = (gtids.len() as u32).to_le_bytes().to_vec();
        for gtid in gtids.values() {
            list.extend([gtid.domain, gtid.server].map(u32::to_le_bytes).concat());
            list.extend(gtid.sequence.to_le_bytes());
        }
        let log = Self {
            bytes: MAGIC.to_vec(),
            start: start.to_owned(),
            writer: (at(created), 100),
        };
        log.event(15, &[4, 0, 1]).event(163, &list)
    }

    pub fn event(mut self, type_code: u8, body: &[u8]) -> Self {
        let mut header = [0; HEADER_LENGTH];
        header[..4].copy_from_slice(&(self.writer.0.as_second() as u32).to_le_bytes());
        header[4] = type_code;
        header[5..9].copy_from_slice(&self.writer.1.to_le_bytes());
        self.bytes.extend(encode_event(header, body, true));
        self
    }

    pub fn begin(mut self, gtid: &str, time: &str) -> Self {
        let gtid: Gtid = gtid.parse().unwrap();
        self.writer = (at(time), gtid.server);
        self.event(
            162,
            &[
                &gtid.sequence.to_le_bytes()[..],
                &gtid.domain.to_le_bytes(),
                &[0],
            ]
            .concat(),
        )
    }

    pub fn statement(self, database: &str, text: &str) -> Self {
        let mut fixed = [0; 13];
        fixed[8] = database.len() as u8;
        self.event(
            2,
            &[&fixed, database.as_bytes(), &[0], text.as_bytes()].concat(),
        )
    }

    /// One statement that changes a row in each of these databases.
    pub fn rows(mut self, databases: &[&str]) -> Self {
        for (id, database) in (0..).zip(databases) {
            self = self.event(
                19,
                &[
                    &[id, 0, 0, 0, 0, 0, 0, 0, database.len() as u8],
                    database.as_bytes(),
                ]
                .concat(),
            );
        }
        for id in 0..databases.len() {
            self = self.event(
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
        self.event(16, &[0; 8])
    }

    /// Transactions `GTID@TIME`, whose statements are their GTIDs.
    pub fn with(self, transactions: &str) -> Self {
        transactions
            .split_whitespace()
            .fold(self, |log, transaction| {
                let (gtid, time) = transaction.split_once('@').unwrap();
                log.begin(gtid, time).statement("shop", gtid).commit()
            })
    }

    pub fn rotated(mut self, time: &str) -> Self {
        self.writer.0 = at(time);
        self.event(4, &[])
    }

    pub fn gzip(&self) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&self.bytes).unwrap();
        encoder.finish().unwrap()
    }
}

/// The logs of whichever server is asked. The first one is `binlog.000001`.
pub struct BinaryLogs {
    pub server_id: u32,
    pub files: Vec<Log>,
    /// What was applied to a temporary server.
    pub applied: Vec<String>,
}

impl Default for BinaryLogs {
    fn default() -> Self {
        let log = Log::new("01:00:00", "0-100-6")
            .with("0-100-7@02:59:00 0-100-8@03:30:00 0-100-9@03:59:01");
        Self {
            server_id: 100,
            files: vec![log],
            applied: Vec::new(),
        }
    }
}

impl Shared {
    pub(super) async fn list_logs(self, mut exec: Exec) {
        let listing = {
            let logs = &self.peek().backups.logs;
            let mut listing = format!(
                "kubectl-mariadb: server {}\t{}\t0\n",
                logs.server_id,
                at("04:00:00").as_second()
            );
            for (number, Log { bytes, start, .. }) in (1..).zip(&logs.files) {
                let head: Vec<String> = bytes[..8]
                    .iter()
                    .map(|byte| format!(" {byte:02x}"))
                    .collect();
                listing += &format!(
                    "kubectl-mariadb: log {}|{}|{start}|binlog.{number:06}\n",
                    bytes.len(),
                    head.concat()
                );
            }
            listing
        };
        exec.stdout(listing + "kubectl-mariadb: done\n").await;
        exec.exit(0).await;
    }

    pub(super) async fn send_log(self, mut exec: Exec, script: &[String]) {
        let number: usize = setting(script, "log")
            .strip_prefix("binlog.")
            .unwrap()
            .parse()
            .unwrap();
        let file = self.peek().backups.logs.files[number - 1].gzip();
        exec.stdout(&file).await;
        exec.stderr(format!("kubectl-mariadb: sent {}\n", file.len()))
            .await;
        exec.line().await;
        exec.exit(0).await;
    }

    pub(super) async fn replay(&self, exec: &mut Exec, script: &[String]) {
        let (mut compressed, mut log) = (Vec::new(), Vec::new());
        while compressed.len() < setting(script, "size").parse().unwrap() {
            compressed.extend(exec.rest().await.expect("the whole log"));
        }
        flate2::read::MultiGzDecoder::new(&compressed[..])
            .read_to_end(&mut log)
            .unwrap();

        let applied = &mut self.lock().backups.logs.applied;
        let mut rest = log.strip_prefix(&MAGIC).unwrap();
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
