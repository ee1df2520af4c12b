//! `kubectl` for the model world. It rejects every verb, flag and object that it does not know.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::world::{PodState, SimCluster};

use super::shell::Invocation;
use super::site::{OUT_OF_SERVICE, Site};
use super::user::Defect;

const FLAGS_WITH_VALUE: &[&str] = &[
    "-c",
    "-f",
    "-l",
    "-L",
    "-n",
    "-o",
    "-p",
    "--context",
    "--type",
];

/// A command line of `kubectl`.
struct Arguments<'a> {
    /// Verb, kind and names. `statefulset/db` counts as two.
    positional: Vec<&'a str>,
    flags: BTreeMap<&'a str, &'a str>,
}

impl<'a> Arguments<'a> {
    fn parse(words: &'a [String]) -> Self {
        let mut positional = Vec::new();
        let mut flags = BTreeMap::new();
        let mut words = words.iter().map(String::as_str);

        while let Some(word) = words.next() {
            if FLAGS_WITH_VALUE.contains(&word) {
                flags.insert(word, words.next().unwrap_or_default());
            } else if word.starts_with('-') {
                flags.extend([word.split_once('=').unwrap_or((word, "true"))]);
            } else if word.contains('=') {
                positional.push(word);
            } else {
                positional.extend(word.split('/'));
            }
        }
        Self { positional, flags }
    }

    fn flag(&self, name: &str) -> Result<&'a str, Defect> {
        let value = self.flags.get(name).copied();
        value.ok_or_else(|| unusable(format!("{name} is missing")))
    }

    /// Applies the patch of `-p` to `object`.
    fn patch(&self, object: &mut Value) -> Result<(), Defect> {
        let patch: Value = serde_json::from_str(self.flag("-p")?).map_err(unusable)?;
        if self.flag("--type")? == "merge" {
            json_patch::merge(object, &patch);
            return Ok(());
        }
        let operations: json_patch::Patch = serde_json::from_value(patch).map_err(unusable)?;
        json_patch::patch(object, &operations).map_err(unusable)
    }
}

fn unusable(reason: impl ToString) -> Defect {
    Defect::Unusable(reason.to_string())
}

/// Runs a `kubectl` command, and returns whether it changed the cluster.
pub fn run(site: &Site, invocation: &Invocation) -> Result<bool, Defect> {
    let args = Arguments::parse(&invocation.words[1..]);

    let output = match args.positional[..] {
        ["get", "statefulset", "db"] => site.with_cluster(|cluster| cluster.stateful_set()),
        ["patch"] if args.flags.contains_key("--local") => {
            let mut object = read_file(site, args.flag("-f")?)?;
            args.patch(&mut object)?;
            object
        }
        ["get" | "describe" | "logs", ..] => {
            check_object_exists(site, &args.positional)?;
            Value::Null
        }
        _ => return change(site, &args).map(|()| true),
    };

    if let Some(file) = &invocation.stdout {
        // Without `-o`, kubectl prints a table or a sentence.
        args.flag("-o")?;
        std::fs::write(site.folder().join(file), output.to_string()).unwrap();
    }
    Ok(false)
}

fn read_file(site: &Site, name: &str) -> Result<Value, Defect> {
    let text = std::fs::read_to_string(site.folder().join(name));
    let text = text.map_err(|error| unusable(format!("{name}: {error}")))?;
    serde_json::from_str(&text).map_err(unusable)
}

fn check_object_exists(site: &Site, positional: &[&str]) -> Result<(), Defect> {
    let is_operated = site.with_cluster(|cluster| cluster.operator.is_some());
    let exists = match positional {
        ["logs", pod] | [_, "pod", pod] => site.with_cluster(|it| ordinal_of(it, pod)).is_ok(),
        [_, "node", node] => site.world.lock().nodes.contains_key(*node),
        [_, "mariadbs.k8s.mariadb.com", "db"] => is_operated,
        [_, "statefulset", "db"] | ["get", "pvc" | "pods" | "endpointslices"] => true,
        _ => false,
    };
    if exists {
        Ok(())
    } else {
        Err(unusable("the object does not exist"))
    }
}

