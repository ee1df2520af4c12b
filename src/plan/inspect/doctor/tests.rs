use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;

use diagnose::report::check::Snippet;
use diagnose::report::command::NextCommand;
use diagnose::report::finding::{Rule, Severity};
use diagnose::report::rules::audit::{self as rules, ADVICE_RULES};
use model::cluster::audit::{GlobalVariables, SetDefinition, UnusualTable, UnusualTables};
use model::cluster::settings::{ServerSettings, Variable};
use model::fact::Fact;
use model::kubernetes::disruption::DisruptionBudget;
use model::kubernetes::gitops::GitOpsOwner;
use model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use model::kubernetes::{Chart, ChartKind, Pod, Probe, ProbeHandler, UpdateStrategy, WorkloadKind};
use model::names::Ordinal;
use model::schedules::{BackupCronJob, InstalledSchedule, ScheduledWork};
use model::testing::{
    healthy_galera, healthy_replication, make_unresponsive, member_files_mut, noon,
    operator_managed_galera, point_writer_service_at, replication_in_two_sets, server_report_mut,
    single_server_snapshot,
};

use super::context::MIB;
use super::*;

mod charts;
mod drift;
mod load;
mod programs;
mod single_server;

/// A cluster and its audit facts, in which `doctor` finds nothing until a test changes them.
struct Cluster {
    snapshot: Snapshot,
    facts: AuditFacts,
}

