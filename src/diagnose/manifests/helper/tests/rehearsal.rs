use super::*;
use crate::manifests::helper::rehearsal::{
    ConfigMaps, Rehearsal, RehearsalOutcome, RehearsalRequest, SettingsInUse,
};
use crate::manifests::helper::variables::{array_items, push_item};

fn build_rehearsal() -> Rehearsal {
    let mut template = sample_pod_template();
    let spec = &mut template["spec"];
    spec["hostNetwork"] = json!(true);
    for (name, kind, path) in [
        ("host", "hostPath", "/host"),
        ("tls", "secret", "/extra/tls"),
    ] {
        push_item(&mut spec["volumes"], json!({"name": name, kind: {}}));
        push_item(
            &mut spec["containers"][1]["volumeMounts"],
            json!({"name": name, "mountPath": path}),
        );
    }
    let snapshot = healthy_galera();
    let ordinal = Ordinal::new(1);
    let settings = SettingsInUse {
        datadir: "/var/lib/mysql".to_owned(),
        plugins: Vec::new(),
    };
    let request = RehearsalRequest {
        ordinal,
        pod: snapshot.members[&ordinal].pod.as_ref().unwrap(),
        new_image: Some("mariadb:11.8"),
        new_options: &[],
        checks_passwords: false,
    };
    HelperBuilder {
        set: snapshot.target_workload(),
        pod_template: &template,
    }
    .rehearsal(&request, &ConfigMaps::new(), &settings, "abcdef")
    .unwrap()
}

#[test]
fn a_rehearsal_reaches_neither_data_nor_members() {
    let pod = build_rehearsal().helper.pod_manifest();
    for word in [
        "persistentVolumeClaim",
        "serviceAccountToken",
        "hostNetwork",
        "exporter",
        "mariadb:10.11",
    ] {
        assert!(!pod.to_string().contains(word), "{word}");
    }
    assert!(pod["metadata"]["labels"]["app"].is_null());
    assert_eq!(pod["spec"]["dnsPolicy"], "None");

    let mount = |path: &str| {
        array_items(&pod["spec"]["containers"][1]["volumeMounts"])
            .find(|mount| mount["mountPath"] == path)
            .unwrap()
    };
    assert_eq!(mount("/host")["readOnly"], true);
    assert_eq!(mount("/usr/sbin/mariadbd")["subPath"], "wrapper");
}

#[test]
fn only_an_error_that_the_member_would_have_too_is_a_failure() {
    let rehearsal = build_rehearsal();
    for (line, is_failure) in [
        ("[ERROR] mariadbd: unknown variable 'foo=1'", true),
        ("[ERROR] Unknown collation: 'x'", true),
        ("[ERROR] WSREP: Unrecognized parameter 'gcach.size'", true),
        (
            "SSL error: Unable to get certificate from '/extra/tls/x'",
            true,
        ),
        (
            "SSL error: Unable to get certificate from '/extra/x'",
            false,
        ),
        (
            "[ERROR] mariadbd: File '/var/lib/mysql/key' not found\n[ERROR] Unknown/unsupported storage engine: InnoDB",
            false,
        ),
        (
            "[ERROR] mariadbd: Error while setting value '' to 'server_id'",
            false,
        ),
        (
            "[ERROR] /kubectl-mariadb/mariadbd: Out of memory (Needed 9 bytes)",
            false,
        ),
        ("Killed", false),
    ] {
        let outcome =
            rehearsal.judge_server_log(&format!("{line}\nkubectl-mariadb: result: start\n"));
        assert_ne!(outcome, RehearsalOutcome::Passed);
        assert_eq!(
            matches!(outcome, RehearsalOutcome::Failed(_)),
            is_failure,
            "{line}"
        );
    }
}
