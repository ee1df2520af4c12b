//! A model of Galera's views, quorum and positions: which members reach each other, which sets of
//! members are Primary, and the status of each server. State changes take no time; a transient
//! state is set with [`SimGalera::override_status`].

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

/// One Galera cluster. Members are StatefulSet ordinals.
pub struct SimGalera {
    pub cluster_name: String,
    members: BTreeMap<u32, GaleraNode>,
    /// The number of server starts so far.
    incarnations: u32,
    /// Whether members without a quorum form the primary component again once all members of the
    /// last one are back.
    pub recovers_primary_component: bool,
    /// The number of rows acknowledged so far. Each row has its number as its key.
    acknowledged_rows: u64,
    /// Members of the saved views that are not pods of the StatefulSet.
    outside_members: Vec<Uuid>,
}

/// One member, running or not.
#[derive(Clone)]
struct GaleraNode {
    is_running: bool,
    /// The side of a network partition. Members on the same side reach each other.
    partition_side: u32,
    /// The member's UUID in the group, which is new at each start.
    gcomm_uuid: Uuid,
    history: Uuid,
    seqno: u64,
    view: GaleraView,
    /// The last Primary view, as `mysql.wsrep_cluster_members` keeps it.
    last_primary_view: BTreeMap<u32, (Uuid, Uuid)>,
    grastate: SimGrastate,
    /// Whether `gvwstate.dat` exists. A clean stop removes it.
    has_gvwstate: bool,
    /// `gvwstate.dat` lists only this member, so an ordinary start forms a primary component.
    forms_alone: bool,
    /// The data is marked as invalid, whatever the server writes.
    is_invalidated: bool,
    /// The server has started without a position and waits for an SST.
    needs_sst: bool,
    /// The number of SSTs that the member has received.
    sst_count: u32,
    /// The keys of the rows on its volume.
    rows: BTreeSet<u64>,
    status_overrides: BTreeMap<String, String>,
}

#[derive(Clone, Default)]
struct GaleraView {
    is_primary: bool,
    conf_id: u64,
    members: BTreeSet<u32>,
}

#[derive(Clone)]
struct SimGrastate {
    history: Uuid,
    seqno: Option<u64>,
    is_safe_to_bootstrap: bool,
}

/// A made-up UUID that shows its purpose.
fn fake_uuid(kind: u32, number: u32) -> Uuid {
    Uuid::from_fields(
        kind,
        0xe4f6,
        0x11f1,
        &[
            0xad,
            0x8a,
            0,
            0,
            (number >> 24) as u8,
            (number >> 16) as u8,
            (number >> 8) as u8,
            number as u8,
        ],
    )
}

impl SimGalera {
    /// A cluster whose members all run in one Primary component at seqno 10.
    pub fn healthy(cluster_name: &str, ordinals: impl IntoIterator<Item = u32>) -> Self {
        let history = fake_uuid(0x2ec8_12f1, 1);
        let mut galera = Self {
            cluster_name: cluster_name.to_owned(),
            members: BTreeMap::new(),
            incarnations: 0,
            recovers_primary_component: false,
            acknowledged_rows: 0,
            outside_members: Vec::new(),
        };

        let all: BTreeSet<u32> = ordinals.into_iter().collect();
        for ordinal in &all {
            let gcomm_uuid = galera.next_gcomm_uuid();
            galera.members.insert(
                *ordinal,
                GaleraNode {
                    is_running: true,
                    partition_side: 0,
                    gcomm_uuid,
                    history,
                    seqno: 9,
                    view: GaleraView::default(),
                    last_primary_view: BTreeMap::new(),
                    grastate: SimGrastate {
                        history,
                        seqno: None,
                        is_safe_to_bootstrap: false,
                    },
                    has_gvwstate: true,
                    forms_alone: false,
                    is_invalidated: false,
                    needs_sst: false,
                    sst_count: 0,
                    rows: BTreeSet::new(),
                    status_overrides: BTreeMap::new(),
                },
            );
        }

        let conf_id = all.len() as u64;
        galera.install_primary_view(&all, conf_id);
        galera
    }