impl Cluster {
    fn new(mut snapshot: Snapshot) -> Self {
        for member in snapshot.members.values_mut() {
            if let Fact::Known(files) = &mut member.data_dir {
                files.data_bytes = Some(500 * MIB);
            }
        }

        let variables = [
            ("innodb_buffer_pool_size", "1073741824"),
            ("log_bin", "ON"),
            ("binlog_expire_logs_seconds", "864000"),
            ("sql_mode", "STRICT_TRANS_TABLES"),
            ("wsrep_mode", ""),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let variables = Fact::Known(GlobalVariables(variables.into()));
        let ordinals = || snapshot.members.keys().copied();
        let definitions = snapshot
            .workloads()
            .map(|set| (set.name.clone(), definition()));
        let budget = DisruptionBudget {
            name: "db".to_owned(),
            namespace: "shop".to_owned(),
            disruptions_allowed: 1,
            requires_all_pods: false,
            is_status_up_to_date: true,
            covered_pods: ordinals().map(|it| snapshot.pod_name(it)).collect(),
        };

        let facts = AuditFacts {
            release: Fact::Known(Default::default()),
            settings: ordinals()
                .map(|it| (it, Fact::Known(ServerSettings::default())))
                .collect(),
            config_sources: Fact::Known(Default::default()),
            hidden_databases: Fact::Known(Vec::new()),
            missing_backup_keys: Vec::new(),
            helper_rejection: Fact::Known(None),
            next_pod_rejection: Fact::Known(None),
            credentials: Default::default(),
            load: ordinals()
                .map(|member| (member, Fact::Known(Default::default())))
                .collect(),
            dropped_clients: Fact::Known(Vec::new()),
            programs: ordinals()
                .map(|member| (member, Fact::Known(Default::default())))
                .collect(),
            definitions: Fact::Known(definitions.collect()),
            memory_limits: Fact::Known(ordinals().map(|it| (it, 2048 * MIB)).collect()),
            budgets: Fact::Known(vec![budget]),
            nodes: snapshot.objects.nodes.clone(),
            provisioning_classes: Fact::Unknown(Why::NotRequested),
            backup_cron_jobs: Fact::Known(vec![nightly_backup(1)]),
            variables: ordinals().map(|it| (it, variables.clone())).collect(),
            open_accounts: Fact::Known(Vec::new()),
            unusual_tables: Fact::Known(UnusualTables {
                member: Ordinal::new(0),
                tables: Vec::new(),
            }),
        };
        Self { snapshot, facts }
    }

    fn galera() -> Self {
        Self::new(healthy_galera())
    }

    fn replication() -> Self {
        let mut snapshot = healthy_replication();
        point_writer_service_at(&mut snapshot, Some(0));
        Self::new(snapshot)
    }

    fn deployment() -> Self {
        let mut snapshot = single_server_snapshot();
        snapshot.target_workload_mut().kind = WorkloadKind::Deployment;
        Self::new(snapshot)
    }

    fn roll_without_surge(&mut self) {
        let strategy = json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0}});
        self.snapshot.target_workload_mut().overlapping_strategy = Some(strategy);
    }

    fn add_restore_test(&mut self, last_scheduled_at: Option<jiff::Timestamp>) {
        known(&mut self.facts.backup_cron_jobs).push(BackupCronJob {
            work: ScheduledWork::RestoreTest,
            last_scheduled_at,
            ..nightly_backup(1)
        });
    }

    fn audit(&self) -> Audit {
        audit_cluster(&self.snapshot, &self.facts)
    }

    fn find(&self, rule: &Rule) -> Option<AuditFinding> {
        let audit = self.audit();
        let mut findings = audit.findings().into_iter();
        findings.find(|it| it.finding.rule == rule).cloned()
    }

    fn result_of(&self, name: &str) -> Result<CheckOutcome, Why> {
        let mut checks = self.audit().checks.into_iter();
        checks.find(|check| check.name == name).unwrap().result
    }

    fn pod(&mut self, ordinal: u32) -> &mut Pod {
        let member = self.snapshot.members.get_mut(&Ordinal::new(ordinal));
        member.unwrap().pod.as_mut().unwrap()
    }

    fn set_global(&mut self, name: &str) {
        let variable = Variable {
            value: "ON".to_owned(),
            is_set_by_sql: true,
            ..Variable::default()
        };
        let mut settings = ServerSettings::default();
        settings.variables.insert(name.to_owned(), variable);
        self.facts
            .settings
            .insert(Ordinal::new(0), Fact::Known(settings));
    }

    /// Member 0 runs with 100 connections, and with these arguments.
    fn pass_arguments(&mut self, arguments: &[&str]) {
        let variable = Variable {
            value: "100".to_owned(),
            data_type: "INT".to_owned(),
            ..Variable::default()
        };
        let settings = ServerSettings {
            variables: [("max_connections".to_owned(), variable)].into(),
            arguments: arguments.iter().map(ToString::to_string).collect(),
            ..ServerSettings::default()
        };
        self.facts
            .settings
            .insert(Ordinal::new(0), Fact::Known(settings));
        let sources = model::cluster::settings::ConfigSources {
            workload: json!({"spec": {"template": {"spec": {"containers": [{"args": arguments}]}}}}),
            ..Default::default()
        };
        known(&mut self.facts.config_sources).insert("db".to_owned(), sources);
    }

    fn set_variable(&mut self, ordinal: u32, name: &str, value: &str) {
        let variables = self.facts.variables.get_mut(&Ordinal::new(ordinal));
        known(variables.unwrap())
            .0
            .insert(name.to_owned(), value.to_owned());
    }

    fn limit_memory(&mut self, mebibytes: u64) {
        known(&mut self.facts.memory_limits).insert(Ordinal::new(0), mebibytes * MIB);
    }

    fn controllers(&mut self) -> &mut OtherControllers {
        let definitions = known(&mut self.facts.definitions);
        &mut definitions.get_mut("db").unwrap().controllers
    }

    fn set_liveness_probe(&mut self, command: &str, initial_delay_seconds: u32) {
        self.snapshot
            .target_workload_mut()
            .pod_layout
            .liveness_probe = Some(Probe {
            initial_delay_seconds,
            period_seconds: 10,
            failure_threshold: 3,
            timeout_seconds: 1,
            handler: ProbeHandler::Exec(command.to_owned()),
        });
    }

    fn add_table(&mut self, engine: &str, lacks_primary_key: bool) {
        known(&mut self.facts.unusual_tables)
            .tables
            .push(UnusualTable {
                database: "shop".to_owned(),
                name: "it`s".to_owned(),
                engine: engine.to_owned(),
                lacks_primary_key,
            });
    }

    fn set_version_and_day(&mut self, version: &str, day: &str) {
        for ordinal in 0..3 {
            server_report_mut(&mut self.snapshot, ordinal).version = version.parse().unwrap();
        }
        self.snapshot.taken_at = format!("{day}T12:00:00Z").parse().unwrap();
    }

    fn skip_errors_on(&mut self, replicas: &[u32]) {
        for replica in replicas {
            server_report_mut(&mut self.snapshot, *replica).error_skipping_settings =
                vec!["slave_skip_errors: ALL".to_owned()];
        }
    }
}

