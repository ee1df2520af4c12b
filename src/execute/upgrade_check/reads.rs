//! Runs an application's reads on a restored backup: first with the present version, and then, on the
//! same files, with the new one.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Instant;

use jiff::Timestamp;

use api::sql::connection::{ResultSet, SqlConnection};
use api::writes::ChangeFailure;
use diagnose::manifests::helper::TEMPORARY_SERVER_PATH;
use model::cluster::upgrade_check::reads::{
    MAX_RESULT_ROWS, Read, ReadComparison, ReadRun, ResultDigest,
};
use model::cluster::upgrade_check::{Incompatibility, ServerError, Subject, TriedSql};
use model::fact::Why;

use super::script_of;
use crate::backup::temporary_server::TemporaryServer;
use crate::executor::server::run_mariadb_upgrade;

/// The tables of these engines would pass a read on to a live server.
const REMOTE_ENGINES: [&str; 5] = ["FEDERATED", "SPIDER", "CONNECT", "SPHINX", "S3"];
const ROWS_EXAMINED_QUERY: &str = "SELECT CAST(SUM(VARIABLE_VALUE) AS UNSIGNED) FROM information_schema.SESSION_STATUS \
    WHERE VARIABLE_NAME IN ('ROWS_READ', 'HANDLER_ICP_ATTEMPTS')";
const MAX_READ_SECONDS: u32 = 10;
/// So many results are in memory at a time.
const READS_PER_REQUEST: usize = 8;

pub struct ComparedReads {
    /// The start of the new version on the files, and `mariadb-upgrade`.
    pub conversion_seconds: u64,
    pub compared_count: usize,
    /// Those that fail on the backup, vary, or take too many rows or too long.
    pub skipped_count: usize,
    pub differences: Vec<Incompatibility>,
}

/// `server` runs on the backup, in a pod with a successor. Its clock stands at `now`.
pub async fn compare_reads(
    server: &TemporaryServer,
    tried: &[TriedSql],
    now: Timestamp,
    mut report_progress: impl FnMut(&str),
) -> Result<ComparedReads, Why> {
    let reads = Vec::from_iter(tried.iter().flat_map(TriedSql::reads));
    report_progress("running the reads on the present version");
    remove_remote_engines(server).await?;
    run_function(server, "analyze").await?;
    let first = run_reads(server, &reads, now).await?;
    let old = run_reads(server, &reads, now).await?;
    run_function(server, "shut_down").await?;

    report_progress("converting the files to the new version");
    let (successor, began_at) = (server.successor(), Instant::now());
    run_function(&successor, "take_over").await?;
    let datadir = format!("{TEMPORARY_SERVER_PATH}/.kubectl-mariadb/data");
    Box::pin(run_mariadb_upgrade(
        successor.api(),
        &successor.pod,
        &datadir,
    ))
    .await?;
    let conversion_seconds = began_at.elapsed().as_secs();
    report_progress("running the reads on the new version");
    remove_remote_engines(&successor).await?;
    let new = run_reads(&successor, &reads, now).await?;

    // A statement may have several reads.
    let mut compared: Vec<&Subject> = Vec::new();
    let mut differences: Vec<Incompatibility> = Vec::new();
    for (index, read) in reads.iter().enumerate() {
        let subject = &read.tried.subject;
        match read.compare([&first[index], &old[index]], &new[index]) {
            ReadComparison::Impossible => continue,
            ReadComparison::Same => {}
            ReadComparison::Different(reason) => differences.push(Incompatibility {
                subject: subject.clone(),
                reason,
            }),
        }
        compared.push(subject);
    }
    compared.dedup();
    differences.dedup_by(|one, other| one.subject == other.subject);
    let all_count = reads
        .chunk_by(|one, other| one.tried.subject == other.tried.subject)
        .count();
    Ok(ComparedReads {
        conversion_seconds,
        compared_count: compared.len(),
        skipped_count: all_count - compared.len(),
        differences,
    })
}

async fn run_function(server: &TemporaryServer, function: &str) -> Result<(), Why> {
    let output = server.run_script(&server.build_script(&[], function)).await;
    output
        .map(drop)
        .map_err(|error| Why::Failed(error.to_string()))
}

async fn remove_remote_engines(server: &TemporaryServer) -> Result<(), ChangeFailure> {
    let mut connection = SqlConnection::open(server.api(), &server.pod).await?;
    let mut statements =
        Vec::from(REMOTE_ENGINES.map(|engine| format!("UNINSTALL PLUGIN IF EXISTS `{engine}`")));
    statements.push("FLUSH TABLES".to_owned());
    connection.execute_all(&statements).await?;
    connection.close();
    Ok(())
}

async fn run_reads(
    server: &TemporaryServer,
    reads: &[Read],
    now: Timestamp,
) -> Result<Vec<ReadRun>, ChangeFailure> {
    let mut connection = SqlConnection::open(server.api(), &server.pod).await?;
    let setup = format!(
        "SET SESSION TRANSACTION READ ONLY; \
         SET timestamp = {}, sql_select_limit = {MAX_RESULT_ROWS}, max_statement_time = {MAX_READ_SECONDS}",
        now.as_second()
    );
    connection.execute(&setup).await?;

    let mut runs = Vec::new();
    for batch in reads.chunks(READS_PER_REQUEST) {
        let mut scripts = vec![ROWS_EXAMINED_QUERY.to_owned()];
        for read in batch {
            scripts.extend([
                script_of(&read.tried, "EXECUTE IMMEDIATE"),
                ROWS_EXAMINED_QUERY.to_owned(),
            ]);
        }
        for results in connection.try_each(&scripts).await?.windows(3).step_by(2) {
            let result = match &results[1] {
                Ok(result) => Ok(digest_rows(result)),
                Err(ChangeFailure::SqlError { code, message }) => Err(ServerError {
                    code: *code,
                    message: message.clone(),
                }),
                Err(failure) => return Err(failure.clone()),
            };
            let rows_examined =
                parse_counter(&results[2])?.saturating_sub(parse_counter(&results[0])?);
            runs.push(ReadRun {
                result,
                rows_examined,
            });
        }
    }
    connection.close();
    Ok(runs)
}

fn digest_rows((_, rows): &ResultSet) -> ResultDigest {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    ResultDigest {
        row_count: rows.len(),
        hash: rows
            .iter()
            .map(|row| hasher.hash_one(row))
            .fold(0, u64::wrapping_add),
    }
}

fn parse_counter(result: &Result<ResultSet, ChangeFailure>) -> Result<u64, ChangeFailure> {
    let (_, rows) = result.as_ref().map_err(Clone::clone)?;
    let count = rows
        .iter()
        .flatten()
        .flatten()
        .find_map(|value| value.parse().ok());
    count.ok_or_else(|| {
        ChangeFailure::OutcomeUnknown("the server does not count its rows".to_owned())
    })
}