    fn next_gcomm_uuid(&mut self) -> Uuid {
        self.incarnations += 1;
        fake_uuid(0x9c00_0000 + self.incarnations, self.incarnations)
    }

    /// Adds a member on an empty volume, without starting it.
    pub fn add_member(&mut self, ordinal: u32) {
        let gcomm_uuid = self.next_gcomm_uuid();
        let history = Uuid::nil();
        let node = GaleraNode {
            is_running: false,
            partition_side: 0,
            gcomm_uuid,
            history,
            seqno: 0,
            view: GaleraView::default(),
            last_primary_view: BTreeMap::new(),
            grastate: SimGrastate {
                history,
                seqno: None,
                is_safe_to_bootstrap: false,
            },
            has_gvwstate: false,
            forms_alone: false,
            is_invalidated: true,
            needs_sst: false,
            sst_count: 0,
            rows: BTreeSet::new(),
            status_overrides: BTreeMap::new(),
        };
        self.members.insert(ordinal, node);
    }

    /// Adds a member to every `gvwstate.dat`. It has no vote in this model.
    pub fn add_outside_member(&mut self) {
        let gcomm = self.next_gcomm_uuid();
        self.outside_members.push(gcomm);
    }

    fn node(&mut self, ordinal: u32) -> &mut GaleraNode {
        self.members
            .get_mut(&ordinal)
            .expect("a member of this cluster")
    }

    pub fn is_running(&self, ordinal: u32) -> bool {
        self.members[&ordinal].is_running
    }

    /// Whether the member accepts statements.
    pub fn is_serving(&self, ordinal: u32) -> bool {
        self.members[&ordinal].is_running && self.members[&ordinal].view.is_primary
    }

    /// Kills these members at the same time, like `kill -9`; the others notice.
    pub fn kill(&mut self, ordinals: &[u32]) {
        for ordinal in ordinals {
            self.node(*ordinal).is_running = false;
        }
        self.update_views(&BTreeSet::new());
    }

    /// Stops a member cleanly: its position is saved, and the last one to leave is safe to
    /// bootstrap.
    pub fn stop(&mut self, ordinal: u32) {
        let node = self.node(ordinal);
        let is_last = node.view.is_primary && node.view.members.len() == 1;
        node.grastate = SimGrastate {
            history: node.history,
            seqno: Some(node.seqno),
            is_safe_to_bootstrap: is_last,
        };
        node.has_gvwstate = false;
        node.is_running = false;
        self.update_views(&BTreeSet::from([ordinal]));
    }

    /// Writes a saved view that lists only this member.
    pub fn write_solo_gvwstate(&mut self, ordinal: u32) {
        let node = self.node(ordinal);
        assert!(!node.is_running, "nothing is written beside a server");
        node.forms_alone = true;
    }

    /// Starts a member: it joins the Primary component it reaches, or stays outside of any.
    pub fn start(&mut self, ordinal: u32) {
        let gcomm = self.next_gcomm_uuid();
        if std::mem::take(&mut self.node(ordinal).forms_alone) {
            self.mark_safe(ordinal);
            return self.bootstrap(ordinal, true);
        }

        let node = self.node(ordinal);
        node.is_running = true;
        node.gcomm_uuid = gcomm;
        if std::mem::take(&mut node.is_invalidated) {
            (node.history, node.needs_sst) = (Uuid::nil(), true);
        }
        // A server that left its group permanently finds the others again when it starts.
        if node.partition_side >= 1000 {
            node.partition_side = 0;
        }

        node.view = GaleraView {
            is_primary: false,
            conf_id: 0,
            members: BTreeSet::from([ordinal]),
        };
        node.grastate = SimGrastate {
            history: node.history,
            seqno: None,
            is_safe_to_bootstrap: false,
        };
        node.has_gvwstate = true;
        self.update_views(&BTreeSet::new());
    }

