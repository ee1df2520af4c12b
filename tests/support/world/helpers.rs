//! Helper pods: Jobs that are created here, the one pod of each, and the responses of the API
//! server to them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::super::server::{FakeResponse, Request};
use super::super::streams::FakeExec;
use super::habits::pod_start_failure;
use super::{ApiCall, SharedWorld, World, sample, seeding};

/// The helper Jobs of the model world, and the faults that affect them.
#[derive(Default)]
pub struct HelperJobs {
    jobs: BTreeMap<String, Value>,
    /// Every Job that was ever created.
    pub created: Vec<Value>,
    pub deleted: Vec<String>,
    /// If set, a quota refuses every pod with this message.
    pub quota_error: Option<&'static str>,
    /// Admission adds a container of this name.
    pub injected_container: Option<&'static str>,
    /// If set, pods stay unscheduled for this reason.
    pub unschedulable_reason: Option<&'static str>,
    /// What `--wsrep-recover` prints instead of the position.
    pub recovery_log: Option<&'static str>,
    /// The log of a trial start, in place of the usual line that names the option.
    pub trial_log: Option<&'static str>,
    /// The log of a rehearsal, in place of that of one that passes.
    pub rehearsal_log: Option<&'static str>,
    /// The ordinals whose volumes give read errors.
    pub unreadable_volumes: BTreeSet<u32>,
    /// The ordinals whose volumes cannot be written.
    pub unwritable_volumes: BTreeSet<u32>,
    /// The nodes enforce SELinux, and other pods have labelled the files of all PVCs.
    pub has_selinux: bool,
    /// The response to a creation has no uid, as from a proxy.
    pub omits_uid: bool,
    /// Jobs are created, but the response never comes.
    pub hangs_on_create: bool,
    /// Images that no node can pull.
    pub unpullable_images: BTreeSet<String>,
    /// Images without the Galera library.
    pub images_without_galera: BTreeSet<String>,
    /// How often each Job was read.
    read_counts: BTreeMap<String, u32>,
    /// Deletions are accepted and have no effect.
    pub ignores_deletes: bool,
}

impl HelperJobs {
    pub fn job_names(&self) -> Vec<&str> {
        self.jobs.keys().map(String::as_str).collect()
    }

    /// Adds a Job that an earlier run left behind, either finished or still running.
    pub fn add_leftover_job(&mut self, mut job: Value, has_ended: bool) {
        job["metadata"]["uid"] = json!("uid-of-an-earlier-run");
        job["metadata"]["creationTimestamp"] = json!("2026-01-02T03:00:00Z");
        let status = if has_ended { "True" } else { "False" };
        job["status"] = json!({"conditions": [{"type": "Failed", "status": status, "reason": "DeadlineExceeded"}]});
        self.jobs
            .insert(job["metadata"]["name"].as_str().unwrap().to_owned(), job);
    }

