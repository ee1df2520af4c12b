//! Property tests: after a prune, the cluster has all data that existed before, unless its loss was
//! accepted by name.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use uuid::Uuid;

use model::fact::{Fact, Why};
use model::galera::grastate::Grastate;
use model::galera::gvwstate::Gvwstate;
use model::names::Ordinal;
use model::testing::running_server_disk;
use model::volumes::claims::PvcDetails;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::report::refusal::loss_token::DataLossToken;

use crate::pvc::prune::{
    DataOnAllMembers, LeftoverDecision, LeftoverVolumes, decide_leftover,
    find_possibly_diverged_leftover,
};

/// What is really on a volume, whatever its files show.
#[derive(Clone, Copy, Debug, PartialEq)]
struct ActualData {
    state_uuid: Uuid,
    last_seqno: u64,
}

/// What the files on a volume show about its data.
#[derive(Clone, Copy, Debug)]
enum FileEvidence {
    /// Shut down gracefully.
    Clean,
    /// Shut down gracefully, as the last member of a primary component.
    StoppedLast,
    /// Killed: no seqno, and `gvwstate.dat` is left.
    Killed,
    /// Killed while the provider was paused: the seqno is an older one (experiment V8).
    Paused {
        behind: u64,
    },
    /// Voted out, or an interrupted SST: no state UUID.
    Zeroed,
    /// `grastate.dat` has 0 bytes.
    EmptyFile,
    NoFile,
    Unreadable,
    NotRead,
    /// A server was started meanwhile.
    ServerRunning,
}

#[derive(Clone, Debug)]
struct PruneScenario {
    /// The state UUID of the members, and the position of each.
    state_uuid: Uuid,
    member_seqnos: Vec<u64>,
    is_galera: bool,
    /// For each volume: its data (`None` if empty), what its files show, whether a pod mounts it,
    /// and whether it has marks of a state transfer.
    volumes: Vec<(Option<ActualData>, FileEvidence, bool, bool)>,
    /// Which of the listed losses are accepted.
    accepted: Vec<bool>,
}

fn any_state_uuid() -> impl Strategy<Value = Uuid> {
    prop_oneof![3 => Just(Uuid::from_u128(1)), 1 => Just(Uuid::from_u128(2))]
}

fn any_file_evidence() -> impl Strategy<Value = FileEvidence> {
    prop_oneof![
        8 => Just(FileEvidence::Clean),
        2 => Just(FileEvidence::StoppedLast),
        2 => Just(FileEvidence::Killed),
        2 => (1..9_u64).prop_map(|behind| FileEvidence::Paused { behind }),
        1 => Just(FileEvidence::Zeroed),
        1 => Just(FileEvidence::EmptyFile),
        1 => Just(FileEvidence::NoFile),
        1 => Just(FileEvidence::Unreadable),
        1 => Just(FileEvidence::NotRead),
        1 => Just(FileEvidence::ServerRunning),
    ]
}

fn any_scenario() -> impl Strategy<Value = PruneScenario> {
    let truth = (any_state_uuid(), 0..40_u64).prop_map(|(state_uuid, last_seqno)| ActualData {
        state_uuid,
        last_seqno,
    });
    // Its data, its files, whether a pod mounts it, whether marks of a state transfer exist.
    let volume = (
        proptest::option::weighted(0.9, truth),
        any_file_evidence(),
        proptest::bool::weighted(0.1),
        proptest::bool::weighted(0.2),
    );

    (
        any_state_uuid(),
        proptest::collection::vec(0..40_u64, 1..5),
        proptest::bool::weighted(0.8),
        proptest::collection::vec(volume, 0..5),
        proptest::collection::vec(proptest::bool::weighted(0.3), 5),
    )
        .prop_map(
            |(state_uuid, member_seqnos, is_galera, volumes, accepted)| PruneScenario {
                state_uuid,
                member_seqnos,
                is_galera,
                volumes,
                accepted,
            },
        )
}

