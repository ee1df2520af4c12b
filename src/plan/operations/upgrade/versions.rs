//! Which version may follow which on a data directory (safety D4).

use diagnose::evidence::start_fault::upgrade_to_rejoin;
use diagnose::manager::refuse_outdated_operator;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::start::PROTOCOL_TOO_OLD;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::version::unsupported::UnsupportedServer;
use model::version::{Version, image_repository};

use super::Upgrade;
use crate::engine::decision::action_results::ImageTestResult;

/// Refuses the upgrade if the new image is known to be unsuitable for the existing data.
pub(crate) fn unsuitable_image_refusal(snapshot: &Snapshot, upgrade: &Upgrade) -> Option<Refusal> {
    let image = &upgrade.to.image;
    // A private repository that is called `mysql` may hold MariaDB, as the running servers show.
    let is_same_repository = image_repository(image) == image_repository(&upgrade.from.image);
    let unsupported = match &upgrade.image_test_result {
        Some(ImageTestResult::Unsupported(server)) => Some(server.clone()),
        None if !is_same_repository => UnsupportedServer::from_image_name(image),
        _ => None,
    };
    if let Some(server) = unsupported {
        let summary = format!("{image} cannot be used: its server is {server}");
        let current = format!("current image: {}", upgrade.from.image);
        return Some(Refusal::new(&rules::IMAGE_UNUSABLE, summary).with_evidence([current]));
    }
    if let Some(ImageTestResult::Unusable(why)) = &upgrade.image_test_result {
        let summary = format!("{image} cannot be used: its server did not report a version");
        let refusal = Refusal::new(&rules::IMAGE_UNUSABLE, summary).with_evidence([why.clone()]);
        return Some(refusal);
    }
    if let Some(ImageTestResult::NotPulled(why)) = &upgrade.image_test_result {
        let summary = format!("{image} cannot be pulled: check the spelling of its name and tag");
        let evidence = [
            why.clone(),
            format!("current image: {}", upgrade.from.image),
        ];
        return Some(Refusal::new(&rules::IMAGE_UNUSABLE, summary).with_evidence(evidence));
    }
    if let Some(ImageTestResult::MissingGaleraLibrary(path)) = &upgrade.image_test_result {
        let summary = format!(
            "{image} has no Galera library, so no member of {} could start with it",
            snapshot.target.name
        );
        let because = [
            format!("wsrep_provider of the members: {path}"),
            format!("{path} in {image}: no such file"),
        ];
        return Some(Refusal::new(&rules::NO_PROVIDER, summary).with_evidence(because));
    }

    let version = Version::first_of(upgrade.target_series()?);
    if let Some(refusal) = refuse_outdated_operator(snapshot, version.series_numbers()) {
        return Some(refusal);
    }
    let is_upgraded = |ordinal: &Ordinal| {
        ordinal.number() >= snapshot.target_workload().start_ordinal + upgrade.to.partition
    };
    let members = upgrade
        .original_versions
        .iter()
        .filter(|(ordinal, _)| is_upgraded(ordinal));
    for (ordinal, original) in members.clone() {
        if version.series() != original.series() && version < *original {
            return Some(downgrade_refusal(
                snapshot,
                upgrade,
                &version,
                (*ordinal, original),
            ));
        }
    }

    if let Some((of_image, used)) = upgrade.image_and_used_protocols(snapshot)
        && !of_image.can_join(used)
    {
        let name = &snapshot.target.name;
        let summary = format!("{image} cannot join {name}, which uses a newer Galera protocol");
        let evidence = [
            format!("the members use: {used}"),
            format!("the image speaks at most: {of_image}"),
        ];
        let way_back =
            (snapshot.desired_ordinals()).find_map(|member| upgrade_to_rejoin(snapshot, member));
        let refusal = Refusal::new(&PROTOCOL_TOO_OLD, summary).with_evidence(evidence);
        return Some(refusal.with_commands(Vec::from_iter(way_back)));
    }

    let (ordinal, original) = members.min_by(|(_, one), (_, other)| one.cmp(other))?;
    let skipped = Version::lts_series_between(original, &version);
    // Once a member runs the new series, a refusal would only keep the versions mixed.
    let has_begun =
        (upgrade.original_versions.values()).any(|own| own.series() == version.series());
    // In a Galera cluster, members of both versions run side by side meanwhile. A single server or
    // a replica may skip a series.
    if skipped.is_empty() || upgrade.allows_lts_skip || has_begun || !upgrade.is_galera() {
        return None;
    }

    let name = &snapshot.target.name;
    let pod = snapshot.pod_name(*ordinal);
    let lowest = snapshot.target_workload().start_ordinal + upgrade.to.partition;
    let partition = if upgrade.to.partition == 0 {
        String::new()
    } else {
        format!(" --partition {lowest}")
    };
    let summary = format!(
        "{} to {} skips {}: a Galera cluster is upgraded from one long-term series to the next",
        original.series(),
        version.series(),
        skipped.join(" and ")
    );
    Some(
        Refusal::new(&rules::VERSION_PATH, summary)
            .with_evidence([
                format!("version of {pod}: {original}"),
                format!("series of {image}: {}", version.series()),
            ])
            .suggest(
                Verb::Upgrade,
                &format!("{name} --image {image}{partition} --allow-lts-skip"),
            ),
    )
}

