//! The output of `version`.

use serde::Serialize;

use diagnose::servers::version;
use diagnose::servers::version::{VersionGroup, VersionRemark};
use model::fact::Fact;
use model::failure::Exit;
use model::names::Target;
use model::operator::operator_version::OperatorDeployment;

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::output::unknown::{UnknownReason, value_or_unknown_reason};

/// The output of `version --client`, which has only the version of the plugin.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientVersion {
    pub client_version: String,
}

/// The versions of the plugin, of Kubernetes, of operators and of database servers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Versions"))]
pub struct VersionReport {
    /// The version of the plugin, with a leading `v`, as kubectl and krew write it.
    pub client_version: String,
    /// The version of the API server. With `--client`, the document has only `clientVersion`.
    #[cfg_attr(test, schemars(default))]
    pub kubernetes_version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "kubernetesVersionUnknown")]
    pub kubernetes_version_unknown_reason: Option<UnknownReason>,
    #[cfg_attr(test, schemars(default))]
    pub operators: Option<Vec<InstalledOperator>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "operatorsUnknown")]
    pub operators_unknown_reason: Option<UnknownReason>,
    #[cfg_attr(test, schemars(default))]
    pub clusters: Option<Vec<ClusterVersions>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "clustersUnknown")]
    pub clusters_unknown_reason: Option<UnknownReason>,
    /// Known problems of the versions that are listed in this report.
    #[cfg_attr(test, schemars(default))]
    pub notes: Vec<VersionNote>,
}

/// An installation of mariadb-operator.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "OperatorVersion"))]
pub struct InstalledOperator {
    pub namespace: String,
    pub name: String,
    /// The version of the operator. `null` if the tag of its image contains none.
    pub version: Option<String>,
    pub image: String,
}

/// The server versions of a cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterVersions {
    pub namespace: String,
    pub name: String,
    pub servers: Vec<PodsWithVersion>,
    /// Pods whose server did not report its version.
    #[serde(rename = "unknown")]
    pub pods_with_unknown_version: Vec<UnknownVersionPod>,
    #[serde(skip)]
    notes: Vec<VersionRemark>,
}

/// The pods of a cluster that run one server version.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "ServerVersions"))]
pub struct PodsWithVersion {
    pub version: String,
    pub pods: Vec<String>,
}

/// A pod whose server could not be queried.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "PodUnknown"))]
pub struct UnknownVersionPod {
    pub pod: String,
    pub reason: String,
    pub message: String,
}

/// A known problem of a version.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VersionNote {
    /// The cluster or the operator, as `NAMESPACE/NAME`.
    #[serde(rename = "about")]
    pub cluster_or_operator_name: String,
    pub message: String,
}

impl ClusterVersions {
    #[must_use]
    pub fn new(
        target: &Target,
        servers: Vec<VersionGroup>,
        unknown: Vec<(String, UnknownReason)>,
    ) -> Self {
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            notes: version::server_version_notes(&target.to_string(), &servers),
            servers: servers
                .into_iter()
                .map(|group| PodsWithVersion {
                    version: group.version.to_string(),
                    pods: group.pods,
                })
                .collect(),
            pods_with_unknown_version: unknown
                .into_iter()
                .map(
                    |(pod, UnknownReason { reason, message })| UnknownVersionPod {
                        pod,
                        reason,
                        message,
                    },
                )
                .collect(),
        }
    }
}

impl VersionReport {
    #[must_use]
    pub fn new(
        client: &str,
        kubernetes: &Fact<String>,
        operators: &Fact<Vec<OperatorDeployment>>,
        clusters: Fact<Vec<ClusterVersions>>,
    ) -> Self {
        let mut notes: Vec<VersionRemark> = operators
            .known_items()
            .flat_map(version::operator_version_notes)
            .collect();
        notes.extend(
            clusters
                .known_items()
                .flat_map(|cluster| cluster.notes.clone()),
        );

        let (kubernetes_version, kubernetes_version_unknown_reason) =
            value_or_unknown_reason(kubernetes, Clone::clone);
        let (operators, operators_unknown_reason) = value_or_unknown_reason(operators, |found| {
            found.iter().map(InstalledOperator::from).collect()
        });
        let (clusters, clusters_unknown_reason) = match clusters {
            Fact::Known(clusters) => (Some(clusters), None),
            Fact::Unknown(why) => (None, Some(UnknownReason::from(&why))),
        };

        Self {
            client_version: client.to_owned(),
            kubernetes_version,
            kubernetes_version_unknown_reason,
            operators,
            operators_unknown_reason,
            clusters,
            clusters_unknown_reason,
            notes: notes
                .into_iter()
                .map(
                    |VersionRemark {
                         subject: cluster_or_operator_name,
                         message,
                     }| VersionNote {
                        cluster_or_operator_name,
                        message,
                    },
                )
                .collect(),
        }
    }

