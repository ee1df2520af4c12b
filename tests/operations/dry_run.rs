//! No action changes anything through the connection of a dry run.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::json;
use uuid::Uuid;

use api::PodRef;
use api::process::Clock;
use api::sql::connection::SqlConnection;
use diagnose::galera::stop_record::{BootstrapNode, ClusterStopRecord};
use diagnose::manager::rollout::RolloutSettings;
use diagnose::manifests::helper::GrastateChange;
use execute::executor::StepExecutor;
use execute::operation::prepare::read_workload_json;
use model::cluster::snapshot::Snapshot;
use model::galera::grastate::Grastate;
use model::kubernetes::object_edit::{EditedObject, FieldChange, ObjectEdit};
use model::kubernetes::revision::Revision;
use model::names::{Ordinal, Target};
use model::operator::OperatorControls;
use observe::{ObserveOptions, observe_cluster};
use plan::engine::decision::action::{Action, HoldNeed, PrimaryMove};
use plan::engine::decision::maintenance::{Maintenance, Remedy};
use plan::engine::decision::passwords::PasswordWork;
use plan::engine::decision::physical_restore::PhysicalRestoreAction;
use plan::engine::decision::physical_restore::RestoreVolumes;
use plan::engine::decision::staged_restore::RestoreStep;

use super::*;

const SOURCE_OF_ACTIONS: &str = include_str!("../../src/plan/engine/decision/action.rs");

