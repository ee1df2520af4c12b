//! Streams the statements of a server's newest binary logs into a summary.

use std::time::Duration;

use tokio::time::timeout;

use api::exec::line_stream::LineStream;
use api::exec::script::{append_minified, shell_assignments};
use api::sql::connection::SqlConnection;
use api::{Api, PodRef};
use model::cluster::slow_log::SlowLogSummary;
use model::cluster::upgrade_check::statement_file::BinaryLogText;
use model::fact::Why;

/// Returns whether the server has a binary log. `limit` is the longest silence.
pub async fn read_logged_writes(
    api: &Api,
    pod: &PodRef,
    limit: Duration,
    summary: &mut SlowLogSummary,
) -> Result<bool, Why> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let rows = connection
        .query_texts("SELECT @@log_bin_basename, UUID() FROM DUAL WHERE @@log_bin")
        .await;
    connection.close();
    let Some([base, mark]) = rows?.pop() else {
        return Ok(false);
    };

    let mut script = shell_assignments(&[("base", &base), ("mark", &mark)]);
    append_minified(&mut script, include_str!("logged_writes.sh"));
    let mut shell = LineStream::open_shell(api, pod).await?;
    shell.send_script(&(script + "print_logged_writes"));
    summary.begin_log(&pod.name);
    let mut log = BinaryLogText::default();
    loop {
        let reading = timeout(limit, shell.next_lines());
        for line in reading
            .await
            .map_err(|_| Why::TimedOut(limit))??
            .unwrap_or_default()
        {
            match line.strip_prefix(&mark) {
                None => log.add_line(&line, summary),
                Some("") => return Ok(true),
                Some(fault) => return Err(Why::Failed(fault.to_owned())),
            }
        }
    }
}
