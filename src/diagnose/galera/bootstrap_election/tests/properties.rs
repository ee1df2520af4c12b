//! Properties of the election for every set of data directories. The expected results are computed
//! from the generated data, not from the election.

use std::sync::LazyLock;

use proptest::prelude::*;
use uuid::Uuid;

use model::fact::Fact;
use model::galera::position::GaleraPosition;
use model::galera::recovered::RecoveredBy;
use model::testing::{healthy_galera, running_pod, snapshot_from_servers, writable_server};
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::galera::bootstrap_election::*;

/// A generated data directory, with what is really in it.
#[derive(Clone, Debug)]
struct GeneratedDirectory {
    /// The state UUID as a number; 0 is the nil UUID.
    history: u8,
    /// The seqno that InnoDB would report.
    seqno: u64,
    /// Whether `grastate.dat` contains the seqno.
    is_seqno_saved: bool,
    /// Whether `grastate.dat` contains an older seqno, saved while Galera was paused.
    is_seqno_stale: bool,
    has_gvwstate: bool,
    safe_to_bootstrap: bool,
    /// 0: valid, 1: empty, 2: absent, 3: malformed.
    grastate_kind: u8,
    has_transfer_markers: bool,
    is_initialised: bool,
    is_readable: bool,
    is_running: bool,
    /// How position recovery went. 0: not tried, 1: done by a helper pod, 2: in the log of the last
    /// start, 3: failed.
    recovery_kind: u8,
}

fn any_directory() -> impl Strategy<Value = GeneratedDirectory> {
    let files = (
        prop_oneof![8 => Just(1u8), 1 => Just(2), 1 => Just(0)],
        0..6u64,
        any::<bool>(),
        any::<bool>(),
    );
    let marks = (
        prop::bool::weighted(0.3),
        prop::bool::weighted(0.3),
        prop_oneof![9 => Just(0u8), 1 => 1..4u8],
    );
    let rare = (
        prop::bool::weighted(0.1),
        prop::bool::weighted(0.95),
        prop::bool::weighted(0.95),
        prop::bool::weighted(0.1),
    );
    (
        files,
        marks,
        rare,
        prop_oneof![2 => Just(0u8), 4 => Just(1), 1 => Just(2), 1 => Just(3)],
    )
        .prop_map(
            |(
                (history, seqno, is_seqno_saved, safe_to_bootstrap),
                (has_gvwstate, stale, grastate_kind),
                (has_transfer_markers, is_initialised, is_readable, is_running),
                recovery_kind,
            )| {
                GeneratedDirectory {
                    history,
                    seqno,
                    is_seqno_saved,
                    is_seqno_stale: stale && has_gvwstate,
                    has_gvwstate,
                    safe_to_bootstrap,
                    grastate_kind,
                    has_transfer_markers,
                    is_initialised,
                    is_readable,
                    is_running,
                    recovery_kind,
                }
            },
        )
}

fn history_uuid(number: u8) -> Uuid {
    Uuid::from_u128(u128::from(number))
}

impl GeneratedDirectory {
    fn uuid(&self) -> Uuid {
        history_uuid(self.history)
    }

    /// Whether a transfer into the directory was interrupted, or it is empty.
    fn is_incomplete(&self) -> bool {
        self.has_transfer_markers || !self.is_initialised || self.grastate_kind == 1
    }

    fn is_electable(&self) -> bool {
        self.is_readable && !self.is_incomplete() && self.grastate_kind == 0 && self.history != 0
    }

    fn grastate(&self) -> StateFile<model::galera::grastate::Grastate> {
        let seqno = if self.is_seqno_stale {
            Some(self.seqno.saturating_sub(1))
        } else {
            self.is_seqno_saved.then_some(self.seqno)
        };

        let text = format!(
            "uuid: {}\nseqno: {}\nsafe_to_bootstrap: {}\n",
            self.uuid(),
            seqno.map_or("-1".to_owned(), |seqno| seqno.to_string()),
            u8::from(self.safe_to_bootstrap)
        );
        let bytes: Option<&[u8]> = match self.grastate_kind {
            0 => Some(text.as_bytes()),
            1 => Some(b""),
            2 => None,
            _ => Some(b"nonsense"),
        };
        StateFile::from_bytes(bytes, model::galera::grastate::Grastate::parse)
    }
}