fn generate_files(
    truth: Option<ActualData>,
    evidence: FileEvidence,
    has_transfer_markers: bool,
) -> Fact<DataDirState> {
    let Some(truth) = truth else {
        return Fact::Known(DataDirState {
            is_empty: true,
            has_mysql_schema: false,
            process: ServerProcess::NotRunning,
            ..running_server_disk(None)
        });
    };

    let state = |uuid: Uuid, seqno: Option<u64>| {
        StateFile::Parsed(Grastate {
            version: None,
            uuid,
            seqno,
            safe_to_bootstrap: Some(false),
        })
    };
    let last = Grastate {
        version: None,
        uuid: truth.state_uuid,
        seqno: Some(truth.last_seqno),
        safe_to_bootstrap: Some(true),
    };
    let last = StateFile::Parsed(last);
    let view = Gvwstate {
        my_uuid: Uuid::from_u128(9),
        view_uuid: Uuid::from_u128(9),
        view_number: 3,
        is_bootstrap_view: false,
        segments_by_member: BTreeMap::new().into_iter().collect(),
    };
    let view = StateFile::Parsed(view);

    let (grastate, gvwstate) = match evidence {
        FileEvidence::Clean => (
            state(truth.state_uuid, Some(truth.last_seqno)),
            StateFile::Absent,
        ),
        FileEvidence::StoppedLast => (last, StateFile::Absent),
        FileEvidence::Killed => (state(truth.state_uuid, None), view),
        FileEvidence::Paused { behind } => (
            state(
                truth.state_uuid,
                Some(truth.last_seqno.saturating_sub(behind)),
            ),
            view,
        ),
        FileEvidence::Zeroed => (state(Uuid::nil(), None), StateFile::Absent),
        FileEvidence::EmptyFile => (StateFile::Empty, StateFile::Absent),
        FileEvidence::NoFile => (StateFile::Absent, StateFile::Absent),
        FileEvidence::Unreadable => (
            StateFile::Malformed {
                text: "?".to_owned(),
                problem: "it has no `uuid:` line".to_owned(),
            },
            StateFile::Absent,
        ),
        FileEvidence::ServerRunning => (state(truth.state_uuid, Some(0)), StateFile::Absent),
        FileEvidence::NotRead => {
            return Fact::Unknown(Why::NotRunning("its node does not respond".to_owned()));
        }
    };

    let process = if matches!(evidence, FileEvidence::ServerRunning) {
        running_server_disk(None).process
    } else {
        ServerProcess::NotRunning
    };
    let sst_marker_files = if has_transfer_markers {
        vec!["sst_in_progress".to_owned()]
    } else {
        Vec::new()
    };

    Fact::Known(DataDirState {
        grastate,
        gvwstate,
        process,
        sst_marker_files,
        ..running_server_disk(None)
    })
}

fn bound_claim(number: usize) -> PvcDetails {
    PvcDetails {
        name: format!("data-db-{number}"),
        uid: format!("uid-{number}"),
        labels: BTreeMap::new(),
        deletion_timestamp: None,
        owner_pod: None,
        phase: "Bound".to_owned(),
        requested_size: None,
        capacity: None,
        storage_class: None,
        volume_name: None,
        conditions: Vec::new(),
        resize_status: None,
        is_blank: false,
        successor: None,
    }
}

fn scenario_leftovers(world: &PruneScenario) -> Vec<LeftoverVolumes> {
    let first = world.member_seqnos.len();
    let leftover = |(number, (truth, evidence, mounted, has_transfer_markers)): (
        usize,
        &(Option<ActualData>, FileEvidence, bool, bool),
    )| LeftoverVolumes {
        is_recorded_as_redundant: false,
        claims_with_other_files: Vec::new(),
        pod: String::new(),
        ordinal: Ordinal::new(u32::try_from(first + number).unwrap()),
        claims: vec![bound_claim(first + number)],
        used_by: Fact::Known(
            mounted
                .then(|| "pod".to_owned())
                .into_iter()
                .collect::<BTreeSet<_>>(),
        ),
        data_dir_state: generate_files(*truth, *evidence, *has_transfer_markers),
    };
    world.volumes.iter().enumerate().map(leftover).collect()
}

