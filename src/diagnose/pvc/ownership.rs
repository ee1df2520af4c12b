//! Which cluster a PVC belongs to, and how that is known.

use std::collections::BTreeSet;

use model::kubernetes::Workload;
use model::names::Ordinal;
use model::volumes::claims::PvcDetails;

use crate::volumes::data_volume::RESTORE_ID_LABEL;

/// The cluster that a PVC belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimOwnership {
    /// The name of the StatefulSet.
    pub stateful_set: String,
    /// The ordinal that uses the PVC, or the first ordinal if all pods mount it.
    pub ordinal: Ordinal,
    pub evidence: OwnershipEvidence,
}

/// What shows that a PVC belongs to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnershipEvidence {
    /// A claim template of an existing StatefulSet creates PVCs of this name.
    ClaimTemplate(String),
    /// The pod template of an existing StatefulSet refers to the PVC by name, so all of its pods
    /// mount it.
    PodTemplate(String),
    /// The PVC has a label that is specific to MariaDB, but no existing StatefulSet creates PVCs of
    /// this name.
    Label(String),
    /// The name of the PVC looks like one from a claim template, but no such StatefulSet exists.
    /// This is weak evidence: the PVC may belong to another application.
    NameOnly,
    /// This command has kept earlier data of the cluster on the PVC.
    LeftBy(&'static str),
}

/// The key of the label that mariadb-operator puts on its PVCs.
const OPERATOR_ROLE_LABEL: &str = "pvc.k8s.mariadb.com/role";
const APP_NAME_LABEL: &str = "app.kubernetes.io/name";
const BITNAMI_CHART_NAMES: [&str; 2] = ["mariadb", "mariadb-galera"];
/// Usual names for the claim template of a data volume.
const COMMON_DATA_TEMPLATE_NAMES: [&str; 6] =
    ["data", "storage", "mysql", "mariadb", "datadir", "db"];

/// Finds the cluster that a PVC belongs or belonged to. `all_set_names` has the names of all
/// StatefulSets in the namespace, if known. `None` if nothing links the PVC to MariaDB.
#[must_use]
pub(crate) fn find_claim_ownership(
    claim: &PvcDetails,
    mariadb_sets: &[&Workload],
    all_set_names: Option<&BTreeSet<String>>,
) -> Option<ClaimOwnership> {
    // A PVC that a pod template names is no leftover, whatever it is called.
    let by_template = |is_member: bool| {
        mariadb_sets.iter().find_map(|set| {
            match_claim_template(claim, set)
                .filter(|it| set.includes_ordinal(it.ordinal) == is_member)
        })
    };
    let found = by_template(true)
        .or_else(|| {
            mariadb_sets
                .iter()
                .find_map(|set| match_pod_template(claim, set))
        })
        .or_else(|| by_template(false));
    if let Some(found) = found.or_else(|| match_left_behind(claim, mariadb_sets)) {
        return Some(found);
    }

    let (rest, digits) = claim.name.rsplit_once('-')?;
    let number: u32 = digits
        .parse()
        .ok()
        .filter(|number: &u32| number.to_string() == digits)?;

    let former_ownership = |template: &str, evidence: OwnershipEvidence| {
        let set = rest
            .strip_prefix(template)?
            .strip_prefix('-')
            .filter(|set| !set.is_empty())?;
        Some(ClaimOwnership {
            stateful_set: set.to_owned(),
            ordinal: Ordinal::of(set, number),
            evidence,
        })
    };
    let label_evidence =
        |key: &str, value: &str| OwnershipEvidence::Label(format!("label {key}={value}"));

    if let Some(role) = claim.labels.get(OPERATOR_ROLE_LABEL) {
        return ["storage", "galera"].into_iter().find_map(|template| {
            former_ownership(template, label_evidence(OPERATOR_ROLE_LABEL, role))
        });
    }
    match claim.labels.get(APP_NAME_LABEL) {
        Some(name) if BITNAMI_CHART_NAMES.contains(&name.as_str()) => {
            return former_ownership("data", label_evidence(APP_NAME_LABEL, name));
        }
        // The label names another application.
        Some(_) => return None,
        None => {}
    }

    // Without a list of all StatefulSets, it may belong to an existing one that runs another
    // application.
    let all_set_names = all_set_names?;
    COMMON_DATA_TEMPLATE_NAMES
        .into_iter()
        .find_map(|template| former_ownership(template, OwnershipEvidence::NameOnly))
        .filter(|found| !all_set_names.contains(&found.stateful_set))
}

fn match_left_behind(claim: &PvcDetails, sets: &[&Workload]) -> Option<ClaimOwnership> {
    let left_by = |command, set: &Workload, ordinal| ClaimOwnership {
        stateful_set: set.name.clone(),
        ordinal,
        evidence: OwnershipEvidence::LeftBy(command),
    };
    sets.iter().find_map(|set| {
        if let Some(successor) = &claim.successor {
            let mut shared = set.pod_layout.shared_pvcs_by_volume.values();
            let as_shared = shared
                .any(|it| it == successor)
                .then(|| set.first_ordinal());
            let ordinal = as_shared.or_else(|| set.ordinal_of_claim(successor))?;
            return Some(left_by("pvc move", set, ordinal));
        }
        claim.labels.get(RESTORE_ID_LABEL)?;
        let (pod, _) = claim.name.rsplit_once("-before-")?;
        let number = pod
            .strip_prefix(&set.name)?
            .strip_prefix('-')?
            .parse()
            .ok()?;
        Some(left_by("restore", set, set.ordinal(number)))
    })
}

fn match_pod_template(claim: &PvcDetails, set: &Workload) -> Option<ClaimOwnership> {
    let (volume, _) = set
        .pod_layout
        .shared_pvcs_by_volume
        .iter()
        .find(|(_, name)| **name == claim.name)?;
    Some(ClaimOwnership {
        stateful_set: set.name.clone(),
        ordinal: set.first_ordinal(),
        evidence: OwnershipEvidence::PodTemplate(volume.clone()),
    })
}

fn match_claim_template(claim: &PvcDetails, set: &Workload) -> Option<ClaimOwnership> {
    let ordinal = set.ordinal_of_claim(&claim.name)?;
    let suffix = format!("-{}", ordinal.name());
    let template = claim.name.strip_suffix(&suffix)?.to_owned();
    Some(ClaimOwnership {
        stateful_set: set.name.clone(),
        ordinal,
        evidence: OwnershipEvidence::ClaimTemplate(template),
    })
}
