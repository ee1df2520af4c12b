//! GitOps tools, which apply objects from a repository.

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GitOpsOwner {
    /// An Argo CD Application, by name.
    Argo(String),
    /// A Flux object, such as `kustomization shop`.
    Flux {
        kind: String,
        name: String,
        namespace: String,
    },
}

impl GitOpsOwner {
    /// Detects the tool from the labels and annotations that Argo CD and Flux add to every object
    /// they apply. `tracking_id` is the annotation `argocd.argoproj.io/tracking-id`.
    pub fn from_metadata<'a>(
        label: impl Fn(&str) -> Option<&'a str>,
        tracking_id: Option<&str>,
    ) -> Option<Self> {
        let tracked_application = tracking_id.map(|id| id.split(':').next().unwrap_or(id));
        if let Some(application) =
            tracked_application.or_else(|| label("argocd.argoproj.io/instance"))
        {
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
mod tests;
