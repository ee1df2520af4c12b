//! What owners and bad luck do to an installation.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::faults::FaultInjector;
use bed::testing::run::wait_until;
use bed::testing::shape::{PASSWORD_SECRET, WRITER_USER};
use clap::{Args, Parser, ValueEnum};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::installation::{APPLICATION, Probes, RootPassword, Workload, append_settings};
use super::site::{START_TIMEOUT, Site};
use super::{items, name_of, text};

/// Until readiness probes and the operator have reacted to a change.
const REACTION_TIME: Duration = Duration::from_secs(12);

#[derive(Clone, Debug, PartialEq, Eq, Parser)]
#[command(no_binary_name = true)]
pub enum Fault {
    /// Applies the manifest of the first day.
    Apply,
    DeletePod(Victim),
    /// Kills a server.
    Crash(Victim),
    /// Makes `ibdata1` unreadable, and kills its server.
    BreakData(Victim),
    CrashAll,
    /// Freezes the primary's server.
    Hang,
    /// Deletes the primary's PVC, which stays until its pod ends.
    DeletePvc,
    /// Deletes a pod with its data.
    LoseVolume(Victim),
    /// Deletes the workloads, and creates them again on the same volumes.
    Reinstall,
    /// Gives a key of the Secret a new value, and a literal password of root, too.
    EditSecret {
        #[arg(value_parser = ["root", WRITER_USER])]
        key: String,
    },
    /// Adds a line to my.cnf.
    EditConfig {
        line: String,
    },
    /// Changes root's password by SQL, and forgets it.
    LoseRootPassword,
    /// Gives the application and its account a new password, but not the Secret.
    ChangeAppPassword,
    /// Gives only the application a new password.
    MistypeAppPassword,
    /// Adds a label that no pod has to the selector of its Service.
    BreakService,
    RestartApp,
    ScaleToZero,
}

/// The member that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
pub struct Victim {
    #[arg(default_value = "last-replica")]
    role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Role {
    Primary,
    FirstReplica,
    LastReplica,
}

impl Victim {
    fn pod(self, site: &Site) -> Result<Value> {
        match self.role {
            Role::Primary => site.primary(),
            Role::FirstReplica => site.first_replica(),
            Role::LastReplica => site.replica(),
        }
    }
}

impl Fault {
    /// Whether a sound installation must recover from it without help.
    pub const fn is_routine(&self) -> bool {
        match self {
            Self::DeletePod(victim) | Self::Crash(victim) => !matches!(victim.role, Role::Primary),
            _ => matches!(self, Self::RestartApp),
        }
    }

    /// Whether it may show only at a later start.
    pub const fn is_latent(&self) -> bool {
        matches!(
            self,
            Self::Apply
                | Self::DeletePvc
                | Self::EditSecret { .. }
                | Self::EditConfig { .. }
                | Self::LoseRootPassword
                | Self::ChangeAppPassword
        )
    }

