//! An exec into a pod of the model world: the loader, the script it is given, and how it may end.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::super::server::FakeResponse;
use super::super::streams::FakeExec;
use super::volume_files::run_file_script;
use super::{ApiCall, ExecBehavior, PodState, SharedWorld, SimMember, World, client, sample};

impl SharedWorld {
    pub(super) fn handle_exec(&self, world: &World, api_call: &ApiCall) -> FakeResponse {
        let pod = api_call.name.clone().unwrap_or_default();
        let target = world
            .clusters
            .iter()
            .filter(|cluster| Some(&cluster.namespace) == api_call.namespace.as_ref())
            .find_map(|cluster| {
                let ordinal = cluster
                    .members
                    .keys()
                    .find(|ordinal| cluster.pod_name(**ordinal) == pod)?;
                Some((cluster.name.clone(), *ordinal, &cluster.members[ordinal]))
            });

        match target {
            Some((
                _,
                _,
                SimMember {
                    pod: PodState::Absent,
                    ..
                },
            ))
            | None => FakeResponse::error(404, format!("pods \"{pod}\" not found")),
            Some((_, _, member))
                if !matches!(member.pod, PodState::Running { .. })
                    || member.exec == ExecBehavior::ContainerMissing =>
            {
                FakeResponse::exec(|exec| {
                    exec.fail("unable to upgrade connection: container not found (\"mariadb\")")
                })
            }
            Some((cluster, ordinal, member)) => {
                let world = self.clone();
                let state = member.exec;
                FakeResponse::exec(move |exec| world.run_script(exec, cluster, ordinal, state))
            }
        }
    }

