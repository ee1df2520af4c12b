//! Tries the definitions of a dump in the staging databases, before any row is loaded.

use std::sync::Arc;

use plan::operations::restore::logical::load_plan::LoadTask;
use plan::operations::restore::logical::rejections::{
    MAX_REJECTIONS, Rejection, describe_rejections,
};
use plan::operations::restore::logical::script::LoadTaskTranslator;
use sql::dump::inventory::DumpInventory;
use sql::dump::tokens::Tokens;
use sql::dump::{DumpLocation, OutgoingStatement};
use sql::statement::Quoting;

use super::session::RestoreSession;
use super::swap::is_lock_error;
use super::{RestoreStepError, Restorer};
use crate::backup::loader::LoadError;

/// More lines than a statement has, so that the line of an error tells its statement.
const LINES_PER_STATEMENT: u64 = 1 << 32;

fn is_session_setting(statement: &OutgoingStatement) -> bool {
    Tokens::new(&statement.text, Quoting::default()).consume_if_one_of(&["SET", "USE"])
}

impl Restorer<'_> {
    /// Creates everything but rows, and continues after each rejection. The staging databases are
    /// empty afterwards.
    ///
    /// # Errors
    /// With all rejections.
    pub(super) async fn try_all_definitions(
        &self,
        session: &mut RestoreSession,
        inventory: &Arc<DumpInventory>,
    ) -> Result<(), RestoreStepError> {
        let mut rejections = Vec::new();
        for task in [
            LoadTask::DefinitionsBeforeRows,
            LoadTask::DefinitionsAfterRows,
        ] {
            let script = LoadTaskTranslator::new(self.job, inventory, task).translate_definitions();
            self.run_past_rejections(script, &mut rejections).await?;
        }
        let programs = self.staged_programs(session, inventory).await?;
        self.detach_from_live_parents(session).await?;
        self.run_past_rejections(programs.into_statements(), &mut rejections)
            .await?;
        if !rejections.is_empty() {
            return Err(RestoreStepError::DefinitionsRejected(describe_rejections(
                &rejections,
                inventory,
            )));
        }
        self.drop_scratch_databases(session).await?;
        Ok(self.create_scratch_databases(session).await?)
    }

    /// After a rejection, a new session repeats the settings so far, and runs the rest.
    async fn run_past_rejections(
        &self,
        mut script: Vec<OutgoingStatement>,
        rejections: &mut Vec<Rejection>,
    ) -> Result<(), LoadError> {
        while rejections.len() < MAX_REJECTIONS {
            let numbered = script
                .iter()
                .zip(1..)
                .map(|(statement, number)| OutgoingStatement {
                    text: statement.text.clone(),
                    location: Some(DumpLocation {
                        file: None,
                        line: number * LINES_PER_STATEMENT,
                    }),
                });
            let (code, message, index) = match self.run_script(numbered.collect()).await {
                Err(error) if is_lock_error(&error) => return Err(error),
                Err(LoadError::Rejected {
                    code,
                    message,
                    location: Some(at),
                }) => (code, message, (at.line / LINES_PER_STATEMENT) as usize - 1),
                other => return other,
            };

            let rest = script.split_off(index + 1);
            let location = script.pop().and_then(|statement| statement.location);
            // Each script has the settings of the dump.
            if location.is_none()
                || rejections
                    .iter()
                    .all(|earlier| earlier.location != location)
            {
                rejections.push(Rejection {
                    code,
                    message,
                    location,
                });
            }
            script.retain(is_session_setting);
            script.extend(rest);
        }
        Ok(())
    }
}
