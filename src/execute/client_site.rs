//! Chooses where a program runs that reads or writes a whole database: in the server's container if
//! that clearly has the memory, and otherwise in a helper pod.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use api::exec::in_pod;
use api::exec::transfer::find_reported_value;
use api::lookup::workloads::get_workload_json;
use api::process::Clock;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manifests::helper::memory::{
    ClientProgram, ContainerMemory, LARGEST_EXPECTED_ROW_BYTES,
};
use diagnose::manifests::helper::{
    HELPER_CONTAINER_NAME, Helper, HelperBuilder, exclusive_mount_conflict,
};
use model::backup::Database;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::names::Ordinal;
use observe::progress::run_long_script;
use sql::quote::to_hex;

use crate::helper::HelperRunner;

const SCRIPT: &str = include_str!("client_site.sh");
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(120);
/// For starting the helper and logging in. The pod at the other end of a copy waits only a minute.
const HELPER_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The container in which a client of a server runs.
#[derive(Clone)]
pub struct ClientSite {
    pub pod: PodRef,
    pub ip: Option<String>,
    /// What is left in the server's container. `None` if that has no limit.
    pub free_memory_bytes: Option<u64>,
    /// Why a dump here may end at its allowance, and what helps.
    pub dump_shortage: Option<String>,
    server: PodRef,
    variables: Vec<(&'static str, String)>,
}

impl ClientSite {
    pub fn beside(server: &PodRef, ip: Option<String>) -> Self {
        Self {
            pod: server.clone(),
            ip,
            free_memory_bytes: None,
            dump_shortage: None,
            server: server.clone(),
            variables: Vec::new(),
        }
    }

    /// Like [`in_pod::build_sql_script`], for a script that runs here.
    pub(super) fn build_script(
        &self,
        api: &Api,
        variables: &[(&str, &str)],
        functions: &[&str],
        call: &str,
    ) -> String {
        let own = Vec::from_iter(
            self.variables
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        );
        in_pod::build_sql_script(
            api,
            &self.server,
            &[&own, variables].concat(),
            functions,
            call,
        )
    }

    async fn run(&self, api: &Api, call: &str) -> Result<String, in_pod::PodScriptError> {
        let script = self.build_script(api, &[], &[SCRIPT], call);
        Box::pin(in_pod::run_script_for_text(
            api,
            &self.pod,
            &script,
            MEASUREMENT_TIMEOUT,
        ))
        .await
    }
}

#[derive(Debug, thiserror::Error)]
pub enum NoClientSite {
    #[error(transparent)]
    Unmeasured(#[from] ChangeFailure),
    #[error("{0}")]
    NoRoom(String),
}

impl From<NoClientSite> for ChangeFailure {
    fn from(error: NoClientSite) -> Self {
        match error {
            NoClientSite::Unmeasured(failure) => failure,
            NoClientSite::NoRoom(why) => Self::Rejected(why),
        }
    }
}

pub struct MemoryMeasurement {
    pub memory: ContainerMemory,
    port: u64,
    /// The user, the server and the privileges of the container's login.
    login: String,
}

/// The server for which a client program is to run.
#[derive(Clone, Copy)]
pub struct ClientTarget<'a> {
    pub api: &'a Api,
    pub snapshot: &'a Snapshot,
    pub member: Ordinal,
    pub clock: Clock,
    /// Those whose rows a dump reads. Empty: all.
    pub databases: &'a [Database],
}

impl ClientTarget<'_> {
    fn container(self) -> ClientSite {
        let ip = member_pod(self.snapshot, self.member).and_then(|it| it.ip.clone());
        let mut site = ClientSite::beside(&PodRef::for_member(self.snapshot, self.member), ip);
        let names = self
            .databases
            .iter()
            .map(|it| format!("_utf8 X'{}'", to_hex(it.name.as_bytes())));
        site.variables
            .push(("measured_databases", Vec::from_iter(names).join(", ")));
        site
    }

