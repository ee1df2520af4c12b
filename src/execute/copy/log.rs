//! Applies the changes of a move's source to its target. They pass through this machine, as the dump
//! does, so neither server gets an account or a replication channel.

use std::io::{Read as _, Write as _};
use std::mem::take;
use std::time::Duration;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use api::exec::in_pod::{DONE_LINE, build_sql_script};
use api::exec::script::SCRIPT_LOADER_ARGV;
use api::exec::session::ExecSession;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::fact::Why;
use model::replication::log_event::LogPosition;
use model::replication::log_rewriter::{
    LogPart, LogRewriter, OtherChanges, UnprovenRows, UnusableLog,
};
use model::replication::move_position::{
    CREATE_POSITION_SQL, POSITION_DATABASE, READ_POSITION_SQL, store_position_sql,
};
use observe::backup::provenance::read_values;
use sql::quote::quote_string;
use sql::statement::values::error_without_values;

use crate::executor::drain::end_present_sessions;
use crate::executor::events::{alter_events_statement, has_event_scheduler};

const SCRIPTS: [&str; 2] = [
    include_str!("../backup/logs/binlog.sh"),
    include_str!("log.sh"),
];
const LOCK_NAME: &str = "kubectl-mariadb-catch-up";
/// How much of a log is read at once. Its transactions are committed together.
const PART_BYTES: u64 = 4 << 20;
/// More than the event that describes a log's format.
const HEAD_BYTES: u64 = 1024;
const READ_TIMEOUT: Duration = Duration::from_secs(120);
/// An `ALTER TABLE` takes as long as it did on the source.
const APPLY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// How long an open transaction may hold up the change to rows.
const SESSION_GRACE: Duration = Duration::from_secs(20);
/// Errors of the target's state, not of the change: a full disk, a shutdown, a lock, a lost connection.
const PASSING_ERRORS: [u32; 14] = [
    1021, 1047, 1053, 1114, 1153, 1180, 1205, 1213, 1290, 1317, 1927, 2002, 2006, 2013,
];

