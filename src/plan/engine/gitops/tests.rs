use std::collections::BTreeSet;

use serde_json::{Value, json};

use diagnose::manager::chart::IMAGE_TAG_VALUE;
use diagnose::operation::goal::Goal;
use model::kubernetes::gitops::definition::GitOpsDefinition;
use model::kubernetes::gitops::record::{
    AppliedKind, AppliedObject, FieldRole, GitOpsRecord, Pause, TrackedField,
};
use model::kubernetes::gitops::{GitOpsKind, GitOpsOwner};
use model::testing::healthy_galera;

use super::commit::{chart_lines, commit_parts};
use super::fields::WrittenField;
use super::manifest::CompletedChanges;
use super::resume::{CommitEvidence, Drift, PausedOwner};
use crate::engine::decision::Step;
use crate::engine::decision::StepId;
use crate::engine::decision::action::Action;
use diagnose::manager::rollout::RolloutSettings;

fn owner(kind: GitOpsKind) -> GitOpsOwner {
    GitOpsOwner {
        kind,
        ..GitOpsOwner::application("cd_shop")
    }
}

fn db() -> AppliedObject {
    AppliedObject {
        kind: AppliedKind::StatefulSet,
        name: "db".to_owned(),
    }
}

fn new_image(kind: GitOpsKind, from: &str, to: &str) -> Drift {
    let field = TrackedField {
        owner: owner(kind),
        object: db(),
        pointer: "/spec/containers/1/image".to_owned(),
        role: FieldRole::Image,
        chart_value: Some("image".to_owned()),
        before: from.into(),
        may_be_committed: true,
        was_out_of_sync: false,
        is_precaution: false,
    };
    let live = json!({"metadata": {"namespace": "shop"}, "spec": {"containers": [{"name": "metrics"}, {"name": "db", "image": to}]}});
    Drift { field, live }
}

#[test]
fn an_optional_field_is_free_only_with_evidence() {
    let written = WrittenField {
        object: db(),
        path: "/spec/podIndex".to_owned(),
        role: FieldRole::Primary,
        leaves_failed_primary: false,
    };
    let manager = |name: &str, field: &str| json!({"manager": name, "operation": "Apply", "fieldsV1": {"f:spec": {field: {}}}});
    let applied = |spec: Value| json!({"annotations": {"kubectl.kubernetes.io/last-applied-configuration": json!({"spec": spec}).to_string()}});
    let of_other_field = manager("argocd-controller", "f:image");
    let unseen = GitOpsRecord::default();
    let seen = GitOpsRecord {
        known_fields: [(db(), written.path.clone())].into(),
        ..GitOpsRecord::default()
    };

    for (mut metadata, record, is_tracked) in [
        (json!({}), &unseen, true),
        (applied(json!({"podIndex": 0})), &unseen, true),
        (applied(json!({})), &seen, false),
        (
            json!({"managedFields": [manager("argocd-controller", "f:podIndex")]}),
            &unseen,
            true,
        ),
        (
            json!({"managedFields": [of_other_field, manager("mariadb-operator", "f:podIndex")]}),
            &unseen,
            false,
        ),
        (
            json!({"managedFields": [of_other_field, manager("kubectl-edit", "f:podIndex")]}),
            &unseen,
            true,
        ),
        (json!({"managedFields": [of_other_field]}), &seen, true),
        (
            json!({"ownerReferences": [{"controller": true}]}),
            &unseen,
            false,
        ),
    ] {
        metadata["labels"] = json!({"argocd.argoproj.io/instance": "shop"});
        let live = json!({"metadata": metadata, "spec": {"podIndex": 0}});
        assert_eq!(
            written.track(&healthy_galera(), &live, record).is_some(),
            is_tracked,
            "{live}"
        );

        let in_failover = WrittenField {
            leaves_failed_primary: true,
            ..written.clone()
        };
        let is_applied = metadata["ownerReferences"].is_null();
        assert_eq!(
            in_failover
                .track(&healthy_galera(), &live, record)
                .map(|it| it.is_precaution),
            is_applied.then_some(!is_tracked)
        );
    }
}

#[test]
fn the_lines_fit_a_manifest_or_the_values_of_a_chart() {
    use GitOpsKind::{HelmRelease, Kustomization};
    for (kind, from, to, lines) in [
        (
            Kustomization,
            "a:1",
            "a:2",
            json!({"spec": {"containers": [{"name": "db", "image": "a:2"}]}}),
        ),
        (
            HelmRelease,
            "r:5000/a:1",
            "r:5000/a:2",
            json!({"image": {"tag": "2"}}),
        ),
        (
            HelmRelease,
            "a:1@sha256:ab",
            "a:2",
            json!({"image": {"tag": "2", "digest": ""}}),
        ),
        (
            HelmRelease,
            "a:1",
            "quay.io/b/a:2",
            json!({
                "image": {"registry": "quay.io", "repository": "b/a", "tag": "2"},
                "global": {"security": {"allowInsecureImages": true}},
            }),
        ),
    ] {
        assert_eq!(commit_parts(&[new_image(kind, from, to)])[0].lines, lines);
    }
}

