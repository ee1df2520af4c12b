//! Reads the image that a Helm release declares, if the cluster runs another one.

use api::Api;
use api::lookup::helm::read_release;
use model::cluster::manager::ClusterManager;
use model::declared::{DeclaredImage, Declarer, NextApply, server_image};
use model::kubernetes::Workload;

use crate::options::{ObserveOptions, unknown_on_timeout};

/// The image that the next apply would give `set`, or its `MariaDB` object. A release that cannot be
/// read stays unknown here; `doctor` says why.
pub(crate) async fn read_declared_image(
    api: &Api,
    set: &Workload,
    manager: &ClusterManager,
    options: ObserveOptions,
) -> Option<(Declarer, String)> {
    if !options.reads_declared_image {
        return None;
    }
    let (declared, kind, name) = match manager.mariadb_object() {
        Some(object) => (&object.declared_image, "MariaDB".to_owned(), &object.name),
        None => (&set.declared_image, set.kind.to_string(), &set.object_name),
    };
    let release = match declared {
        DeclaredImage::NoOther => return None,
        DeclaredImage::Applied(image) => return Some((Declarer::KubectlApply, image.clone())),
        DeclaredImage::InRelease(release) => release,
    };
    let reading = async { read_release(api, release).await.into() };
    let stored = unknown_on_timeout(options.pod_timeout, reading).await;
    let stored = stored.known()?;
    if stored.next_apply(&kind) == NextApply::Keeps {
        return None;
    }
    let manifest = stored.manifest(&kind, name)?;
    let image = server_image(manifest, &set.pod_layout.server_container)?;
    Some((Declarer::Helm(release.clone()), image.to_owned()))
}
