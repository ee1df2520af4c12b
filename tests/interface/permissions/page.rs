//! The page of permissions, and the roles on it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use bed::testing::markdown::link_finding_codes;
use futures::stream::{self, StreamExt as _};

use super::{
    AT_ONCE, COMMANDS, Command, NEEDS_NOTHING, NOT_GRANTED, RBAC, table,
    unmeasured_operator_permissions,
};
use crate::support::permission::Permission;

#[tokio::test]
#[ignore = "sweep"]
async fn the_page_has_the_measured_permissions() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/rbac.md");
    let before = std::fs::read_to_string(&path).unwrap_or_default();
    let mut rows = String::new();
    let mut all = unmeasured_operator_permissions();
    // For the schedule of a server that has no Service.
    all.extend(["create", "delete"].map(|verb| Permission {
        group: String::new(),
        resource: "services".to_owned(),
        verb,
        is_namespaced: true,
    }));
    // For `repair` and `password reset`, which the trials of `repair` check, for clients in trouble, for `port-forward`, and for unreadable Secrets.
    for (group, resource, verb) in [
        ("apps", "controllerrevisions", "list"),
        ("apps", "replicasets", "list"),
        ("apps", "daemonsets", "list"),
        ("", "events", "create"),
        ("", "pods/portforward", "get"),
        ("", "pods/portforward", "create"),
        ("", "pods/ephemeralcontainers", "patch"),
        ("networking.k8s.io", "networkpolicies", "list"),
        ("k8s.mariadb.com", "users", "get"),
        ("k8s.mariadb.com", "users", "list"),
        ("k8s.mariadb.com", "users", "patch"),
    ] {
        all.insert(Permission {
            group: group.to_owned(),
            resource: resource.to_owned(),
            verb,
            is_namespaced: true,
        });
    }
    // Two or three of them wait for second checks.
    let tables: Vec<_> = stream::iter(COMMANDS)
        .map(async |command| (command, table(command, &before, AT_ONCE).await))
        .buffered(4)
        .collect()
        .await;
    for (command, mut permissions) in tables {
        // Among dozens of runs on a busy machine, one can reach a fixed time limit of the plugin. So a
        // difference counts only if it shows again when the command runs alone.
        if !before.contains(&table_row(command, &permissions)) {
            permissions = table(command, &before, 1).await;
        }
        let needs_nothing = NEEDS_NOTHING
            .iter()
            .any(|name| command.name.starts_with(name));
        assert_eq!(
            permissions.values().any(|needed| *needed),
            !needs_nothing,
            "{}: {permissions:?}",
            command.name
        );
        rows += &table_row(command, &permissions);
        all.extend(
            permissions
                .into_keys()
                .filter(|permission| !NOT_GRANTED.contains(&permission.resource.as_str())),
        );
    }
    let on_stateful_sets = all
        .clone()
        .into_iter()
        .filter(|it| it.resource == "statefulsets");
    all.extend(on_stateful_sets.map(|it| Permission {
        resource: "deployments".to_owned(),
        ..it
    }));
    let page = link_finding_codes(&[HEAD, &roles(&all), MIDDLE, &rows, TAIL].concat());
    if is_written_anew() {
        std::fs::write(&path, &page).unwrap();
        return;
    }
    let changed = Vec::from_iter(page.lines().filter(|it| !before.contains(it))).join("\n");
    assert!(
        before == page,
        "docs/rbac.md is outdated; run: UPDATE_DOCS=1 cargo thorough permissions\n{changed}"
    );
}

fn table_row(command: &Command, permissions: &BTreeMap<Permission, bool>) -> String {
    let in_all = |permission: &Permission| {
        permissions.contains_key(&Permission {
            is_namespaced: false,
            ..permission.clone()
        })
    };
    let named = |needed: bool| {
        let own = permissions.iter().filter(|(permission, is)| {
            **is == needed && !(permission.is_namespaced && in_all(permission))
        });
        let names: Vec<String> = own
            .map(|(permission, _)| format!("`{}`", place(permission)))
            .collect();
        if names.is_empty() {
            "–".to_owned()
        } else {
            names.join(", ")
        }
    };
    format!(
        "| `{}` | {} | {} |\n",
        command.name,
        named(true),
        named(false)
    )
}

fn is_written_anew() -> bool {
    std::env::var_os("UPDATE_DOCS").is_some()
}

pub(super) fn place(permission: &Permission) -> String {
    let cluster_wide = !permission.is_namespaced && !has_no_namespace(permission);
    format!(
        "{}{}",
        permission.name(),
        if cluster_wide {
            " (all namespaces)"
        } else {
            ""
        }
    )
}

/// Objects of the whole cluster: a Role cannot grant them.
fn has_no_namespace(permission: &Permission) -> bool {
    matches!(
        permission.resource.as_str(),
        "namespaces" | "nodes" | "persistentvolumes" | "storageclasses"
    )
}