fn known<T>(fact: &mut Fact<T>) -> &mut T {
    match fact {
        Fact::Known(value) => value,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

fn definition() -> SetDefinition {
    let container = json!({"name": "mariadb", "resources": {"requests": {"cpu": "1"}}});
    SetDefinition {
        pod_template: json!({
            "metadata": {"labels": {"app": "db"}},
            "spec": {"containers": [container]},
        }),
        controllers: OtherControllers {
            gitops_owner: None,
            helm_release: None,
            horizontal_autoscalers: Fact::Known(Vec::new()),
            vertical_autoscalers: Fact::Known(Vec::new()),
        },
    }
}

fn nightly_backup(hours_ago: u64) -> BackupCronJob {
    BackupCronJob {
        name: "nightly".to_owned(),
        cron: "@daily".to_owned(),
        is_suspended: false,
        is_running: false,
        last_error: None,
        created_at: None,
        last_scheduled_at: None,
        last_success_at: Some(noon() - Duration::from_secs(3600 * hours_ago)),
        storage_location: None,
        work: ScheduledWork::Backup,
        last_report: None,
        installed: None,
    }
}

fn commands(found: &AuditFinding) -> Vec<String> {
    let line = |command: &NextCommand| command.words().join(" ");
    found.finding.next_commands.iter().map(line).collect()
}

type Change = fn(&mut Cluster);
/// A rule, a cluster, a change that raises the rule, and a similar one that does not.
type Case = (&'static Rule, fn() -> Cluster, Change, Change);

fn pod_cases() -> Vec<Case> {
    vec![
        (
            &rules::SETTING_WITHOUT_EFFECT,
            Cluster::galera,
            |it| it.pass_arguments(&["--max-connections=5000"]),
            |it| it.pass_arguments(&["--max-connections=100"]),
        ),
        (
            &rules::SETTING_OVERRIDDEN,
            Cluster::galera,
            |it| it.pass_arguments(&["--max-connections=5", "--max_connections=100"]),
            |it| it.pass_arguments(&["--max-connections=100", "--max_connections=100"]),
        ),
        (
            &rules::ROLLING_UPDATE_OVERLAPS,
            Cluster::deployment,
            Cluster::roll_without_surge,
            |_| (),
        ),
        (
            &rules::MEMORY_LIMIT_LOW,
            Cluster::galera,
            |it| it.limit_memory(1200),
            |it| it.limit_memory(1280),
        ),
        (
            &rules::SHARED_FAILURE_DOMAIN,
            Cluster::galera,
            |it| it.pod(1).node = it.pod(0).node.clone(),
            |it| {
                *it = {
                    let mut other = Cluster::replication();
                    other.pod(1).node = other.pod(0).node.clone();
                    other
                }
            },
        ),
        (
            &rules::NO_DISRUPTION_BUDGET,
            Cluster::galera,
            |it| known(&mut it.facts.budgets)[0].disruptions_allowed = 2,
            |it| known(&mut it.facts.budgets)[0].disruptions_allowed = 0,
        ),
        (
            &rules::NO_DISRUPTION_BUDGET,
            Cluster::replication,
            |it| known(&mut it.facts.budgets).clear(),
            |it| {
                *it = Cluster::new(single_server_snapshot());
                known(&mut it.facts.budgets).clear();
            },
        ),
        (
            &rules::BUDGET_BLOCKS_DRAINS,
            Cluster::galera,
            |it| known(&mut it.facts.budgets)[0].requires_all_pods = true,
            |it| known(&mut it.facts.budgets)[0].disruptions_allowed = 0,
        ),
        (
            &rules::UNCLEAN_SHUTDOWN,
            Cluster::galera,
            |it| it.pod(0).termination_grace_seconds = Some(14),
            |it| it.pod(0).termination_grace_seconds = Some(15),
        ),
        (
            &rules::UNCLEAN_SHUTDOWN,
            Cluster::galera,
            |it| member_files_mut(&mut it.snapshot, 0).is_killed_on_pod_stop = true,
            |it| {
                member_files_mut(&mut it.snapshot, 0).is_killed_on_pod_stop = true;
                it.snapshot
                    .target_workload_mut()
                    .pod_layout
                    .has_pre_stop_hook = true;
            },
        ),
        (
            &rules::PROBE_SHORTER_THAN_SST,
            Cluster::galera,
            |it| it.set_liveness_probe("mariadb-admin ping", 49),
            |it| it.set_liveness_probe("mariadb-admin ping", 50),
        ),
        (
            &rules::PROBE_SHORTER_THAN_SST,
            Cluster::galera,
            |it| it.set_liveness_probe("healthcheck.sh --connect", 0),
            |it| it.set_liveness_probe("pgrep mariadbd", 0),
        ),
    ]
}

fn server_cases() -> Vec<Case> {
    vec![
        (
            &rules::NO_PRIMARY_KEY,
            Cluster::galera,
            |it| it.add_table("InnoDB", true),
            |it| it.add_table("SPIDER", true),
        ),
        (
            &rules::NOT_INNODB,
            Cluster::galera,
            |it| it.add_table("Aria", false),
            |it| {
                it.add_table("Aria", false);
                it.set_variable(0, "wsrep_mode", "STRICT_REPLICATION,REPLICATE_ARIA");
            },
        ),
        (
            &rules::BINLOGS_NEVER_EXPIRE,
            Cluster::replication,
            |it| it.set_variable(1, "binlog_expire_logs_seconds", "0"),
            |it| {
                it.set_variable(1, "binlog_expire_logs_seconds", "0");
                it.set_variable(1, "max_binlog_total_size", "1073741824");
            },
        ),
        (
            &rules::NEXT_POD_REJECTED,
            Cluster::galera,
            |it| it.facts.next_pod_rejection = Fact::Known(Some("no label".to_owned())),
            |it| {
                it.facts.next_pod_rejection =
                    Fact::Unknown(Why::Forbidden("create pods".to_owned()));
            },
        ),
        (
            &rules::HELPERS_REJECTED,
            Cluster::galera,
            |it| it.facts.helper_rejection = Fact::Known(Some("no label".to_owned())),
            |it| {
                it.facts.helper_rejection = Fact::Unknown(Why::Forbidden("create pods".to_owned()));
            },
        ),
        (
            &rules::SETTING_NOT_PERSISTED,
            Cluster::replication,
            |it| it.set_global("slow_query_log"),
            |it| it.set_global("read_only"),
        ),
        (
            &rules::SETTINGS_DIFFER,
            Cluster::replication,
            |it| it.set_variable(1, "sql_mode", ""),
            |it| it.set_variable(1, "log_bin", "OFF"),
        ),
        (
            &rules::END_OF_LIFE,
            Cluster::galera,
            |it| it.set_version_and_day("10.6.20", "2026-07-07"),
            |it| it.set_version_and_day("10.6.20", "2026-07-06"),
        ),
        (
            &rules::END_OF_LIFE,
            Cluster::galera,
            |it| it.set_version_and_day("11.7.2", "2026-07-07"),
            |it| it.set_version_and_day("13.0.2", "2026-07-07"),
        ),
        (
            &rules::END_OF_LIFE_SOON,
            Cluster::galera,
            |it| it.set_version_and_day("10.11.9", "2027-12-01"),
            |it| it.set_version_and_day("10.11.9", "2027-06-01"),
        ),
        (
            &rules::END_OF_LIFE_SOON,
            Cluster::galera,
            |it| it.set_version_and_day("13.0.2", "2027-01-01"),
            |it| it.set_version_and_day("13.3.2", "2027-06-01"),
        ),
        (
            &rules::NO_BACKUP_KNOWN,
            Cluster::galera,
            |it| it.facts.backup_cron_jobs = Fact::Known(Vec::new()),
            |it| it.facts.backup_cron_jobs = Fact::Unknown(Why::Forbidden("list cronjobs".into())),
        ),
        (
            &rules::SCHEDULE_OUTDATED,
            Cluster::galera,
            |it| {
                let installed = Some(InstalledSchedule {
                    name: "nightly".to_owned(),
                    cluster: "db".to_owned(),
                    ..InstalledSchedule::default()
                });
                it.facts.backup_cron_jobs = Fact::Known(vec![BackupCronJob {
                    installed,
                    ..nightly_backup(1)
                }]);
            },
            |it| it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(1)]),
        ),
        (
            &rules::SCHEDULE_PARTIAL,
            Cluster::galera,
            |it| {
                let variables = [("APPLICATION_ACCOUNT".to_owned(), "yes".to_owned())].into();
                let installed = Some(InstalledSchedule {
                    variables,
                    ..InstalledSchedule::default()
                });
                it.facts.backup_cron_jobs = Fact::Known(vec![BackupCronJob {
                    installed,
                    ..nightly_backup(1)
                }]);
            },
            |it| it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(1)]),
        ),
        (
            &rules::SCHEDULE_FAILS,
            Cluster::galera,
            |it| {
                let logs = BackupCronJob {
                    installed: Some(InstalledSchedule::default()),
                    work: ScheduledWork::LogCopy,
                    last_scheduled_at: Some(noon()),
                    ..nightly_backup(1)
                };
                it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(1), logs]);
            },
            |it| it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(1)]),
        ),
        (
            &rules::RESTORE_TEST_FAILS,
            Cluster::galera,
            |it| it.add_restore_test(Some(noon())),
            |it| it.add_restore_test(None),
        ),
        (
            &rules::DECLARATION_DIFFERS,
            Cluster::galera,
            |it| it.apply_and_edit(&json!({"replicas": 2}), &json!({"replicas": 3})),
            |it| it.apply_and_edit(&json!({}), &json!({"replicas": 3})),
        ),
        (
            &rules::BACKUP_OLD,
            Cluster::galera,
            |it| it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(72)]),
            |it| it.facts.backup_cron_jobs = Fact::Known(vec![nightly_backup(30)]),
        ),
    ]
}