    /// `None` if the container has no memory limit.
    pub async fn measure(
        self,
        program: ClientProgram,
    ) -> Result<Option<MemoryMeasurement>, ChangeFailure> {
        let Some(limit) = self.snapshot.memory_limit_of(self.member) else {
            return Ok(None);
        };
        let call = if program == ClientProgram::Dump {
            "measure_memory rows"
        } else {
            "measure_memory"
        };
        let output = self.container().run(self.api, call).await;
        let output =
            output.map_err(|it| it.into_change_failure("measuring the server's memory"))?;
        let parse = || {
            let words = find_reported_value(&output, "memory")?.split_whitespace();
            let numbers: Vec<u64> = words.map(|it| it.parse().ok()).collect::<Option<_>>()?;
            let [port, row, unfilled, pool, dumped, used, data] = numbers.try_into().ok()?;
            let memory = ContainerMemory {
                limit,
                used: used << 10,
                unfilled_pool: unfilled << 10,
                pool_size: pool << 10,
                dumped_bytes: dumped << 10,
                data_on_disk: data << 10,
                largest_possible_row: row << 10,
                loses_data_with_pod: self.snapshot.folder_lost_with_pod(self.member).is_some(),
                logs_changes: responding_server(self.snapshot, self.member)
                    .is_none_or(|it| it.binlog.is_enabled || it.galera.is_some()),
            };
            Some(MemoryMeasurement {
                memory,
                port,
                login: find_reported_value(&output, "login")?.to_owned(),
            })
        };
        parse().map(Some).ok_or_else(|| {
            ChangeFailure::Rejected("the server does not report its memory".to_owned())
        })
    }

    async fn measure_largest_row(self) -> Result<u64, ChangeFailure> {
        let site = self.container();
        let script = site.build_script(self.api, &[], &[SCRIPT], "measure_largest_row");
        let output = run_long_script(self.api, &site.pod, &script)
            .await
            .map_err(|it| it.into_change_failure("measuring the rows"))?;
        find_reported_value(&output, "row")
            .and_then(|it| it.parse().ok())
            .ok_or_else(|| {
                ChangeFailure::Rejected("the server does not report its largest row".to_owned())
            })
    }

    /// Fails if the server has no room to send its rows, even to a client in another pod.
    pub async fn ensure_dump_is_safe(self) -> Result<(), NoClientSite> {
        let Some(before) = self.measure(ClientProgram::Dump).await? else {
            return Ok(());
        };
        let mut memory = before.memory;
        self.ensure_rows_fit(&mut memory).await?;
        // Measuring the rows may have taken the memory that the dump will ask for.
        if memory.largest_possible_row != before.memory.largest_possible_row
            && let Some(mut after) = self.measure(ClientProgram::Dump).await?
        {
            if after.memory.can_measure_rows() {
                after.memory.largest_possible_row = memory.largest_possible_row;
            }
            self.ensure_rows_fit(&mut after.memory).await?;
        }
        Ok(())
    }

    /// Fails if a dump would have to run in the container, and could run out of memory there. It may
    /// start a helper pod to find that out.
    pub async fn ensure_dump_completes(self) -> Result<(), NoClientSite> {
        let check = async |row: Option<u64>| {
            let measured = Box::pin(self.measure(ClientProgram::Dump)).await?;
            Ok::<_, ChangeFailure>(measured.map_or(
                Ok(()),
                |MemoryMeasurement { mut memory, .. }| {
                    memory.largest_possible_row = row.unwrap_or(memory.largest_possible_row);
                    self.check_dump_in_container(memory)
                },
            ))
        };
        let is_helper = async |site: &ClientSite| site.pod.name != site.server.name;
        if check(None).await?.is_ok()
            || Box::pin(self.with_room_for(ClientProgram::Dump, is_helper)).await?
        {
            return Ok(());
        }
        let row = Box::pin(self.measure_largest_row()).await?;
        check(Some(row)).await?.map_err(NoClientSite::NoRoom)
    }

    fn check_dump_in_container(self, memory: ContainerMemory) -> Result<(), String> {
        let pod = self.snapshot.pod_name(self.member);
        memory
            .ensure_dump_completes_in_container()
            .map_err(|it| format!("{pod} has {} that {it}", it.cause()))
    }

    async fn ensure_rows_fit(self, memory: &mut ContainerMemory) -> Result<(), NoClientSite> {
        let check = |it: &ContainerMemory| it.ensure_server_survives(ClientProgram::Dump, false);
        // An estimate is no reason to refuse a backup, unless the measurement is a risk itself.
        if check(memory).is_err() && memory.can_measure_rows() {
            memory.largest_possible_row = Box::pin(self.measure_largest_row()).await?;
        }
        let pod = self.snapshot.pod_name(self.member);
        let has = if memory.can_measure_rows() {
            "has"
        } else {
            "may have"
        };
        let physical =
            memory.ensure_server_survives(ClientProgram::PhysicalCopy, memory.loses_data_with_pod);
        let alternative =
            physical.map_or("", |()| "; `backup create --method physical` reads no rows");
        check(memory).map_err(|it| {
            NoClientSite::NoRoom(format!("{pod} {has} {} that {it}{alternative}", it.cause()))
        })
    }

