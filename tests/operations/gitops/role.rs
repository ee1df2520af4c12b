//! The role for Argo CD and Flux in `docs/rbac.md`, read from that page.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::*;
use crate::support::permission::Permission;

#[derive(Deserialize)]
struct Role {
    rules: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    api_groups: BTreeSet<String>,
    resources: BTreeSet<String>,
    verbs: BTreeSet<String>,
}

impl Role {
    fn documented() -> Self {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rbac.md");
        let page = std::fs::read_to_string(path).unwrap();
        let (_, section) = page.split_once("### Argo CD and Flux").unwrap();
        let (_, block) = section.split_once("```yaml").unwrap();
        serde_saphyr::from_str(block.split_once("```").unwrap().0).unwrap()
    }

    fn allows(&self, permission: &Permission) -> bool {
        self.rules.iter().any(|rule| {
            rule.api_groups.contains(&permission.group)
                && rule.resources.contains(&permission.resource)
                && rule.verbs.contains(permission.verb)
        })
    }
}

/// Upgrades the cluster of `site` as a user who has only the documented role for the tools'
/// objects, and returns the permissions on them that the plugin has asked for.
async fn upgrade_with_role(site: Site) -> BTreeSet<Permission> {
    let role = Role::documented();
    let has_source = site.tool().objects.contains_key("repo");
    let requested = Arc::new(Mutex::new(BTreeSet::new()));
    let log = Arc::clone(&requested);
    let server = FakeApiServer::start(move |request| {
        let permission = Permission::required_for(request)
            .filter(|it| it.group == "argoproj.io" || it.group.ends_with(".fluxcd.io"));
        let Some(permission) = permission else {
            return site.respond(request);
        };
        let is_first_use = log.lock().unwrap().insert(permission.clone());
        if !role.allows(&permission) {
            return FakeResponse::error(403, format!("User \"eve\" cannot {}", permission.name()));
        }

        // The plugin has to search for the Application, as if Argo CD were in another namespace.
        match (permission.verb, permission.resource.as_str()) {
            ("get", "applications") if is_first_use => FakeResponse::error(404, "not found"),
            ("list", "applications") => {
                FakeResponse::Json(json!({"metadata": {}, "items": [site.tool().objects["shop"]]}))
            }
            _ => site.respond(request),
        }
    })
    .await;

    played(&server, UPGRADE, 0).await;
    if has_source {
        // Only the source shows that nothing was committed.
        played(&server, COMMITTED, 5).await;
    }
    requested.lock().unwrap().clone()
}

#[tokio::test]
#[ignore = "long"]
async fn the_documented_role_suffices_and_names_no_other_resource() {
    let helm_labels = json!({"helm.toolkit.fluxcd.io/name": "shop", "helm.toolkit.fluxcd.io/namespace": "argocd"});
    let helm = Site::new(helm_labels, vec![("shop", json!({"spec": {}}))]);
    let kustomizations = ["GitRepository", "OCIRepository", "Bucket"].map(|kind| {
        let site = Site::flux();
        site.tool().objects.get_mut("shop").unwrap()["spec"]["sourceRef"]["kind"] = json!(kind);
        site
    });
    let sites = [Site::argo(), helm].into_iter().chain(kustomizations);
    let requested = futures::future::join_all(sites.map(upgrade_with_role)).await;

    let role = Role::documented();
    let mut unused: BTreeSet<_> = role.rules.iter().flat_map(|rule| &rule.resources).collect();
    for permission in requested.iter().flatten() {
        assert!(role.allows(permission), "it lacks {}", permission.name());
        unused.remove(&permission.resource);
    }
    assert!(unused.is_empty(), "never requested: {unused:?}");
}