fn rehearsal_cases() -> Vec<Case> {
    vec![
        (
            &rules::RECOVERY_REFUSED,
            Cluster::galera,
            |it| {
                it.controllers().horizontal_autoscalers =
                    Fact::Known(vec![Autoscaler::Horizontal("db".into())]);
            },
            |it| it.controllers().gitops_owner = Some(GitOpsOwner::application("shop")),
        ),
        (
            &rules::RECOVERY_REFUSED,
            Cluster::galera,
            |it| {
                let definition = known(&mut it.facts.definitions).get_mut("db").unwrap();
                definition.pod_template["spec"]["containers"][0]["env"] =
                    json!([{"name": "MARIADB_HOME", "valueFrom": {}}]);
            },
            |_| (),
        ),
        (
            &rules::FAILOVER_REFUSED,
            Cluster::replication,
            |it| it.skip_errors_on(&[1, 2]),
            |it| it.skip_errors_on(&[1]),
        ),
        (
            &rules::NO_PRIMARY_SERVICE,
            Cluster::replication,
            |it| known(&mut it.snapshot.objects.services).retain(|service| service.is_headless),
            |_| (),
        ),
        (
            &rules::UPGRADE_REFUSED,
            Cluster::galera,
            |it| it.snapshot.target_workload_mut().update_strategy = UpdateStrategy::OnDelete,
            |it| {
                it.snapshot.target_workload_mut().update_strategy =
                    UpdateStrategy::RollingUpdate { partition: 3 }
            },
        ),
    ]
}