fn scenario_survivors(world: &PruneScenario) -> DataOnAllMembers {
    match world.member_seqnos.iter().min() {
        Some(committed) if world.is_galera => DataOnAllMembers::Galera {
            state_uuid: world.state_uuid,
            last_committed: *committed,
        },
        _ => DataOnAllMembers::NotComparable(String::new()),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases.max(20_000)))]

    #[test]
    #[ignore = "sweep"]
    fn no_data_is_lost_that_was_not_accepted_by_name(world in any_scenario()) {
        let (all, survivors) = (scenario_leftovers(&world), scenario_survivors(&world));
        let apart = find_possibly_diverged_leftover(&all, &survivors);
        let parted = |(truth, told, ..): &(Option<ActualData>, FileEvidence, bool, bool)| {
            matches!(told, FileEvidence::StoppedLast) && truth.is_some_and(|truth| truth.state_uuid == world.state_uuid)
        };
        let parted = world.volumes.iter().any(parted);
        let named = all.iter().filter_map(|left| match decide_leftover(left, apart, &survivors, &[]) {
            LeftoverDecision::Keep { loss_to_accept, .. } => loss_to_accept,
            // Nothing is lost without being accepted.
            LeftoverDecision::Delete { accepted_loss, .. } => { assert_eq!(accepted_loss, None); None }
        });
        let mut accepted: Vec<DataLossToken> =
            named.zip(&world.accepted).filter(|(_, accepted)| **accepted).map(|(loss, _)| loss).collect();
        accepted.push(DataLossToken("data-db-0:unknown:uid-0".to_owned()));
        for (left, (truth, told, mounted, _)) in all.iter().zip(&world.volumes) {
            let LeftoverDecision::Delete { accepted_loss, .. } = decide_leftover(left, apart, &survivors, &accepted) else { continue };
            prop_assert!(!mounted, "a pod uses it");
            let Some(truth) = truth else { continue };
            if let Some(loss) = accepted_loss {
                let of = format!("{}:", left.claims[0].name);
                prop_assert!(accepted.contains(&loss) && loss.0.starts_with(&of), "{loss:?} was not accepted");
                continue;
            }
            prop_assert!(!matches!(told, FileEvidence::StoppedLast), "the members were bootstrapped without it");
            prop_assert!(!parted, "it may have been in a component with the one that they were bootstrapped without");
            let held = world.is_galera && truth.state_uuid == world.state_uuid && world.member_seqnos.iter().all(|reached| *reached >= truth.last_seqno);
            prop_assert!(held, "{truth:?} of {told:?} is gone, and the members are at {:?} of {}", world.member_seqnos, world.state_uuid);
        }
    }

    /// An accepted loss matches exactly one volume, at one position.
    #[test]
    #[ignore = "sweep"]
    fn no_loss_is_accepted_for_another_one(world in any_scenario()) {
        let (all, survivors) = (scenario_leftovers(&world), scenario_survivors(&world));
        let apart = find_possibly_diverged_leftover(&all, &survivors);
        let losses: Vec<DataLossToken> = all
            .iter()
            .filter_map(|left| match decide_leftover(left, apart, &survivors, &[]) { LeftoverDecision::Keep { loss_to_accept, .. } => loss_to_accept, LeftoverDecision::Delete { .. } => None })
            .collect();
        let different: BTreeSet<&str> = losses.iter().map(|loss| loss.0.as_str()).collect();
        prop_assert_eq!(different.len(), losses.len());
        for loss in &losses {
            let gone = |left: &&LeftoverVolumes| matches!(decide_leftover(left, apart, &survivors, std::slice::from_ref(loss)), LeftoverDecision::Delete { accepted_loss: Some(_), .. });
            prop_assert_eq!(all.iter().filter(gone).count(), 1);
        }
    }
}
