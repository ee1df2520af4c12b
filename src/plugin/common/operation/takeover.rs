//! Finds out whether the client that holds the lock is gone.

use execute::operation::journal::JournalHandle;
use execute::operation::prepare::wait_for_stale_heartbeat;
use model::failure::Failure;
use plan::lifecycle::journal::LockHolder;

use super::context::OperationContext;
use crate::output::operation::OperationMessages;

pub fn lock_holder<'a>(handle: &'a JournalHandle<'_>) -> Option<&'a LockHolder> {
    handle
        .journal
        .current_operation
        .as_ref()?
        .lock_holder
        .as_ref()
}

pub async fn is_client_gone(
    context: &mut OperationContext<'_>,
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
) -> Result<bool, Failure> {
    let Some(holder) = lock_holder(handle) else {
        return Ok(true);
    };
    let pace = context.takeover_pace(Some(holder));
    context
        .printer
        .print_to_stderr(|out| messages.render_heartbeat_wait(Some(holder), pace.silence, out));
    wait_for_stale_heartbeat(handle, pace).await
}