/// A Role for one namespace, one for commands that change something (safety.md), and a
/// `ClusterRole` for what is in no namespace; each with its binding.
fn roles(all: &BTreeSet<Permission>) -> String {
    let is_change = |permission: &Permission| {
        matches!(permission.verb, "create" | "delete" | "patch")
            && permission.resource != "pods/portforward"
    };
    let outside: BTreeSet<&Permission> = all
        .iter()
        .filter(|permission| has_no_namespace(permission))
        .collect();
    let (changes, inside): (BTreeSet<&Permission>, BTreeSet<&Permission>) = all
        .iter()
        .filter(|permission| !has_no_namespace(permission))
        .partition(|permission| is_change(permission));
    let parts = [
        role("Role", "kubectl-mariadb-reader", &inside),
        binding("Role", "kubectl-mariadb-reader"),
        role("Role", "kubectl-mariadb-operations", &changes),
        binding("Role", "kubectl-mariadb-operations"),
        role("ClusterRole", "kubectl-mariadb-cluster-scoped", &outside),
        binding("ClusterRole", "kubectl-mariadb-cluster-scoped"),
    ];
    format!("```yaml\n{}```\n", parts.join("---\n"))
}

fn binding(kind: &str, name: &str) -> String {
    format!(
        "apiVersion: {RBAC}/v1
kind: {kind}Binding
metadata:
  name: {name}
roleRef: {{apiGroup: {RBAC}, kind: {kind}, name: {name}}}
subjects:
  - {{apiGroup: {RBAC}, kind: Group, name: mariadb-on-call}}
"
    )
}

fn role(kind: &str, name: &str, permissions: &BTreeSet<&Permission>) -> String {
    let mut by_resource: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    for permission in permissions {
        by_resource
            .entry((&permission.group, &permission.resource))
            .or_default()
            .insert(permission.verb);
    }
    for (_, verbs) in by_resource
        .iter_mut()
        .filter(|((_, resource), _)| *resource == "pods/exec")
    {
        // From Kubernetes 1.35 on a websocket exec needs `create` beside `get`.
        verbs.insert("create");
    }
    // Resources with the same verbs are one rule.
    let mut rules: BTreeMap<(&str, Vec<&str>), Vec<&str>> = BTreeMap::new();
    for ((group, resource), verbs) in by_resource {
        rules
            .entry((group, verbs.into_iter().collect()))
            .or_default()
            .push(resource);
    }
    let mut text =
        format!("apiVersion: {RBAC}/v1\nkind: {kind}\nmetadata:\n  name: {name}\nrules:\n");
    for ((group, verbs), resources) in rules {
        writeln!(text, "  - apiGroups: [{group:?}]").unwrap();
        writeln!(text, "    resources: [{}]", resources.join(", ")).unwrap();
        writeln!(text, "    verbs: [{}]", verbs.join(", ")).unwrap();
    }
    text
}

const HEAD: &str = "<!-- Written by a test from what was seen: UPDATE_DOCS=1 cargo thorough permissions -->
# Permissions

## Roles