    /// Starts a member with `--wsrep-new-cluster`, as a Primary component of one with its own
    /// history. Galera refuses unless the member is safe to bootstrap, and the saved position is
    /// lost with the attempt.
    pub fn bootstrap(&mut self, ordinal: u32, keeps_running: bool) {
        let gcomm = self.next_gcomm_uuid();
        let node = self.node(ordinal);
        let is_safe_to_bootstrap = node.grastate.is_safe_to_bootstrap;
        node.grastate = SimGrastate {
            history: node.history,
            seqno: None,
            is_safe_to_bootstrap: false,
        };

        if !is_safe_to_bootstrap || !keeps_running {
            return;
        }
        (node.is_running, node.gcomm_uuid, node.has_gvwstate) = (true, gcomm, true);
        self.install_primary_view(&BTreeSet::from([ordinal]), 1);
    }

    /// Sets `safe_to_bootstrap: 1`, as some start scripts do.
    pub fn mark_safe(&mut self, ordinal: u32) {
        self.node(ordinal).grastate.is_safe_to_bootstrap = true;
    }

    /// Sets `safe_to_bootstrap: 0`.
    pub fn mark_unsafe(&mut self, ordinal: u32) {
        self.node(ordinal).grastate.is_safe_to_bootstrap = false;
    }

    /// The sets of members that are Primary now.
    pub fn primary_components(&self) -> BTreeSet<BTreeSet<u32>> {
        self.members
            .values()
            .filter(|node| node.is_running && node.view.is_primary)
            .map(|node| node.view.members.clone())
            .collect()
    }

    /// Partitions the network between these groups; a member that is in none stays where it is.
    pub fn partition_network(&mut self, groups: &[&[u32]]) {
        for (side, group) in groups.iter().enumerate() {
            for ordinal in *group {
                self.node(*ordinal).partition_side = side as u32;
            }
        }
        self.update_views(&BTreeSet::new());
    }

    /// Ends the network partition. Two Primary components never become one by themselves.
    pub fn heal_network(&mut self) {
        for node in self.members.values_mut() {
            node.partition_side = 0;
        }
        self.update_views(&BTreeSet::new());
    }

    /// `pc.bootstrap=YES` on one member: its component becomes Primary.
    pub fn pc_bootstrap(&mut self, ordinal: u32) {
        let view = self.members[&ordinal].view.clone();
        let conf_id = self.highest_conf_id(&view.members) + 1;
        self.install_primary_view(&view.members, conf_id);
    }

    /// Commits transactions on one member and replicates them to its component.
    pub fn write(&mut self, ordinal: u32, transactions: u64) {
        let view = self.members[&ordinal].view.clone();
        assert!(
            view.is_primary,
            "a member outside of a Primary component takes no writes"
        );
        let rows = self.acknowledged_rows..self.acknowledged_rows + transactions;
        self.acknowledged_rows = rows.end;
        for member in view.members {
            self.node(member).seqno += transactions;
            self.node(member).rows.extend(rows.clone());
        }
    }

    /// The keys of the rows on the volume of a member. Each transaction writes one.
    pub fn rows(&self, ordinal: u32) -> &BTreeSet<u64> {
        &self.members[&ordinal].rows
    }

    /// Overrides a status variable of one member, for states that the model's events do not
    /// produce.
    pub fn override_status(&mut self, ordinal: u32, variable: &str, value: &str) {
        self.node(ordinal)
            .status_overrides
            .insert(variable.to_owned(), value.to_owned());
    }

