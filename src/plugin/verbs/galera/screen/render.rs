//! The text output of `galera grastate`.

use super::messages::short_uuid;
use super::{GrastateMember, GrastateOutput, HelperStatus, messages};
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

pub(super) fn render_grastate(output: &GrastateOutput, wide: bool, out: &mut StyledText) {
    render_answer(output, out);

    let read_count = output
        .members
        .iter()
        .filter(|member| member.files.is_some())
        .count();
    let at = output.checked_at.strftime("%H:%M:%S UTC");
    let line = format!(
        "{}/{}: {read_count} of {} data directories read at {at}",
        output.namespace,
        output.name,
        output.members.len()
    );
    out.push_wrapped(Vec::new(), TextStyle::Faint, &line);

    out.push_arrows(&output.next_commands);

    if !output.members.is_empty() {
        out.end_line();
        render_member_table(output, wide, out);
        render_legend(out);
    }
    render_member_notes(output, out);
    render_warnings(output, out);
    render_helper_pods(output, out);
}

/// Writes which member can be bootstrapped, or why none can.
fn render_answer(output: &GrastateOutput, out: &mut StyledText) {
    let style = match output.election.result.as_str() {
        "elected" | "notNeeded" => TextStyle::Good,
        _ if output.exit_code == model::failure::Exit::Refused.code() => TextStyle::Error,
        _ => TextStyle::Warning,
    };

    // The answer of an election begins with the name of a pod, which keeps its case.
    let mut answer = output.election.message.clone();
    if let Some(first) = answer
        .get_mut(..1)
        .filter(|_| output.election.result != "elected")
    {
        first.make_ascii_uppercase();
    }
    out.push_wrapped(Vec::new(), style, &answer);
}

/// Explains the columns of the table, unless it has no headers.
fn render_legend(out: &mut StyledText) {
    const LEGEND: &str = "\
        UUID, SEQNO (-1: not saved), SAFE (safe_to_bootstrap): from grastate.dat.\n\
        VIEW: gvwstate.dat. MARKS: files of an unfinished SST. POSITION: the member's last write \
        set. TRUST: its data is whole, or must never be bootstrapped.";
    if out.has_table_headers() {
        out.push_wrapped(Vec::new(), TextStyle::Faint, LEGEND);
    }
}

type MemberCellFn = fn(&GrastateMember) -> Span;

fn render_member_table(output: &GrastateOutput, wide: bool, out: &mut StyledText) {
    let column = |header, drop_priority, cell: MemberCellFn| {
        Some((
            Column {
                header,
                drop_priority,
            },
            cell,
        ))
    };
    let columns = [
        column("POD", 0, |member| Span::plain(&member.name)),
        column("READ BY", 3, |member| {
            state_file_value_cell(member, |files| Some(files.read_location.clone()))
        }),
        column("UUID", 0, |member| {
            state_file_value_cell(member, |files| {
                files
                    .uuid
                    .as_deref()
                    .map(|uuid| short_uuid(uuid).to_owned())
            })
        })
        .filter(|_| !wide),
        column("UUID", 0, |member| {
            state_file_value_cell(member, |files| files.uuid.clone())
        })
        .filter(|_| wide),
        column("SEQNO", 0, |member| {
            state_file_value_cell(member, |files| {
                files
                    .seqno
                    .clone()
                    .or_else(|| Some(format!("({})", files.grastate_file_state)))
            })
        }),
        column("SAFE", 0, |member| {
            state_file_value_cell(member, |files| {
                files
                    .safe_to_bootstrap
                    .map(|safe| u8::from(safe).to_string())
            })
        }),
        column("VIEW", 1, |member| {
            state_file_value_cell(member, |files| {
                Some(files.gvwstate_file_state.clone()).filter(|text| text != "absent")
            })
        }),
        column("MARKS", 2, |member| {
            state_file_value_cell(member, |files| {
                Some(files.sst_marker_files.join(",")).filter(|text| !text.is_empty())
            })
        }),
        column("POSITION", 0, position_cell),
        column("TRUST", 0, bootstrap_eligibility_cell),
        column("DATADIR", 0, |member| {
            state_file_value_cell(member, |files| Some(files.datadir.clone()))
        })
        .filter(|_| wide),
        column("VERSION", 0, |member| {
            state_file_value_cell(member, |files| files.version.clone())
        })
        .filter(|_| wide),
    ];

    let columns: Vec<(Column, MemberCellFn)> = columns.into_iter().flatten().collect();
    let rows: Vec<Vec<Span>> = output
        .members
        .iter()
        .map(|member| columns.iter().map(|(_, cell)| cell(member)).collect())
        .collect();
    out.push_table(
        &columns
            .iter()
            .map(|(column, _)| *column)
            .collect::<Vec<_>>(),
        &rows,
    );
}

/// A table cell with a value from the member's files: `?` if they were not read, `-` if there is no
/// such value.
fn state_file_value_cell(
    member: &GrastateMember,
    value: impl FnOnce(&super::FilesStatus) -> Option<String>,
) -> Span {
    match &member.files {
        None => Span::new(TextStyle::Warning, "?"),
        Some(files) => value(files).map_or_else(|| Span::new(TextStyle::Faint, "-"), Span::plain),
    }
}