#[test]
fn only_a_later_comparison_proves_a_commit() {
    use GitOpsKind::{Application, HelmRelease};
    let compared = |status: &str, day: u8| json!({"reconciledAt": format!("2026-01-0{day}T00:00:00Z"), "resources": [{"kind": "StatefulSet", "namespace": "shop", "name": "db", "status": status}]});
    let values = |tag: &str| json!({"spec": {"values": {"image": {"tag": tag}}}});
    let ignoring =
        json!({"ignoreDifferences": [{"jqPathExpressions": [".spec.containers[].image"]}]});

    for (kind, object, expected) in [
        (
            Application,
            json!({"status": compared("Synced", 3)}),
            Some(true),
        ),
        (Application, json!({"status": compared("Synced", 1)}), None),
        (
            Application,
            json!({"status": compared("Synced", 3), "spec": ignoring}),
            None,
        ),
        (
            Application,
            json!({"status": compared("OutOfSync", 3)}),
            Some(false),
        ),
        (HelmRelease, values("11.8"), None),
        (HelmRelease, values("10.11"), Some(false)),
        (HelmRelease, json!({}), None),
    ] {
        let drift = new_image(kind, "mariadb:10.11", "mariadb:11.8");
        let record = GitOpsRecord {
            fields: vec![drift.field.clone()],
            changed_at: "2026-01-02T00:00:00Z".parse().ok(),
            ..GitOpsRecord::default()
        };
        let definition = GitOpsDefinition {
            owner: owner(kind),
            object: object.clone(),
        };
        let found = match drift.evidence(
            &record,
            &[PausedOwner {
                definition,
                has_same_input: false,
            }],
        ) {
            CommitEvidence::Present => Some(true),
            CommitEvidence::Unknown(_) => None,
            CommitEvidence::Absent(_) => Some(false),
        };
        assert_eq!(found, expected, "{object}");
    }
}

#[test]
fn a_sync_to_a_newer_or_pinned_image_is_no_revert() {
    let drift = |to| new_image(GitOpsKind::Kustomization, "mariadb:10.11", to);
    for (synced, is_revert) in [
        ("mariadb:10.11", true),
        ("mariadb:11.4", true),
        ("mariadb:11.8.3", false),
    ] {
        assert_eq!(
            drift("mariadb:11.8").is_reverted_in(&drift(synced).live),
            is_revert,
            "{synced}"
        );
    }
}

#[test]
fn the_last_of_two_clusters_ends_a_shared_pause() {
    let original = json!({"metadata": {"annotations": {}}, "spec": {"syncPolicy": {"automated": {"prune": true}}}});
    let mut definition = GitOpsDefinition {
        owner: owner(GitOpsKind::Application),
        object: original.clone(),
    };
    let pause = Pause {
        owner: definition.owner.clone(),
        before: Value::Null,
        application: None,
        revision: None,
    };
    for cluster in ["a/db", "b/db"] {
        let patch = definition.pause_patch(&pause, cluster).unwrap();
        json_patch::merge(&mut definition.object, &patch);
    }
    assert_eq!(definition.mark().unwrap().clusters.len(), 2);

    for others in [BTreeSet::from(["b/db".to_owned()]), BTreeSet::new()] {
        assert!(!definition.is_active());
        let patch = definition.resume_patch(&pause, &others).unwrap();
        json_patch::merge(&mut definition.object, &patch);
    }
    assert_eq!(definition.object, original);
}

#[test]
fn an_object_that_was_never_synced_needs_only_a_new_commit() {
    let mut drift = new_image(GitOpsKind::Application, "a:1", "a:2");
    drift.field.was_out_of_sync = true;
    let record = GitOpsRecord {
        fields: vec![drift.field.clone()],
        ..GitOpsRecord::default()
    };
    let object = json!({"status": {"resources": [{"kind": "StatefulSet", "namespace": "shop", "name": "db", "status": "OutOfSync"}]}});
    for has_same_input in [true, false] {
        let definition = GitOpsDefinition {
            owner: drift.field.owner.clone(),
            object: object.clone(),
        };
        let evidence = drift.evidence(
            &record,
            &[PausedOwner {
                definition,
                has_same_input,
            }],
        );
        assert_eq!(
            matches!(evidence, CommitEvidence::Absent(_)),
            has_same_input
        );
    }
}

#[test]
fn a_chart_without_a_value_for_the_digest_gets_it_in_the_tag() {
    let lines = |to: &str| chart_lines(IMAGE_TAG_VALUE, &json!("a:1"), &json!(to));
    assert_eq!(
        lines("a:2@sha256:ab"),
        Some(json!({"image": {"tag": "2@sha256:ab"}}))
    );
    assert_eq!(lines("a@sha256:ab"), None);
}

