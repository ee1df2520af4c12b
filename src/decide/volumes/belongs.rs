//! Which cluster a PVC belongs to, and how that is known.

use std::collections::BTreeSet;

use crate::model::kubernetes::StatefulSet;
use crate::model::names::Ordinal;
use crate::model::volumes::Volume;

/// The cluster that a PVC belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Belongs {
    /// Name of the `StatefulSet`.
    pub set: String,
    /// The first one, if all pods mount the PVC.
    pub ordinal: Ordinal,
    pub by: By,
}

/// How it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum By {
    /// A claim template of an existing StatefulSet creates PVCs of this name.
    Template(String),
    /// The pod template of an existing StatefulSet names it, for this volume. All pods of the StatefulSet mount it.
    PodTemplate(String),
    /// A label that only PVCs of MariaDB have; no existing StatefulSet creates PVCs of this name.
    Label(String),
    /// Only the name, which looks like that of a claim template; there is no such StatefulSet. It may belong to another application.
    Name,
}

/// The label of mariadb-operator on its PVCs.
const OPERATOR: &str = "pvc.k8s.mariadb.com/role";
const APPLICATION: &str = "app.kubernetes.io/name";
/// The names of the Bitnami charts.
const BITNAMI: [&str; 2] = ["mariadb", "mariadb-galera"];
/// Usual names for the claim template of a data volume.
const USUAL: [&str; 6] = ["data", "storage", "mysql", "mariadb", "datadir", "db"];

/// Which cluster a PVC belongs to. `sets`: the StatefulSets that run MariaDB; `all`: the names of all StatefulSets of the namespace, if
/// they are known. `None`: nothing shows that it belongs or belonged to MariaDB.
#[must_use]
pub fn belongs(
    claim: &Volume,
    sets: &[&StatefulSet],
    all: Option<&BTreeSet<String>>,
) -> Option<Belongs> {
    if let Some(found) = sets
        .iter()
        .find_map(|set| by_template(claim, set).or_else(|| by_pod_template(claim, set)))
    {
        return Some(found);
    }
    let (rest, digits) = claim.name.rsplit_once('-')?;
    let number: u32 = digits
        .parse()
        .ok()
        .filter(|number: &u32| number.to_string() == digits)?;
    let gone = |template: &str, by: By| {
        let set = rest
            .strip_prefix(template)?
            .strip_prefix('-')
            .filter(|set| !set.is_empty())?;
        Some(Belongs {
            set: set.to_owned(),
            ordinal: Ordinal(number),
            by,
        })
    };
    let labelled = |key: &str, value: &str| By::Label(format!("label {key}={value}"));
    if let Some(role) = claim.labels.get(OPERATOR) {
        return ["storage", "galera"]
            .into_iter()
            .find_map(|template| gone(template, labelled(OPERATOR, role)));
    }
    match claim.labels.get(APPLICATION) {
        Some(name) if BITNAMI.contains(&name.as_str()) => {
            return gone("data", labelled(APPLICATION, name));
        }
        // The label names another application.
        Some(_) => return None,
        None => {}
    }
    // Without a list of all StatefulSets, it may belong to an existing one that runs another application.
    let all = all?;
    USUAL
        .into_iter()
        .find_map(|template| gone(template, By::Name))
        .filter(|found| !all.contains(&found.set))
}

fn by_pod_template(claim: &Volume, set: &StatefulSet) -> Option<Belongs> {
    let (volume, _) = set
        .layout
        .named_claims
        .iter()
        .find(|(_, name)| **name == claim.name)?;
    Some(Belongs {
        set: set.name.clone(),
        ordinal: Ordinal(set.start),
        by: By::PodTemplate(volume.clone()),
    })
}

fn by_template(claim: &Volume, set: &StatefulSet) -> Option<Belongs> {
    let ordinal = set.ordinal_of_claim(&claim.name)?;
    let end = format!("-{}", ordinal.pod(&set.name));
    let template = claim.name.strip_suffix(&end)?.to_owned();
    Some(Belongs {
        set: set.name.clone(),
        ordinal,
        by: By::Template(template),
    })
}