#[derive(Debug, thiserror::Error)]
pub(super) enum CatchUpError {
    /// The target has a state of the source, from which it can continue.
    #[error("{0}")]
    Interrupted(String),
    #[error("the binary log of the source cannot be replayed: {0}")]
    Unusable(#[from] UnusableLog),
    #[error("the source no longer has its binary log {0}")]
    LogIsGone(String),
    #[error("the target has rejected a change of the source: {0}")]
    Rejected(String),
}

/// The position that the target of a move has stored, if the logs of `source` continue from there.
pub(super) async fn read_usable_position(
    source: &mut SqlConnection,
    target: &mut SqlConnection,
) -> Result<Option<LogPosition>, ChangeFailure> {
    let Some(position) = read_position(target).await? else {
        return Ok(None);
    };
    let file = quote_string(&position.file);
    let query = format!("SELECT BINLOG_GTID_POS({file}, {})", position.offset);
    let logged = read_values(source, &query).await?.pop();
    Ok(
        (logged.and_then(|it| it.parse().ok()).as_ref() == Some(&position.gtids))
            .then_some(position),
    )
}

pub(super) async fn read_position(
    target: &mut SqlConnection,
) -> Result<Option<LogPosition>, ChangeFailure> {
    let values = match read_values(target, READ_POSITION_SQL).await {
        Err(ChangeFailure::SqlError {
            code: 1049 | 1146, ..
        }) => return Ok(None),
        values => values?,
    };
    let Ok([file, offset, gtids]) = <[String; 3]>::try_from(values) else {
        return Ok(None);
    };
    let numbers = offset.parse().ok().zip(gtids.parse().ok());
    Ok(numbers.map(|(offset, gtids)| LogPosition {
        file,
        offset,
        gtids,
    }))
}

/// Stores the position of a new dump on the target, or with `None` removes it.
pub(super) async fn reset_position(
    target: &mut SqlConnection,
    position: Option<&LogPosition>,
) -> Result<(), ChangeFailure> {
    let statements = match position {
        Some(it) => [
            &CREATE_POSITION_SQL.map(str::to_owned)[..],
            &[store_position_sql(it)],
        ]
        .concat(),
        None => vec![format!("DROP DATABASE IF EXISTS {POSITION_DATABASE}")],
    };
    for statement in statements {
        target.execute(&statement).await?;
    }
    Ok(())
}

/// Ends the session that a killed command has left applying its last changes.
pub(super) async fn end_earlier_catch_up(target: &mut SqlConnection) -> Result<(), ChangeFailure> {
    // It fails if there is none.
    let _ = target
        .execute(&format!("KILL IS_USED_LOCK('{LOCK_NAME}')"))
        .await;
    let wait = format!("DO GET_LOCK('{LOCK_NAME}', 86400), RELEASE_LOCK('{LOCK_NAME}')");
    target.execute(&wait).await.map(drop)
}

/// Makes the source log rows. A session keeps the format with which it began, so each is closed
/// when it has nothing to commit.
pub(super) async fn log_rows(source: &mut SqlConnection) -> Result<(), ChangeFailure> {
    set_log_format(source, "ROW").await?;
    end_present_sessions(source, SESSION_GRACE).await
}

pub(super) async fn set_log_format(
    source: &mut SqlConnection,
    format: &str,
) -> Result<(), ChangeFailure> {
    let statement = format!("SET GLOBAL binlog_format = {}", quote_string(format));
    source.execute(&statement).await.map(drop)
}

/// Keeps the events of `databases` from running, also after a restart.
pub(super) async fn hold_events(
    target: &mut SqlConnection,
    databases: &[String],
) -> Result<(), ChangeFailure> {
    let names = Vec::from_iter(databases.iter().map(|it| quote_string(it))).join(", ");
    let condition = format!("STATUS = 'ENABLED' AND EVENT_SCHEMA IN ({names})");
    alter_events(target, &condition, "DISABLE ON SLAVE").await
}

/// Lets these events run, each named by its database and its name.
pub(super) async fn release_events(
    target: &mut SqlConnection,
    events: &[(String, String)],
) -> Result<(), ChangeFailure> {
    let pair = |(database, name): &(String, String)| {
        format!("({}, {})", quote_string(database), quote_string(name))
    };
    let names = Vec::from_iter(events.iter().map(pair)).join(", ");
    if events.is_empty() {
        return Ok(());
    }
    let condition =
        format!("STATUS = 'SLAVESIDE_DISABLED' AND (EVENT_SCHEMA, EVENT_NAME) IN ({names})");
    alter_events(target, &condition, "ENABLE").await
}

async fn alter_events(
    target: &mut SqlConnection,
    condition: &str,
    status: &str,
) -> Result<(), ChangeFailure> {
    if has_event_scheduler(target).await? {
        target
            .execute(&alter_events_statement(condition, status))
            .await?;
        target
            .execute(sql::statement::session::SESSION_SETUP_SQL)
            .await?;
    }
    Ok(())
}

pub(super) struct LogFollower {
    source: ExecSession,
    target: ExecSession,
    pods: [String; 2],
    rewriter: LogRewriter,
    has_open_file: bool,
    /// Whether the target awaits the rest of a transaction.
    is_log_continued: bool,
}

impl LogFollower {
    /// `assignments` give the target's session the settings under which the source runs statements.
    pub(super) async fn open(
        source: (&Api, &PodRef),
        target: (&Api, &PodRef),
        assignments: &[String],
        rewriter: LogRewriter,
    ) -> Result<Self, CatchUpError> {
        let of_session = assignments.iter().filter(|it| !it.starts_with("innodb_"));
        let setup = format!(
            "DO GET_LOCK('{LOCK_NAME}', 0); SET SESSION binlog_format = ROW, innodb_strict_mode = OFF{}",
            String::from_iter(of_session.flat_map(|it| [", ", it]))
        );
        let start = async |(api, pod): (&Api, &PodRef), call| {
            let script = build_sql_script(api, pod, &[("setup", &setup)], &SCRIPTS, call);
            let (argv, script) = (&SCRIPT_LOADER_ARGV, script.as_bytes());
            let session = ExecSession::open(api, pod, argv, script, DONE_LINE, READ_TIMEOUT).await;
            session.map_err(|why| lost(&pod.name, &why))
        };
        let sessions = tokio::try_join!(start(source, "serve_logs"), start(target, "apply_logs"))?;
        let mut follower = Self {
            source: sessions.0,
            target: sessions.1,
            pods: [source.1.name.clone(), target.1.name.clone()],
            rewriter,
            has_open_file: false,
            is_log_continued: false,
        };
        follower.apply(&LogPart::default()).await?;
        Ok(follower)
    }

    #[must_use]
    pub(super) const fn position(&self) -> &LogPosition {
        &self.rewriter.position
    }

    #[must_use]
    pub(super) fn has_other_changes(&self) -> bool {
        self.rewriter.other_changes != OtherChanges::default()
    }

    /// What has been read since the last call, besides changes of rows.
    pub(super) fn take_other_changes(&mut self) -> OtherChanges {
        take(&mut self.rewriter.other_changes)
    }