    /// Ends a Job by its own deadline, without deleting it.
    pub fn expire_job(&mut self, name: &str) {
        let job = self.jobs.get_mut(name).expect("a Job of that name");
        job["status"] = json!({"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}]});
    }

    /// The pods of all active Jobs. `seeded_ordinals` are the ordinals that have received a copy.
    pub fn pods(&self, namespace: Option<&str>, seeded_ordinals: &BTreeSet<u32>) -> Vec<Value> {
        // The Job controller deletes the pod of a Job whose deadline has passed.
        let is_active = |job: &Value| job["status"]["conditions"][0]["status"] != "True";
        let is_listed = |job: &&Value| {
            is_active(job)
                && namespace.is_none_or(|namespace| job["metadata"]["namespace"] == namespace)
        };
        self.jobs
            .values()
            .filter(is_listed)
            .map(|job| self.pod_for_job(job, seeded_ordinals))
            .collect()
    }

    fn pod_for_job(&self, job: &Value, seeded_ordinals: &BTreeSet<u32>) -> Value {
        let name = job["metadata"]["name"].as_str().unwrap();
        let template = &job["spec"]["template"];
        let mut metadata = template["metadata"].clone();
        metadata["name"] = json!(format!("{name}-x7k2p"));
        metadata["namespace"] = job["metadata"]["namespace"].clone();
        metadata["uid"] = json!(format!(
            "pod-of-{}",
            job["metadata"]["uid"].as_str().unwrap()
        ));
        metadata["creationTimestamp"] = json!("2026-01-02T04:00:00Z");
        // As before Kubernetes 1.27.
        metadata["labels"]["job-name"] = json!(name);
        metadata["ownerReferences"] = json!([{"kind": "Job", "name": name, "uid": job["metadata"]["uid"], "controller": true}]);

        let has_ended = match job["metadata"]["labels"]["kubectl-mariadb/helper"].as_str() {
            Some("inspect" | "purge" | "store" | "drill") => false,
            Some("seed") => seeded_ordinals.contains(&job_ordinal(job)),
            _ => true,
        };
        let state = if has_ended {
            json!({"terminated": {"exitCode": 0}})
        } else {
            json!({"running": {}})
        };
        let mut status = json!({"phase": if has_ended { "Succeeded" } else { "Running" },
            "containerStatuses": [{"name": "helper", "image": "i", "imageID": "i@sha256:1", "state": state}]});
        match job["metadata"]["labels"]["kubectl-mariadb/helper"].as_str() {
            Some("seed") => status["podIP"] = seeding::seed_pod_ip(job_ordinal(job)),
            Some("store" | "drill") => status["podIP"] = json!("10.0.9.9"),
            _ => {}
        }

        let image = job["spec"]["template"]["spec"]["containers"][0]["image"]
            .as_str()
            .unwrap();
        if self.unpullable_images.contains(image) {
            let state = json!({"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}});
            status = json!({"phase": "Pending", "containerStatuses": [{"name": "helper", "image": image, "imageID": "", "state": state}]});
        }
        if let Some((reason, message)) = pod_start_failure(&template["spec"]) {
            let state = json!({"waiting": {"reason": reason, "message": message}});
            status = json!({"phase": "Pending", "containerStatuses": [{"name": "helper", "image": image, "imageID": "", "state": state}]});
        }
        if let Some(why) = self.unschedulable_reason {
            status = json!({"phase": "Pending", "conditions":
                [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": why}]});
        }

        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"], "status": status})
    }

    /// Reads a Job. Time passes with each read: a Job that is not deleted ends by its own deadline.
    fn read_job(&mut self, name: &str) -> Option<Value> {
        let read_count = self.read_counts.entry(name.to_owned()).or_default();
        *read_count += 1;
        let job = self.jobs.get_mut(name)?;
        if *read_count > 3 && job["status"].is_null() {
            job["status"] = json!({"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}]});
        }
        Some(job.clone())
    }

    /// Answers the question for the label, and fails every other command that cannot open its PVC.
    fn respond_as_selinux(&self, job: &Value, request: &Request) -> Option<FakeResponse> {
        let spec = &job["spec"]["template"]["spec"];
        let mut volumes = spec["volumes"].as_array().into_iter().flatten();
        let is_denied = self.has_selinux
            && volumes.any(|volume| volume["persistentVolumeClaim"]["readOnly"] == true)
            && spec["securityContext"]["seLinuxOptions"]["level"] != "s0:c0.c1023";
        let asks_for_label = request.query.iter().any(|(_, value)| value == "selinux");

        (is_denied || asks_for_label).then(|| {
            FakeResponse::exec(move |mut exec| async move {
                if !asks_for_label {
                    exec.write_stderr("Permission denied").await;
                } else if is_denied {
                    exec.write_stdout("system_u:system_r:container_t:s0:c7,c8\0")
                        .await;
                }
                exec.exit((!asks_for_label).into()).await;
            })
        })
    }

    fn job_of_pod(&self, pod: &str) -> Option<&Value> {
        self.jobs.get(pod.strip_suffix("-x7k2p")?)
    }
}

fn is_backup_job(job: &Value) -> bool {
    matches!(
        job["metadata"]["labels"]["kubectl-mariadb/helper"].as_str(),
        Some("store" | "drill")
    )
}

/// The ordinal whose volume a Job reads.
fn job_ordinal(job: &Value) -> u32 {
    // The name is like `db-1-inspect`.
    let (pod, _kind) = job["metadata"]["name"]
        .as_str()
        .unwrap()
        .rsplit_once('-')
        .unwrap();
    pod.rsplit('-').next().unwrap().parse().unwrap()
}

impl SharedWorld {
    /// Handles the requests for helper Jobs and their pods. Returns `None` for other requests.
    pub(super) fn handle_helper_request(
        &self,
        world: &mut World,
        api_call: &ApiCall,
        request: &Request,
    ) -> Option<FakeResponse> {
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        match (api_call.verb, api_call.resource.as_str(), &api_call.name) {
            ("create", "pods" | "jobs", None) => {
                Some(create_job_or_pod(world, api_call, request, body))
            }
            ("get", "jobs", Some(name)) => Some(match world.helpers.read_job(name) {
                Some(job) => FakeResponse::Json(job),
                None => FakeResponse::error(404, format!("jobs.batch \"{name}\" not found")),
            }),
            ("delete", "jobs", Some(name)) => {
                let uid = world
                    .helpers
                    .jobs
                    .get(name)
                    .map(|job| job["metadata"]["uid"].clone());
                let Some(uid) = uid else {
                    return Some(FakeResponse::error(
                        404,
                        format!("jobs.batch \"{name}\" not found"),
                    ));
                };
                assert_eq!(
                    body["preconditions"]["uid"], uid,
                    "a Job is deleted by its uid"
                );
                if !world.helpers.ignores_deletes {
                    world.helpers.jobs.remove(name);
                    world.helpers.deleted.push(name.clone());
                }
                Some(FakeResponse::Json(
                    json!({"kind": "Status", "status": "Success"}),
                ))
            }
            ("get", "pods/log", Some(pod)) => {
                Some(copy_job_log(world, pod).unwrap_or_else(|| pod_log(world, pod)))
            }
            ("get", "pods/exec", Some(pod)) => {
                let job = world.helpers.job_of_pod(pod)?;
                if let Some(response) = world.helpers.respond_as_selinux(job, request) {
                    return Some(response);
                }
                let set = job["metadata"]["labels"]["kubectl-mariadb/set"]
                    .as_str()
                    .unwrap()
                    .to_owned();
                let shared = self.clone();
                if is_backup_job(job) {
                    let name = job["metadata"]["name"].as_str().unwrap().to_owned();
                    return Some(FakeResponse::exec(move |exec| {
                        shared.run_backup_script(exec, set, name)
                    }));
                }
                let ordinal = job_ordinal(job);
                if job["metadata"]["labels"]["kubectl-mariadb/helper"] == "seed" {
                    return Some(FakeResponse::exec(move |exec| {
                        shared.run_seed_script(exec, set, ordinal)
                    }));
                }
                Some(FakeResponse::exec(move |exec| {
                    shared.sample_volume(exec, set, ordinal)
                }))
            }
            _ => None,
        }
    }

    async fn sample_volume(self, mut exec: FakeExec, set: String, ordinal: u32) {
        let mut script = Vec::new();
        while let Some(line) = exec.read_line().await {
            if line == "--go" {
                break;
            }
            script.push(line);
        }
        let of_files =
            super::volume_files::run_file_script(self.lock().cluster(&set), ordinal, &script);
        if let Some(output) = of_files {
            exec.write_stdout(output).await;
            return exec.exit(0).await;
        }
        assert_eq!(
            script.last().map(String::as_str),
            Some("sample_at_rest"),
            "a helper pod has no server to ask"
        );
        if self.lock().helpers.unreadable_volumes.contains(&ordinal) {
            exec.write_stderr("cat: read error: Input/output error")
                .await;
            exec.exit(1).await;
            return;
        }
        let text = sample::sample_files(self.lock().cluster(&set), ordinal);
        exec.write_stdout(text).await;
        exec.exit(0).await;
    }
}

fn create_job_or_pod(
    world: &mut World,
    api_call: &ApiCall,
    request: &Request,
    mut object: Value,
) -> FakeResponse {
    if let Some(message) = world
        .helpers
        .quota_error
        .filter(|_| api_call.resource == "pods")
    {
        return FakeResponse::error(403, message);
    }

    let name = object["metadata"]["name"].as_str().unwrap().to_owned();
    object["metadata"]["namespace"] = json!(api_call.namespace);
    if api_call.resource == "pods" {
        assert_eq!(
            request.query_param("dryRun"),
            Some("All"),
            "no bare pod is created"
        );
        if let Some(name) = world.helpers.injected_container {
            object["spec"]["containers"]
                .as_array_mut()
                .unwrap()
                .push(json!({"name": name}));
        }
        return FakeResponse::Json(object);
    }

    if world.helpers.jobs.contains_key(&name) {
        return FakeResponse::error(409, format!("jobs.batch \"{name}\" already exists"));
    }
    if request.query_param("dryRun").is_some() {
        return FakeResponse::Json(object);
    }

    object["metadata"]["uid"] = json!(format!("uid-{name}-{}", world.helpers.created.len()));
    let kind = object["metadata"]["labels"]["kubectl-mariadb/helper"].as_str();
    let mounts_member_claim =
        !matches!(kind, Some("try" | "trial" | "rehearse" | "store" | "drill"));
    if let Some(cluster) = world
        .clusters
        .iter()
        .find(|cluster| mounts_member_claim && cluster.volumes.is_read_write_once_pod)
    {
        let pod = &cluster.members[&job_ordinal(&object)].pod;
        assert!(
            matches!(pod, super::PodState::Absent | super::PodState::Pending(_)),
            "it would wait for the pod of the member: {pod:?}"
        );
    }

    match object["metadata"]["labels"]["kubectl-mariadb/helper"].as_str() {
        Some("reset")
            if world
                .helpers
                .unwritable_volumes
                .contains(&job_ordinal(&object)) => {}
        Some("write") if command_word(&object, 3) == "form" => {
            let set = object["metadata"]["labels"]["kubectl-mariadb/set"]
                .as_str()
                .unwrap()
                .to_owned();
            world
                .cluster(&set)
                .as_galera()
                .write_solo_gvwstate(job_ordinal(&object));
        }
        Some("write") if command_word(&object, 3) == "mark" => {}
        Some("write") => simulate_grastate_write(world, &object),
        Some("seed") => {
            let set = object["metadata"]["labels"]["kubectl-mariadb/set"]
                .as_str()
                .unwrap()
                .to_owned();
            world
                .cluster(&set)
                .seeding
                .donor_by_ordinal
                .remove(&job_ordinal(&object));
        }
        Some("reset") => {
            let set = object["metadata"]["labels"]["kubectl-mariadb/set"]
                .as_str()
                .unwrap()
                .to_owned();
            world
                .cluster(&set)
                .as_galera()
                .invalidate_data(job_ordinal(&object));
        }
        _ => {}
    }

    world.helpers.created.push(object.clone());
    world.helpers.jobs.insert(name, object.clone());
    if world.helpers.hangs_on_create {
        return FakeResponse::Hang;
    }
    if world.helpers.omits_uid {
        object["metadata"]["uid"] = Value::Null;
    }
    FakeResponse::Json(object)
}

/// The word at this index of a Job's command line.
fn command_word(job: &Value, index: usize) -> &str {
    job["spec"]["template"]["spec"]["containers"][0]["command"][index]
        .as_str()
        .unwrap_or_default()
}

/// Simulates the Job that writes `grastate.dat`, and asserts that nothing else has changed the file
/// meanwhile.
fn simulate_grastate_write(world: &mut World, job: &Value) {
    let words = job["spec"]["template"]["spec"]["containers"][0]["command"]
        .as_array()
        .unwrap();
    let argument = |index: usize| words[index].as_str().unwrap().to_owned();
    let ordinal = job_ordinal(job);
    assert!(
        !world.helpers.unreadable_volumes.contains(&ordinal),
        "nothing is written to what could not be read"
    );

    let galera = world
        .cluster(
            job["metadata"]["labels"]["kubectl-mariadb/set"]
                .as_str()
                .unwrap(),
        )
        .as_galera();
    let current = galera.grastate_file(ordinal);
    assert!(
        current == argument(5) || current == argument(6),
        "it is written over what was seen, or again: {current}"
    );
    galera.write_grastate(ordinal, &argument(6));
}

/// The log of a Job that receives or moves a copy; `None` for other pods.
fn copy_job_log(world: &mut World, pod: &str) -> Option<FakeResponse> {
    let job = world.helpers.job_of_pod(pod)?.clone();
    let kind = job["metadata"]["labels"]["kubectl-mariadb/helper"].as_str();
    let task = command_word(&job, 5);
    let mark = command_word(&job, 6);
    if !matches!(kind, Some("seed" | "place")) || task == "new" {
        return None;
    }
    let set = job["metadata"]["labels"]["kubectl-mariadb/set"]
        .as_str()
        .unwrap();
    Some(FakeResponse::Text(
        200,
        world
            .cluster(set)
            .run_copy_task(job_ordinal(&job), task, mark),
    ))
}

fn pod_log(world: &World, pod: &str) -> FakeResponse {
    if let Some(job) = world.helpers.job_of_pod(pod) {
        let set = job["metadata"]["labels"]["kubectl-mariadb/set"]
            .as_str()
            .unwrap();
        let cluster = world
            .clusters
            .iter()
            .find(|cluster| cluster.name == set)
            .unwrap_or_else(|| panic!("{pod} belongs to {set}, which is no cluster"));
        if job["metadata"]["labels"]["kubectl-mariadb/helper"] == "try" {
            let image = job["spec"]["template"]["spec"]["containers"][0]["image"]
                .as_str()
                .unwrap();
            let provider = job["spec"]["template"]["spec"]["containers"][0]["command"][4]
                .as_str()
                .unwrap();
            if !provider.is_empty() && world.helpers.images_without_galera.contains(image) {
                return FakeResponse::Text(
                    200,
                    Box::leak(format!("kubectl-mariadb: missing: {provider}\n").into_boxed_str()),
                );
            }
            let text = format!(
                "\tprotocols  = 5/11/4 (gcs/repl/appl),\nmariadbd  Ver {}-MariaDB-log for Linux on x86_64 (Source)\n",
                cluster.version_of_image(image)
            );
            return FakeResponse::Text(200, Box::leak(text.into_boxed_str()));
        }
        if job["metadata"]["labels"]["kubectl-mariadb/helper"] == "rehearse" {
            let log = world.helpers.rehearsal_log;
            return FakeResponse::Text(200, log.unwrap_or("kubectl-mariadb: result: passed\n"));
        }
        if job["metadata"]["labels"]["kubectl-mariadb/helper"] == "trial" {
            let default_log = "2026-01-02  4:00:00 0 [ERROR] mariadbd: Error while setting value 'kubectl-mariadb-trial' to 'binlog_format'\n";
            return FakeResponse::Text(200, world.helpers.trial_log.unwrap_or(default_log));
        }
        if command_word(job, 3) == "mark" {
            return FakeResponse::Text(200, "kubectl-mariadb: changed\n");
        }
        if command_word(job, 3) == "form" {
            return FakeResponse::Text(200, "kubectl-mariadb: gvwstate.dat: written\n");
        }
        if job["metadata"]["labels"]["kubectl-mariadb/helper"] == "seed" {
            return FakeResponse::Text(
                200,
                "[00] 2026-01-02 04:00:00 completed OK!\nkubectl-mariadb: finished\n",
            );
        }

        let super::ClusterEngine::Galera(galera) = &cluster.engine else {
            panic!("only Galera has positions")
        };
        let helper = job["metadata"]["labels"]["kubectl-mariadb/helper"].as_str();
        if helper == Some("reset") && world.helpers.unwritable_volumes.contains(&job_ordinal(job)) {
            return FakeResponse::Text(
                200,
                "kubectl-mariadb: refused: grastate.dat cannot be written\n",
            );
        }
        if matches!(helper, Some("write" | "reset")) {
            let text = galera.grastate_file(job_ordinal(job));
            let lines = text.lines().filter(|line| {
                ["uuid:", "seqno:", "safe"]
                    .iter()
                    .any(|key| line.starts_with(key))
            });
            let fields: Vec<String> = lines
                .map(|line| {
                    line.split_whitespace()
                        .collect::<Vec<_>>()
                        .join(" ")
                        .replacen(':', "", 1)
                })
                .collect();
            let text = format!("kubectl-mariadb: grastate.dat: {} \n", fields.join(" "));
            return FakeResponse::Text(200, Box::leak(text.into_boxed_str()));
        }

        let position = galera.recovered_position(job_ordinal(job));
        let found = format!(
            "2026-01-02  4:00:00 0 [Note] WSREP: Recovered position: {position}\nkubectl-mariadb: exit 0\n"
        );
        return FakeResponse::Text(
            200,
            world
                .helpers
                .recovery_log
                .unwrap_or(Box::leak(found.into_boxed_str())),
        );
    }

    let member = world.clusters.iter().find_map(|cluster| {
        cluster
            .members
            .iter()
            .find(|(ordinal, _)| cluster.pod_name(**ordinal) == pod)
            .map(|(_, member)| member)
    });
    match member {
        Some(member) => FakeResponse::Text(200, member.log),
        None => FakeResponse::error(404, format!("pods \"{pod}\" not found")),
    }
}