    /// Makes a running server leave its group permanently.
    pub fn disconnect(&mut self, ordinal: u32) {
        self.node(ordinal).partition_side = 1000 + ordinal;
        self.update_views(&BTreeSet::from([ordinal]));
        for (variable, value) in [
            ("wsrep_cluster_status", "Disconnected"),
            ("wsrep_connected", "OFF"),
            ("wsrep_cluster_size", "0"),
            ("wsrep_incoming_addresses", ""),
            ("wsrep_gcomm_uuid", ""),
            ("wsrep_evs_state", ""),
        ] {
            self.override_status(ordinal, variable, value);
        }
    }

    /// Makes all members lose their positions and form a group without a history.
    pub fn lose_history(&mut self) {
        let all: BTreeSet<u32> = self.members.keys().copied().collect();
        for node in self.members.values_mut() {
            node.history = Uuid::nil();
            node.seqno = 0;
        }
        self.install_primary_view(&all, 0);
    }

    /// Installs new views after a change. Members in `leaving` shut down gracefully, so they do not
    /// count for the quorum.
    fn update_views(&mut self, leaving: &BTreeSet<u32>) {
        let sides: BTreeSet<u32> = self
            .members
            .values()
            .map(|node| node.partition_side)
            .collect();
        for side in sides {
            let reachable: BTreeSet<u32> = self
                .members
                .iter()
                .filter(|(_, node)| node.is_running && node.partition_side == side)
                .map(|(ordinal, _)| *ordinal)
                .collect();
            self.update_side_view(&reachable, leaving);
        }
    }

    fn update_side_view(&mut self, reachable: &BTreeSet<u32>, leaving: &BTreeSet<u32>) {
        let former: BTreeSet<BTreeSet<u32>> = reachable
            .iter()
            .map(|ordinal| &self.members[ordinal].view)
            .filter(|view| view.is_primary)
            .map(|view| view.members.clone())
            .collect();
        let mut with_quorum = former.iter().filter(|members| {
            let counted: BTreeSet<u32> = members.difference(leaving).copied().collect();
            2 * counted.intersection(reachable).count() > counted.len()
        });

        match (with_quorum.next(), with_quorum.next()) {
            // Two Primary components that meet stay apart.
            (Some(_), Some(_)) => {}
            (Some(survivors), None) => {
                let is_unchanged = survivors == reachable;
                let survivors = survivors.clone();
                let reachable = reachable.clone();
                if !is_unchanged {
                    self.transfer_state(&survivors, &reachable);
                    let conf_id = self.highest_conf_id(&reachable) + 1;
                    self.install_primary_view(&reachable, conf_id);
                }
            }
            (None, _)
                if self.recovers_primary_component && self.has_complete_last_view(reachable) =>
            {
                let conf_id = self.highest_conf_id(reachable) + 1;
                self.install_primary_view(reachable, conf_id);
            }
            (None, _) => {
                for ordinal in reachable {
                    let view = &mut self.node(*ordinal).view;
                    view.is_primary = false;
                    view.members = reachable.clone();
                }
            }
        }
    }

    /// Whether `reachable` holds all members of the last Primary view of one of them.
    fn has_complete_last_view(&self, reachable: &BTreeSet<u32>) -> bool {
        reachable.iter().any(|ordinal| {
            self.members[ordinal]
                .last_primary_view
                .keys()
                .all(|member| reachable.contains(member))
        })
    }

    fn highest_conf_id(&self, members: &BTreeSet<u32>) -> u64 {
        members
            .iter()
            .map(|ordinal| self.members[ordinal].view.conf_id)
            .max()
            .unwrap_or(0)
    }

    /// Gives the joiners the state of the surviving members, and clears their status overrides.
    fn transfer_state(&mut self, survivors: &BTreeSet<u32>, reachable: &BTreeSet<u32>) {
        let donor = survivors
            .iter()
            .find(|ordinal| reachable.contains(ordinal))
            .expect("a majority is here");
        let history = self.members[donor].history;
        let seqno = self.members[donor].seqno;
        let rows = self.members[donor].rows.clone();
        for newcomer in reachable.difference(survivors) {
            let node = self.node(*newcomer);
            // An SST replaces the data. IST only adds to it, whatever the member has of its own.
            if node.history != history || node.seqno > seqno {
                node.rows.clear();
            }
            node.rows.extend(&rows);
            (node.history, node.seqno) = (history, seqno);
            node.status_overrides.clear();
            if std::mem::take(&mut node.needs_sst) {
                node.sst_count += 1;
                node.grastate.history = history;
            }
        }
    }

