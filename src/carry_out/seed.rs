//! The volume of a new replica, and the copy of another server's data.

use std::collections::BTreeMap;

use crate::api::writes::{Denied, Resource, create, read};
use crate::api::{Api, PodRef};
use crate::decide::helper::{CONTAINER, Helper, Renewal, finished};
use crate::decide::operation::scale::{MADE_BY, claim};
use crate::decide::route::MemberTraffic;
use crate::model::fact::Why;
use crate::model::kubernetes::{Pod, StatefulSet};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::act::{Hands, placed};
use super::follow::{FOLLOW, FOLLOWS, Follows, follows, source_file};
use super::in_pod::{self, run};
use super::relay::{RelayError, Side, relay};

const DONOR: &str = include_str!("donor.sh");
const RECEIVE_SEED: &str = include_str!("receive_seed.sh");
/// A physical copy of a running server.
pub(super) const COPY: &str = concat!(
    include_str!("../decide/helper/folders.sh"),
    include_str!("copy.sh")
);

impl Hands<'_> {
    /// Creates the PVCs of `ordinal`, each as large as that of `like`. Those of an earlier attempt are used as they are.
    pub(super) async fn make_claims(
        &self,
        set: &StatefulSet,
        ordinal: Ordinal,
        like: Ordinal,
        mark: &str,
        dry_run: bool,
    ) -> Result<BTreeMap<String, String>, Denied> {
        let (namespace, pod) = (&set.namespace, ordinal.pod(&set.name));
        let mut made = BTreeMap::new();
        for template in set.server_templates() {
            let model = read(
                self.api,
                Resource::Claims,
                namespace,
                &format!("{template}-{}", like.pod(&set.name)),
            )
            .await?;
            let asked = claim(self.set, template, &pod, &model, mark).map_err(Denied::Refused)?;
            let name = format!("{template}-{pod}");
            let stored = match create(self.api, Resource::Claims, namespace, &asked, dry_run).await
            {
                // A PVC that existed before is deleted first.
                Err(Denied::Exists) if dry_run => continue,
                Err(Denied::Exists) => {
                    let found = read(self.api, Resource::Claims, namespace, &name).await?;
                    if found["metadata"]["annotations"][MADE_BY] != mark {
                        let words = format!(
                            "there is a PVC {name} that did not exist when this operation began"
                        );
                        return Err(Denied::Refused(words));
                    }
                    found
                }
                stored => stored?,
            };
            if dry_run {
                continue;
            }
            let uid = stored["metadata"]["uid"].as_str();
            let uid = uid.ok_or_else(|| {
                Denied::Lost(format!(
                    "the response of the API server contains no uid of the PVC {name}"
                ))
            })?;
            made.insert(name, uid.to_owned());
        }
        Ok(made)
    }

    /// Copies the data of `donor` to the empty volume of `ordinal`.
    pub(super) async fn seed(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        donor: Ordinal,
        datadir: &str,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let helper = self
            .template(set)
            .seeder(ordinal, datadir)
            .map_err(Denied::Refused)?;
        let seed_donor = SeedDonor {
            api: self.api,
            pod: PodRef::of(set, donor),
            ip: address(seen, donor)?,
            member_traffic: MemberTraffic::of(seen),
            datadir,
            replicates: true,
            source_file: source_file(seen, donor),
        };
        self.send(set, &seed_donor, &helper, dry_run).await
    }

    /// Copies the data of `donor` beside that of a replica. A primary replicates from no server, so the replica keeps its own account.
    pub(super) async fn copy(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        donor: Ordinal,
        (datadir, mark): (&str, &str),
        dry_run: bool,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let known = seen
            .members
            .get(&donor)
            .and_then(|member| member.server.known().ok());
        let replicates = known.map(|server| !server.channels.is_empty());
        let replicates = replicates.ok_or_else(|| {
            Denied::Lost(format!("{} does not respond now", donor.pod(&set.name)))
        })?;
        let task = Renewal::Copy {
            mark,
            is_primary: !replicates,
        };
        let helper = self
            .template(set)
            .renewer(ordinal, placed(seen, ordinal), datadir, task)
            .map_err(Denied::Refused)?;
        let seed_donor = SeedDonor {
            api: self.api,
            pod: PodRef::of(set, donor),
            ip: address(seen, donor)?,
            member_traffic: MemberTraffic::of(seen),
            datadir,
            replicates,
            source_file: source_file(seen, donor),
        };
        self.send(set, &seed_donor, &helper, dry_run).await
    }

    /// Has a server send its data to a helper pod.
    async fn send(
        &self,
        set: &StatefulSet,
        seed_donor: &SeedDonor<'_>,
        helper: &Helper,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(helper), dry_run)
            .await?
        else {
            return Ok(());
        };
        // A primary may still know what it replicated from: a former primary without an account needs that.
        let follows = if seed_donor.replicates {
            Some(seed_donor.follows().await?)
        } else {
            seed_donor.follows().await.ok()
        };
        done(
            pods.beside(helper, |taker| {
                seed_donor.give(taker, &set.namespace, follows.as_ref())
            })
            .await,
            &helper.ordinal.pod(&set.name),
        )
    }

    /// Replaces the old data by that copy, or deletes the copy (`mark` is `None`).
    pub(super) async fn place(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
        datadir: &str,
        mark: Option<&str>,
        dry_run: bool,
    ) -> Result<(), Denied> {
        let set = &seen.objects.stateful_set;
        let task = mark.map_or(Renewal::Discard, |mark| Renewal::Place { mark });
        let helper = self
            .template(set)
            .renewer(ordinal, placed(seen, ordinal), datadir, task)
            .map_err(Denied::Refused)?;
        if mark.is_some() && !dry_run {
            self.is_parked(seen, ordinal).await?;
        }
        let Some(pods) = self
            .helpers(set, std::slice::from_ref(&helper), dry_run)
            .await?
        else {
            return Ok(());
        };
        let log = pods.beside(&helper, |_| std::future::ready(Ok(()))).await;
        done(log, &ordinal.pod(&set.name))
    }
}

