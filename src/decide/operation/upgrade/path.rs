//! Which version may follow which on a data directory (safety D4).

use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::version::Version;

use super::super::formation::{Formation, server};
use super::super::learned::Tried;
use super::super::plan::Refusal;
use super::Upgrade;

/// The version in the tag of an image; `None`: a digest, `latest`, or a series without a patch level.
#[must_use]
pub fn tag_version(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    tag.parse().ok()
}

/// Why the image must not be put on these data directories, as far as it is known by now.
pub fn refused(seen: &Snapshot, upgrade: &Upgrade) -> Option<Refusal> {
    let image = &upgrade.to.image;
    if let Some(Tried::Unusable(why)) = &upgrade.tried {
        let summary = format!("{image} cannot be used: its server did not report a version");
        let refusal = Refusal::new(&rules::IMAGE_UNUSABLE, summary).because([why.clone()]);
        return Some(refusal);
    }
    if let Some(Tried::NoProvider(path)) = &upgrade.tried {
        let summary = format!(
            "{image} has no Galera library, so no member of {} could start with it",
            seen.target.name
        );
        let because = [
            format!("wsrep_provider of the members: {path}"),
            format!("{path} in {image}: no such file"),
        ];
        return Some(Refusal::new(&rules::NO_PROVIDER, summary).because(because));
    }
    let version = upgrade.version()?;
    let reached =
        |ordinal: &Ordinal| ordinal.0 >= seen.objects.stateful_set.start + upgrade.to.partition;
    let members = upgrade
        .before
        .iter()
        .filter(|(ordinal, _)| reached(ordinal));
    for (ordinal, before) in members.clone() {
        if version.series() != before.series() && version < *before {
            return Some(downgrade(seen, upgrade, &version, (*ordinal, before)));
        }
    }
    let (ordinal, before) = members.min_by(|(_, one), (_, other)| one.cmp(other))?;
    let skipped = Version::lts_between(before, &version);
    // Members of both versions run in one Galera cluster meanwhile. A single server or a replica may skip a series.
    if skipped.is_empty()
        || upgrade.skips_lts
        || !matches!(upgrade.formation, Formation::Galera { .. })
    {
        return None;
    }
    let (name, pod) = (&seen.target.name, seen.pod_name(*ordinal));
    let lowest = seen.objects.stateful_set.start + upgrade.to.partition;
    let partition = if upgrade.to.partition == 0 {
        String::new()
    } else {
        format!(" --partition {lowest}")
    };
    let summary = format!(
        "{} to {} skips {}: a Galera cluster is upgraded from one long-term series to the next",
        before.series(),
        version.series(),
        skipped.join(" and ")
    );
    Some(
        Refusal::new(&rules::VERSION_PATH, summary)
            .because([
                format!("version of {pod}: {before}"),
                format!("version of {image}: {version}"),
            ])
            .plugin(&format!(
                "upgrade {name} --image {image}{partition} --allow-lts-skip"
            )),
    )
}

/// Other containers of the template with another tag of the server's image: they keep it, and their tools may not fit the server.
pub fn left_behind(seen: &Snapshot, upgrade: &Upgrade) -> Option<String> {
    let layout = &seen.objects.stateful_set.layout;
    let is_other = |image: &String| {
        *image != layout.image
            && *image != upgrade.to.image
            && repository(image) == repository(&layout.image)
    };
    let others = layout
        .other_images
        .iter()
        .filter(|(_, image)| is_other(image) && upgrade.to.strategy.is_none());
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

/// An image without its tag and digest.
fn repository(image: &str) -> &str {
    let name = image.split('@').next().unwrap_or(image);
    match name.rsplit_once(':') {
        // A port belongs to the registry.
        Some((before, tag)) if !tag.contains('/') => before,
        _ => name,
    }
}

/// The note about replicas that would lose their GTID setting.
pub fn forgets_gtid(seen: &Snapshot, upgrade: &Upgrade, open: &[Ordinal]) -> Option<String> {
    let version = upgrade.version().filter(Version::resets_use_gtid)?;
    let replicates = |ordinal: &&Ordinal| {
        server(seen, **ordinal)
            .is_some_and(|server| !server.channels.is_empty() && server.version < version)
    };
    let replicas: Vec<String> = open
        .iter()
        .filter(replicates)
        .map(|ordinal| seen.pod_name(*ordinal))
        .collect();
    (!replicas.is_empty()).then(|| {
        format!(
            "MariaDB {version} resets MASTER_USE_GTID of a replica to its default when it is upgraded (MDEV-39788, fixed in 12.3.3): \
             upgrade to a later version, or check Using_Gtid in SHOW REPLICA STATUS on {} afterwards.",
            replicas.join(", ")
        )
    })
}

/// A newer server has written the data. Within a series that does no harm.
fn downgrade(
    seen: &Snapshot,
    upgrade: &Upgrade,
    version: &Version,
    (ordinal, before): (Ordinal, &Version),
) -> Refusal {
    let pod = seen.pod_name(ordinal);
    let image = &upgrade.to.image;
    let summary = format!(
        "{pod} runs {before}: a server of {} must not open its data, although it would do so without an error",
        version.series()
    );
    let mut refusal = Refusal::new(&rules::DOWNGRADE, summary).because([
        format!("version of {pod}: {before}"),
        format!("version of {image}: {version}"),
    ]);
    // Pods that have not been upgraded yet simply stay as they are.
    let older: Vec<String> = upgrade
        .before
        .iter()
        .filter(|(_, own)| own.series() == version.series())
        .map(|(ordinal, _)| seen.pod_name(*ordinal))
        .collect();
    if !older.is_empty() {
        refusal = refusal.because([format!("still {}: {}", version.series(), older.join(", "))]);
    }
    refusal
}
