//! An ephemeral container that gets the passwords which the server's next container would get.

use serde_json::{Value, json};

use model::kubernetes::json::items;

/// It must not delay the end of its pod.
const IDLE_SCRIPT: &str = "trap 'exit 0' TERM; sleep 120 & wait";

/// It starts only if the Secrets `required` exist: the files of a deleted one stay in a running pod.
/// `None` if the running pod or its template has no container `server`.
#[must_use]
pub fn build_password_container(
    pod: &Value,
    template: &Value,
    server: &str,
    required: &[&str],
) -> Option<Value> {
    let [present, next] = [pod, template].map(|it| {
        items(&it["spec"]["containers"])
            .iter()
            .find(|it| it["name"] == server)
    });
    let (present, next) = (present?, next?);
    let has_secret = |name: &Value| {
        items(&pod["spec"]["volumes"]).iter().any(|it| {
            it["name"] == *name && (it["secret"].is_object() || it["projected"].is_object())
        })
    };
    let mut variables = items(&next["env"]).to_vec();
    let mut mounts = Vec::new();
    for mount in items(&present["volumeMounts"])
        .iter()
        .filter(|it| has_secret(&it["name"]))
    {
        let path = mount["mountPath"].as_str()?;
        // Kubernetes allows no subPath here, so such a file becomes a folder.
        if let Some(file) = mount["subPath"].as_str() {
            let users = Vec::from_iter(variables.iter_mut().filter(|it| it["value"] == path));
            if users.is_empty() {
                continue;
            }
            for variable in users {
                variable["value"] = json!(format!("{path}/{file}"));
            }
        }
        mounts.push(json!({"name": mount["name"], "mountPath": path, "readOnly": true}));
    }
    let mut sources = items(&next["envFrom"]).to_vec();
    sources.extend(
        required
            .iter()
            .map(|it| json!({"prefix": "UNUSED_", "secretRef": {"name": it}})),
    );
    Some(json!({
        "name": format!("kubectl-mariadb-{}", items(&pod["spec"]["ephemeralContainers"]).len()),
        "image": present["image"],
        "imagePullPolicy": "IfNotPresent",
        "securityContext": present["securityContext"],
        "command": ["sh", "-c", IDLE_SCRIPT],
        "env": variables,
        "envFrom": sources,
        "volumeMounts": mounts,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_has_the_next_variables_and_no_data() {
        let pod = json!({"spec": {
            "containers": [{"name": "db", "volumeMounts": [{"name": "data"}, {"name": "keys", "mountPath": "/pw", "subPath": "a"}]}],
            "volumes": [{"name": "data", "emptyDir": {}}, {"name": "keys", "secret": {}}],
        }});
        let template = json!({"spec": {"containers": [{"name": "db", "env": [{"name": "PW_FILE", "value": "/pw"}]}]}});
        let container = build_password_container(&pod, &template, "db", &["keys"]).unwrap();
        assert_eq!(
            container["volumeMounts"],
            json!([{"name": "keys", "mountPath": "/pw", "readOnly": true}])
        );
        assert_eq!(container["env"][0]["value"], "/pw/a");
        assert_eq!(container["envFrom"][0]["secretRef"]["name"], "keys");
    }
}