    /// Runs `work` once, at a site where `program` does not get the server killed.
    pub(crate) async fn with_room_for<T>(
        self,
        program: ClientProgram,
        work: impl AsyncFnOnce(&ClientSite) -> T,
    ) -> Result<T, NoClientSite> {
        let mut site = self.container();
        let work = RefCell::new(Some(work));
        let run = async |site: &ClientSite| {
            Box::pin(work.take().expect("it runs at one site")(site)).await
        };
        let Some(measured) = Box::pin(self.measure(program)).await? else {
            return Ok(run(&site).await);
        };
        let (mut memory, pod) = (measured.memory, site.pod.name.clone());
        if program == ClientProgram::Dump {
            Box::pin(self.ensure_rows_fit(&mut memory)).await?;
        }
        site.free_memory_bytes = Some(memory.free_for(program));

        if !memory.has_ample_room(program) {
            let runner =
                HelperRunner::new(self.api, &site.pod.namespace, self.clock, POLL_INTERVAL)
                    .with_removal_wait_skipped(program != ClientProgram::PhysicalCopy);
            let in_helper = async {
                let helper = self.build_helper(&runner, program).await?;
                let logging_in = async |helper_pod| {
                    let remote = self.log_in_from(helper_pod, &site, &measured).await?;
                    self.api.log_notice(&format!(
                        "working from a helper pod, because {pod} has little free memory"
                    ));
                    anyhow::Ok(run(&remote).await)
                };
                runner.with_helper_pod(&helper, |it| logging_in(it)).await?
            };
            let giving_up = async {
                tokio::time::sleep(HELPER_TIMEOUT).await;
                if work.borrow().is_none() {
                    std::future::pending::<()>().await;
                }
                bail!(
                    "it has not reached the server within {} s",
                    HELPER_TIMEOUT.as_secs()
                )
            };
            let result = tokio::select! {
                result = Box::pin(in_helper) => result,
                result = giving_up => result,
            };
            Box::pin(runner.remove_all_jobs()).await;
            let obstacle = match result {
                Ok(result) => return Ok(result),
                Err(why) => format!(
                    "{pod} has little free memory, and no helper pod can do the work ({why})"
                ),
            };
            memory
                .ensure_server_survives(program, true)
                .map_err(|shortage| NoClientSite::NoRoom(format!("{obstacle}; {shortage}")))?;
            self.api.log_notice(&format!(
                "{obstacle}; very large rows require a higher memory limit"
            ));
            site.variables.push(("is_cramped", "yes".to_owned()));
        }
        if program == ClientProgram::Dump {
            memory.largest_possible_row =
                memory.largest_possible_row.min(LARGEST_EXPECTED_ROW_BYTES);
            site.dump_shortage = self.check_dump_in_container(memory).err();
            site.variables.push((
                "dump_allowance",
                (memory.dump_allowance() >> 10).to_string(),
            ));
        }
        Ok(run(&site).await)
    }

    async fn build_helper(
        self,
        runner: &HelperRunner<'_>,
        program: ClientProgram,
    ) -> anyhow::Result<Helper> {
        let Self {
            snapshot, member, ..
        } = self;
        let reads_files = program == ClientProgram::PhysicalCopy;
        if reads_files {
            ensure!(
                snapshot.folder_lost_with_pod(member).is_none(),
                "the data is on no PVC"
            );
            if let Some(conflict) = exclusive_mount_conflict(snapshot, member) {
                bail!(conflict);
            }
        }
        let set = snapshot.workload_of(member);
        let workload = get_workload_json(self.api, &set.namespace, &set.name).await?;
        let builder = HelperBuilder {
            set,
            pod_template: &snapshot.template_of(member, &workload["spec"]["template"]),
        };
        let pod = member_pod(snapshot, member).context("the server has no pod")?;
        let suffix = format!("{:05x}", self.clock.now().subsec_microsecond());
        let helper = builder.client_helper(&suffix, pod, reads_files.then_some(member))?;
        match runner
            .find_rejected_helpers(std::slice::from_ref(&helper))
            .await
            .pop_first()
        {
            Some((_, rejection)) => Err(rejection.into()),
            None => Ok(helper),
        }
    }

    /// An account with fewer privileges would leave out databases without an error.
    async fn log_in_from(
        self,
        helper: Pod,
        container: &ClientSite,
        measured: &MemoryMeasurement,
    ) -> anyhow::Result<ClientSite> {
        let host = container
            .ip
            .clone()
            .context("the server has no IP address")?;
        let site = ClientSite {
            pod: PodRef {
                namespace: container.pod.namespace.clone(),
                name: helper.name,
                container: HELPER_CONTAINER_NAME.to_owned(),
            },
            ip: helper.ip,
            variables: vec![
                ("remote_host", host),
                ("remote_port", measured.port.to_string()),
            ],
            ..container.clone()
        };
        let output = site.run(self.api, r#"print_login; echo "$done""#).await?;
        ensure!(
            find_reported_value(&output, "login") == Some(&measured.login),
            "the account has other privileges there"
        );
        Ok(site)
    }
}
