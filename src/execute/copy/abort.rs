//! Takes back a move that has not switched.

use std::collections::BTreeSet;
use std::time::Duration;

use api::writes::ChangeFailure;
use model::cluster::journal_summary::{EarlierDatabase, OpenMove};
use model::failure::Failure;
use model::names::Ordinal;
use observe::copy::ComparedServer;
use plan::operations::copy::continuation::{MoveAbort, decide_abort};
use sql::quote::{quote_name, quote_string};

use super::clients::find_clients;
use super::ending::restore_log_format;
use super::log::{end_earlier_catch_up, reset_position};
use super::{Side, forget_move, unread};
use crate::lease::{Lease, end_permanent_pauses};

/// A side is `None` if it is gone or out of reach.
pub struct AbortedMove<'a> {
    open: &'a OpenMove,
    source: Option<&'a Side>,
    /// The lease keeps another command from running the move.
    target: Option<(&'a Side, Ordinal, Lease<'a>)>,
    pub plan: MoveAbort,
}

impl<'a> AbortedMove<'a> {
    pub async fn prepare(
        open: &'a OpenMove,
        (source, target): (Option<&'a Side>, Option<&'a Side>),
        limit: Duration,
    ) -> Result<Self, Failure> {
        let (mut reserved, mut clients) = (None, None);
        if let Some(target) = target {
            let member = target.loading_server()?;
            let lease = Lease::reserve(&target.api, target.pod(member), false).await;
            let lease = lease.map_err(|it| Failure::refused(it.to_string()))?;
            reserved = Some((target, member, lease));

            let mut new = target.connect(member).await.map_err(unread)?;
            let accounts = new.read_accounts().await.map_err(unread)?.into_keys();
            let users = BTreeSet::from_iter(accounts.filter(|it| !it.is_role()).map(|it| it.user));
            clients = Some(
                Box::pin(find_clients(target, &mut new, &users, limit))
                    .await?
                    .names(),
            );
        }
        let plan = decide_abort(open, source.map(|it| &it.snapshot), clients.as_deref())?;
        Ok(Self {
            open,
            source,
            target: reserved,
            plan,
        })
    }

    /// The record goes last, so that an interrupted abort can be repeated.
    pub async fn run(&self) -> Result<(), Failure> {
        if let Some(source) = self.source {
            if self.plan.reopens_source {
                Box::pin(end_permanent_pauses(&source.api, &source.snapshot)).await?;
            }
            restore_log_format(source, self.open).await?;
        }
        if let Some((target, member, _)) = &self.target {
            let removing = async {
                let mut new = target.connect(*member).await?;
                end_earlier_catch_up(&mut new.0).await?;
                reset_position(&mut new.0, None).await?;
                if self.plan.removes_copy {
                    remove_copy(&mut new, self.open).await?;
                }
                Ok(())
            };
            removing.await.map_err(unread)?;
        }
        forget_move(self.source, self.target.as_ref().map(|it| it.0)).await
    }
}

async fn remove_copy(new: &mut ComparedServer, open: &OpenMove) -> Result<(), ChangeFailure> {
    new.revoke(&open.revocations).await?;
    new.0.execute("SET SESSION foreign_key_checks = 0").await?;
    for (name, earlier) in &open.databases {
        let name = quote_name(name);
        let statement = match earlier {
            EarlierDatabase::Absent => format!("DROP DATABASE IF EXISTS {name}"),
            EarlierDatabase::Empty { collation } => {
                format!(
                    "CREATE OR REPLACE DATABASE {name} COLLATE {}",
                    quote_string(collation)
                )
            }
            EarlierDatabase::Used => continue,
        };
        new.0.execute(&statement).await?;
    }
    for account in new.read_accounts().await?.keys() {
        if open.accounts.contains(&account.to_string()) {
            new.drop_account(account).await?;
        }
    }
    Ok(())
}