    /// The parts of the report that could not be read, as `(name of the part, reason)`. If all
    /// parts failed for the same reason, there is a single entry.
    fn unread_sections_with_reasons(&self) -> Vec<(&'static str, &UnknownReason)> {
        let all = [
            ("Kubernetes", &self.kubernetes_version_unknown_reason),
            ("Operator", &self.operators_unknown_reason),
            ("Servers", &self.clusters_unknown_reason),
        ];
        let unread: Vec<_> = all
            .into_iter()
            .filter_map(|(what, unknown)| Some((what, unknown.as_ref()?)))
            .collect();

        match unread.as_slice() {
            [(_, first), rest @ ..]
                if rest.len() == 2 && rest.iter().all(|(_, why)| why == first) =>
            {
                vec![("Kubernetes, operator and servers", *first)]
            }
            _ => unread,
        }
    }

    fn render_servers(clusters: &[ClusterVersions], out: &mut StyledText) {
        let columns = [
            Column {
                header: "CLUSTER",
                drop_priority: 0,
            },
            Column {
                header: "SERVER",
                drop_priority: 0,
            },
            Column {
                header: "PODS",
                drop_priority: 0,
            },
        ];
        let row = |cluster: &ClusterVersions, version: &str, pods: String| {
            vec![
                Span::plain(format!("{}/{}", cluster.namespace, cluster.name)),
                Span::plain(version),
                Span::plain(pods),
            ]
        };

        let mut rows = Vec::new();
        for cluster in clusters {
            rows.extend(
                cluster
                    .servers
                    .iter()
                    .map(|group| row(cluster, &group.version, group.pods.join(", "))),
            );
            if !cluster.pods_with_unknown_version.is_empty() {
                let pods: Vec<&str> = cluster
                    .pods_with_unknown_version
                    .iter()
                    .map(|unknown| unknown.pod.as_str())
                    .collect();
                rows.push(row(cluster, "?", pods.join(", ")));
            }
        }

        if rows.is_empty() {
            out.push_line(
                TextStyle::Plain,
                "Servers: none found; use -n or -A for other namespaces",
            );
        } else {
            out.end_line();
            out.push_table(&columns, &rows);
        }

        for UnknownVersionPod { pod, message, .. } in clusters
            .iter()
            .flat_map(|cluster| &cluster.pods_with_unknown_version)
        {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, format!("? {pod}: "))],
                TextStyle::Plain,
                message,
            );
        }
    }
}

impl From<&OperatorDeployment> for InstalledOperator {
    fn from(operator: &OperatorDeployment) -> Self {
        Self {
            namespace: operator.namespace.clone(),
            name: operator.name.clone(),
            version: operator.version().map(|version| version.to_string()),
            image: operator.image.clone(),
        }
    }
}

fn render_client_version(version: &str, out: &mut StyledText) {
    out.push_line(TextStyle::Plain, format!("Client Version: {version}"));
}

impl CommandOutput for ClientVersion {
    const KIND: &'static str = VersionReport::KIND;

    fn render(&self, _wide: bool, out: &mut StyledText) {
        render_client_version(&self.client_version, out);
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.client_version.clone()]
    }
}

impl CommandOutput for VersionReport {
    const KIND: &'static str = "Version";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        render_client_version(&self.client_version, out);
        if let Some(version) = &self.kubernetes_version {
            out.push_line(TextStyle::Plain, format!("Kubernetes Version: {version}"));
        }

        if self.operators.as_ref().is_some_and(Vec::is_empty) {
            out.push_line(TextStyle::Plain, "Operator Version: none found");
        }
        for operator in self.operators.iter().flatten() {
            let version = operator.version.as_ref().map_or_else(
                || format!("? ({})", operator.image),
                |version| format!("v{version}"),
            );
            out.push_line(
                TextStyle::Plain,
                format!(
                    "Operator Version: {version} ({}/{})",
                    operator.namespace, operator.name
                ),
            );
        }

        for (what, unknown) in self.unread_sections_with_reasons() {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, format!("? {what}: "))],
                TextStyle::Plain,
                &unknown.message,
            );
        }

        if let Some(clusters) = &self.clusters {
            Self::render_servers(clusters, out);
        }
        if !self.notes.is_empty() {
            out.end_line();
        }
        for VersionNote {
            cluster_or_operator_name,
            message,
        } in &self.notes
        {
            out.push_wrapped(
                vec![Span::new(TextStyle::Warning, "note ")],
                TextStyle::Plain,
                &format!("{cluster_or_operator_name}: {message}"),
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.client_version.clone()]
    }

    /// Returns the exit code of `version`. A version that could not be read is not an error,
    /// because only the plugin's own version is required.
    fn exit_status(&self) -> Exit {
        Exit::Ok
    }
}