fn position_cell(member: &GrastateMember) -> Span {
    match (&member.position, &member.position_unknown_reason) {
        (Some(position), _) => Span::plain(&position.seqno),
        (None, None) if member.files.is_some() => Span::new(TextStyle::Faint, "-"),
        _ => Span::new(TextStyle::Warning, "?"),
    }
}

fn bootstrap_eligibility_cell(member: &GrastateMember) -> Span {
    match member.bootstrap_eligibility.as_str() {
        "whole" if member.position.is_some() => Span::new(TextStyle::Good, "whole"),
        "whole" => Span::new(TextStyle::Warning, "recover first"),
        "never" => Span::new(TextStyle::Error, "never"),
        _ => Span::new(TextStyle::Warning, "not read"),
    }
}

/// Writes one or two lines for each member about the consequences of bootstrapping from it.
fn render_member_notes(output: &GrastateOutput, out: &mut StyledText) {
    if output.election.result == "notNeeded" || output.members.is_empty() {
        return;
    }

    out.end_line();
    for member in &output.members {
        let is_elected = output.election.pod.as_ref() == Some(&member.name);
        let sign = if is_elected {
            Span::new(TextStyle::Good, "* ")
        } else {
            Span::plain("- ")
        };

        let mut clauses: Vec<String> = Vec::new();
        if let Some(position) = &member.position {
            clauses.push(format!(
                "at {} of {}, {}",
                position.seqno,
                short_uuid(&position.uuid),
                messages::describe_position_source(&position.source)
            ));
        }
        clauses.extend(member.position_unknown_reason.clone());
        clauses.extend(member.bootstrap_objections.iter().cloned());
        match (
            &member.losses_if_bootstrapped[..],
            member.bootstrap_eligibility.as_str(),
        ) {
            ([], "whole") if output.has_unread_external_members => {}
            ([], "whole") if member.position.is_some() => {
                clauses.push("a bootstrap from it loses no known data".to_owned());
            }
            ([], "never") => clauses.push("it cannot be bootstrapped".to_owned()),
            ([], _) => {}
            (losses, _) => clauses.push(format!(
                "a bootstrap from it loses {}",
                losses.join(", and ")
            )),
        }

        out.push_wrapped(
            vec![sign, Span::plain(format!("{}: ", member.name))],
            TextStyle::Plain,
            &clauses.join("; "),
        );
    }
}

fn render_warnings(output: &GrastateOutput, out: &mut StyledText) {
    let mut lines: Vec<(TextStyle, String)> = Vec::new();
    for reason in output.election.reasons.iter().skip(1) {
        lines.push((TextStyle::Warning, reason.message.clone()));
    }
    if let Some(why) = &output.position_recovery_skip_reason {
        lines.push((TextStyle::Warning, format!("not recovered: {why}")));
    }
    if let Some(why) = &output.helpers_not_created_message {
        lines.push((TextStyle::Warning, why.clone()));
    }
    if let Some(operator) = &output.operator_bootstrap_choice {
        let (label, remark) = if operator.differs_from_election {
            (TextStyle::Error, "; this differs from the election above")
        } else {
            (TextStyle::Plain, "")
        };
        lines.push((label, format!("{}{remark}", operator.message)));
    }
    for caution in &output.election_warnings {
        lines.push((TextStyle::Plain, caution.clone()));
    }

    if !lines.is_empty() {
        out.end_line();
    }
    for (label, line) in lines {
        out.push_wrapped(vec![Span::new(label, "! ")], TextStyle::Plain, &line);
    }
}

fn render_helper_pods(output: &GrastateOutput, out: &mut StyledText) {
    // Why files could not be read is shown with their member.
    let is_reported_elsewhere = |helper: &HelperStatus| {
        helper.state == "used" || (helper.state == "denied" && helper.kind == "inspect")
    };
    for helper in output
        .helper_pods
        .iter()
        .filter(|helper| !is_reported_elsewhere(helper))
    {
        let claims: Vec<String> = helper
            .claims
            .iter()
            .map(|claim| {
                format!(
                    "{} {}",
                    claim.name,
                    if claim.is_writable {
                        "writable"
                    } else {
                        "read-only"
                    }
                )
            })
            .collect();
        let denied = helper
            .rejection_reason
            .as_ref()
            .map(|denied| format!(": {}", denied.message))
            .unwrap_or_default();
        let text = format!(
            "{} of {} ({}), {}{denied}",
            helper.kind,
            helper.pod,
            claims.join(", "),
            helper.state
        );
        out.push_wrapped(vec![Span::plain("  - ")], TextStyle::Plain, &text);
    }

    if !output.leftover_jobs.is_empty() {
        let text = format!(
            "not removed yet: {}; Kubernetes ends and removes them",
            output.leftover_jobs.join(", ")
        );
        out.push_wrapped(
            vec![Span::new(TextStyle::Warning, "! ")],
            TextStyle::Plain,
            &text,
        );
    }
}