    /// Installs a Primary view, which uses up one seqno of the history.
    fn install_primary_view(&mut self, members: &BTreeSet<u32>, conf_id: u64) {
        let table: BTreeMap<u32, (Uuid, Uuid)> = members
            .iter()
            .map(|ordinal| {
                (
                    *ordinal,
                    (
                        self.members[ordinal].gcomm_uuid,
                        self.members[ordinal].history,
                    ),
                )
            })
            .collect();

        for ordinal in members {
            let node = self.node(*ordinal);
            node.view = GaleraView {
                is_primary: true,
                conf_id,
                members: members.clone(),
            };
            node.seqno += u64::from(!node.history.is_nil());
            // Galera writes this while it runs: the only member of a cluster may bootstrap it
            // again, however it ends.
            node.grastate.is_safe_to_bootstrap = members.len() == 1;
            node.last_primary_view.clone_from(&table);
        }
    }

    /// The result of `SHOW GLOBAL STATUS LIKE 'wsrep%'`, based on a recording of a healthy member.
    pub fn status(
        &self,
        ordinal: u32,
        address: impl Fn(u32) -> String,
    ) -> BTreeMap<String, String> {
        let recorded = include_str!("../../fixtures/galera-11.8/healthy-n1-status.tsv");
        let mut status: BTreeMap<String, String> = recorded
            .lines()
            .filter_map(|line| line.split_once('\t'))
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();

        let node = &self.members[&ordinal];
        let view = &node.view;
        let by_view = |yes: &str, no: &str| {
            if view.is_primary {
                yes.to_owned()
            } else {
                no.to_owned()
            }
        };
        let addresses: Vec<String> = view.members.iter().map(|member| address(*member)).collect();
        let history = node.history.to_string();
        let local_history = if node.history.is_nil() {
            String::new()
        } else {
            history.clone()
        };

        let modelled = [
            ("wsrep_cluster_status", by_view("Primary", "non-Primary")),
            ("wsrep_local_state", by_view("4", "0")),
            (
                "wsrep_local_state_comment",
                by_view("Synced", "Initialized"),
            ),
            ("wsrep_ready", by_view("ON", "OFF")),
            (
                "wsrep_cluster_conf_id",
                by_view(&view.conf_id.to_string(), &u64::MAX.to_string()),
            ),
            (
                "wsrep_cluster_weight",
                by_view(&view.members.len().to_string(), "0"),
            ),
            ("wsrep_cluster_size", view.members.len().to_string()),
            ("wsrep_incoming_addresses", addresses.join(",")),
            ("wsrep_cluster_state_uuid", history),
            ("wsrep_local_state_uuid", local_history),
            ("wsrep_last_committed", node.seqno.to_string()),
            ("wsrep_local_cached_downto", "1".to_owned()),
            ("wsrep_gcomm_uuid", node.gcomm_uuid.to_string()),
        ];

        status.extend(
            modelled
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value)),
        );
        status.extend(node.status_overrides.clone());
        status
    }

    /// The rows of `mysql.wsrep_cluster_members`: ordinal, node UUID and cluster UUID.
    pub fn cluster_members_table(&self, ordinal: u32) -> Vec<(u32, Uuid, Uuid)> {
        self.members[&ordinal]
            .last_primary_view
            .iter()
            .map(|(member, (gcomm, history))| (*member, *gcomm, *history))
            .collect()
    }

    /// The result of position recovery.
    pub fn recovered_position(&self, ordinal: u32) -> String {
        let node = &self.members[&ordinal];
        format!("{}:{}", node.history, node.seqno)
    }

    /// Gives one data directory the history of another cluster.
    pub fn set_foreign_history(&mut self, ordinal: u32, seqno: u64) {
        let history = fake_uuid(0x650a_de90, 2);
        let node = self.node(ordinal);
        (node.history, node.seqno) = (history, seqno);
        node.grastate = SimGrastate {
            history,
            seqno: Some(seqno),
            is_safe_to_bootstrap: false,
        };
        node.has_gvwstate = false;
    }

    /// Lowers a member's seqno, as if it had applied fewer transactions than the others when they
    /// all died.
    pub fn fall_behind(&mut self, ordinal: u32, by: u64) {
        self.node(ordinal).seqno -= by;
    }

    /// Marks a member's data as invalid, as a helper pod does, whether or not its server runs.
    pub fn invalidate_data(&mut self, ordinal: u32) {
        self.node(ordinal).is_invalidated = true;
    }

    /// Replaces a member's volume with an empty one.
    pub fn wipe_volume(&mut self, ordinal: u32) {
        self.node(ordinal).rows.clear();
        self.node(ordinal).is_invalidated = true;
    }

    /// The number of SSTs that a member has received.
    pub fn sst_count(&self, ordinal: u32) -> u32 {
        self.members[&ordinal].sst_count
    }

    pub fn grastate_file(&self, ordinal: u32) -> String {
        if self.members[&ordinal].is_invalidated {
            let nil = Uuid::nil();
            return format!(
                "# GALERA saved state\nversion: 2.1\nuuid:    {nil}\nseqno:   -1\nsafe_to_bootstrap: 0\n"
            );
        }

        let SimGrastate {
            history,
            seqno,
            is_safe_to_bootstrap,
        } = &self.members[&ordinal].grastate;
        let seqno = seqno.map_or_else(|| "-1".to_owned(), |seqno| seqno.to_string());
        format!(
            "# GALERA saved state\nversion: 2.1\nuuid:    {history}\nseqno:   {seqno}\nsafe_to_bootstrap: {}\n",
            u8::from(*is_safe_to_bootstrap)
        )
    }

    /// Replaces the `grastate.dat` of a member that is not running.
    pub fn write_grastate(&mut self, ordinal: u32, text: &str) {
        let field = |key: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(key))
                .expect("a line of that key")
                .trim()
                .to_owned()
        };

        let node = self.node(ordinal);
        assert!(!node.is_running, "nothing is written beside a server");
        let history = field("uuid:").parse().expect("a UUID");
        let is_safe_to_bootstrap = field("safe_to_bootstrap:") == "1";
        node.grastate = SimGrastate {
            history,
            seqno: field("seqno:").parse().ok(),
            is_safe_to_bootstrap,
        };
    }

    /// Replaces a member's data files with others that have this `grastate.dat`.
    pub fn replace_datadir(&mut self, ordinal: u32, grastate: &str) {
        self.write_grastate(ordinal, grastate);
        let node = self.node(ordinal);
        (node.history, node.has_gvwstate, node.is_invalidated) =
            (node.grastate.history, false, node.grastate.history.is_nil());
    }

    pub fn gvwstate_file(&self, ordinal: u32) -> Option<String> {
        let node = &self.members[&ordinal];
        let view = node.last_primary_view.values().next()?.0;
        let number = node.view.conf_id;
        let members: String = node
            .last_primary_view
            .values()
            .map(|(gcomm, _)| gcomm)
            .chain(&self.outside_members)
            .map(|gcomm| format!("member: {gcomm} 0\n"))
            .collect();
        let text = format!(
            "my_uuid: {}\n#vwbeg\nview_id: 3 {view} {number}\nbootstrap: 0\n{members}#vwend\n",
            node.gcomm_uuid
        );
        (node.has_gvwstate && !node.is_invalidated).then_some(text)
    }
}
