//! The sections below the table of pods: facts about the whole cluster, depending on its topology.

use model::cluster::transfer::ByteSize;

use super::replication::ReplicationStatus;
use super::table::format_percent;
use super::{ClusterStatusReport, GaleraStatus};
use crate::output::age::format_duration;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

/// The width of the column of labels.
pub(super) const LABEL_WIDTH: usize = 19;

/// Writes the components of a Galera cluster with their members.
pub(super) fn render_components(galera: &GaleraStatus, out: &mut StyledText) {
    let is_split_brain = galera
        .components
        .iter()
        .filter(|component| component.is_primary)
        .count()
        > 1;

    for component in &galera.components {
        let others = component.unconfirmed_members.iter().map(|other| {
            let what = if galera.joiners.contains(&other.name) {
                "joining"
            } else {
                other.kind.description()
            };
            format!("{} ({what})", other.name)
        });
        let members: Vec<String> = component.members.iter().cloned().chain(others).collect();
        let label = if component.is_primary && !is_split_brain {
            TextStyle::Good
        } else {
            TextStyle::Error
        };
        let name = if component.is_primary {
            "primary component"
        } else {
            "non-Primary"
        };
        render_labelled_line(out, name, label, &members.join(", "));
    }

    if !galera.pods_without_component.is_empty() {
        render_labelled_line(
            out,
            "in no component",
            TextStyle::Error,
            &galera.pods_without_component.join(", "),
        );
    }
}

pub(super) fn render_transfers(galera: &GaleraStatus, out: &mut StyledText) {
    for transfer in &galera.transfers {
        render_labelled_line(
            out,
            "state transfer",
            TextStyle::Warning,
            &transfer.describe(),
        );
    }
}

/// Writes the state UUIDs, flow control, and how far back the gcache goes.
pub(super) fn render_galera_details(galera: &GaleraStatus, out: &mut StyledText) {
    for uuid in galera.state_uuids() {
        let is_zero = uuid.bytes().all(|byte| byte == b'0' || byte == b'-');
        render_labelled_line(
            out,
            "state UUID",
            if is_zero {
                TextStyle::Error
            } else {
                TextStyle::Plain
            },
            uuid,
        );
    }

    if let Some(fraction) = galera.flow_control_paused_fraction {
        let throttler = galera
            .top_flow_control_sender
            .as_ref()
            .map(|pod| format!("; {pod} requested most pauses"))
            .unwrap_or_default();
        render_labelled_line(
            out,
            "flow control",
            TextStyle::Plain,
            &format!(
                "writes paused {} of the time{throttler}",
                format_percent(fraction)
            ),
        );
    }

    if let Some(reach) = &galera.largest_gcache_range {
        let text = format!(
            "the last {} write sets, from seqno {} on ({})",
            reach.write_set_count, reach.lowest_seqno, reach.pod
        );
        render_labelled_line(out, "gcache reach", TextStyle::Plain, &text);
    }
}

/// Writes the table of replicas, with one row for each replication channel.
pub(super) fn render_replication(
    status: &ClusterStatusReport,
    replication: &ReplicationStatus,
    out: &mut StyledText,
) {
    let columns = ["REPLICA", "SOURCE", "IO", "SQL", "ERRANT"].map(|header| Column {
        header,
        drop_priority: 0,
    });
    let thread_cell = |is_running: bool, word: &str| {
        Span::new(
            if is_running {
                TextStyle::Plain
            } else {
                TextStyle::Error
            },
            word,
        )
    };

    let mut rows = Vec::new();
    for replica in &replication.replicas {
        let server = status
            .pods
            .iter()
            .find(|pod| pod.name == replica.pod)
            .and_then(|pod| pod.server.as_ref());
        let errant = match &replica.errant_transactions {
            Some(errant) if errant.is_empty() => Span::plain("none"),
            Some(errant) => {
                let texts: Vec<&str> = errant.iter().map(|errant| errant.text.as_str()).collect();
                Span::new(TextStyle::Error, texts.join(","))
            }
            None => Span::new(TextStyle::Warning, "?"),
        };
        for channel in server.into_iter().flat_map(|server| &server.channels) {
            let sql_state = if channel.is_sql_thread_running {
                "Yes"
            } else {
                "No"
            };
            rows.push(vec![
                Span::plain(&replica.pod),
                Span::plain(channel.source_name()),
                thread_cell(channel.io_thread == "Yes", &channel.io_thread),
                thread_cell(channel.is_sql_thread_running, sql_state),
                errant.clone(),
            ]);
        }
    }

    if !rows.is_empty() {
        out.end_line();
        out.push_table(&columns, &rows);
    }
}

/// Writes the age and location of the last backup.
pub(super) fn render_last_backup(status: &ClusterStatusReport, out: &mut StyledText) {
    let Some(backup) = &status.last_backup else {
        if status.knows_backups {
            render_labelled_line(out, "last backup", TextStyle::Plain, "none known");
        }
        return;
    };

    let ago = u64::try_from(status.checked_at.as_second() - backup.data_timestamp.as_second())
        .unwrap_or_default();
    let on = backup
        .host
        .as_ref()
        .map(|on| format!(" of {on}"))
        .unwrap_or_default();
    let size = backup
        .size_bytes
        .map(|size| format!(", {}", ByteSize(size)))
        .unwrap_or_default();

    render_labelled_line(
        out,
        "last backup",
        TextStyle::Plain,
        &format!(
            "{} ago: {}{on} ({}{size})",
            format_duration(ago),
            backup.location,
            backup.method
        ),
    );
}

pub(super) fn fact_label(name: &str, style: TextStyle) -> Vec<Span> {
    vec![Span::new(style, format!("{name:<LABEL_WIDTH$}"))]
}

fn render_labelled_line(out: &mut StyledText, name: &str, style: TextStyle, text: &str) {
    out.push_wrapped(fact_label(name, style), TextStyle::Plain, text);
}
