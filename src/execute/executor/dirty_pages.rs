//! Lets a server write its changed pages while clients still work, so that it stops sooner.

use std::time::Duration;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use sql::quote::quote_string;

/// Fewer pages than this, of 16 KiB by default, add less than a second to a shutdown.
const FEW_PAGES: u32 = 2000;
pub const TIME_LIMIT: Duration = Duration::from_secs(60);
const DIRTY_PAGES_SQL: &str = "(SELECT CAST(VARIABLE_VALUE AS SIGNED) \
    FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_BUFFER_POOL_PAGES_DIRTY')";

/// Ends when few are left, or clients change them as fast. `announce` is called if there are many.
///
/// # Errors
/// If the server cannot be reached, or the account may not change its settings.
pub async fn write_dirty_pages(
    api: &Api,
    pod: &PodRef,
    announce: impl FnOnce(),
) -> Result<(), ChangeFailure> {
    let mut connection = SqlConnection::open(api, pod).await?;
    let query = format!(
        "SELECT 1 FROM DUAL WHERE {DIRTY_PAGES_SQL} > {FEW_PAGES} AND @@innodb_max_dirty_pages_pct > 0"
    );
    if !connection.execute(&query).await?.is_empty() {
        announce();
        connection
            .execute(&format!(
                "EXECUTE IMMEDIATE {}",
                quote_string(&flushing_sql())
            ))
            .await?;
    }
    connection.close();
    Ok(())
}

/// One statement, so that the server restores its settings even if the plugin is killed.
/// `innodb_log_checkpoint_now` needs no settings, but beside a busy client not even `KILL` ends it.
fn flushing_sql() -> String {
    format!(
        "BEGIN NOT ATOMIC
           DECLARE km_deadline DATETIME DEFAULT SYSDATE() + INTERVAL {} SECOND;
           SET @capacity = @@innodb_io_capacity, @high = @@innodb_max_dirty_pages_pct,
               @low = @@innodb_max_dirty_pages_pct_lwm;
           SET GLOBAL innodb_io_capacity = @@innodb_io_capacity_max, innodb_max_dirty_pages_pct = 0;
           REPEAT
             SET @pages = {DIRTY_PAGES_SQL};
             DO SLEEP(2);
           UNTIL {DIRTY_PAGES_SQL} NOT BETWEEN {FEW_PAGES} AND @pages - 1 OR SYSDATE() >= km_deadline
           END REPEAT;
           SET GLOBAL innodb_io_capacity = @capacity, innodb_max_dirty_pages_pct = @high,
               innodb_max_dirty_pages_pct_lwm = @low;
         END",
        TIME_LIMIT.as_secs()
    )
}
