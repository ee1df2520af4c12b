//! Steps that do not depend on each other: carried out at the same time.

use std::time::Instant;

use futures::future::join_all;

use crate::carry_out::journal::Held;
use crate::decide::operation::plan::Plan;
use crate::model::snapshot::Snapshot;

use super::progress::StepProgress;
use super::{OperationEnd, OperationEvent, Run};

impl Run<'_> {
    /// Carries out the first `several` steps of the plan. If some fail, the first of them counts, and the next check finds the others.
    pub(super) async fn several(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        seen: &Snapshot,
        plan: &Plan,
        several: usize,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        if !self
            .open(held, progress, seen, (plan, several), tell)
            .await?
        {
            return Ok(());
        }
        let steps = &plan.steps[..several];
        let hands = self.hands(held);
        let acts = join_all(
            steps
                .iter()
                .map(|step| Box::pin(hands.act(&step.act, seen, false))),
        );
        let acted = self.beating(held, acts).await?;
        progress.since = Instant::now();
        let mut failed = None;
        for (step, acted) in steps.iter().zip(acted) {
            match acted {
                Ok(learned) => self.acted(held, seen, step, &learned).await?,
                Err(denied) => failed = failed.or(Some((step, denied))),
            }
        }
        match failed {
            Some((step, denied)) => self.denied(held, progress, step, denied, tell).await,
            None => Ok(()),
        }
    }
}
