//! What the owner has declared for an object, and will apply again: a Helm release, or the manifest
//! of the last `kubectl apply`.

use std::fmt;

use serde_json::Value;

pub const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HelmRelease {
    pub namespace: String,
    pub name: String,
}

impl HelmRelease {
    #[must_use]
    pub fn of_object(object: &Value) -> Option<Self> {
        let text = |key: &str| Some(object["metadata"]["annotations"][key].as_str()?.to_owned());
        Some(Self {
            namespace: text("meta.helm.sh/release-namespace")?,
            name: text("meta.helm.sh/release-name")?,
        })
    }
}

/// The revision of a release from which `helm upgrade` would continue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredRelease {
    pub manifests: Vec<Value>,
    /// Helm 4 applies the releases that it has installed on the server, and keeps the method of others.
    pub is_server_side: bool,
}

/// What the next apply does to a field that another client has changed, if its declaration stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextApply {
    SetsBack,
    /// It fails if the API server records that client as the manager of the field.
    ConflictsOrSetsBack,
    /// For a custom resource, Helm's client sends only what differs between two revisions.
    Keeps,
}

impl StoredRelease {
    #[must_use]
    pub fn next_apply(&self, kind: &str) -> NextApply {
        match (self.is_server_side, kind) {
            (true, _) => NextApply::ConflictsOrSetsBack,
            (false, "MariaDB") => NextApply::Keeps,
            (false, _) => NextApply::SetsBack,
        }
    }

    /// The object of this kind and name.
    #[must_use]
    pub fn manifest(&self, kind: &str, name: &str) -> Option<&Value> {
        (self.manifests.iter())
            .find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declarer {
    Helm(HelmRelease),
    KubectlApply,
}

impl Declarer {
    /// The command that applies the declaration again.
    #[must_use]
    pub const fn command(&self) -> &'static str {
        match self {
            Self::Helm(_) => "helm upgrade",
            Self::KubectlApply => "kubectl apply",
        }
    }
}

impl fmt::Display for Declarer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Helm(release) => write!(f, "Helm release {}", release.name),
            Self::KubectlApply => f.write_str("the last applied manifest"),
        }
    }
}

/// The server's image in a declaration, as far as the object itself shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum DeclaredImage {
    /// Nothing is declared, or Helm has set the present image.
    #[default]
    NoOther,
    /// Another client has changed the image since Helm set it, so only the release tells.
    InRelease(HelmRelease),
    Applied(String),
}

/// The manifest of the last client-side `kubectl apply`.
#[must_use]
pub fn last_applied_manifest(live: &Value) -> Option<Value> {
    serde_json::from_str(live["metadata"]["annotations"][LAST_APPLIED_ANNOTATION].as_str()?).ok()
}

/// The image of a `MariaDB` object, or that of `container` in a workload.
#[must_use]
pub fn server_image<'a>(manifest: &'a Value, container: &str) -> Option<&'a str> {
    let containers = manifest["spec"]["template"]["spec"]["containers"].as_array();
    let server = containers
        .into_iter()
        .flatten()
        .find(|it| it["name"] == container);
    server.unwrap_or(&manifest["spec"])["image"].as_str()
}
