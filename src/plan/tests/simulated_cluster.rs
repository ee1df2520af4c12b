//! A simulated StatefulSet with its pods and data directories, reduced to what the procedures
//! require: one state UUID, graceful shutdowns, and starts that join.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use diagnose::galera::stop_record::StoppedGrastate;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use model::cluster::server::GaleraState;
use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, Why};
use model::galera::wsrep::WsrepStatus;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::testing::{
    galera_server, galera_state_mut, healthy_galera, noon, running_pod, snapshot_from_servers,
    view_member,
};

use crate::engine::decision::action::Action;

/// The contents of the API server and of the volumes. Equal values mean the same spec and the same
/// bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedClusterState {
    pub range: OrdinalRange,
    pub deletes_pvcs: bool,
    pub grastates: BTreeMap<Ordinal, StoppedGrastate>,
    pub running: BTreeSet<Ordinal>,
}

#[derive(Clone, Debug)]
pub struct SimulatedGalera {
    pub state: SimulatedClusterState,
    generation: i64,
    observed_generation: i64,
    stopping: BTreeSet<Ordinal>,
    bootstrap_node: Option<(Ordinal, bool)>,
    seqno: u64,
    base_snapshot: Snapshot,
}

pub fn simulated_state_uuid() -> Uuid {
    Uuid::from_u128(0x2ec8)
}

impl SimulatedGalera {
    pub fn new(range: OrdinalRange, deletes_pvcs: bool) -> Self {
        let running: BTreeSet<Ordinal> = range.ordinals().collect();
        let disk = StoppedGrastate {
            state_uuid: simulated_state_uuid(),
            seqno: None,
            safe_to_bootstrap: false,
            has_gvwstate: true,
            datadir: None,
        };
        let grastates = running
            .iter()
            .map(|ordinal| (*ordinal, disk.clone()))
            .collect();

        let mut base_snapshot = snapshot_from_servers(
            (0..range.start() + range.replicas)
                .map(|ordinal| galera_server(ordinal, healthy_status(), Vec::new())),
        );
        let claims: Vec<_> = base_snapshot
            .objects
            .claims
            .as_result()
            .unwrap()
            .iter()
            .skip(range.start() as usize)
            .cloned()
            .collect();
        base_snapshot.objects.claims = Fact::Known(claims);

        let state = SimulatedClusterState {
            range,
            deletes_pvcs,
            grastates,
            running,
        };
        Self {
            state,
            generation: 1,
            observed_generation: 1,
            stopping: BTreeSet::new(),
            bootstrap_node: None,
            seqno: 10,
            base_snapshot,
        }
    }

    /// A cluster in which no server runs, and `last` stopped last.
    pub fn stopped(full: OrdinalRange, last: Ordinal) -> Self {
        let mut cluster = Self::new(full, false);
        cluster.state.range = full.with_replicas(0);
        let stop_order: Vec<Ordinal> = full
            .ordinals()
            .filter(|ordinal| *ordinal != last)
            .chain([last])
            .collect();
        stop_order
            .into_iter()
            .for_each(|ordinal| cluster.stop_member(ordinal));
        cluster
    }

    /// All running members. They form one primary component.
    pub fn running_members(&self) -> BTreeSet<Ordinal> {
        let bootstrap_node = self
            .bootstrap_node
            .filter(|(_, is_up)| *is_up)
            .map(|(ordinal, _)| ordinal);
        self.state
            .running
            .iter()
            .copied()
            .chain(bootstrap_node)
            .collect()
    }

    pub fn has_bootstrap_pod(&self) -> bool {
        self.bootstrap_node.is_some()
    }

    /// How many members are running and have been told to stop.
    pub fn stopping_count(&self) -> usize {
        let wanted: BTreeSet<Ordinal> = self.state.range.ordinals().collect();
        let stopping_members = self
            .state
            .running
            .iter()
            .filter(|ordinal| !wanted.contains(ordinal) || self.stopping.contains(ordinal));
        stopping_members.count()
            + usize::from(
                self.bootstrap_node
                    .is_some_and(|(bootstrap_node, _)| self.stopping.contains(&bootstrap_node)),
            )
    }

    fn stop_member(&mut self, ordinal: Ordinal) {
        self.seqno += 1;
        let safe_to_bootstrap = self.running_members().len() == 1;
        self.state.running.remove(&ordinal);
        if self
            .bootstrap_node
            .is_some_and(|(bootstrap_node, _)| bootstrap_node == ordinal)
        {
            self.bootstrap_node = None;
        }

        let grastate = StoppedGrastate {
            state_uuid: simulated_state_uuid(),
            seqno: Some(self.seqno),
            safe_to_bootstrap,
            has_gvwstate: false,
            datadir: None,
        };
        self.state.grastates.insert(ordinal, grastate);
    }

    fn start_member(&mut self, ordinal: Ordinal) {
        assert!(
            !self.running_members().contains(&ordinal),
            "two servers on one volume"
        );

        let is_alone = self.running_members().is_empty();
        let disk = self
            .state
            .grastates
            .get_mut(&ordinal)
            .expect("its volume is there");
        assert!(
            !is_alone || disk.safe_to_bootstrap,
            "{ordinal:?} must not bootstrap the cluster"
        );
        assert!(
            !is_alone || disk.seqno == Some(self.seqno),
            "rows would be lost"
        );

        *disk = StoppedGrastate {
            seqno: None,
            safe_to_bootstrap: is_alone,
            has_gvwstate: true,
            ..disk.clone()
        };
        self.seqno += 1;
    }

