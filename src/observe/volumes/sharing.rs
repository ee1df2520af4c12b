//! Finds the volumes whose driver refuses a second pod, although their access mode allows one.

use std::collections::BTreeSet;

use api::Api;
use api::lookup::volumes::get_storage_class;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;

pub(crate) async fn mark_unshared_claims(api: &Api, snapshot: &mut Snapshot) {
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        return;
    };
    let names = BTreeSet::from_iter(
        claims
            .iter()
            .filter_map(|it| it.class_that_decides_sharing().map(str::to_owned)),
    );
    for name in names {
        if let Fact::Known(Some(class)) = get_storage_class(api, &name).await {
            for claim in claims
                .iter_mut()
                .filter(|it| it.class_that_decides_sharing() == Some(&name))
            {
                claim.is_mounted_once = !class.is_shared;
            }
        }
    }
}
