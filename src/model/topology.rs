//! The kind of cluster, as the servers report it, and its primary.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::disk::StateFile;
use super::fact::{Fact, Why};
use super::names::Ordinal;
use super::operator::ClusterMode;
use super::replica::Channel;
use super::server::Server;
use super::snapshot::{Member, Snapshot};
use super::source::{Source, source_of};

pub use evidence::{PrimaryEvidence, needs_recorded_primary};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Topology {
    Galera,
    Replication {
        primary: Primary,
    },
    /// One server, and no other server replicates from it.
    Single,
    /// Several servers, none of which replicates from another one: clients see different data on each.
    Independent,
    /// Too few servers respond. `unresponsive`: those that would have to respond; empty: there is no server.
    Unknown {
        unresponsive: BTreeSet<Ordinal>,
    },
}

/// The primary of a replicating cluster, as [`PrimaryEvidence`] decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Primary {
    /// This pod, which may not respond itself. Some replicas may still have another source.
    Pod(Ordinal),
    /// The replication chains end outside of this StatefulSet.
    Outside { host: String, port: u16 },
    /// The evidence disagrees, or these servers replicate from each other.
    Several(BTreeSet<Ordinal>),
    /// A source may be a server that does not respond.
    Unclear,
}

impl Topology {
    /// A member that does not respond still counts: the result may then be [`Self::Unknown`] instead of [`Self::Single`] or
    /// [`Self::Independent`].
    #[must_use]
    pub fn of(seen: &Snapshot) -> Self {
        let answers = answers(seen);
        let unresponsive: BTreeSet<Ordinal> = seen
            .members
            .keys()
            .filter(|ordinal| !answers.contains_key(ordinal))
            .copied()
            .collect();
        let dumps = |server: &&Server| server.replicas_connected > 0;
        // After a failover, no server that responds may have a source.
        let was_promoted = seen.objects.recorded_primary.is_some() && needs_recorded_primary(seen);

        if answers.values().any(|server| server.galera.is_some()) {
            Self::Galera
        } else if answers.values().any(|server| !server.channels.is_empty())
            || (was_promoted && !PrimaryEvidence::of(seen).candidates().is_empty())
        {
            Self::Replication {
                primary: PrimaryEvidence::of(seen).primary(),
            }
        } else if unresponsive
            .iter()
            .any(|ordinal| was_galera(&seen.members[ordinal]))
        {
            Self::Galera
        } else if (!unresponsive.is_empty() || answers.len() == 1) && answers.values().any(dumps) {
            Self::Replication {
                primary: PrimaryEvidence::of(seen).primary(),
            }
        } else if answers.is_empty() && !unresponsive.is_empty() && is_meant_for_galera(seen) {
            Self::Galera
        } else if !unresponsive.is_empty() || answers.is_empty() {
            Self::Unknown { unresponsive }
        } else if answers.len() == 1 {
            Self::Single
        } else {
            Self::Independent
        }
    }
}

/// Servers that replicate in a circle, each from the next one in the list; empty: none do.
#[must_use]
pub fn ring(seen: &Snapshot) -> Vec<Ordinal> {
    let answers = answers(seen);
    let next = |ordinal: &Ordinal| {
        let channels = answers.get(ordinal)?.channels.iter();
        channels
            .map(|channel| source_of(seen, *ordinal, channel))
            .find_map(|source| match source {
                Source::Pod(source) => Some(source),
                Source::Outside { .. } | Source::Unclear => None,
            })
    };
    let circle = |first: &Ordinal| {
        let chain: Vec<Ordinal> = std::iter::successors(Some(*first), next)
            .take(answers.len() + 1)
            .collect();
        let end = chain.iter().skip(1).position(|ordinal| ordinal == first)?;
        Some(chain[..=end].to_vec())
    };
    answers.keys().find_map(circle).unwrap_or_default()
}

fn answers(seen: &Snapshot) -> BTreeMap<Ordinal, &Server> {
    seen.members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)))
        .collect()
}

