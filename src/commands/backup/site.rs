//! A cluster that helper pods are made like.

use std::time::Duration;

use serde_json::Value;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::objects::get_stateful_set;
use crate::api::secret::with_password;
use crate::api::writes::{Denied, Resource, read};
use crate::carry_out::journal::record_backup;
use crate::carry_out::prepare::whole_set;
use crate::cli::Request;
use crate::cli::backup::Beside;
use crate::commands::cluster::changed_target;
use crate::decide::helper::{DrillVolume, Helper, Template, claim_like, claim_size};
use crate::failure::{Failure, Kind};
use crate::model::backup::place::Place;
use crate::model::backup::{Backup, LastBackup};
use crate::model::fact::Why;
use crate::model::kubernetes::{Pod, StatefulSet};
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;
use crate::model::target_name::TargetName;
use crate::observe::{self, Depth};
use crate::process::Process;

use super::helper_pod::{helper_mark, with_helper_pod};

/// A cluster, and what helper pods are made from.
pub(in crate::commands) struct Site<'a> {
    pub api: Api,
    pub target: Target,
    pub process: &'a Process,
    set: StatefulSet,
    /// As the API server returned it.
    whole: Value,
}

impl<'a> Site<'a> {
    /// `of`: the cluster of a backup, which is preferred if the user has named none.
    pub(in crate::commands) async fn find(
        request: &Request,
        like: Option<&TargetName>,
        of: Option<&str>,
        process: &'a Process,
    ) -> Result<Self, Failure> {
        let api = connect_to(request, process).await?;
        let api = with_password(api, request.password_from.as_ref(), false).await?;
        let target = match (like, of) {
            (None, Some(name)) if get_stateful_set(&api, api.namespace(), name).await.is_ok() => {
                Target {
                    namespace: api.namespace().to_owned(),
                    name: name.to_owned(),
                }
            }
            (like, _) => changed_target(&api, like, false, process.terminal).await?,
        };
        Self::of(api, target, process).await
    }

    pub(super) async fn of(
        api: Api,
        target: Target,
        process: &'a Process,
    ) -> Result<Self, Failure> {
        let set = get_stateful_set(&api, &target.namespace, &target.name).await?;
        let whole = whole_set(&api, &target).await?;
        Ok(Self {
            api,
            target,
            process,
            set,
            whole,
        })
    }

    fn template(&self) -> Template<'_> {
        Template {
            set: &self.set,
            template: &self.whole["spec"]["template"],
        }
    }

    /// A helper that mounts a PVC with backups.
    pub(in crate::commands) fn store(&self, claim: &str, writes: bool) -> Result<Helper, String> {
        self.template()
            .store(&helper_mark(self.process), claim, writes)
    }

    /// A helper in which a temporary server runs on a backup.
    pub(super) async fn drill(
        &self,
        place: &Place,
        backup: &Backup,
        image: Option<&str>,
    ) -> Result<Helper, String> {
        let snapshot = if let Place::Snapshot(name) = place {
            Some((name.as_str(), backup.dump.size_bytes))
        } else {
            None
        };
        let volume = match self.volume().await {
            Some(spec) => DrillVolume::Ephemeral(claim_like(&spec, snapshot)),
            None if snapshot.is_none() => DrillVolume::Node,
            None => {
                return Err(format!(
                    "{} has no PVC whose storage class could restore the snapshot",
                    self.set.name
                ));
            }
        };
        self.template().drill(
            &helper_mark(self.process),
            &volume,
            if let Place::Claim(on) = place {
                Some(&on.claim)
            } else {
                None
            },
            image,
        )
    }

    /// The spec of the largest PVC of a member: that of its data. It may have been expanded since it was made from its template.
    async fn volume(&self) -> Option<Value> {
        let templates = self.whole["spec"]["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten();
        let mut specs: Vec<Value> = templates.map(|template| template["spec"].clone()).collect();
        let named = self
            .set
            .layout
            .named_claims
            .values()
            .filter(|_| self.set.claim_templates.is_empty())
            .cloned();
        for name in self.set.claims_of(Ordinal(self.set.start)).chain(named) {
            let claim = read(&self.api, Resource::Claims, &self.target.namespace, &name).await;
            specs.extend(claim.map(|mut claim| claim["spec"].take()));
        }
        // No class: its volume was created by hand, and no new one would be.
        specs
            .into_iter()
            .max_by_key(claim_size)
            .filter(|spec| spec["storageClassName"] != "")
    }

    /// The description of a backup, without reading the backup itself.
    pub(in crate::commands) async fn described(&self, place: &Place) -> Result<Backup, Failure> {
        self.storages(&Beside::default()).describe(place).await
    }

    /// The cluster as `status` sees it, with the record of its last backup.
    pub(super) async fn seen(&self, pod_timeout: Duration) -> Result<Snapshot, Failure> {
        let depth = Depth {
            exec: true,
            pod_timeout,
            clock: self.process.clock,
        };
        Box::pin(observe::with_journal(&self.api, &self.target, depth)).await
    }

    /// The same, with the beginnings of its binary logs.
    pub(in crate::commands) async fn with_logs(
        &self,
        pod_timeout: Duration,
    ) -> Result<Snapshot, Failure> {
        let (mut seen, depth) = (
            self.seen(pod_timeout).await?,
            Depth {
                exec: true,
                pod_timeout,
                clock: self.process.clock,
            },
        );
        Box::pin(observe::every_binary_log(&self.api, &mut seen, depth)).await;
        Ok(seen)
    }

    /// Records a backup of this cluster for `status`.
    pub(super) async fn record(&self, place: &Place, backup: &Backup) -> Result<(), Denied> {
        let path = if let Place::Local(path) = place {
            std::path::absolute(path).ok()
        } else {
            None
        };
        let last = LastBackup {
            place: path.map_or_else(|| place.to_string(), |path| path.display().to_string()),
            on: matches!(place, Place::Local(_)).then(|| self.process.who.clone()),
            method: backup.method,
            as_of: backup.as_of(),
            size_bytes: backup.dump.known_size(),
            description: Some(Box::new(backup.without_databases())),
        };
        record_backup(&self.api, &self.target, &self.set.uid, &last).await
    }

    /// Does `work` with the pod of a helper, which is removed in any case.
    pub(in crate::commands) async fn beside<T, F>(
        &self,
        helper: Result<Helper, String>,
        args: &Beside,
        work: impl FnOnce(Pod) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let helper = helper.map_err(|why| {
            Failure::new(Kind::Other, format!("no helper pod can be made: {why}"))
        })?;
        with_helper_pod(&self.api, self.process, &[helper], args.timeout, work).await
    }
}

pub(super) async fn connect_to(request: &Request, process: &Process) -> Result<Api, Failure> {
    let flags = (&request.connection).into();
    connect(&flags, &process.env, process.home.as_deref()).await
}

pub(in crate::commands) fn failed(why: &Why) -> Failure {
    let kind = if matches!(why, Why::Forbidden(_)) {
        Kind::Forbidden
    } else {
        Kind::Other
    };
    Failure::new(kind, why.to_string())
}