/// The address of the pod that is copied.
fn address(seen: &Snapshot, donor: Ordinal) -> Result<&str, Denied> {
    let ip = seen
        .members
        .get(&donor)
        .and_then(|member| member.pod.as_ref())
        .and_then(|pod| pod.ip.as_deref());
    ip.ok_or_else(|| Denied::Lost(format!("{} has no IP address now", seen.pod_name(donor))))
}

/// The result of a helper that takes, moves or deletes a copy.
fn done(log: Result<String, Why>, pod: &str) -> Result<(), Denied> {
    let failed = |why: String| Denied::Refused(format!("the copy for {pod} failed: {why}"));
    finished(&log.map_err(|why| failed(why.to_string()))?).map_err(failed)
}

/// The server that is copied.
struct SeedDonor<'a> {
    api: &'a Api,
    pod: PodRef,
    ip: &'a str,
    member_traffic: MemberTraffic,
    datadir: &'a str,
    /// Whether it has a replication source, which the copy gets as well.
    replicates: bool,
    source_file: String,
}

impl SeedDonor<'_> {
    fn script(&self, settings: &[(&str, &str)], call: &str) -> String {
        in_pod::script(
            self.api,
            &[
                &[("home", self.datadir), ("source_file", &self.source_file)],
                settings,
            ]
            .concat(),
            &[FOLLOW, COPY, DONOR],
            call,
        )
    }

    async fn follows(&self) -> Result<Follows, Denied> {
        follows(
            self.api,
            &self.pod,
            &self.script(&[], "is_in_one_place\nfollows"),
        )
        .await
    }

    /// Sends first the replication source, then the data. The log of the receiving helper shows whether everything has arrived.
    async fn give(
        &self,
        taker: Pod,
        namespace: &str,
        follows: Option<&Follows>,
    ) -> Result<(), Why> {
        let to = PodRef {
            namespace: namespace.to_owned(),
            name: taker.name.clone(),
            container: CONTAINER.to_owned(),
        };
        let ip = taker
            .ip
            .ok_or_else(|| Why::Failed(format!("{} has no IP address", taker.name)))?;
        if let Some(follows) = follows {
            write_source_file(self.api, &to, self.datadir, follows).await?;
        }

        let sender = Side {
            pod: &self.pod,
            ip: self.ip,
            script: self.script(&[], "give"),
        };
        let receiver = Side {
            pod: &to,
            ip: &ip,
            script: in_pod::plain_script(
                &[("datadir", self.datadir)],
                &[RECEIVE_SEED],
                "unpack_copy",
            ),
        };
        match relay(self.api, self.member_traffic, &sender, &receiver).await {
            Ok(_) | Err(RelayError::Disconnected(_)) => Ok(()),
            Err(RelayError::Failed(why)) => Err(why),
        }
    }
}

/// Writes the file to the directory of the copy, before the copy arrives.
async fn write_source_file(
    api: &Api,
    to: &PodRef,
    datadir: &str,
    follows: &Follows,
) -> Result<(), Why> {
    let size = follows.file().len().to_string();
    let settings = [("datadir", datadir), ("size", &size)];
    let mut script =
        in_pod::plain_script(&settings, &[RECEIVE_SEED], "write_source_file").into_bytes();
    script.extend_from_slice(follows.file());
    run(api, to, &script, FOLLOWS)
        .await
        .map(drop)
        .map_err(|broken| broken.why(&to.name))
}