fn ordinal_of(cluster: &SimCluster, pod: &str) -> Result<u32, Defect> {
    let mut members = cluster.members.iter();
    let found = members
        .find(|(ordinal, it)| cluster.pod_name(**ordinal) == pod && it.pod != PodState::Absent);
    let ordinal = found.map(|(ordinal, _)| *ordinal);
    ordinal.ok_or_else(|| unusable(format!("there is no pod {pod}")))
}

fn change(site: &Site, args: &Arguments) -> Result<(), Defect> {
    if let ["taint", "node", node, taint] = args.positional[..]
        && taint == format!("{OUT_OF_SERVICE}=nodeshutdown:NoExecute")
    {
        site.surroundings().tainted_nodes.insert(node.to_owned());
        return Ok(());
    }

    site.with_cluster(|cluster| match &args.positional[..] {
        ["scale", "statefulset" | "sts", "db"] => {
            cluster.scale_from_outside(args.flag("--replicas")?.parse().map_err(unusable)?);
            Ok(())
        }
        ["delete", "pod", pods @ ..] if !pods.is_empty() => {
            pods.iter().try_for_each(|pod| delete_pod(cluster, pod))
        }
        // Without the flag, kubectl would wait until the pod is deleted, too.
        ["delete", "pvc", claim] if args.flag("--wait")? == "false" => {
            let ordinal = ordinal_of(cluster, claim.trim_start_matches("data-"))?;
            cluster.member(ordinal).is_claim_deleted = true;
            Ok(())
        }
        ["patch", "mariadbs.k8s.mariadb.com", "db"] => {
            let mut object = json!({"spec": cluster.operator().spec});
            args.patch(&mut object)?;
            cluster.edit_operator_spec(|spec| *spec = object["spec"].take());
            Ok(())
        }
        ["patch", "statefulset" | "sts", "db"] => patch_stateful_set(cluster, args),
        ["patch", "service", name] => patch_service(cluster, name, args),
        ["replace"] => replace_stateful_set(cluster, args, read_file(site, args.flag("-f")?)?),
        _ => Err(unusable("the kubectl of this test does not know it")),
    })
}

fn delete_pod(cluster: &mut SimCluster, pod: &str) -> Result<(), Defect> {
    let ordinal = ordinal_of(cluster, pod)?;
    if cluster.engine.is_running(ordinal) {
        cluster.engine.stop(ordinal);
    }

    let member = cluster.member(ordinal);
    member.pod = PodState::Absent;
    member.pod_recreations += 1;
    member.has_claim &= !std::mem::take(&mut member.is_claim_deleted);
    Ok(())
}

fn patch_stateful_set(cluster: &mut SimCluster, args: &Arguments) -> Result<(), Defect> {
    let mut object = cluster.stateful_set();
    args.patch(&mut object)?;

    let number = |path: &str| {
        let value = object.pointer(path).and_then(Value::as_u64);
        u32::try_from(value.unwrap_or(0)).unwrap()
    };
    cluster.controller.first_ordinal = number("/spec/ordinals/start");
    cluster.partition = number("/spec/updateStrategy/rollingUpdate/partition");
    cluster.scale_from_outside(number("/spec/replicas"));
    Ok(())
}

fn patch_service(cluster: &mut SimCluster, name: &str, args: &Arguments) -> Result<(), Defect> {
    let mut services = cluster.services().into_iter();
    let service = services.find(|service| service["metadata"]["name"] == name);
    let mut service = service.ok_or_else(|| unusable("there is no such Service"))?;
    args.patch(&mut service)?;

    let pod = service["spec"]["selector"]["statefulset.kubernetes.io/pod-name"].as_str();
    cluster.client_service_target = Some(ordinal_of(cluster, pod.unwrap_or_default())?);
    Ok(())
}

/// The claim template of the world never changes, so this only checks that the command is right.
fn replace_stateful_set(cluster: &SimCluster, args: &Arguments, new: Value) -> Result<(), Defect> {
    args.flag("--force")?;
    if args.flag("--cascade")? != "orphan" {
        return Err(unusable("it deletes the pods"));
    }

    let mut expected = cluster.stateful_set();
    let request = &mut expected["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"];
    request["storage"] = json!(format!("{}Gi", cluster.volumes.size_gi(0).0));
    if new == expected {
        Ok(())
    } else {
        Err(unusable(
            "the file is not the StatefulSet with the new size",
        ))
    }
}