| to | bind |
|---|---|
| inspect clusters: `status`, `doctor`, `top`, `logs`, `sql`, `config show`, `port-forward` | `kubectl-mariadb-reader` |
| change, repair, back up and restore them | also `kubectl-mariadb-operations` |
| see nodes, PersistentVolumes and storage classes | also `kubectl-mariadb-cluster-scoped` |
| let operations pause Argo CD or Flux | also [`kubectl-mariadb-gitops`](#argo-cd-and-flux) |
| set up alerts | also [`kubectl-mariadb-monitor`](#monitor) |
| check, reset or rotate passwords | also a rule for [their Secrets](#secrets) |

**Even the reader has `pods/exec`**, and so can run any command in every container of the namespace. Grant it only to those who are on call.

Save the YAML, replace `mariadb-on-call` by your own group, users or service accounts, and run `kubectl apply -n NAMESPACE -f FILE`.

";

const MIDDLE: &str = "
For all namespaces (`-A`, `can-stop --node` without `-n`), write ClusterRole and ClusterRoleBinding instead of Role and RoleBinding. Replace
`k8s.mariadb.com` if your operator has another API group (`enterprise.mariadb.com`, `mariadb.mmontes.io`, `database.mmontes.io`). Kubernetes
1.35 requires `create` on `pods/exec` as well as `get`, so both are listed. The test suite tries these roles on a real API server.

### Argo CD and Flux

Operations [pause the sync](gitops.md) with this role. It lets its holder change what these tools deploy. Without it, the command prints how
to pause and to resume (MDB703).

```yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: kubectl-mariadb-gitops}
rules:
- apiGroups: [argoproj.io, kustomize.toolkit.fluxcd.io, helm.toolkit.fluxcd.io]
  resources: [applications, applicationsets, kustomizations, helmreleases]
  verbs: [get, list, patch]
- apiGroups: [source.toolkit.fluxcd.io]
  resources: [gitrepositories, ocirepositories, buckets]
  verbs: [get]
```

Bind it in the namespaces of the Applications, Kustomizations, HelmReleases and Flux sources:

```
kubectl create rolebinding kubectl-mariadb-gitops --clusterrole kubectl-mariadb-gitops --group mariadb-on-call -n NAMESPACE
```

To find an Argo CD outside the namespace `argocd`, the plugin lists Applications in all namespaces, which requires a ClusterRoleBinding. The
test suite tries this role on imitations of both tools.

### Monitor

`monitor` needs the reader's and the operations' role, and this one. It also lists `prometheuses` in all namespaces, if it may.

```yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: kubectl-mariadb-monitor}
rules:
- apiGroups: [\"\", apps, monitoring.coreos.com, k8s.mariadb.com]
  resources: [configmaps, services, deployments, servicemonitors, prometheusrules, users, grants]
  verbs: [get, list, create, patch, delete]
- apiGroups: [\"\"]
  resources: [secrets]
  verbs: [get, create, delete]
```

### Secrets

The roles leave Secrets out: grant `get` on single ones (`resourceNames`), not on all. `password rotate` also needs `patch`.

Passwords stay in the container. A command reads a Secret only if `--password-from` names it, if a server rejects its container's outdated
copy of it, or for the bucket of a `backup/NAME` or `cronjob/NAME` that is read. `password check`, `doctor` and the operations that lead to
new pods also read the Secrets with the pods' [passwords](runbooks/access-denied.md), and say what is unknown if they may not.
The [rehearsal](safety.md#rehearsal) then compares the hashes of the passwords that its pod gets. If that pod cannot run, an ephemeral
container in the server's pod takes its place, which requires `patch pods/ephemeralcontainers`. It ends after two minutes, and stays listed in the pod.
`status` and `wait` read those of [a client that shows trouble](diagnosis.md#applications). Commands that change a password look for its
copies in the Secrets of the namespace's workloads. `doctor` lists the Secrets of a Helm release, and so does `status` if the image is no
longer the one that Helm has set.

## By command

Without a *needed* permission the command fails with exit code 8 and names it. Without an *extra* permission the command works, shows `?` for
what it could not read, and names the permission in its last line.

A test writes this table: it runs each command, records every request, and then denies one permission at a time.

| command | needed | extra |
|---|---|---|
";

const TAIL: &str = "
`explain`, `completion` of commands and flags, and `version --client` send no request.

For a Deployment, read `deployments.apps` in place of `statefulsets.apps`. Its `restart` needs `patch deployments.apps`, and evicts nothing.
A pod without either needs `get pods`.

`status`, `wait` and `start` list `persistentvolumes` if a PVC is missing or new. Under a full quota, `doctor` and a rehearsal get the pod.
These permissions are extra.

`status --watch` requires the same as `wait`, `--settled` the same as `status`. Without the verb `watch` they list every ten seconds.

With mariadb-operator, `backup create --to backup/NAME` and `backup schedule` get, create, patch and delete its `backups` and
`physicalbackups`, and `restore --method operator` gets, lists, creates and deletes `restores`. `scale`, `pvc expand` and `failover` need
what they need without the operator, and patch `mariadbs`; `failover` also patches `mariadbs/status`. While a canary of Galera is held,
so does any operation after which the operator has to move its primary. The roles grant that.

If its old primary could start writable, `failover` patches that pod, and creates a helper Job to make it start read-only. Without these
permissions, it goes on and says so; `--routing external` requires `patch pods`.

While a canary is held, commands list `controllerrevisions` to read the pod template of the other members.

`repair` needs what `rebuild POD (a replica)` needs, and patches the workload, `MariaDB` object or ConfigMap that its plan names. It lists
`controllerrevisions` or `replicasets` to find an earlier image or template. `password reset` needs the same, and `get` on the Secrets of the
pods; `password rotate` also patches one. Both create an Event, and list workloads to name those that use the Secret. Who may create a pod
in the namespace can already read its volumes and Secrets.

`config show` needs what `sql` needs, and gets the workload and its ConfigMaps. `config set` and `unset` need what `restart` needs, and
patch the objects that their plan names. `port-forward` also needs `get` and `create` on `pods/portforward`.

`copy` needs the permissions of `backup create` for its source, and of `restore` for its target; with `--final`, also those of `stop` and
`password check` for the source, and `patch` on its Services if they are to be switched.
`pvc move` needs those of `repair`, watches pods, creates and deletes PVCs, and [may patch
PersistentVolumes](runbooks/new-volume.md#from-a-pvc). A key in a Secret requires `get` on it.

`backup schedule` gets, creates, patches and deletes a Service and a Secret of its own [if the server has no suitable
ones](backup-schedules.md#login-and-network). The roles grant that for the Service only.

`version` and `status` show the version of mariadb-operator only to users who may list Deployments in all namespaces. The roles leave that
out.
";