#[test]
fn a_manifest_gets_the_replicas_after_a_scale_but_not_after_a_stop() {
    let snapshot = healthy_galera();
    let range = snapshot.ordinal_range();
    let step = Step::change_ordinal_range(
        StepId::RestoreReplicas,
        "scale",
        range,
        range.with_replicas(5),
    );
    let changes = |goal| CompletedChanges {
        goal,
        actions: vec![&step.action],
        snapshot: &snapshot,
    };
    assert_eq!(changes(Goal::Stop).lasting_fields(), []);

    let scale = changes(Goal::Scale);
    let parts = |live| scale.parts(&[(scale.lasting_fields().remove(0), live)]);
    let mut live = json!({"spec": {"replicas": 5}});
    assert_eq!(parts(live.clone())[0].lines, live);
    live["metadata"] = json!({"ownerReferences": [{"controller": true}]});
    assert_eq!(parts(live), []);
}

#[test]
fn the_finish_of_an_upgrade_names_the_image_unless_the_manifest_has_it() {
    let snapshot = model::testing::healthy_galera();
    let held = RolloutSettings::from_snapshot(&snapshot)
        .unwrap()
        .with_partition(2);
    let action = Action::SetImageAndPartition {
        to: held.with_partition(0),
        from: held.clone(),
        template_revision: None,
    };
    let finish = CompletedChanges {
        goal: Goal::Upgrade,
        actions: vec![&action],
        snapshot: &snapshot,
    };
    let with_image = |image: &str| {
        let name = &snapshot.target_workload().pod_layout.server_container;
        json!({"spec": {"template": {"spec": {"containers": [{"name": name, "image": image}]}}}})
    };
    for (applied, is_named) in [("mariadb:old", true), (held.image.as_str(), false)] {
        let mut live = with_image(&held.image);
        live["metadata"]["annotations"][model::declared::LAST_APPLIED_ANNOTATION] =
            json!(with_image(applied).to_string());
        let fields = finish
            .lasting_fields()
            .into_iter()
            .map(|field| (field, live.clone()));
        let parts = finish.parts(&Vec::from_iter(fields));
        let has_image = parts
            .iter()
            .any(|part| part.lines.to_string().contains(&held.image));
        assert_eq!(has_image, is_named, "{parts:?}");
    }
}

#[test]
fn an_idle_helm_release_confirms_nothing_without_a_new_release() {
    let release = |version: u64, mode: &str| GitOpsDefinition {
        owner: owner(GitOpsKind::HelmRelease),
        object: json!({
            "spec": {"driftDetection": {"mode": mode}},
            "status": {"history": [{"version": version}, {"version": 3}]},
        }),
    };
    assert!(release(4, "warn").rests_at_release(4));
    assert!(!release(5, "warn").rests_at_release(4));
    assert!(!release(4, "enabled").rests_at_release(4));
}

#[test]
fn a_commit_after_a_move_may_rename_the_volume_but_must_keep_its_folder() {
    let workload = |name: &str, claim: &str, folder: Option<&str>| {
        let mount = json!({"name": name, "mountPath": "/data", "subPath": folder});
        let volume = json!({"name": name, "persistentVolumeClaim": {"claimName": claim}});
        json!({"spec": {"template": {"spec": {"containers": [{"volumeMounts": [mount]}], "volumes": [volume]}}}})
    };
    let mut field = new_image(GitOpsKind::HelmRelease, "a", "b").field;
    field.role = FieldRole::DataMount {
        claim: "new".to_owned(),
        path: "/data".to_owned(),
    };
    field.pointer = "/spec/template/spec/volumes".to_owned();
    field.chart_value = Some("primary.persistence".to_owned());
    let drift = Drift::detect(&field, workload("data", "new", Some("sql"))).unwrap();

    assert!(!drift.is_reverted_in(&workload("renamed", "new", Some("sql"))));
    assert!(drift.is_reverted_in(&workload("renamed", "new", None)));
    assert!(drift.is_reverted_in(&workload("data", "old", Some("sql"))));
    assert!(drift.rollout_hold().is_some());
    assert_eq!(
        commit_parts(&[drift])[0].lines["primary"]["persistence"],
        json!({"enabled": true, "existingClaim": "new"})
    );
}

#[test]
fn argo_cd_recreates_objects_only_with_force() {
    for (of_application, of_object, recreates) in [
        ("Replace=true", "Prune=false", false),
        ("Force=true", "", true),
        ("", "Force=true,Replace=true", true),
    ] {
        let definition = GitOpsDefinition {
            owner: owner(GitOpsKind::Application),
            object: json!({"spec": {"syncPolicy": {"syncOptions": [of_application]}}}),
        };
        let live =
            json!({"metadata": {"annotations": {"argocd.argoproj.io/sync-options": of_object}}});
        assert_eq!(definition.would_recreate(&live), recreates);
    }
}

#[test]
fn a_chart_without_persistence_takes_the_name_of_the_claim() {
    let claim = json!({"enabled": true, "existingClaim": "data"});
    assert_eq!(
        chart_lines(
            diagnose::manager::chart::CLAIM_NAME_VALUE,
            &json!(null),
            &claim
        ),
        Some(json!({"storage": {"persistentVolumeClaimName": "data"}}))
    );
}
