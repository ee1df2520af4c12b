//! Notices other pods on the PVC that gets a copy, even those that live only for a moment.

use crate::api::objects::NamespaceScope;
use crate::api::watch::{ClaimUser, WatchHandle, Watcher};
use crate::api::writes::ChangeFailure;
use crate::api::{Api, PodRef};
use crate::model::fact::Fact;
use crate::process::Clock;

pub(super) struct VisitorWatch {
    watcher: Watcher,
    users: WatchHandle<ClaimUser>,
    helper: String,
    claim: String,
}

impl VisitorWatch {
    pub async fn start(
        api: &Api,
        clock: Clock,
        helper: &PodRef,
        claim: &str,
    ) -> Result<Self, ChangeFailure> {
        let watcher = Watcher::new(api, clock);
        let users = watcher.collect_claim_users(NamespaceScope::Namespace(&helper.namespace));
        while !users.has_response() {
            watcher.change_notifier.notified().await;
        }
        if let Some(why) = users.unknown_reason() {
            return Err(ChangeFailure::Rejected(format!(
                "the pods cannot be watched: {why}"
            )));
        }
        Ok(Self {
            watcher,
            users,
            helper: helper.name.clone(),
            claim: claim.to_owned(),
        })
    }

    fn visitor(&self) -> Fact<Option<String>> {
        let is_visitor = |it: &ClaimUser| it.pod != self.helper && it.claims.contains(&self.claim);
        self.users
            .objects()
            .map(|users| users.into_iter().find(is_visitor).map(|it| it.pod))
    }

    pub async fn await_visitor(&self) -> String {
        loop {
            if let Fact::Known(Some(pod)) = self.visitor() {
                return pod;
            }
            self.watcher.change_notifier.notified().await;
        }
    }

    pub fn rules_out_visitors(&self) -> bool {
        self.visitor() == Fact::Known(None) && self.users.is_complete()
    }
}
