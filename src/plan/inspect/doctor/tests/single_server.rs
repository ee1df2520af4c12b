use super::*;
use model::cluster::audit::ProvisioningClass;
use model::kubernetes::VolumeSource;

fn backup_fix(mut cluster: Cluster) -> String {
    cluster.facts.backup_cron_jobs = Fact::Known(Vec::new());
    commands(&cluster.find(&rules::NO_BACKUP_KNOWN).unwrap()).join("; ")
}

#[test]
fn the_schedule_gets_a_class_that_provides_a_volume() {
    for (classes, end) in [
        (vec![("fast", false), ("slow", true)], "--keep 7"),
        (vec![("fast", false)], "--keep 7 --storage-class fast"),
        (vec![], "backup create db"),
    ] {
        let mut cluster = Cluster::deployment();
        let classes = classes
            .into_iter()
            .map(|(name, is_default)| ProvisioningClass {
                name: name.to_owned(),
                is_default,
            });
        cluster.facts.provisioning_classes = Fact::Known(classes.collect());
        let fix = backup_fix(cluster);
        assert!(fix.ends_with(end), "{fix}");
    }
}

#[test]
fn the_operator_gets_the_same_schedule() {
    let snapshot = operator_managed_galera();
    assert!(!backup_fix(Cluster::new(snapshot)).contains("--keep 7d"));
}

#[test]
fn a_patch_of_the_template_of_a_deployment_sets_recreate() {
    let mut cluster = Cluster::deployment();
    cluster.roll_without_surge();
    cluster.pod(0).termination_grace_seconds = Some(1);

    let patch = &commands(&cluster.find(&rules::UNCLEAN_SHUTDOWN).unwrap())[0];
    assert!(
        patch.starts_with("patch deployment db") && patch.contains("Recreate"),
        "{patch}"
    );
}

#[test]
fn no_fix_ends_a_pod_that_has_the_only_copy() {
    let mut cluster = Cluster::deployment();
    for mount in &mut cluster.snapshot.target_workload_mut().pod_layout.mounts {
        mount.source = VolumeSource::EmptyDir;
    }
    cluster.limit_memory(1024);
    cluster.pod(0).termination_grace_seconds = Some(1);
    known(&mut cluster.facts.budgets)[0].requires_all_pods = true;
    server_report_mut(&mut cluster.snapshot, 0).version = "10.5.23".parse().unwrap();

    for rule in [
        &rules::MEMORY_LIMIT_LOW,
        &rules::UNCLEAN_SHUTDOWN,
        &rules::BUDGET_BLOCKS_DRAINS,
        &rules::END_OF_LIFE,
    ] {
        assert_eq!(
            commands(&cluster.find(rule).unwrap()),
            ["backup create db"],
            "{}",
            rule.code
        );
    }
    assert_eq!(
        commands(&cluster.find(&rules::UPGRADE_REFUSED).unwrap()),
        ["pvc move db"]
    );
}

#[test]
fn an_old_server_expires_its_logs_by_days() {
    let mut cluster = Cluster::deployment();
    cluster.set_variable(0, "expire_logs_days", "0");
    for variables in cluster.facts.variables.values_mut() {
        known(variables).0.remove("binlog_expire_logs_seconds");
    }
    let fix = commands(&cluster.find(&rules::BINLOGS_NEVER_EXPIRE).unwrap());
    assert_eq!(fix, ["config set db expire_logs_days=7"]);
}