/// Whether this is probably Galera, while no server runs and no file can be read: by the object of the operator, or by signs in the pod
/// template.
fn is_meant_for_galera(seen: &Snapshot) -> bool {
    let down = |member: &Member| {
        matches!(member.server, Fact::Unknown(Why::NotRunning(_))) && member.files.known().is_err()
    };
    let nothing_known = seen.members.values().all(down);
    let objects = &seen.objects;
    let told = objects
        .manager
        .view()
        .map(|view| view.spec.mode == ClusterMode::Galera);
    nothing_known && told.unwrap_or(!objects.stateful_set.layout.galera_signs.is_empty())
}

/// Whether a server that does not respond ran with Galera, which leaves a state file in every data directory that it has opened.
fn was_galera(member: &Member) -> bool {
    member
        .files
        .known()
        .is_ok_and(|disk| disk.grastate != StateFile::Absent)
}

/// Whether every replica that responds replicates from `primary`, directly or through others.
#[must_use]
pub fn all_chains_end_in(seen: &Snapshot, primary: Ordinal) -> bool {
    let ends = chain_ends(seen, |_| true);
    ends.is_empty() || primary_by_channels(&ends) == Primary::Pod(primary)
}

/// Where the replication chains end, by the channels that `counts` accepts.
fn chain_ends(seen: &Snapshot, counts: impl Fn(&Channel) -> bool) -> BTreeSet<Source> {
    let sources: BTreeMap<Ordinal, Vec<Source>> = answers(seen)
        .into_iter()
        .map(|(ordinal, server)| {
            let channels = server.channels.iter().filter(|channel| counts(channel));
            let sources = channels.map(|channel| source_of(seen, ordinal, channel));
            (ordinal, sources.collect())
        })
        .collect();

    sources
        .keys()
        .flat_map(|ordinal| ends(*ordinal, &sources))
        .collect()
}

fn primary_by_channels(ends: &BTreeSet<Source>) -> Primary {
    if ends.contains(&Source::Unclear) {
        return Primary::Unclear;
    }
    let pods: BTreeSet<Ordinal> = ends
        .iter()
        .filter_map(|end| {
            if let Source::Pod(ordinal) = end {
                Some(*ordinal)
            } else {
                None
            }
        })
        .collect();
    match ends
        .iter()
        .find(|end| matches!(end, Source::Outside { .. }))
    {
        Some(Source::Outside { host, port }) if pods.is_empty() => Primary::Outside {
            host: host.clone(),
            port: *port,
        },
        _ => one_or_several(pods),
    }
}

fn one_or_several(pods: BTreeSet<Ordinal>) -> Primary {
    match pods.first() {
        Some(only) if pods.len() == 1 => Primary::Pod(*only),
        _ => Primary::Several(pods),
    }
}

