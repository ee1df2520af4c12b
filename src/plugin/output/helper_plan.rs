//! The helper pods that a command asks to create.

use diagnose::manifests::helper::{Helper, HelperKind};
use model::names::Target;

use super::age::format_duration;
use super::style::TextStyle;
use super::styled::{Span, StyledText};

/// Writes the list of helper pods that will be created, and what each does. It is shown before the
/// user is asked to confirm.
pub fn render_helper_plan(target: &Target, helpers: &[Helper], out: &mut StyledText) {
    let kind = helpers
        .first()
        .map_or(HelperKind::Inspect, |helper| helper.kind);
    let pods = if helpers.len() == 1 {
        "One helper pod is"
    } else {
        "Helper pods are"
    };
    let purpose = match kind {
        HelperKind::Inspect => "to read files that no running container can read",
        HelperKind::RecoverPosition => "to recover positions that the files do not contain",
        HelperKind::WriteStateFile => "to write a recovered position into grastate.dat",
        HelperKind::ResetPosition => "to remove the position from a data directory",
        HelperKind::TestBootstrapOption | HelperKind::RehearseStart => "to try a start",
        HelperKind::CheckImage => "to try an image",
        HelperKind::ReceiveCopy | HelperKind::InstallCopy => "to copy data to a volume",
        HelperKind::BackupStorage => "to reach backups on a volume",
        HelperKind::TemporaryServer => "to start a temporary server on a backup",
        HelperKind::Maintenance => "to repair a server",
        HelperKind::Client => "to work outside of a server's memory limit",
        HelperKind::PurgeBinlogs => "to delete binary logs",
    };

    out.push_wrapped(
        Vec::new(),
        TextStyle::Heading,
        &format!(
            "{pods} required in namespace {} {purpose}:",
            target.namespace
        ),
    );

    for helper in helpers {
        let claims: Vec<String> = helper
            .pvc_names_and_writability
            .iter()
            .map(|(name, writable)| {
                format!(
                    "{name} ({})",
                    if *writable { "writable" } else { "read-only" }
                )
            })
            .collect();
        let node = helper
            .required_node
            .as_ref()
            .map(|node| format!(", on node {node}"))
            .unwrap_or_default();
        out.push_wrapped(
            vec![Span::plain(format!("  {}  ", helper.name))],
            TextStyle::Plain,
            &format!("volumes {}{node}", claims.join(", ")),
        );
    }

    let effects = match kind {
        HelperKind::Inspect => {
            "They only read: every volume is mounted read-only, and no server is started"
        }
        HelperKind::RecoverPosition => {
            "They write: `mariadbd --wsrep-recover` does InnoDB's crash recovery in each data directory, as every start would. \
             No server may run on these volumes meanwhile: do not change the StatefulSet"
        }
        HelperKind::TestBootstrapOption | HelperKind::RehearseStart => "It mounts no data",
        HelperKind::Maintenance => "They keep the files that they change",
        HelperKind::PurgeBinlogs => "They delete old binary logs, and nothing else",
        HelperKind::CheckImage => "It mounts no volume, and only prints the version of the server",
        HelperKind::ReceiveCopy | HelperKind::InstallCopy => {
            "It writes to the volume of the new copy, and nowhere else"
        }
        HelperKind::Client => "It logs in to the server",
        HelperKind::BackupStorage | HelperKind::TemporaryServer => {
            "It mounts no volume of a member"
        }
        HelperKind::WriteStateFile | HelperKind::ResetPosition => {
            "They write: `grastate.dat`, and nothing else"
        }
    };
    let text = format!(
        "{effects}. No Service selects them, they have no token, and they are removed afterwards. If this command dies, Kubernetes ends and \
         removes them within {}.",
        format_duration(kind.max_lifetime().as_secs() + 60)
    );
    out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
}
