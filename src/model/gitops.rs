//! GitOps tools, which apply objects from a repository.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GitOps {
    /// Name of the Application.
    Argo(String),
    /// Kind and name: `kustomization shop`.
    Flux {
        kind: String,
        name: String,
        namespace: String,
    },
}

impl GitOps {
    /// By the labels and annotations that Argo CD and Flux add to every object that they apply. `tracking`: the annotation
    /// `argocd.argoproj.io/tracking-id`.
    pub fn of<'a>(label: impl Fn(&str) -> Option<&'a str>, tracking: Option<&str>) -> Option<Self> {
        let argo = tracking.map(|id| id.split(':').next().unwrap_or(id));
        if let Some(application) = argo.or_else(|| label("argocd.argoproj.io/instance")) {
            return Some(Self::Argo(application.to_owned()));
        }
        [
            ("kustomization", "kustomize.toolkit.fluxcd.io"),
            ("helmrelease", "helm.toolkit.fluxcd.io"),
        ]
        .into_iter()
        .find_map(|(kind, prefix)| {
            let part = |part: &str| label(&format!("{prefix}/{part}")).map(str::to_owned);
            Some(Self::Flux {
                kind: kind.to_owned(),
                name: part("name")?,
                namespace: part("namespace")?,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_tools_are_known_by_their_marks() {
        let of = |labels: &'static [(&str, &str)], tracking| {
            GitOps::of(
                |name| {
                    labels
                        .iter()
                        .find(|(key, _)| *key == name)
                        .map(|(_, value)| *value)
                },
                tracking,
            )
        };
        assert_eq!(of(&[], None), None);
        assert_eq!(
            of(&[], Some("shop:/Service:shop/db-sql")),
            Some(GitOps::Argo("shop".to_owned()))
        );
        assert_eq!(
            of(&[("argocd.argoproj.io/instance", "shop")], None),
            Some(GitOps::Argo("shop".to_owned()))
        );
        let labels = &[
            ("kustomize.toolkit.fluxcd.io/name", "shop"),
            ("kustomize.toolkit.fluxcd.io/namespace", "flux-system"),
        ];
        let flux = GitOps::Flux {
            kind: "kustomization".to_owned(),
            name: "shop".to_owned(),
            namespace: "flux-system".to_owned(),
        };
        assert_eq!(of(labels, None), Some(flux));
    }
}