/// Where the chains that begin with the channels of `replica` end. A circle ends in all that are part of it.
fn ends(replica: Ordinal, sources: &BTreeMap<Ordinal, Vec<Source>>) -> BTreeSet<Source> {
    let mut seen = BTreeSet::new();
    let mut ends = BTreeSet::new();
    let mut next: Vec<&Source> = sources[&replica].iter().collect();
    while let Some(source) = next.pop() {
        let further = if let Source::Pod(ordinal) = source {
            sources.get(ordinal).filter(|further| !further.is_empty())
        } else {
            None
        };
        match further {
            None => {
                ends.insert(source.clone());
            }
            Some(_) if *source == Source::Pod(replica) => {
                ends.insert(source.clone());
            }
            Some(further) => {
                if seen.insert(source) {
                    next.extend(further);
                }
            }
        }
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{
        channel, files_of, fixture, galera, healthy_galera, healthy_replication, server, server_of,
        silence, single, snapshot, split_brain,
    };

    fn unknown(unresponsive: &[u32]) -> Topology {
        Topology::Unknown {
            unresponsive: unresponsive.iter().copied().map(Ordinal).collect(),
        }
    }

    fn replication(primary: Primary) -> Topology {
        Topology::Replication { primary }
    }

    fn several(ordinals: &[u32]) -> Topology {
        replication(Primary::Several(
            ordinals.iter().copied().map(Ordinal).collect(),
        ))
    }

    /// Servers 0, 1 … each replicating from these ordinals.
    fn chain(sources: &[&[u32]]) -> Snapshot {
        snapshot((0..).zip(sources).map(|(ordinal, sources)| {
            let mut server = server(ordinal);
            server.channels = sources
                .iter()
                .map(|source| channel(*source, "0-10-7"))
                .collect();
            server
        }))
    }

    #[test]
    fn the_servers_determine_the_topology() {
        let zombies = galera(&[fixture!("galera-10.11/zombie-disconnected-n1-status.tsv")]);
        for (name, seen, expected) in [
            ("healthy galera", healthy_galera(), Topology::Galera),
            ("split brain", split_brain(), Topology::Galera),
            ("zombie", zombies, Topology::Galera),
            (
                "replication",
                healthy_replication(),
                replication(Primary::Pod(Ordinal(0))),
            ),
            ("single", single(), Topology::Single),
            (
                "no replication",
                chain(&[&[], &[], &[]]),
                Topology::Independent,
            ),
            (
                "chain",
                chain(&[&[1], &[2], &[]]),
                replication(Primary::Pod(Ordinal(2))),
            ),
            (
                "the old primary returned without replicas",
                chain(&[&[], &[], &[1]]),
                replication(Primary::Pod(Ordinal(1))),
            ),
            (
                "two primaries",
                chain(&[&[], &[], &[0], &[1]]),
                several(&[0, 1]),
            ),
            ("circle", chain(&[&[1], &[0], &[0]]), several(&[0, 1])),
            ("scaled to 0", snapshot([]), unknown(&[])),
        ] {
            assert_eq!(Topology::of(&seen), expected, "{name}");
        }
    }

    #[test]
    fn a_member_that_does_not_respond_still_counts() {
        for (name, mut seen, unresponsive, expected) in [
            (
                "one of three galera members",
                healthy_galera(),
                &[1][..],
                Topology::Galera,
            ),
            (
                "the primary",
                healthy_replication(),
                &[0],
                replication(Primary::Pod(Ordinal(0))),
            ),
            (
                "the replicas",
                healthy_replication(),
                &[1, 2],
                replication(Primary::Pod(Ordinal(0))),
            ),
            (
                "all of replication",
                healthy_replication(),
                &[0, 1, 2],
                unknown(&[0, 1, 2]),
            ),
            ("the only one", single(), &[0], unknown(&[0])),
            ("one of two", chain(&[&[], &[]]), &[1], unknown(&[1])),
            (
                "all of galera, by their files",
                healthy_galera(),
                &[0, 1, 2],
                Topology::Galera,
            ),
        ] {
            for ordinal in unresponsive {
                silence(&mut seen, *ordinal);
            }
            assert_eq!(Topology::of(&seen), expected, "{name}");
        }
    }

    #[test]
    fn an_empty_state_file_is_a_sign_of_galera_unless_the_server_responds() {
        let mut joining = single();
        files_of(&mut joining, 0).grastate = StateFile::Empty;
        assert_eq!(Topology::of(&joining), Topology::Single);
        silence(&mut joining, 0);
        assert_eq!(Topology::of(&joining), Topology::Galera);
    }

    #[test]
    fn a_ring_is_listed_in_the_order_of_replication() {
        let told = |sources| {
            ring(&chain(sources))
                .into_iter()
                .map(|ordinal| ordinal.0)
                .collect::<Vec<_>>()
        };
        assert_eq!(told(&[&[2], &[0], &[1]]), [0, 2, 1]);
        assert_eq!(told(&[&[], &[2], &[1]]), [1, 2]);
        assert!(told(&[&[], &[0], &[1]]).is_empty());
        assert_eq!(told(&[&[1], &[2], &[1]]), [1, 2]);
    }

    #[test]
    fn one_server_with_replicas_elsewhere_is_a_primary() {
        let mut seen = single();
        server_of(&mut seen, 0).replicas_connected = 2;
        assert_eq!(Topology::of(&seen), replication(Primary::Pod(Ordinal(0))));
    }

    #[test]
    fn a_replica_of_two_sources_belongs_to_the_one_inside() {
        let mut seen = chain(&[&[], &[0, 0]]);
        server_of(&mut seen, 1).channels[1].source_host = "db.example.org".to_owned();
        assert_eq!(Topology::of(&seen), replication(Primary::Pod(Ordinal(0))));
    }
}