#[rustfmt::skip]
fn all_actions(snapshot: &Snapshot) -> Vec<Action> {
    use Action::*;
    let set = snapshot.target_workload();
    let (first, ordinal, range) = (set.ordinal(0), set.ordinal(1), set.ordinal_range());
    let (all, text, datadir) = (|| vec![first, ordinal], || "x".to_owned(), || "/var/lib/mysql".to_owned());
    let bootstrap_node = BootstrapNode { ordinal, state_uuid: Uuid::max() };
    let rollout = |image: &str| RolloutSettings { image: image.to_owned(), partition: 0, operator_update_strategy: None };
    let controls = |is_suspended| OperatorControls { is_suspended, recovery_enabled: None, force_bootstrap_pod: None };
    let grastate = Grastate::parse(&format!("version: 2.1\nuuid: {}\nseqno: 1\n", Uuid::max())).ok();
    let claim = snapshot.known_claims().next().unwrap();
    let (name, uid) = (|| claim.name.clone(), || claim.uid.clone());
    let primary_move = PrimaryMove {
        from: first, to: ordinal, primary_service_names: vec![], role_label: None, has_begun_promotion: false, down_replicas: BTreeSet::new(),
        unattachable_replicas_with_reasons: vec![], replicas_with_accepted_loss: BTreeSet::new(), semi_sync_to_copy: None, suspends_operator: false,
    };
    let stop_record = Box::new(ClusterStopRecord {
        stopped_at: snapshot.taken_at, stopped_by: text(), original_ordinals: range, had_delete_on_scale_policy: false, last_stopped_member: first,
        state_uuid: Uuid::max(), grastates: BTreeMap::new(), pod_images: BTreeMap::new(), template_image: text(), original_operator_settings: None, servers: None,
    });
    let volumes = Box::new(RestoreVolumes {
        stateful_set: set.name.clone(), restore_id: text(), datadir: datadir(), data_pvc_names: [(first, name())].into(),
        sub_path_digest: None,
    });
    let changes = vec![("/spec/minReadySeconds".to_owned(), FieldChange::Value { from: json!(null), to: json!(7) })];
    let edit = Box::new(ObjectEdit { description: text(), object: EditedObject::Workload, changes });

    vec![
        SetOrdinalRange { from: range, to: range.with_replicas(0) },
        SetPvcRetentionWhenScaled { deletes_pvcs: true },
        SetPeerPvcRetention { stateful_set: set.name.clone(), deletes_pvcs: true },
        ReadStateFiles { ordinals: all() },
        RecordStop { stop_record },
        RemoveStopRecord,
        DeletePods { ordinals: all() },
        ReadDataDirectories { ordinals: all() },
        ReadOtherStatefulSetVolumes { stateful_sets: vec![snapshot.target.clone()] },
        RecoverPositions { datadirs: [(ordinal, datadir())].into() },
        RecordBootstrapNode { bootstrap_node },
        WriteGrastate { ordinal, datadir: datadir(), change: GrastateChange { before: None, after: grastate } },
        RemoveBootstrapFile { ordinal, path: datadir() + "/1-bootstrap.cnf" },
        WriteGvwstate { bootstrap_node, datadir: datadir() },
        DrainConnections { ordinal, timeout_seconds: 1 },
        CreateBootstrapPod { ordinal, blocks_service_traffic: false, host_name_ordinal: None },
        ChangeBootstrapHostName { ordinal, host_name_ordinal: first },
        PauseForDataCheck { ordinal },
        DeleteBootstrapPod { ordinal },
        DiscardElection { bootstrap_pod_to_delete: Some(ordinal) },
        InvalidateGaleraPosition { ordinal, datadir: datadir(), pod_uid: None },
        DeletePvc { name: name(), uid: uid() },
        ExpandPvc { name: name(), uid: uid(), from: "1Gi".to_owned(), to: "99Gi".to_owned() },
        ReadLeftoverVolumes { ordinals: all() },
        CreatePvcs { ordinal: set.ordinal(3), size_source_ordinal: first, operation_id: text() },
        SeedVolume { ordinal, donor: first, datadir: datadir() },
        SetOperatorSettings { from: controls(false), to: controls(true) },
        ClearSafeToBootstrap { ordinal, datadir: datadir() },
        TestPodStartup { ordinal, datadir: datadir(), ordinals_to_read: all() },
        TestImage { image: text(), galera_library_path: None },
        SetImageAndPartition { from: rollout(&set.pod_layout.image), to: rollout("x"), template_revision: None },
        RestoreCurrentRevision { revision: Revision { name: set.current_revision.clone(), image: text() } },
        EvictPod { ordinal },
        RecreatePod,
        SetDeploymentStrategy { strategy: json!({"type": "Recreate"}) },
        MakeReadOnly { ordinal },
        UpgradeSystemTables { ordinal },
        MakeWritable { ordinal },
        ReleaseWriteLock { ordinal, primary: first },
        BeginPrimaryMove { primary_move },
        FinishPrimaryMove { ordinal, from: Some(first) },
        RepointReplicas { ordinals: vec![first], source: ordinal },
        RepointServices { services: vec!["db".to_owned()], from: first, to: ordinal, role_label: None },
        RouteClients { service: "db".to_owned(), from: first, to: ordinal },
        AddPodLabels { ordinal, labels: [(text(), text())].into() },
        ApplyRelayLog { ordinal },
        PromoteReplica { ordinal, semi_sync_to_apply: None },
        FencePod { ordinal, hold: Some(HoldNeed::Required) },
        CopyFromDonor { ordinal, donor: first, datadir: datadir(), copy_id: text() },
        ReplaceDataWithCopy { ordinal, datadir: datadir(), copy_id: text() },
        DiscardDonorCopy { ordinal, datadir: datadir() },
        EraseData { ordinal, datadir: datadir() },
        StopServerAndHoldPod { ordinal },
        ReleaseHeldPod { ordinal },
        SetSemiSyncTimeout { ordinal, milliseconds: 1 },
        SetQuorumWeight { ordinal, weight: 0 },
        SetDesync { ordinal, is_desynced: true },
        PreferDonors { donors: BTreeSet::from_iter(all()) },
        SetReadOnly { ordinals: all(), read_only: true },
        SetReadOnly { ordinals: all(), read_only: false },
        DumpDatabases { ordinal, databases: vec![text()], file: text() },
        LoadDump { ordinal, file: text(), dump_file_info: None, databases: vec![text()], databases_to_drop: vec![text()] },
        StagedRestoreStep { ordinal, step: RestoreStep::SwapTables },
        PhysicalRestoreStep { volumes: volumes.clone(), action: PhysicalRestoreAction::CreateOldDataPvcs { is_topology_known: true } },
        PhysicalRestoreStep { volumes: volumes.clone(), action: PhysicalRestoreAction::ReplaceData { file: text(), state_uuid: None } },
        PhysicalRestoreStep { volumes, action: PhysicalRestoreAction::EnableScheduledEvents { ordinal } },
        RequestOperatorSwitchover { to: ordinal },
        SetOperatorReplicaCount { from: 3, to: 5, scale_out_failure_reason: None },
        RecordOperatorPrimary { ordinal },
        ResetBinaryLog { ordinal },
        LogEmptyTransaction { ordinal },
        SetReplicaPosition { ordinal, position: None },
        DiscardSetupStatements { ordinal },
        CreateMemberPod { ordinal },
        ProvideReplicationAccount { primary: first },
        SetOperatorStorageSize { size: "99Gi".parse().unwrap() },
        Maintain { ordinal, node: None, work: Box::new(Maintenance::TestStart) },
        Maintain { ordinal, node: None, work: Box::new(Maintenance::Apply(Remedy::Shell)) },
        ChangePasswords { accounts: Box::default(), work: PasswordWork::SetDeclared },
        RepairTable { ordinal, database: text(), table: text() },
        SetVariables { ordinal, values: vec![] },
        CheckVariables { values: [(ordinal, vec![])].into() },
        EditObject { ordinal, edit, is_hold: false },
    ]
}