/// A note about other containers in the pod template that use a different tag of the server's
/// image. The upgrade does not change them, so their tools may not match the new server version.
pub(crate) fn other_containers_note(snapshot: &Snapshot, upgrade: &Upgrade) -> Option<String> {
    let layout = &snapshot.target_workload().pod_layout;
    let is_other_tag = |image: &String| {
        *image != layout.image
            && *image != upgrade.to.image
            && image_repository(image) == image_repository(&layout.image)
    };
    let others = layout
        .other_images
        .iter()
        .filter(|(_, image)| is_other_tag(image) && upgrade.to.operator_update_strategy.is_none());
    let others: Vec<String> = others
        .map(|(name, image)| format!("{name} ({image})"))
        .collect();

    (!others.is_empty()).then(|| {
        format!(
            "These containers keep their images: {}. Tools of another series, such as mariadb-backup, may not work with the server.",
            others.join(", ")
        )
    })
}

pub(crate) fn galera_protocol_note(snapshot: &Snapshot, upgrade: &Upgrade) -> Option<String> {
    let (version, oldest) = (upgrade.target_version()?, upgrade.oldest_version()?);
    if upgrade.raises_galera_protocol(snapshot) {
        return Some(format!(
            "Once the last member with {oldest} stops, even for a restart, that version cannot \
             join again (MDB195)."
        ));
    }
    let is_unknown =
        upgrade.image_test_result.is_some() && upgrade.image_and_used_protocols(snapshot).is_none();
    (upgrade.is_galera() && version != *oldest && is_unknown).then(|| {
        format!(
            "It is unknown whether {version} speaks the members' Galera protocol (MDB195). If not, \
             the operation stops at the first pod."
        )
    })
}

/// Returns a warning if the target version is affected by MDEV-39788, which resets
/// `MASTER_USE_GTID` on upgraded replicas.
pub(crate) fn gtid_reset_note(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    outdated: &[Ordinal],
) -> Option<String> {
    let version = upgrade
        .target_version()
        .filter(Version::upgrade_resets_master_use_gtid)?;
    let is_affected = |ordinal: &&Ordinal| {
        responding_server(snapshot, **ordinal)
            .is_some_and(|server| !server.channels.is_empty() && server.version < version)
    };
    let replicas = snapshot.pod_names(outdated.iter().filter(is_affected));

    (!replicas.is_empty()).then(|| {
        format!(
            "MariaDB {version} resets MASTER_USE_GTID of a replica to its default when it is upgraded (MDEV-39788, fixed in 12.3.3): \
             upgrade to a later version, or check Using_Gtid in SHOW REPLICA STATUS on {} afterwards.",
            replicas.join(", ")
        )
    })
}

/// The refusal to run an older series on data that a newer server has written. Within a series, a
/// downgrade does no harm.
fn downgrade_refusal(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
    version: &Version,
    (ordinal, original): (Ordinal, &Version),
) -> Refusal {
    let pod = snapshot.pod_name(ordinal);
    let image = &upgrade.to.image;
    let summary = format!(
        "{pod} runs {original}: a server of {} must not open its data, although it would do so without an error",
        version.series()
    );
    let mut refusal = Refusal::new(&rules::DOWNGRADE, summary).with_evidence([
        format!("version of {pod}: {original}"),
        format!("series of {image}: {}", version.series()),
    ]);

    // Pods that have not been upgraded yet simply stay as they are.
    let not_upgraded: Vec<String> = upgrade
        .original_versions
        .iter()
        .filter(|(_, own_version)| own_version.series() == version.series())
        .map(|(ordinal, _)| snapshot.pod_name(*ordinal))
        .collect();
    if !not_upgraded.is_empty() {
        let older = format!("still {}: {}", version.series(), not_upgraded.join(", "));
        refusal = refusal
            .with_evidence([older])
            .suggest(Verb::Upgrade, &format!("{} --undo", snapshot.target.name));
    }
    refusal
}
