//! Collects the statements that a server runs, from its general log. Unlike a new threshold of the slow
//! log, that also applies to the connections that are open already.
//!
//! A session in the server's pod turns the log on, and off again when the plugin's own session ends, for
//! whatever reason. The plugin takes the file away every second, so that it stays small.

use std::time::Duration;

use tokio::time::timeout;

use api::exec::line_stream::LineStream;
use api::exec::script::shell_assignments;
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::slow_log::SlowLogSummary;
use model::cluster::upgrade_check::WATCH_LOG_FILE;
use model::cluster::upgrade_check::statement_file::GeneralLog;
use model::fact::Why;
use sql::quote::quote_string;

use crate::lease::{await_condition, run_detached};

const LOCK_NAME: &str = "kubectl-mariadb-watch";
/// For how long the log outlasts a plugin that is cut off, or that cannot keep up.
const LEASE: Duration = Duration::from_secs(15);
const SESSION_SETUP_SQL: &str = "SET SESSION sql_log_off = 1, max_statement_time = 0";
/// Prints the part that the server has closed, and renames the one that it is writing. Of a part, only
/// 4 MiB are printed, so that the files do not outgrow the transfer during a bulk load.
const ROTATION_SCRIPT: &str = r#"head -c 4194304 "$file.old" 2>/dev/null; cut=$(find "$file.old" -size +4096k 2>/dev/null)
mv -f "$file" "$file.old"; printf '\n%s\n' "$mark$?${cut:+cut}""#;

pub struct StatementWatch {
    pub pod: PodRef,
    /// Whether the server has logged more than was read.
    pub has_skipped: bool,
    owner: SqlConnection,
    shell: LineStream,
    /// Begins the last line of each part.
    mark: String,
    log: GeneralLog,
    /// The condition that all settings are as before.
    is_restored_sql: String,
}

impl StatementWatch {
    /// Turns the log on, for at most a minute more than `period`.
    pub async fn begin(api: &Api, pod: PodRef, period: Duration) -> Result<Self, Why> {
        let mut owner = SqlConnection::open(api, &pod).await?;
        let setup = format!("{SESSION_SETUP_SQL}, wait_timeout = {}", LEASE.as_secs());
        owner.execute(&setup).await?;
        let query = format!(
            "SELECT @@global.general_log_file, @@global.log_output, @@datadir, UUID() FROM DUAL \
             WHERE NOT @@global.general_log AND GET_LOCK('{LOCK_NAME}', 0)"
        );
        let Some([own_file, output, datadir, mark]) = owner.query_texts(&query).await?.pop() else {
            return Err(Why::Failed(
                "its general log is on already, by another watch or by your setting; --statements takes your own log".to_owned(),
            ));
        };
        // This proves that the name can be put back.
        owner
            .execute("SET GLOBAL general_log_file = @@global.general_log_file")
            .await?;

        let file = format!("{}/{WATCH_LOG_FILE}", datadir.trim_end_matches('/'));
        let mut shell = LineStream::open_shell(api, &pod).await?;
        // A server that was killed during an earlier watch has left the files.
        let variables = shell_assignments(&[("file", &file), ("mark", &mark)]);
        shell.send_script(&(variables + r#"rm -f "$file" "$file.old"; echo "${mark}0""#));
        read_part(&mut shell, &mark).await?;

        let (own_file, output) = (quote_string(&own_file), quote_string(&output));
        let restore = format!(
            "SET GLOBAL general_log = OFF; SET GLOBAL log_output = {output}; SET GLOBAL general_log_file = {own_file}"
        );
        let statements = format!(
            "{SESSION_SETUP_SQL}; SET GLOBAL log_output = 'FILE', GLOBAL general_log_file = '{WATCH_LOG_FILE}'; \
             SET GLOBAL general_log = ON; DO GET_LOCK('{LOCK_NAME}', {}); {restore}",
            period.as_secs().saturating_add(60)
        );
        run_detached(api, &pod, &statements, (&restore, Some(&file))).await?;
        await_condition(
            &mut owner,
            "@@global.general_log",
            "its general log cannot be turned on",
        )
        .await?;

        let sessions = owner
            .query_texts("SELECT ID, USER, DB FROM information_schema.PROCESSLIST")
            .await?;
        let sessions = sessions
            .into_iter()
            .map(|[id, account, database]| (id, (account, database)));
        Ok(Self {
            pod,
            has_skipped: false,
            owner,
            shell,
            mark,
            log: GeneralLog {
                sessions: sessions.collect(),
            },
            is_restored_sql: format!(
                "NOT @@global.general_log AND @@global.general_log_file = {own_file}"
            ),
        })
    }

    /// Adds what was logged before the previous call.
    pub async fn collect(&mut self, summary: &mut SlowLogSummary) -> Result<(), Why> {
        self.shell.send_script(ROTATION_SCRIPT);
        let (part, is_cut) = read_part(&mut self.shell, &self.mark).await?;
        self.has_skipped |= is_cut;
        summary.begin_log(&self.pod.name);
        self.log.add_entries(&part, summary);
        let reopening = timeout(LEASE, self.owner.execute("FLUSH LOCAL GENERAL LOGS"));
        reopening.await.map_err(|_| Why::TimedOut(LEASE))??;
        Ok(())
    }

    /// Turns the log off, and reads that back.
    pub async fn end(mut self) -> Result<(), ChangeFailure> {
        self.owner
            .execute(&format!("DO RELEASE_LOCK('{LOCK_NAME}')"))
            .await?;
        await_condition(
            &mut self.owner,
            &self.is_restored_sql,
            "its general log is still on",
        )
        .await?;
        self.owner.close();
        Ok(())
    }
}

/// Also returns whether the part is cut.
async fn read_part(shell: &mut LineStream, mark: &str) -> Result<(String, bool), Why> {
    let reading = async {
        let mut part = String::new();
        loop {
            for line in shell.next_lines().await?.unwrap_or_default() {
                match line.strip_prefix(mark) {
                    None => part.extend([&line, "\n"]),
                    Some(end @ ("0" | "0cut")) => return Ok((part, end != "0")),
                    Some(_) => {
                        return Err(Why::Failed(
                            "its log has ended, or cannot be renamed".to_owned(),
                        ));
                    }
                }
            }
        }
    };
    timeout(LEASE, reading)
        .await
        .map_err(|_| Why::TimedOut(LEASE))?
}
