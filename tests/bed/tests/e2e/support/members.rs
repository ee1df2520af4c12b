//! Cells that add, remove or replace members, or change their volumes.

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::{
    ClusterKind, ClusterShape, ManifestSource, MariadbSeries, SECONDARY_SET, WRITER_DATABASE,
};
use bed::testing::support::{SupportColumn, SupportCondition};
use mysql::prelude::Queryable;

use super::cell::{Cell, writable_ordinal};
use super::data::items;
use crate::stage::DEFAULT_WAIT_TIMEOUT;
use crate::volumes::file_system;

/// The number of members before `scale` adds some.
const INITIAL_MEMBERS: u32 = 3;

pub fn scale_out(cell: &mut Cell<'_>) -> Result<()> {
    let shape = &cell.cluster().shape;
    // mariadb-operator accepts only an odd number of Galera members.
    let is_odd_required = SupportCondition::OddMembers.applies_to(shape, SupportColumn::ScaleOut);
    scale_to(cell, INITIAL_MEMBERS + if is_odd_required { 2 } else { 1 })
}

pub fn scale_in(cell: &mut Cell<'_>) -> Result<()> {
    if cell.cluster().shape.members == INITIAL_MEMBERS {
        scale_out(cell)?;
    }
    scale_to(cell, INITIAL_MEMBERS)
}

pub fn prune_pvcs(cell: &mut Cell<'_>) -> Result<()> {
    if left_over_pvcs(cell)?.is_empty() {
        scale_in(cell)?;
    }

    let (target, _) = scalable_set(&cell.cluster().shape);
    cell.run(&["pvc", "prune", &target, "--yes"])?;
    wait_until("no PVC is left over", DEFAULT_WAIT_TIMEOUT, || {
        let left_over = left_over_pvcs(cell)?;
        ensure!(left_over.is_empty(), "{left_over:?}");
        Ok(())
    })
    .map(drop)
}

pub fn expand_pvcs(cell: &Cell<'_>) -> Result<()> {
    let sizes = || -> Result<Vec<u64>> {
        let ordinals = cell.cluster().shape.ordinals();
        ordinals
            .map(|ordinal| file_system(cell.stage, ordinal))
            .collect()
    };
    let before = sizes()?;

    cell.run_on_cluster(&["pvc", "expand", "--size", "1Gi", "--yes"])?;
    let after = sizes()?;
    ensure!(
        after.iter().zip(&before).all(|(new, old)| new > old),
        "the file systems had {before:?} KiB, and have {after:?}"
    );
    Ok(())
}

/// One member gets a table of its own. If that stays, the comparison of the members fails.
pub fn rebuild(cell: &Cell<'_>) -> Result<()> {
    let cluster = cell.cluster();
    let primary = writable_ordinal(cluster)?;
    let others = cluster.shape.ordinals().filter(|other| *other != primary);
    let pod = cluster.pod(others.last().context("there is only one server")?)?;

    let mut server = cluster.connect(&pod)?;
    server.query_drop(match cluster.shape.kind {
        ClusterKind::Galera => "SET SESSION wsrep_on = OFF",
        _ => "SET SESSION sql_log_bin = OFF",
    })?;
    server.query_drop(format!(
        "CREATE TABLE {WRITER_DATABASE}.stray (id INT PRIMARY KEY)"
    ))?;
    drop(server);

    cell.run(&["rebuild", &pod.name, "--yes"]).map(drop)
}

pub fn restart(cell: &Cell<'_>) -> Result<()> {
    let before = cell.cluster().pods()?;
    cell.run_on_cluster(&["restart", "--yes"])?;

    for pod in cell.cluster().pods()? {
        ensure!(
            before.iter().all(|old| old.uid != pod.uid),
            "{} was not restarted",
            pod.name
        );
    }
    Ok(())
}

pub fn upgrade(cell: &Cell<'_>) -> Result<()> {
    let shape = &cell.cluster().shape;
    let ordinals: Vec<u32> = shape.ordinals().collect();
    let (target, other_members) = scalable_set(shape);
    let partition = (shape.members - other_members - 1).to_string();

    // The imitations of Bitnami's images exist once for each series, so they change the series.
    let image = match shape.version {
        MariadbSeries::V10_11 => image_of(cell, ordinals[0])?.replace(":10.11", ":11.8"),
        _ => shape.upgrade_images()?.other.image,
    };
    let mut command = vec!["upgrade", "--image", &image, "--yes"];
    if SupportCondition::LtsSkip.applies_to(shape, SupportColumn::Upgrade) {
        command.push("--allow-lts-skip");
    }
    let ensure_upgraded = |expected: &[u32]| {
        for ordinal in &ordinals {
            let actual = image_of(cell, *ordinal)?;
            ensure!(
                (actual == image) == expected.contains(ordinal),
                "only the members {expected:?} should have {image}, but {ordinal} has {actual}"
            );
        }
        Ok(())
    };

    cell.run(&[&command[..], &[&target, "--partition", &partition]].concat())?;
    ensure_upgraded(&ordinals[ordinals.len() - 1..])?;
    if ordinals.len() > 1 {
        cell.run_on_cluster(&command)?;
    }
    ensure_upgraded(&ordinals)
}

fn scale_to(cell: &mut Cell<'_>, members: u32) -> Result<()> {
    let (target, other_members) = scalable_set(&cell.cluster().shape);
    let replicas = (members - other_members).to_string();
    cell.run(&["scale", &target, "--replicas", &replicas, "--yes"])?;
    cell.stage.cluster = cell.cluster().with_members(members);
    Ok(())
}

/// The target that has the last member, and the number of members outside of it.
fn scalable_set(shape: &ClusterShape) -> (String, u32) {
    match shape.source {
        ManifestSource::TwoSets => (format!("sts/{SECONDARY_SET}"), 1),
        _ => (shape.target(), 0),
    }
}

/// The PVCs of the namespace that belong to no member.
pub fn left_over_pvcs(cell: &Cell<'_>) -> Result<Vec<String>> {
    let claims = cell.cluster().get_object("pvc")?;
    let is_of_member = |name: &&str| {
        let mut pods = cell.cluster().shape.pod_names();
        pods.any(|pod| name.ends_with(&format!("-{pod}")))
    };
    Ok(items(&claims["items"])
        .filter_map(|claim| claim["metadata"]["name"].as_str())
        .filter(|name| !is_of_member(name))
        .map(str::to_owned)
        .collect())
}

fn image_of(cell: &Cell<'_>, ordinal: u32) -> Result<String> {
    let pod = cell.cluster().pod_name(ordinal)?;
    let object = cell.cluster().get_object(&format!("pod/{pod}"))?;
    let server = items(&object["spec"]["containers"])
        .find(|container| container["name"] == cell.cluster().shape.layout().container);
    let image = server.and_then(|server| server["image"].as_str());
    Ok(image.context("the pod has no server")?.to_owned())
}
