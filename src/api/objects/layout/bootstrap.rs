//! Whether a pod template would bootstrap a new Galera cluster.

use model::galera::bootstrap_switch::{ScriptedBootstrap, StartScripts};
use model::kubernetes::{Mount, VolumeSource};

use super::{TemplateContainer, TemplateSpec};

/// Describes the scripts that run before the server. `mounts` are those of its container.
pub(super) fn find_start_scripts(
    spec: &TemplateSpec,
    server: &TemplateContainer,
    mounts: &[Mount],
) -> StartScripts {
    let commands: Vec<String> = (spec.init_containers.iter().chain([server]))
        .map(|container| [container.command.join(" "), container.args.join(" ")].join(" "))
        .collect();
    let paths = commands
        .iter()
        .flat_map(|command| command.split(|c: char| c.is_whitespace() || "\"';".contains(c)))
        .filter(|word| word.starts_with('/') && word.rsplit('.').next() == Some("sh"));

    let is_claim = |volume: &String| {
        (mounts.iter()).any(|mount| mount.volume == *volume && mount.source == VolumeSource::Claim)
    };
    let volumes_written_with_data = (spec.init_containers.iter())
        .map(|container| container.volume_mounts.iter().map(|mount| &mount.name))
        .filter(|volumes| volumes.clone().any(is_claim))
        .flatten();

    StartScripts {
        inline_bootstrap: (commands.iter())
            .map(|command| ScriptedBootstrap::from_script(command))
            .max()
            .unwrap_or_default(),
        paths: paths.map(str::to_owned).collect(),
        volumes_written_with_data: volumes_written_with_data.cloned().collect(),
    }
}

/// Lists the settings that make this container bootstrap a new Galera cluster at every start. Each
/// entry says where the setting is, such as `args: --wsrep-new-cluster`.
pub(super) fn find_bootstrap_settings(container: &TemplateContainer) -> Vec<String> {
    let words = container
        .command
        .iter()
        .map(|word| ("command", word))
        .chain(container.args.iter().map(|word| ("args", word)));
    let in_arguments = words.filter_map(|(origin, word)| {
        find_bootstrap_option(word).map(|switch| format!("{origin}: {switch}"))
    });

    let in_env = container.env.iter().filter_map(|variable| {
        let value = variable.value.as_deref()?.trim();
        let is_switched_on = GALERA_BOOTSTRAP_ENV_VARS.contains(&variable.name.as_str())
            && ["yes", "true", "1"].contains(&value.to_ascii_lowercase().as_str());
        let bootstraps =
            is_switched_on || (variable.name.as_str(), value) == FORCED_BY_CLOUD_PIRATES;
        let switch = if bootstraps {
            Some(value)
        } else {
            find_bootstrap_option(value)
        };
        Some(format!("env: {}={}", variable.name, switch?))
    });

    in_arguments.chain(in_env).collect()
}

/// With `galera.forceSafeToBootstrap`, every pod of the CloudPirates chart bootstraps. Bitnami's
/// image has a variable of this name, too, whose values are `yes` and `no`.
const FORCED_BY_CLOUD_PIRATES: (&str, &str) = ("MARIADB_GALERA_FORCE_SAFETOBOOTSTRAP", "true");
const GALERA_BOOTSTRAP_ENV_VARS: [&str; 2] =
    ["MARIADB_GALERA_CLUSTER_BOOTSTRAP", "WSREP_NEW_CLUSTER"];

/// Finds an option that bootstraps a Galera cluster, such as `--wsrep-new-cluster`, in an argument
/// or a script. A script that contains any condition is ignored, except for the `forceBootstrap`
/// script of Bitnami's chart.
fn find_bootstrap_option(text: &str) -> Option<&'static str> {
    // `forceBootstrap` of Bitnami's chart. Its condition only asks for the ordinal.
    const FORCED_BY_CHART: &str = "export MARIADB_GALERA_CLUSTER_BOOTSTRAP=yes";
    if text.contains(FORCED_BY_CHART) && text.contains("\"$NODE_ID\" -eq") {
        return Some("the chart's value galera.bootstrap.forceBootstrap=true");
    }

    let has_condition = text
        .split_whitespace()
        .any(|token| matches!(token, "if" | "case" | "&&" | "||" | "[" | "[["));
    if has_condition {
        return None;
    }

    let mut tokens = text.split(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ';'));
    tokens.find_map(|token| match token.replace('_', "-").as_str() {
        "--wsrep-new-cluster" | "--wsrep-new-cluster=ON" | "--wsrep-new-cluster=1" => {
            Some("--wsrep-new-cluster")
        }
        // An address without members bootstraps a cluster, too.
        "gcomm://" | "--wsrep-cluster-address=gcomm://" => Some("gcomm://"),
        _ => None,
    })
}
