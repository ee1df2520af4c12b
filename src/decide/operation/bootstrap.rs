//! The bootstrap pod: it runs outside of the StatefulSet and bootstraps the cluster on the volume of one ordinal. Only this pod has the
//! bootstrap switch (safety A6).

use serde_json::{Value, json};

use crate::decide::helper::switch::{ServerOption, tell};
use crate::decide::helper::variables::name_as;
use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;

/// The name of the bootstrap pod of an ordinal: no StatefulSet adopts a pod with such a name.
#[must_use]
pub fn bootstrap_name(set: &str, ordinal: Ordinal) -> String {
    format!("{}-bootstrap", ordinal.pod(set))
}

/// A condition that is never set, so that a pod with this gate is never Ready: only Services that publish unready addresses lead to it.
const GATE: &str = "kubectl-mariadb/traffic";
/// Marks the bootstrap pod; the value is the name of the StatefulSet.
pub const LABEL: &str = "kubectl-mariadb/bootstrap";

/// The pod, created from the pod template: the same containers, the host name by which the others find it, the volumes of its
/// ordinal. No StatefulSet adopts a pod with such a name, and its containers are not restarted. `holds`: it is never Ready. `told`: the
/// option that its server gets.
///
/// # Errors
/// Why it cannot be made, as one sentence.
pub fn pod(
    set: &StatefulSet,
    template: &Value,
    ordinal: Ordinal,
    holds: bool,
    told: ServerOption,
) -> Result<Value, String> {
    pod_with_host(set, template, (ordinal, ordinal), holds, told)
}

/// [`pod`] on the volumes of `ordinal`, with the host name and the labels of `host`.
///
/// # Errors
/// As [`pod`].
pub fn pod_with_host(
    set: &StatefulSet,
    template: &Value,
    (ordinal, host): (Ordinal, Ordinal),
    holds: bool,
    told: ServerOption,
) -> Result<Value, String> {
    let own = host.pod(&set.name);
    let mut labels = template["metadata"]["labels"].clone();
    if !labels.is_object() {
        return Err("the pod template has no labels".to_owned());
    }
    labels["statefulset.kubernetes.io/pod-name"] = json!(own);
    labels["apps.kubernetes.io/pod-index"] = json!(host.to_string());
    labels[LABEL] = json!(set.name);
    let mut annotations = template["metadata"]["annotations"].clone();
    if !annotations.is_object() {
        annotations = json!({});
    }
    let mut spec = template["spec"].clone();
    spec["restartPolicy"] = json!("Never");
    spec["hostname"] = json!(own);
    spec["subdomain"] = json!(set.service_name);
    spec["volumes"] = json!(volumes(set, &spec, &ordinal.pod(&set.name)));
    if holds {
        let gates = spec["readinessGates"]
            .as_array()
            .into_iter()
            .flatten()
            .cloned();
        spec["readinessGates"] = gates.chain([json!({"conditionType": GATE})]).collect();
    }
    for kind in ["containers", "initContainers"] {
        spec.get_mut(kind)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
            .for_each(|container| name_as(container, &own));
    }
    tell(set, &mut annotations, &mut spec, told)?;
    // Not as controller: then it would be a member. The garbage collector deletes it with the StatefulSet.
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": set.name, "uid": set.uid});
    Ok(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": bootstrap_name(&set.name, ordinal), "labels": labels, "annotations": annotations, "ownerReferences": [owner],
        },
        "spec": spec,
    }))
}

