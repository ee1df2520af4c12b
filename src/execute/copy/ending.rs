//! What follows once a move has closed its source.

use model::cluster::journal_summary::OpenMove;
use model::failure::Failure;
use plan::operations::copy::record::completed_record;

use super::log::{release_events, set_log_format};
use super::{Move, Side, unread};
use crate::backup::read_all_enabled_events;
use crate::database::hand_over_accounts;

impl Move<'_> {
    /// Lets those events run on the target that are enabled on the source.
    pub async fn release_events(&self) -> Result<(), Failure> {
        let events = read_all_enabled_events(&self.source.api, &self.source.snapshot)
            .await
            .map_err(unread)?;
        let mut new = self.connect_target().await.map_err(unread)?;
        release_events(&mut new.0, &events).await.map_err(unread)
    }

    /// Leaves nothing that an abort would remove from the target, or from which a catch-up would continue.
    pub async fn record_completion(&self, open: OpenMove) -> Result<(), Failure> {
        let open = completed_record(open);
        let recording = async {
            self.store(&open).await?;
            self.store_position(None).await
        };
        let (recorded, restored) = tokio::join!(recording, restore_log_format(self.source, &open));
        recorded.and(restored)
    }

    /// Gives the target the records that belong to the data. Returns a sentence for each that it lacks.
    pub async fn hand_over_records(&self, is_same_context: bool) -> Vec<String> {
        let (target, mut problems) = (self.target, Vec::new());
        let (old, new) = (&self.source.snapshot.target, &target.snapshot.target);
        // The Secrets of the accounts stay where they are.
        if is_same_context
            && old.namespace == new.namespace
            && let Err(why) = hand_over_accounts(&target.api, old, new).await
        {
            problems.push(format!(
                "`password rotate` will not know the accounts of `database create`: {why}."
            ));
        }
        if target.snapshot.move_record().is_some()
            && let Err(why) = target.store_move(None).await
        {
            problems.push(format!(
                "The target keeps the record of an earlier move: {why}."
            ));
        }
        problems
    }
}

/// A source that is down has lost the setting of the move anyway.
pub(super) async fn restore_log_format(source: &Side, open: &OpenMove) -> Result<(), Failure> {
    let Some(format) = &open.earlier_log_format else {
        return Ok(());
    };
    // A replica has a format of its own.
    let servers = source.snapshot.servers_by_member();
    for (member, _) in servers.filter(|(_, server)| !server.read_only) {
        let mut server = source.connect(member).await.map_err(unread)?;
        set_log_format(&mut server.0, format)
            .await
            .map_err(unread)?;
    }
    Ok(())
}
