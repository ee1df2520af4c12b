//! A temporary server on a backup, in a helper pod: proves that the backup can be restored, and prints parts of it as a dump. No client can
//! reach the server, and it belongs to no cluster.

use std::cell::OnceCell;

use crate::api::transfer::value;
use crate::api::{Api, PodRef};
use crate::carry_out::in_pod;
use crate::carry_out::relay::{Side, relay};
use crate::carry_out::seed::COPY;
use crate::decide::backup::rehearsal::DEFAULT_DATABASE;
use crate::decide::backup::source::Awaited;
use crate::decide::helper::{BACKUPS, CONTAINER, DRILL, HelperKind};
use crate::decide::route::MemberTraffic;
use crate::model::backup::place::{OnClaim, Place};
use crate::model::backup::{Backup, Contents, Method};
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::drill_input::Input;
pub use super::drill_input::LoadedDump;
use super::{FILES, LOAD, SEND, contents};

const SERVER: &str = include_str!("drill.sh");
const UNPACK: &str = include_str!("unpack.sh");

/// Every image has it, that of the cluster and that of the temporary server.
const PACKER: &str = "gzip";

/// The helper pod of a temporary server.
pub struct Drill {
    /// Its server has no password.
    api: Api,
    pub pod: PodRef,
    pub(super) ip: String,
    /// The data directory of the cluster, if the files will be copied there.
    pub(super) datadir: Option<String>,
    /// The database for a dump that names none.
    pub default_database: String,
    /// Known once the server has started on a dump.
    pub loaded: OnceCell<LoadedDump>,
}

/// What a temporary server has read.
pub struct Inventory {
    /// With those of the server itself.
    pub tables: u64,
    pub rows: u64,
    /// The Galera or GTID position in the restored files.
    pub position: Option<String>,
}

impl Drill {
    /// # Errors
    /// The pod has no address.
    pub fn new(api: &Api, pod: Pod) -> Result<Self, Why> {
        let ip = pod
            .ip
            .ok_or_else(|| Why::Failed(format!("{} has no IP address", pod.name)))?;
        let pod = PodRef {
            namespace: api.namespace().to_owned(),
            name: pod.name,
            container: CONTAINER.to_owned(),
        };
        Ok(Self {
            api: api.without_password(),
            pod,
            ip,
            datadir: None,
            default_database: DEFAULT_DATABASE.to_owned(),
            loaded: OnceCell::new(),
        })
    }

    #[must_use]
    pub const fn api(&self) -> &Api {
        &self.api
    }

    /// Restores the backup, and starts the server.
    ///
    /// # Errors
    /// Why the backup cannot be restored.
    pub async fn start(&self, backup: &Backup, place: &Place) -> Result<(), Why> {
        let call = match backup.method {
            Method::Logical => "start_empty",
            Method::Physical => "start_copy",
            Method::Snapshot => "start_snapshot",
            Method::Offline => "start_archive",
        };
        self.restore(backup, place, call).await
    }

    /// Extracts a physical backup, and applies its redo log.
    ///
    /// # Errors
    /// Why the backup cannot be prepared.
    pub async fn prepare(&self, backup: &Backup, place: &Place) -> Result<(), Why> {
        self.restore(backup, place, "prepare_copy").await
    }

    async fn restore(&self, backup: &Backup, place: &Place, call: &str) -> Result<(), Why> {
        // Otherwise the configuration of the cluster decides.
        let is_described = backup.dump.sha256.is_some() && backup.method != Method::Offline
            || backup.method == Method::Snapshot && backup.origin.is_some();
        let lower = if is_described {
            backup.contents.lower_case_table_names.to_string()
        } else {
            String::new()
        };
        let settings = [
            ("lower", lower.as_str()),
            (
                "pod",
                backup.origin.as_ref().map_or("", |origin| &origin.pod),
            ),
            (
                "datadir_of_cluster",
                self.datadir.as_deref().unwrap_or_default(),
            ),
        ];
        let input = match place {
            Place::Local(path) => Input::Local(path),
            Place::Claim(OnClaim {
                file: Some(file), ..
            }) => Input::Mounted(format!("{BACKUPS}/{file}")),
            Place::Snapshot(_) => return self.run(&self.script(&settings, call)).await.map(drop),
            _ => {
                return Err(Why::Failed(format!(
                    "{place} was not copied to this machine"
                )));
            }
        };

        if backup.method != Method::Logical {
            return Box::pin(self.unpack_files(&input, &backup.dump, &settings, call)).await;
        }
        self.run(&self.script(&settings, call)).await?;
        let loaded = Box::pin(self.load_dump(&input)).await?;
        self.loaded.get_or_init(|| loaded);
        Ok(())
    }

    /// What the user should know about the dump that was loaded.
    #[must_use]
    pub fn remarks(&self) -> Vec<String> {
        let Some(loaded) = self.loaded.get() else {
            return Vec::new();
        };
        let unnamed = loaded.uses_default_database.then(|| {
            format!(
                "the file names no database: it was loaded as {}",
                self.default_database
            )
        });
        let views = loaded.unloaded_views.iter().map(|view| {
            format!(
                "the view {} was not tested: it uses objects that the backup does not contain",
                view.name
            )
        });
        unnamed.into_iter().chain(views).collect()
    }

    /// What the server contains.
    ///
    /// # Errors
    /// It does not respond.
    pub async fn contents(&self) -> Result<Contents, Why> {
        Ok(contents(&self.api, &self.pod, &Awaited::Nothing).await?)
    }

    /// Reads every table.
    ///
    /// # Errors
    /// One is damaged.
    pub async fn check(&self) -> Result<Inventory, Why> {
        let printed = self.run(&self.script(&[], "check")).await?;
        let count = |what| {
            value(&printed, what)
                .and_then(|count| count.parse().ok())
                .ok_or_else(|| Why::Failed(format!("the {what} were not counted")))
        };
        Ok(Inventory {
            tables: count("tables")?,
            rows: count("rows")?,
            position: value(&printed, "position").map(str::to_owned),
        })
    }

    /// Runs the SQL that the function `call` sends from a server of the cluster. Returns what that function has printed.
    pub(super) async fn load_from(
        &self,
        api: &Api,
        seen: &Snapshot,
        ordinal: Ordinal,
        own: &[(&str, &str)],
        call: &str,
    ) -> Result<String, Why> {
        let pod = PodRef::of(&seen.objects.stateful_set, ordinal);
        let ip = seen
            .members
            .get(&ordinal)
            .and_then(|member| member.pod.as_ref()?.ip.as_deref());
        let own = [own, &[("packer", PACKER)]].concat();
        let sender = Side {
            pod: &pod,
            ip: ip.ok_or_else(|| Why::Failed(format!("{} has no IP address", pod.name)))?,
            script: in_pod::script(api, &own, &[COPY, SEND], call),
        };
        let receiver = Side {
            pod: &self.pod,
            ip: &self.ip,
            script: self.script(&[("packer", PACKER)], "load"),
        };
        Ok(
            relay(&self.api, MemberTraffic::of(seen), &sender, &receiver)
                .await?
                .0,
        )
    }

    pub(super) fn script(&self, own: &[(&str, &str)], call: &str) -> String {
        in_pod::script(
            &self.api,
            &[&[("volume", DRILL)], own].concat(),
            &[LOAD, FILES, UNPACK, SERVER],
            call,
        )
    }

    pub(super) async fn run(&self, script: &str) -> Result<String, Why> {
        in_pod::printed(&self.api, &self.pod, script, HelperKind::Drill.lifetime()).await
    }
}