fn volumes(set: &StatefulSet, spec: &Value, pod: &str) -> Vec<Value> {
    let claims = set.claim_templates.iter();
    let claims =
        claims.map(|template| json!({"name": template, "persistentVolumeClaim": {"claimName": format!("{template}-{pod}")}}));
    let is_claim = |volume: &&Value| {
        set.claim_templates
            .iter()
            .any(|template| volume["name"] == template.as_str())
    };
    let others = spec["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|volume| !is_claim(volume))
        .cloned();
    claims.chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::kubernetes::{Chart, ChartKind};
    use crate::model::testing::healthy_galera;

    fn set() -> StatefulSet {
        healthy_galera().objects.stateful_set
    }

    /// The pod of a template whose database container is `container`.
    fn made(set: &StatefulSet, ordinal: u32, container: Value) -> Result<Value, String> {
        let mut container = container;
        container["name"] = json!(set.layout.container);
        let template =
            json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [container]}});
        pod(
            set,
            &template,
            Ordinal(ordinal),
            false,
            ServerOption::Bootstrap,
        )
    }

    fn variable<'a>(pod: &'a Value, name: &str) -> &'a Value {
        let variables = pod["spec"]["containers"][0]["env"].as_array().unwrap();
        &variables
            .iter()
            .find(|variable| variable["name"] == name)
            .unwrap_or(&Value::Null)["value"]
    }

    #[test]
    fn it_is_the_sets_pod_but_for_the_switch() {
        let set = set();
        let template = json!({
            "metadata": {"labels": {"app": "db"}},
            "spec": {
                "containers": [{"name": set.layout.container, "command": ["bash", "/start.sh"], "volumeMounts": [{"name": "data"}]}],
                "volumes": [{"name": "config", "configMap": {"name": "db"}}], "terminationGracePeriodSeconds": 60,
            },
        });
        let pod = pod(&set, &template, Ordinal(0), false, ServerOption::Bootstrap).unwrap();
        assert_eq!(
            Ordinal::of_pod("db", pod["metadata"]["name"].as_str().unwrap()),
            None,
            "a set would adopt it"
        );
        assert_eq!(pod["metadata"]["labels"]["app"], "db");
        assert_eq!(
            (&pod["spec"]["hostname"], &pod["spec"]["restartPolicy"]),
            (&json!("db-0"), &json!("Never"))
        );
        assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], 60);
        assert_eq!(
            pod["spec"]["containers"][0]["command"],
            template["spec"]["containers"][0]["command"]
        );
        let claims: Vec<&Value> = pod["spec"]["volumes"]
            .as_array()
            .unwrap()
            .iter()
            .map(|volume| &volume["name"])
            .collect();
        assert!(
            claims.contains(&&json!("config")) && claims.contains(&&json!(set.claim_templates[0])),
            "{claims:?}"
        );
        assert!(
            pod["metadata"]["ownerReferences"][0]["controller"].is_null(),
            "it would be a member"
        );
        assert!(
            pod["spec"]
                .as_object()
                .unwrap()
                .values()
                .all(|value| !value.is_null()),
            "{pod:#}"
        );
        let none = json!({"metadata": {"labels": {}}, "spec": {"containers": []}});
        assert!(super::pod(&set, &none, Ordinal(0), false, ServerOption::Bootstrap).is_err());
        let gates = &super::pod(&set, &template, Ordinal(0), true, ServerOption::Bootstrap)
            .unwrap()["spec"]["readinessGates"];
        assert_eq!(
            (&pod["spec"]["readinessGates"], gates),
            (&Value::Null, &json!([{"conditionType": GATE}]))
        );
    }

    /// The switch is in a directory of its own, whatever the pod template mounts.
    #[test]
    fn the_switch_does_not_depend_on_how_the_configuration_is_mounted() {
        let folder = json!([{"name": "config", "mountPath": "/etc/mysql/conf.d"}]);
        let file =
            json!([{"name": "config", "mountPath": "/etc/mysql/my.cnf", "subPath": "my.cnf"}]);
        for mounts in [folder, file, Value::Null] {
            let pod = made(&set(), 1, json!({"volumeMounts": mounts})).unwrap();
            let own = pod["spec"]["containers"][0]["volumeMounts"]
                .as_array()
                .unwrap()
                .last()
                .unwrap();
            assert_eq!(
                (&own["mountPath"], &own["subPath"]),
                (&json!("/kubectl-mariadb"), &Value::Null)
            );
            assert_eq!(
                (variable(&pod, "MYSQL_HOME"), variable(&pod, "MARIADB_HOME")),
                (&json!("/kubectl-mariadb"), &json!("/kubectl-mariadb"))
            );
            let volume = pod["spec"]["volumes"]
                .as_array()
                .unwrap()
                .iter()
                .find(|volume| volume["name"] == own["name"])
                .unwrap();
            assert_eq!(volume["downwardAPI"]["items"][0]["path"], "my.cnf");
            assert_eq!(
                pod["metadata"]["annotations"]["kubectl-mariadb/my.cnf"],
                "[galera]\nwsrep_new_cluster=ON\n"
            );
        }
    }

    #[test]
    fn a_my_cnf_that_the_server_reads_already_is_read_all_the_same() {
        let pod = made(
            &set(),
            0,
            json!({"env": [{"name": "MYSQL_HOME", "value": "/own/"}]}),
        )
        .unwrap();
        assert_eq!(
            pod["metadata"]["annotations"]["kubectl-mariadb/my.cnf"],
            "!include /own/my.cnf\n[galera]\nwsrep_new_cluster=ON\n"
        );
        assert_eq!(
            pod["spec"]["containers"][0]["env"]
                .as_array()
                .unwrap()
                .len(),
            2,
            "each once"
        );
        let elsewhere = json!({"env": [{"name": "MYSQL_HOME", "valueFrom": {"configMapKeyRef": {"name": "a", "key": "b"}}}]});
        assert!(
            made(&set(), 0, elsewhere)
                .unwrap_err()
                .contains("MYSQL_HOME")
        );
    }

    /// Then the server reads no other file, and only an argument reaches it.
    #[test]
    fn with_a_file_of_its_own_the_server_is_told_by_an_argument() {
        for container in [
            json!({"args": ["--defaults-file=/own.cnf"]}),
            json!({"command": ["/usr/sbin/mariadbd"], "args": ["--defaults-file=/own.cnf"]}),
            json!({"command": ["docker-entrypoint.sh", "mariadbd", "--no-defaults"]}),
        ] {
            let pod = made(&set(), 0, container).unwrap();
            assert_eq!(
                pod["spec"]["containers"][0]["args"]
                    .as_array()
                    .unwrap()
                    .last(),
                Some(&json!("--wsrep-new-cluster"))
            );
        }
        let script = json!({"command": ["sh", "-c", "exec mariadbd --defaults-file=/own.cnf"]});
        assert!(made(&set(), 0, script).unwrap_err().contains("starts sh"));
    }

    #[test]
    fn the_bitnami_image_is_told_by_its_variable_and_by_the_name_of_its_member() {
        let mut set = set();
        set.layout.chart = Some(Chart {
            kind: ChartKind::BitnamiGalera,
            version: None,
        });
        let name = json!({"name": "MY_POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
        let address =
            json!({"name": "MY_POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}});
        let no = json!({"name": "MARIADB_GALERA_CLUSTER_BOOTSTRAP", "value": "no"});
        let pod = made(&set, 1, json!({"env": [name, address, no]})).unwrap();
        let yes = json!({"name": "MARIADB_GALERA_CLUSTER_BOOTSTRAP", "value": "yes"});
        assert_eq!(
            pod["spec"]["containers"][0]["env"],
            json!([{"name": "MY_POD_NAME", "value": "db-1"}, address, yes])
        );
        assert!(
            pod["spec"]["containers"][0]["volumeMounts"].is_null(),
            "its server reads one file only"
        );
    }
}