    /// Advances the simulation by one event.
    pub fn tick(&mut self) {
        self.observed_generation = self.generation;
        if let Some(ordinal) = self.stopping.pop_last() {
            self.stop_member(ordinal);
            return;
        }
        if let Some((ordinal, false)) = self.bootstrap_node {
            self.start_member(ordinal);
            self.bootstrap_node = Some((ordinal, true));
            return;
        }

        let wanted: BTreeSet<Ordinal> = self.state.range.ordinals().collect();
        if let Some(ordinal) = self.state.running.difference(&wanted).last() {
            assert!(!self.state.deletes_pvcs, "its volume would be deleted");
            self.stopping.insert(*ordinal);
        } else if let Some(ordinal) = wanted.difference(&self.state.running).next().copied() {
            assert!(
                self.bootstrap_node
                    .is_none_or(|(bootstrap_node, _)| bootstrap_node != ordinal),
                "two servers on one volume"
            );
            assert!(
                !self.running_members().is_empty(),
                "there is no member to join"
            );
            self.start_member(ordinal);
            self.state.running.insert(ordinal);
        }
    }

    /// Carries out an action. Returns the state files if the action reads them.
    pub fn apply_action(&mut self, action: &Action) -> Vec<(Ordinal, StoppedGrastate)> {
        match action {
            Action::SetOrdinalRange { from, to } => {
                assert_eq!(*from, self.state.range, "the range has changed");
                self.state.range = *to;
                self.generation += 1;
            }
            Action::SetPvcRetentionWhenScaled { deletes_pvcs } => {
                self.state.deletes_pvcs = *deletes_pvcs;
                self.generation += 1;
            }
            Action::ReadStateFiles { ordinals } => {
                assert!(
                    ordinals
                        .iter()
                        .all(|ordinal| !self.running_members().contains(ordinal)),
                    "a server runs there"
                );
                return ordinals
                    .iter()
                    .map(|ordinal| (*ordinal, self.state.grastates[ordinal].clone()))
                    .collect();
            }
            Action::CreateBootstrapPod { ordinal, .. } => {
                assert!(
                    self.state.range.ordinals().all(|wanted| wanted != *ordinal),
                    "the set would start a second one there"
                );
                self.bootstrap_node.get_or_insert((*ordinal, false));
            }
            Action::DeleteBootstrapPod { ordinal } => {
                assert!(self.running_members().len() > 1, "the last one would stop");
                self.stopping.insert(*ordinal);
            }
            Action::RecordStop { .. }
            | Action::RemoveStopRecord
            | Action::TestPodStartup { .. } => {}
            other => panic!("no step of a stop or a start: {other:?}"),
        }
        Vec::new()
    }

    pub fn snapshot(&self) -> Snapshot {
        let mut snapshot = self.base_snapshot.clone();
        let set = snapshot.target_workload_mut();
        (set.start_ordinal, set.replicas) = (self.state.range.start(), self.state.range.replicas);
        (set.generation, set.observed_generation) = (self.generation, self.observed_generation);
        set.deletes_claims_when_scaled = self.state.deletes_pvcs;

        let running = self.running_members();
        let conf_id = Some(self.seqno);
        let statuses: BTreeMap<Ordinal, WsrepStatus> = running
            .iter()
            .map(|ordinal| (*ordinal, member_status(*ordinal, conf_id)))
            .collect();
        let view: Vec<_> = statuses
            .iter()
            .filter_map(|(ordinal, status)| view_member(ordinal.number(), status))
            .collect();
        for (ordinal, status) in &statuses {
            let galera: &mut GaleraState = galera_state_mut(&mut snapshot, ordinal.number());
            (galera.status, galera.last_primary_view_members) = (status.clone(), view.clone());
        }

        let wanted: BTreeSet<Ordinal> = self.state.range.ordinals().collect();
        snapshot.members.retain(|ordinal, _| {
            running.contains(ordinal)
                || wanted.contains(ordinal)
                || self.is_bootstrap_node(*ordinal)
        });

        for (ordinal, member) in &mut snapshot.members {
            self.update_member_pod(*ordinal, member, running.contains(ordinal));
        }
        snapshot
    }

    fn is_bootstrap_node(&self, ordinal: Ordinal) -> bool {
        self.bootstrap_node
            .is_some_and(|(bootstrap_node, _)| bootstrap_node == ordinal)
    }

    fn update_member_pod(&self, ordinal: Ordinal, member: &mut Member, is_running: bool) {
        let mut member_pod = running_pod(ordinal.number());
        if self.is_bootstrap_node(ordinal) {
            member_pod.name = bootstrap_pod_name(ordinal);
        }
        member_pod.deletion_timestamp = self.stopping.contains(&ordinal).then(noon);
        member.pod = (is_running || self.is_bootstrap_node(ordinal)).then_some(member_pod);
        if !is_running {
            member.server = Fact::Unknown(Why::NotRunning("it does not run".to_owned()));
        }
    }
}

fn healthy_status() -> WsrepStatus {
    galera_state_mut(&mut healthy_galera(), 0).status.clone()
}

fn member_status(ordinal: Ordinal, conf_id: Option<u64>) -> WsrepStatus {
    let gcomm_uuid = Some(Uuid::from_u128(0x100 + u128::from(ordinal.number())));
    WsrepStatus {
        gcomm_uuid,
        conf_id,
        cluster_state_uuid: simulated_state_uuid(),
        local_state_uuid: simulated_state_uuid(),
        ..healthy_status()
    }
}