#[test]
fn every_rule_is_reported_with_a_fix_in_its_case_and_not_in_a_similar_one() {
    // Only `explain` reports this one.
    let mut covered = BTreeSet::from([rules::CAUSE_OF_ERROR.code]);
    for (rule, base, trigger, near_miss) in [
        load::cases(),
        programs::cases(),
        pod_cases(),
        server_cases(),
        rehearsal_cases(),
    ]
    .concat()
    {
        let (mut bad, mut good) = (base(), base());
        trigger(&mut bad);
        near_miss(&mut good);

        let found = bad
            .find(rule)
            .unwrap_or_else(|| panic!("{}: {:#?}", rule.code, bad.audit()));
        assert!(
            found.fix.is_some() && !found.finding.evidence.is_empty(),
            "{found:#?}"
        );
        assert_eq!(good.find(rule), None);
        covered.insert(rule.code);
    }

    assert_eq!(covered, rules::ALL.iter().map(|rule| rule.code).collect());
}

#[test]
fn well_kept_clusters_pass_every_check() {
    let single = Cluster::new(single_server_snapshot());
    for cluster in [Cluster::galera(), Cluster::replication(), single] {
        for check in cluster.audit().checks {
            let has_passed = matches!(check.result, Ok(CheckOutcome::Passed(_)));
            assert!(has_passed || check.name == "advice", "{check:#?}");
        }
    }
}