    /// Simulates the loader and the script that it is given.
    pub(super) async fn run_script(
        self,
        mut exec: FakeExec,
        cluster: String,
        ordinal: u32,
        state: ExecBehavior,
    ) {
        let script = exec.read_script().await;
        let password_given = script
            .lines()
            .find_map(|line| line.strip_prefix("given='")?.strip_suffix('\''))
            .unwrap_or_default();
        let sample = || {
            self.0.sample_count.fetch_add(1, Ordering::SeqCst);
            sample::sample_pod(
                self.lock_quietly().cluster(&cluster),
                ordinal,
                password_given,
            )
        };

        match state {
            ExecBehavior::Responds | ExecBehavior::ContainerMissing => {}
            ExecBehavior::Hangs => return exec.hang().await,
            ExecBehavior::Delayed(delay) => tokio::time::sleep(delay).await,
            ExecBehavior::ResetsMidway | ExecBehavior::EndsWithoutStatus => {
                let output = sample();
                exec.write_stdout(&output[..output.len() / 2]).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
                return if state == ExecBehavior::ResetsMidway {
                    exec.reset();
                } else {
                    exec.close().await;
                };
            }
        }

        // Nearly every exec is a sample, so this comes before all searches through the script.
        if script.ends_with("\nsample_and_exit\n") {
            let text = sample();
            exec.write_stdout(text).await;
            return exec.exit(0).await;
        }

        let script: Vec<String> = script.split_terminator('\n').map(str::to_owned).collect();
        if script.last().is_some_and(|line| line == "run_detached")
            && script
                .iter()
                .any(|line| line.contains("write lock trigger"))
        {
            exec.write_stdout("kubectl-mariadb: done\n").await;
            return exec.exit(0).await;
        }
        if let Some(statement) = script.iter().find(|line| line.contains(" DO KILL ")) {
            let killed =
                super::sessions::kill(self.lock().cluster(&cluster).member(ordinal), statement);
            exec.write_stdout(format!("{killed}kubectl-mariadb: done\n"))
                .await;
            return exec.exit(0).await;
        }
        let of_files = run_file_script(self.lock_quietly().cluster(&cluster), ordinal, &script);
        if let Some(output) = of_files.or_else(|| super::logins::run_login_script(&script)) {
            exec.write_stdout(output).await;
            return exec.exit(0).await;
        }
        if script.last().is_some_and(|line| line == "testify") {
            let text = sample::testify(self.lock_quietly().cluster(&cluster), &script);
            exec.write_stdout(text).await;
            return exec.exit(0).await;
        }
        if script
            .last()
            .is_some_and(|line| line.starts_with("measure_memory"))
        {
            exec.write_stdout("kubectl-mariadb: login root\nkubectl-mariadb: memory 3306 1024 0 131072 0 90000 0\nkubectl-mariadb: done\n").await;
            return exec.exit(0).await;
        }
        if script.last().is_some_and(|line| line == "find_zstd") {
            let found = "kubectl-mariadb: zstd /usr/bin/zstd\nkubectl-mariadb: done\n";
            exec.write_stdout(found).await;
            return exec.exit(0).await;
        }
        if super::log_files::is_log_script(&script) {
            return self.run_log_scripts(exec, ordinal, script).await;
        }
        if super::relay::is_probe_script(&script) {
            return self.answer_probe(exec).await;
        }
        if script.last().is_some_and(|line| line == "accounts") {
            return self.send_to_peer(exec, &script, "", "").await;
        }
        if script
            .last()
            .is_some_and(|line| line.starts_with("sync -f") || line == "predict_dump")
        {
            exec.write_stdout("kubectl-mariadb: done\n").await;
            return exec.exit(0).await;
        }
        if script.last().is_some_and(|line| line == "list_logs") {
            return self.list_logs(exec).await;
        }
        if script.last().is_some_and(|line| line == "send_log") {
            return self.send_log(exec, &script).await;
        }
        if script
            .last()
            .is_some_and(|line| line == "dump" || line == "copy")
        {
            return self.run_dump_script(exec, cluster, script).await;
        }
        if let Some(since) = script.last().and_then(|line| line.strip_prefix("errant ")) {
            return self
                .print_errant_transactions(exec, &cluster, ordinal, since)
                .await;
        }
        if script.last().is_some_and(|line| line == "load_statements") {
            return self.run_load_script(exec, cluster).await;
        }
        if script
            .last()
            .is_some_and(|line| line.starts_with("try_source "))
        {
            return self.try_source_login(exec, cluster, ordinal, &script).await;
        }
        if client::is_client_script(&script) {
            return client::run_client(self, exec, cluster, ordinal, script).await;
        }
        if script.last().is_some_and(|line| line == "follows") {
            return self
                .print_master_info(exec, cluster, ordinal, &script)
                .await;
        }
        if script
            .last()
            .is_some_and(|line| line == "has_kept" || line == "keep_new")
        {
            return self
                .keep_new_account(exec, &cluster, ordinal, &script)
                .await;
        }
        if script.last().is_some_and(|line| line == "keep") {
            return self.save_master_info(exec, cluster, ordinal).await;
        }
        let is_watch = script.iter().any(|line| line.starts_with("sessions_sql="));
        if !is_watch && script.iter().any(|line| line.contains("mariadb-backup")) {
            return self.send_copy(exec, cluster, ordinal, script).await;
        }
        if script.iter().any(|line| line.contains("mariadb-upgrade")) {
            self.lock().cluster(&cluster).upgrade_system_tables(ordinal);
            exec.write_stdout("kubectl-mariadb: done\n").await;
            return exec.exit(0).await;
        }
        if script.iter().any(|line| line.contains("safe_to_bootstrap"))
            && script.iter().any(|line| line.starts_with("done="))
        {
            self.lock()
                .cluster(&cluster)
                .as_galera()
                .mark_unsafe(ordinal);
            exec.write_stdout("kubectl-mariadb: done\n").await;
            return exec.exit(0).await;
        }
        if script.last().is_some_and(|line| line == "sst_account") {
            let rejects = self.lock_quietly().cluster(&cluster).rejects_sst_account;
            let error = "ERROR 1045 (28000): Access denied for user 'sst'@'localhost' (using password: YES)\n";
            exec.write_stdout(format!(
                "{}kubectl-mariadb: done\n",
                if rejects { error } else { "" }
            ))
            .await;
            return exec.exit(0).await;
        }

        let mut changed = self.subscribe_to_changes();
        let disconnect_count = self.lock_quietly().disconnect_count;
        loop {
            tokio::select! {
                line = exec.read_line() => {
                    let state = self.lock_quietly().clusters.iter().find(|candidate| candidate.name == cluster).map(|candidate| candidate.members[&ordinal].exec);
                    match state.filter(|_| line.is_some()) {
                        None => return exec.exit(0).await,
                        Some(ExecBehavior::Hangs) => return exec.hang().await,
                        Some(_) => {}
                    }
                    let text = sample();
                    exec.write_stdout(text).await;
                }
                _ = changed.changed() => {
                    if self.lock_quietly().disconnect_count != disconnect_count {
                        return exec.reset();
                    }
                }
            }
        }
    }
}