/// A snapshot with these directories, in which no server responds, and the results of position
/// recovery.
fn snapshot_of_directories(
    directories: &[GeneratedDirectory],
) -> (Snapshot, BTreeMap<Ordinal, RecoveredPosition>) {
    // Parsing the recorded servers again for each case would take most of the time.
    static BASE: LazyLock<(Snapshot, DataDirState)> = LazyLock::new(|| {
        let running = healthy_galera().members[&Ordinal::new(0)]
            .data_dir
            .as_result()
            .unwrap()
            .clone();
        (snapshot_from_servers((0..5).map(writable_server)), running)
    });

    let (mut snapshot, running) = BASE.clone();
    let count = u32::try_from(directories.len()).unwrap();
    snapshot
        .members
        .retain(|ordinal, _| ordinal.number() < count);
    let mut recovered = BTreeMap::new();
    for (ordinal, directory) in (0..).zip(directories) {
        let ordinal = Ordinal::new(ordinal);
        let member = snapshot.members.get_mut(&ordinal).unwrap();
        let mut stopped_pod = running_pod(ordinal.number());
        stopped_pod.containers.clear();
        member.pod = Some(stopped_pod);
        let why = Why::NotRunning("there is no server".to_owned());
        member.server = Fact::Unknown(why.clone());

        let mut disk = running.clone();
        disk.grastate = directory.grastate();
        if !directory.has_gvwstate {
            disk.gvwstate = StateFile::Absent;
        }
        disk.sst_marker_files = if directory.has_transfer_markers {
            vec!["sst_in_progress".to_owned()]
        } else {
            Vec::new()
        };
        disk.has_mysql_schema = directory.is_initialised;
        disk.process = if directory.is_running {
            ServerProcess::Running {
                pid: 1,
                proc_stat_state: 'S',
                listening_ports: vec![4567],
            }
        } else {
            ServerProcess::NotRunning
        };
        member.data_dir = if directory.is_readable {
            Fact::Known(disk)
        } else {
            Fact::Unknown(why)
        };

        let position = GaleraPosition {
            uuid: directory.uuid(),
            seqno: Some(directory.seqno),
            gtid: None,
        };
        let recovery = match directory.recovery_kind {
            1 => Some((RecoveredBy::HelperPod, Fact::Known(position))),
            2 => Some((RecoveredBy::PodStartScript, Fact::Known(position))),
            3 => Some((
                RecoveredBy::HelperPod,
                Fact::Unknown(Why::Failed("it failed".to_owned())),
            )),
            _ => None,
        };
        if let Some((recovered_by, position)) = recovery {
            recovered.insert(
                ordinal,
                RecoveredPosition {
                    recovered_by,
                    position,
                },
            );
        }
    }

    (snapshot, recovered)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases.max(12_000), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "sweep"]
    fn no_choice_loses_a_known_row_mixes_histories_or_trusts_a_half_copy(made in proptest::collection::vec(any_directory(), 1..5)) {
        let (snapshot, recovered) = snapshot_of_directories(&made);
        let election = elect_bootstrap_node(&snapshot, &recovered);
        let ElectionOutcome::Elected { ordinal, tied_members } = &election.outcome else {
            // A refusal gives the reason, and what may be lost includes what is missing.
            let refused = matches!(&election.outcome, ElectionOutcome::Refused(reasons) if !reasons.is_empty());
            prop_assert!(refused, "{election:#?}");
            return Ok(());
        };
        let chosen = &made[ordinal.number() as usize];
        prop_assert!(chosen.is_electable(), "a directory that is not whole was chosen: {chosen:?}");
        prop_assert!(made.iter().all(|other| other.is_readable), "what an unread one holds is unknown");
        let others = || made.iter().filter(|other| !other.is_incomplete());
        let histories: BTreeSet<u8> = others().map(|other| other.history).filter(|history| *history != 0).collect();
        prop_assert_eq!(histories.len(), 1, "it chose between histories");
        // This must be true of the real data, not only of what the election assumed.
        let ahead: Vec<&GeneratedDirectory> = others().filter(|other| other.history == chosen.history && other.seqno > chosen.seqno).collect();
        prop_assert!(ahead.is_empty(), "{ahead:?} is ahead of {chosen:?}");
        prop_assert!(election.candidates[ordinal].data_lost_if_elected.is_empty());
        for tied in tied_members {
            prop_assert_eq!(made[tied.number() as usize].seqno, chosen.seqno);
            prop_assert!(made[tied.number() as usize].is_electable());
        }
        prop_assert_eq!(election.candidates[ordinal].known_position().map(|at| (at.uuid, at.seqno)), Some((chosen.uuid(), chosen.seqno)));
    }

    #[test]
    #[ignore = "sweep"]
    fn recovery_is_offered_only_for_directories_at_rest_and_after_all_were_read(made in proptest::collection::vec(any_directory(), 1..5)) {
        let (snapshot, recovered) = snapshot_of_directories(&made);
        let election = elect_bootstrap_node(&snapshot, &recovered);
        for ordinal in election.members_needing_position_recovery() {
            let made = &made[ordinal.number() as usize];
            prop_assert!(made.is_readable && !made.is_running && !made.is_incomplete() && made.recovery_kind != 1 && made.recovery_kind != 3, "{made:?}");
        }
        prop_assert_eq!(election.are_all_files_read(), made.iter().all(|made| made.is_readable));
    }

    /// If all directories are complete, no server runs and all positions are recovered, there is no
    /// reason to refuse.
    #[test]
    #[ignore = "sweep"]
    fn whole_directories_of_one_history_always_elect(seqnos in proptest::collection::vec((0..9u64, any::<bool>()), 1..6)) {
        let whole = |(seqno, saved): &(u64, bool)| GeneratedDirectory {
            history: 1, seqno: *seqno, is_seqno_saved: *saved, is_seqno_stale: false, has_gvwstate: !saved, safe_to_bootstrap: false, grastate_kind: 0, has_transfer_markers: false,
            is_initialised: true, is_readable: true, is_running: false, recovery_kind: u8::from(!saved),
        };
        let made: Vec<GeneratedDirectory> = seqnos.iter().map(whole).collect();
        let (snapshot, recovered) = snapshot_of_directories(&made);
        let outcome = elect_bootstrap_node(&snapshot, &recovered).outcome;
        let highest = seqnos.iter().map(|(seqno, _)| *seqno).max().unwrap();
        let ElectionOutcome::Elected { ordinal, tied_members } = outcome else { return Err(TestCaseError::fail(format!("{outcome:?}"))) };
        prop_assert_eq!(made[ordinal.number() as usize].seqno, highest);
        prop_assert_eq!(tied_members.len() + 1, seqnos.iter().filter(|(seqno, _)| *seqno == highest).count());
    }
}