#[test]
fn the_failover_is_asked_which_replica_it_would_promote() {
    let mut cluster = Cluster::replication();
    cluster.skip_errors_on(&[1]);

    let promotion = CheckOutcome::Passed("would promote db-2".to_owned());
    assert_eq!(cluster.result_of("failover"), Ok(promotion));
}

#[test]
fn each_stateful_set_of_a_cluster_must_be_upgradable() {
    let mut cluster = Cluster::new(replication_in_two_sets());
    assert!(matches!(
        cluster.result_of("upgrade"),
        Ok(CheckOutcome::Passed(_))
    ));

    cluster.snapshot.peer_workloads_mut()[0].update_strategy = UpdateStrategy::OnDelete;
    assert!(cluster.find(&rules::UPGRADE_REFUSED).is_some());
}

#[test]
fn what_cannot_be_read_is_skipped_and_not_passed() {
    let mut cluster = Cluster::galera();
    make_unresponsive(&mut cluster.snapshot, 2);
    cluster
        .snapshot
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .server = Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
    cluster.facts.budgets = Fact::Unknown(Why::Forbidden("list poddisruptionbudgets".into()));
    cluster.facts.unusual_tables = Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
    cluster.set_liveness_probe("/scripts/alive", 0);

    let checks = cluster.audit().checks.into_iter();
    let skipped: Vec<_> = checks
        .filter(|it| it.result.is_err())
        .map(|it| it.name)
        .collect();
    assert_eq!(
        skipped,
        ["recover", "upgrade", "probes", "budget", "tables"]
    );
}

#[test]
fn a_zone_counts_only_if_there_are_enough_zones() {
    let mut cluster = Cluster::galera();
    for (node, zone) in known(&mut cluster.facts.nodes)
        .iter_mut()
        .zip(["a", "a", "b"])
    {
        node.zone = Some(zone.to_owned());
    }
    assert_eq!(cluster.find(&rules::SHARED_FAILURE_DOMAIN), None);

    let nodes = known(&mut cluster.facts.nodes);
    let mut spare = nodes[0].clone();
    (spare.name, spare.zone) = ("spare".to_owned(), Some("c".to_owned()));
    nodes.push(spare);
    let found = cluster.find(&rules::SHARED_FAILURE_DOMAIN).unwrap();
    assert_eq!(
        found.finding.summary,
        "the loss of zone a stops the cluster"
    );
}