    pub fn inject(&self, site: &Site) -> Result<()> {
        let kubectl = |args: &[&str]| site.cluster.kubectl(args).map(drop);
        let new_password = format!("changed-{}", fastrand::u32(..));
        let application = format!("deploy/{APPLICATION}");

        match self {
            Self::Apply => {
                // As for the owner, the other objects are applied if one is rejected.
                if let Err(why) = site.cluster.apply(&site.manifest()) {
                    site.log(&format!("{why:#}"));
                }
                refresh_mounts(site)
            }
            // A failed `start` leaves none.
            Self::DeletePod(_) if site.members()?.is_empty() => Ok(()),
            Self::DeletePod(victim) => delete_and_wait(site, "pod", &victim.pod(site)?),
            Self::Crash(victim) => signal_servers(site, &[victim.pod(site)?], Signal::KILL),
            Self::BreakData(victim) => break_data(site, victim.pod(site)?),
            Self::CrashAll => signal_servers(site, &site.members()?, Signal::KILL),
            Self::Hang => signal_servers(site, &[site.primary()?], Signal::STOP),
            Self::DeletePvc => {
                let claim = data_claim(site, &site.primary()?)?.context("there is no PVC")?;
                kubectl(&["delete", "pvc", name_of(&claim), "--wait=false"])
            }
            Self::LoseVolume(victim) => lose_volume(site, *victim),
            Self::Reinstall => reinstall(site),
            Self::EditSecret { key } => {
                let mut patch = json!({"stringData": {key: new_password}});
                if key == WRITER_USER && site.installation.url {
                    patch["stringData"]["url"] =
                        json!(site.installation.database_url(&new_password));
                }
                kubectl(&["patch", "secret", PASSWORD_SECRET, "-p", &patch.to_string()])?;
                if key == "root" && site.installation.stock.root == RootPassword::Literal {
                    let variable = format!("MYSQL_ROOT_PASSWORD={new_password}");
                    let pod = site.primary()?;
                    kubectl(&["set", "env", &site.cluster.shape.target(), &variable])?;
                    wait_until_gone(site, "pod", &pod)?;
                }
                refresh_mounts(site)
            }
            Self::EditConfig { line } => edit_config(site, line),
            Self::LoseRootPassword => site.execute(&format!(
                "ALTER USER IF EXISTS root@localhost IDENTIFIED BY '{new_password}', \
                 root@'%' IDENTIFIED BY '{new_password}'"
            )),
            Self::BreakService => kubectl(&[
                "patch",
                "service",
                site.installation.client_service(),
                "-p",
                r#"{"spec":{"selector":{"tier":"sql"}}}"#,
            ]),
            Self::ChangeAppPassword | Self::MistypeAppPassword => {
                if *self == Self::ChangeAppPassword {
                    site.execute(&format!(
                        "ALTER USER {WRITER_USER} IDENTIFIED BY '{new_password}'"
                    ))?;
                }
                let variable = if site.installation.url {
                    format!(
                        "DATABASE_URL={}",
                        site.installation.database_url(&new_password)
                    )
                } else {
                    format!("DB_PASSWORD={new_password}")
                };
                kubectl(&["set", "env", &application, &variable])
            }
            Self::RestartApp => kubectl(&["rollout", "restart", &application]),
            Self::ScaleToZero => {
                kubectl(&["scale", &site.cluster.shape.target(), "--replicas=0"])?;
                wait_for_no_members(site)
            }
        }
    }
}

/// Waits until `faults` show, so that the next command is not blamed for them.
pub fn wait_for_effects(site: &Site, faults: &[Fault]) {
    let is_operated = site.installation.workload == Workload::Operator;
    let has_login_probes =
        !site.installation.is_stock() || site.installation.stock.probes == Probes::Login;
    let is_slow = |fault: &Fault| match fault {
        Fault::Apply | Fault::EditSecret { .. } | Fault::LoseRootPassword => has_login_probes,
        Fault::EditConfig { .. } => is_operated,
        Fault::BreakService | Fault::MistypeAppPassword => true,
        _ => false,
    };
    if faults.iter().any(is_slow) {
        thread::sleep(REACTION_TIME);
    }
}

/// Makes the kubelet update mounted Secrets now, instead of within a minute.
pub fn refresh_mounts(site: &Site) -> Result<()> {
    let annotation = format!("bed.local/refreshed={}", fastrand::u32(..));
    for pod in site.members()? {
        // The pod may just have been replaced.
        let annotate = ["annotate", "pod", name_of(&pod), "--overwrite", &annotation];
        site.cluster.kubectl(&annotate).ok();
    }
    Ok(())
}

/// Signals the servers that run in `pods`.
fn signal_servers(site: &Site, pods: &[Value], signal: Signal) -> Result<()> {
    let injector = FaultInjector::new(&site.cluster.bed);
    let servers: Vec<_> = pods
        .iter()
        .filter_map(|pod| site.cluster.pod_named(name_of(pod)).ok())
        .filter_map(|pod| injector.find_processes(&pod, "mariadbd").ok())
        .flatten()
        .collect();
    site.log(&format!("{} servers get {signal:?}", servers.len()));
    servers
        .iter()
        .try_for_each(|server| server.signal(signal))?;
    // The kubelet looks at its containers once a second.
    thread::sleep(Duration::from_secs(3));
    Ok(())
}

fn data_claim(site: &Site, pod: &Value) -> Result<Option<Value>> {
    // `pvc move` adds a volume of the second name.
    let names = [site.cluster.shape.layout().claim_name, "mariadb-data"];
    items(&pod["spec"]["volumes"])
        .filter(|volume| names.contains(&text(&volume["name"])))
        .find_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
        .map(|name| site.cluster.get_object(&format!("pvc/{name}")))
        .transpose()
}

fn delete_and_wait(site: &Site, kind: &str, object: &Value) -> Result<()> {
    site.cluster.kubectl(&[
        "delete",
        kind,
        name_of(object),
        "--wait=false",
        "--ignore-not-found",
    ])?;
    wait_until_gone(site, kind, object)
}

fn wait_until_gone(site: &Site, kind: &str, object: &Value) -> Result<()> {
    wait_until("the deletion has ended", START_TIMEOUT, || {
        let is_same = |other: &Value| other["metadata"]["uid"] == object["metadata"]["uid"];
        ensure!(
            !site.list(kind)?.iter().any(is_same),
            "{kind}/{} is left",
            name_of(object)
        );
        Ok(())
    })
    .map(drop)
}

fn wait_for_no_members(site: &Site) -> Result<()> {
    wait_until("all members have stopped", START_TIMEOUT, || {
        ensure!(site.members()?.is_empty(), "pods are left");
        Ok(())
    })
    .map(drop)
}

fn break_data(site: &Site, pod: Value) -> Result<()> {
    let running = site.cluster.pod_named(name_of(&pod))?;
    for server in FaultInjector::new(&site.cluster.bed).find_processes(&running, "mariadbd")? {
        let tablespace = format!("/proc/{}/cwd/ibdata1", server.pid);
        fs::set_permissions(tablespace, Permissions::from_mode(0o000))?;
    }
    signal_servers(site, &[pod], Signal::KILL)
}

fn lose_volume(site: &Site, victim: Victim) -> Result<()> {
    let pod = victim.pod(site)?;
    let Some(claim) = data_claim(site, &pod)? else {
        ensure!(
            !site.installation.data_outlives_pods(),
            "`lose-volume` does not erase a hostPath"
        );
        return delete_and_wait(site, "pod", &pod);
    };

    site.cluster
        .kubectl(&["delete", "pvc", name_of(&claim), "--wait=false"])?;
    delete_and_wait(site, "pod", &pod)?;
    wait_until_gone(site, "pvc", &claim)?;

    let name = name_of(&claim);
    let is_from_template = name.ends_with(&format!("-{}", name_of(&pod)));
    if is_from_template {
        return Ok(());
    }

    let mut manifest = site.manifest().into_iter();
    let declared = manifest.find(|it| it["kind"] == "PersistentVolumeClaim" && name_of(it) == name);
    // Otherwise `pvc move` has created it.
    let empty_claim = declared.unwrap_or_else(|| {
        let mut copy = claim.clone();
        copy["metadata"] = json!({"name": name});
        copy["spec"]["volumeName"].take();
        copy["status"].take();
        copy
    });
    site.cluster.apply(&[empty_claim])
}

fn reinstall(site: &Site) -> Result<()> {
    let mut workloads = Vec::new();
    for mut object in site.manifest() {
        let kind = text(&object["kind"]).to_lowercase();
        if ["deployment", "statefulset", "mariadb"].contains(&kind.as_str())
            && name_of(&object) != APPLICATION
        {
            let target = format!("{kind}/{}", name_of(&object));
            object["spec"] = site.cluster.get_object(&target)?["spec"].take();
            site.cluster.kubectl(&["delete", &target])?;
            workloads.push(object);
        }
    }
    wait_for_no_members(site)?;
    site.cluster.apply(&workloads)
}

fn edit_config(site: &Site, line: &str) -> Result<()> {
    for mut declared in site.manifest() {
        if append_settings(&mut declared, line) {
            let target = format!("{}/{}", text(&declared["kind"]), name_of(&declared));
            let mut live = site.cluster.get_object(&target)?;
            append_settings(&mut live, line);
            let patch = match live.get("data") {
                Some(files) => json!({"data": files}),
                None => json!({"spec": {"myCnf": live["spec"]["myCnf"]}}),
            };
            site.cluster
                .kubectl(&["patch", &target, "--type=merge", "-p", &patch.to_string()])?;
        }
    }
    refresh_mounts(site)
}