fn first_word(text: &str) -> String {
    let letters = text.chars().take_while(char::is_ascii_alphanumeric);
    letters.collect()
}

fn names_of_actions() -> BTreeSet<String> {
    let (_, variants) = SOURCE_OF_ACTIONS.split_once("pub enum Action {").unwrap();
    let lines = variants.lines().take_while(|line| *line != "}");
    let names = lines.filter_map(|line| Some(first_word(line.strip_prefix("    ")?)));
    names.filter(|name| !name.is_empty()).collect()
}

#[tokio::test]
async fn no_action_changes_anything_in_a_dry_run() {
    let replication = || SimCluster::replication("shop", "db", 3).with_controller(true);
    let clusters = [
        cluster(true),
        replication(),
        replication().with_active_operator(),
    ];
    for cluster in clusters {
        let world = World::with_clusters([cluster]);
        let writes = Arc::new(Mutex::new(Vec::new()));
        let seen = writes.clone();
        let server = FakeApiServer::start(move |request| {
            if request.method != "GET" || request.exec_pod().is_some() {
                let is_dry = request.query_param("dryRun") == Some("All");
                seen.lock().unwrap().push((is_dry, request.path.clone()));
            }
            world.respond(request)
        })
        .await;

        let (api, clock) = (server.connect().await, Clock::Fixed(Timestamp::UNIX_EPOCH));
        let target = Target {
            namespace: "shop".into(),
            name: "db".into(),
        };
        let options = ObserveOptions::new(HANG_TIMEOUT, clock);
        let snapshot = observe_cluster(&api, &target, options).await.unwrap();
        let executor = StepExecutor {
            api: &api.dry_run(),
            clock,
            poll_interval: Duration::from_millis(10),
            workload_json: &read_workload_json(&api, &target).await.unwrap(),
            original_spec: Default::default(),
            can_skip_helper_removal_wait: false,
            operation_details: None,
            saved_tables: &Cell::default(),
        };
        writes.lock().unwrap().clear();

        let mut untried = names_of_actions();
        for action in all_actions(&snapshot) {
            untried.remove(&first_word(&format!("{action:?}")));
            // Some do not fit this cluster. But none may try an exec, or lack its code.
            if let Err(failure) = Box::pin(executor.execute(&action, &snapshot)).await {
                let why = failure.to_string();
                assert!(
                    !why.contains("a dry run") && !why.contains("family"),
                    "{action:?}: {why}"
                );
            }
        }
        assert!(untried.is_empty(), "add to all_actions: {untried:?}");

        let pod = PodRef::for_member(&snapshot, Ordinal::new(0));
        assert!(SqlConnection::open(executor.api, &pod).await.is_err());
        let writes = writes.lock().unwrap();
        let changes = Vec::from_iter(writes.iter().filter(|(is_dry, _)| !is_dry));
        assert!(changes.is_empty(), "{changes:?}");
        assert!(writes.len() > 40, "{writes:?}");
    }
}