#[test]
fn a_patch_of_a_plain_stateful_set_leaves_the_pods_to_upgrade() {
    let mut cluster = Cluster::galera();
    cluster.pod(0).termination_grace_seconds = Some(1);

    let patch = json!({"spec": {
        "template": {"spec": {"terminationGracePeriodSeconds": 300}},
        "updateStrategy": {"rollingUpdate": {"partition": 3}},
    }});
    assert_eq!(
        commands(&cluster.find(&rules::UNCLEAN_SHUTDOWN).unwrap()),
        [
            format!("patch statefulset db --type=strategic -p {patch}"),
            "upgrade db".to_owned()
        ]
    );
}

#[test]
fn no_patch_is_suggested_that_is_unsafe_or_would_be_reverted() {
    let changes: [Change; 2] = [
        |it| it.controllers().gitops_owner = Some(GitOpsOwner::application("shop")),
        |it| {
            it.snapshot
                .target_workload_mut()
                .pod_layout
                .bootstrap_settings = vec!["args: --wsrep-new-cluster".into()];
        },
    ];
    for change in changes {
        let mut cluster = Cluster::galera();
        cluster.pod(0).termination_grace_seconds = Some(1);
        change(&mut cluster);

        let found = cluster.find(&rules::UNCLEAN_SHUTDOWN).unwrap();
        assert_eq!(found.finding.next_commands, []);
        assert!(matches!(found.fix.unwrap().snippet, Some(Snippet::Yaml(_))));
    }
}

#[test]
fn a_limit_is_raised_by_scale_also_with_the_operator() {
    let mut cluster = Cluster::new(operator_managed_galera());
    cluster.limit_memory(1024);
    let set = cluster.snapshot.target_workload_mut();
    set.update_strategy = UpdateStrategy::OnDelete;
    set.pod_layout.image = "mariadb:10.11".to_owned();

    assert_eq!(
        commands(&cluster.find(&rules::MEMORY_LIMIT_LOW).unwrap()),
        ["scale db --memory 1536Mi"]
    );
}

#[test]
fn replicas_are_given_the_value_of_the_primary() {
    let mut cluster = Cluster::replication();
    cluster.set_variable(0, "sql_mode", "it's");

    assert_eq!(
        commands(&cluster.find(&rules::SETTINGS_DIFFER).unwrap()),
        ["config set db sql_mode=it's"]
    );
}

#[test]
fn the_format_of_a_binary_log_that_is_not_written_is_not_compared() {
    let mut cluster = Cluster::replication();
    cluster.set_variable(0, "binlog_format", "ROW");
    cluster.set_variable(1, "binlog_format", "MIXED");
    assert!(cluster.find(&rules::SETTINGS_DIFFER).is_some());

    cluster.set_variable(1, "log_bin", "OFF");
    assert_eq!(cluster.find(&rules::SETTINGS_DIFFER), None);
}

#[test]
fn a_start_script_that_still_initialises_the_database_is_not_blamed() {
    let mut cluster = Cluster::replication();
    member_files_mut(&mut cluster.snapshot, 2).is_killed_on_pod_stop = true;
    let member = cluster.snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    member.server = Fact::Unknown(Why::NotRunning("it is starting".to_owned()));

    assert_eq!(cluster.find(&rules::UNCLEAN_SHUTDOWN), None);
}

#[test]
fn a_table_is_named_and_no_statement_changes_it() {
    let mut cluster = Cluster::galera();
    cluster.add_table("MyISAM", true);

    let found = cluster.find(&rules::NOT_INNODB).unwrap();
    assert!(format!("{:?}", found.finding).contains("shop.it`s (MyISAM)"));
    assert_eq!(found.fix.unwrap().snippet, None);
}

#[test]
fn advice_cannot_change_the_state_of_a_cluster() {
    assert!(
        ADVICE_RULES
            .iter()
            .all(|rule| rule.severity == Severity::Info)
    );
}
