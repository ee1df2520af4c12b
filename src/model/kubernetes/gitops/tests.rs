use super::*;

#[test]
fn argo_and_flux_are_detected_from_labels_and_annotations() {
    let detect = |labels: &'static [(&str, &str)], tracking| {
        GitOpsOwner::from_metadata(
            |name| {
                labels
                    .iter()
                    .find(|(key, _)| *key == name)
                    .map(|(_, value)| *value)
            },
            tracking,
        )
    };

    assert_eq!(detect(&[], None), None);
    assert_eq!(
        detect(&[], Some("shop:/Service:shop/db-sql")),
        Some(GitOpsOwner::Argo("shop".to_owned()))
    );
    assert_eq!(
        detect(&[("argocd.argoproj.io/instance", "shop")], None),
        Some(GitOpsOwner::Argo("shop".to_owned()))
    );

    let labels = &[
        ("kustomize.toolkit.fluxcd.io/name", "shop"),
        ("kustomize.toolkit.fluxcd.io/namespace", "flux-system"),
    ];
    let flux = GitOpsOwner::Flux {
        kind: "kustomization".to_owned(),
        name: "shop".to_owned(),
        namespace: "flux-system".to_owned(),
    };
    assert_eq!(detect(labels, None), Some(flux));
}