    /// The rows that statements have changed since the last call.
    pub(super) fn take_unproven_rows(&mut self) -> UnprovenRows {
        take(&mut self.rewriter.unproven)
    }

    /// Applies all that the source has logged so far, or up to a file and an offset. `report` gets the
    /// bytes of each part. Returns their sum.
    pub(super) async fn apply_until(
        &mut self,
        end: Option<(&str, u64)>,
        report: &mut impl FnMut(u64),
    ) -> Result<u64, CatchUpError> {
        let listing = self.ask_source("").await?;
        let listing = String::from_utf8_lossy(&listing);
        let logs = listing.lines().filter_map(|line| {
            let mut fields = line.split('\t');
            Some((fields.next()?, fields.next()?.parse::<u64>().ok()?))
        });
        let first = self.position().file.clone();
        let logs = Vec::from_iter(logs.skip_while(|it| it.0 != first));
        if logs.first().is_none_or(|it| it.1 < self.position().offset) {
            return Err(CatchUpError::LogIsGone(first));
        }

        let mut total = 0;
        for (name, size) in logs {
            let last = end.filter(|it| it.0 == name);
            if name != first || !self.has_open_file {
                if self.is_log_continued {
                    self.apply(&LogPart::default()).await?;
                }
                let head = self.read(name, 0, HEAD_BYTES.min(size)).await?;
                self.rewriter.open_file(name, &head)?;
                self.has_open_file = true;
            }
            let limit = last.map_or(size, |it| it.1);
            while let Some(left @ 1..) = limit.checked_sub(self.rewriter.next_offset()) {
                let part = self
                    .read(name, self.rewriter.next_offset(), left.min(PART_BYTES))
                    .await?;
                let log = self.rewriter.rewrite(&part)?;
                self.apply(&log).await?;
                total += part.len() as u64;
                report(part.len() as u64);
            }
            if last.is_some() {
                break;
            }
        }
        Ok(total)
    }

    async fn ask_source(&mut self, request: &str) -> Result<Vec<u8>, CatchUpError> {
        let line = format!("{request}\n");
        let answer = self.source.request(line.as_bytes(), READ_TIMEOUT).await;
        answer.map_err(|why| lost(&self.pods[0], &why))
    }

    async fn read(&mut self, name: &str, offset: u64, size: u64) -> Result<Vec<u8>, CatchUpError> {
        let packed = self.ask_source(&format!("{offset} {size} {name}")).await?;
        let mut part = Vec::new();
        match GzDecoder::new(&packed[..]).read_to_end(&mut part) {
            Ok(length) if length as u64 == size => Ok(part),
            _ => Err(lost(
                &self.pods[0],
                &format!("{name} was not read completely"),
            )),
        }
    }

    async fn apply(&mut self, part: &LogPart) -> Result<(), CatchUpError> {
        let (log, mut packed) = (&part.bytes, Vec::new());
        if !log.is_empty() {
            let mut packer = GzEncoder::new(&mut packed, Compression::fast());
            let packing = packer.write_all(log).and_then(|()| packer.try_finish());
            packing.map_err(|it| CatchUpError::Interrupted(it.to_string()))?;
        }
        self.is_log_continued = part.is_continued;
        let (word, expected) = if part.is_continued {
            ("more", "received")
        } else {
            ("last", "applied")
        };
        let request = [format!("{} {word}\n", packed.len()).into_bytes(), packed].concat();
        let answer = self.target.request(&request, APPLY_TIMEOUT).await;
        let answer = answer.map_err(|why: Why| lost(&self.pods[1], &why))?;
        let answer = String::from_utf8_lossy(&answer);
        let error = answer.lines().rfind(|it| it.starts_with("ERROR"));
        if error.is_none() && answer.lines().last() == Some(expected) {
            return Ok(());
        }

        let code = error.and_then(|it| it.split([' ', ':']).nth(1)?.parse().ok());
        let text = error
            .or(answer.lines().last())
            .unwrap_or("its session has ended");
        let text = error_without_values(text.split_once(": ").map_or(text, |it| it.1));
        Err(match code {
            Some(code) if !PASSING_ERRORS.contains(&code) => {
                CatchUpError::Rejected(format!("{code} {text}"))
            }
            _ => lost(&self.pods[1], &text),
        })
    }
}

fn lost(pod: &str, why: &impl std::fmt::Display) -> CatchUpError {
    CatchUpError::Interrupted(format!("the catch-up has stopped at {pod}: {why}"))
}
