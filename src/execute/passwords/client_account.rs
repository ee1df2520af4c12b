//! Changes the account of an application.

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::client_access::set_password::AccountChange;

/// Runs the statements on the primary, from which the other members replicate them.
pub async fn change_accounts(
    api: &Api,
    primary: &PodRef,
    changes: &[AccountChange],
) -> Result<(), ChangeFailure> {
    let mut connection = SqlConnection::open(api, primary).await?;
    for change in changes {
        connection.execute(change.statement.reveal()).await?;
    }
    connection.close();
    Ok(())
}
