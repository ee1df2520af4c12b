//! What a container of a pod or of a pod template mounts.

use serde_json::Value;

use model::kubernetes::{Mount, VolumeSource};

use super::{TemplateVolume, VolumeMount};

impl VolumeMount {
    pub(crate) fn to_model(&self, volumes: &[TemplateVolume], claim_templates: &[String]) -> Mount {
        let (source, shared_pvc_name) =
            volume_source_and_pvc_name(&self.name, volumes, claim_templates);

        Mount {
            path: self.mount_path.clone(),
            volume: self.name.clone(),
            source,
            shared_pvc_name,
            sub_path: self.sub_path_expr.clone().or_else(|| self.sub_path.clone()),
        }
    }
}

impl TemplateVolume {
    pub(crate) fn claim_name(&self) -> Option<String> {
        self.source_by_kind.get("persistentVolumeClaim")?["claimName"]
            .as_str()
            .map(str::to_owned)
    }
}

/// Returns the kind of the volume `name`, and the name of its PVC if the pod template names one.
fn volume_source_and_pvc_name(
    name: &str,
    volumes: &[TemplateVolume],
    claim_templates: &[String],
) -> (VolumeSource, Option<String>) {
    if claim_templates.iter().any(|template| template == name) {
        return (VolumeSource::Claim, None);
    }

    let kind = volumes
        .iter()
        .find(|volume| volume.name == name)
        .and_then(|volume| volume.source_by_kind.first_key_value());
    let text = |value: &Value, field: &str| value[field].as_str().map(str::to_owned);
    match kind.map(|(kind, value)| (kind.as_str(), value)) {
        Some(("persistentVolumeClaim", value)) => (VolumeSource::Claim, text(value, "claimName")),
        // An inline CSI volume and an ephemeral PVC are created for their pod.
        Some(("emptyDir" | "ephemeral" | "csi", _)) => (VolumeSource::EmptyDir, None),
        Some(("hostPath", value)) => (
            VolumeSource::HostPath(text(value, "path").unwrap_or_default()),
            None,
        ),
        None
        | Some(("configMap" | "secret" | "projected" | "downwardAPI" | "image" | "gitRepo", _)) => {
            (VolumeSource::Other, None)
        }
        Some((kind, value)) => {
            // Nested objects can have credentials.
            let fields = value
                .as_object()
                .into_iter()
                .flatten()
                .filter(|(_, it)| !it.is_object());
            let address = Vec::from_iter(fields.map(|(key, it)| format!("{key}: {it}")));
            (
                VolumeSource::Remote(format!("{kind} ({})", address.join(", "))),
                None,
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_mount_has_the_address_of_its_share_and_its_sub_path() {
        let mount = json!({"name": "data", "mountPath": "/db", "subPathExpr": "$(DIR)/$(POD)"});

        let volume = json!({"name": "data", "nfs": {"path": "/a", "server": "nas"}});

        let mount = from_value::<VolumeMount>(mount)
            .unwrap()
            .to_model(&[from_value(volume).unwrap()], &[]);
        assert_eq!(mount.sub_path.unwrap(), "$(DIR)/$(POD)");
        assert_eq!(
            mount.source,
            VolumeSource::Remote(r#"nfs (path: "/a", server: "nas")"#.to_owned())
        );
    }
}
