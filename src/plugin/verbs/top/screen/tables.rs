//! The screen of `top`: the servers, the blockers as trees, and the sessions or their groups.

use std::collections::BTreeSet;

use diagnose::servers::sessions::{count_of, shorten};

use super::resources::render_resources;
use super::{BlockerReport, SessionGroup, TopReport, TopServer, WaitingSession};
use crate::output::age::format_duration;
use crate::output::session::SessionDetails;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};
use crate::verbs::top::args::SessionGrouping;

/// The most blockers, rows of a table, and sessions directly behind one blocker. `-o wide` shows
/// all.
const MAX_BLOCKERS: usize = 5;

const MAX_TABLE_ROWS: usize = 15;

const MAX_WAITERS_PER_BLOCKER: usize = 3;

/// The depth from which a tree is not indented further.
const MAX_INDENTED_DEPTH: usize = 4;

const MAX_STATE_CHARS: usize = 22;

const MIN_STATEMENT_CHARS: usize = 16;

/// The width from which tables also show the user and the pod of a client.
const WIDTH_FOR_DETAILS: usize = 120;

const fn column(header: &'static str, drop_priority: u8) -> Column {
    Column {
        header,
        drop_priority,
    }
}

pub fn render_top(report: &TopReport, wide: bool, out: &mut StyledText) {
    if !wide {
        out.limit_table_width();
    }
    let limit = |most: usize| if wide { usize::MAX } else { most };
    let time = report.checked_at.strftime("%T");
    let activities = report.servers.iter().filter_map(|it| it.activity.as_ref());
    let interval = activities
        .filter_map(|it| it.rate_interval_seconds)
        .reduce(f64::min);
    let rates = interval
        .map(|it| format!("; rates over {it:.0} s"))
        .unwrap_or_default();
    let title = format!("{}/{} at {time} UTC{rates}", report.namespace, report.name);
    out.push_wrapped(Vec::new(), TextStyle::Heading, &title);
    out.end_line();
    render_servers(&report.servers, out);
    render_resources(report, out);

    for blocker in report.blockers.iter().take(limit(MAX_BLOCKERS)) {
        out.end_line();
        render_blocker(blocker, limit(MAX_WAITERS_PER_BLOCKER), wide, out);
    }
    render_omitted(
        report.blockers.len(),
        limit(MAX_BLOCKERS),
        "more blocker",
        out,
    );
    if report
        .blockers
        .iter()
        .any(|it| it.is_inferred || (it.session.is_some() && it.protected.is_none()))
    {
        let has_unknown_holder = report.blockers.iter().any(|it| it.is_inferred);
        let verb = if has_unknown_holder {
            "find and end"
        } else {
            "end"
        };
        let hint = format!(
            "To {verb} the blockers: `kubectl mariadb kill {} --blockers`",
            report.name
        );
        out.push_wrapped(Vec::new(), TextStyle::Plain, &hint);
    }

    match (report.grouping, &report.groups) {
        (Some(grouping), Some(groups)) => {
            render_groups(grouping, groups, limit(MAX_TABLE_ROWS), out);
        }
        _ => render_sessions(report, limit(MAX_TABLE_ROWS), wide, out),
    }
    for note in &report.notes {
        out.end_line();
        out.push_wrapped(Vec::new(), TextStyle::Faint, note);
    }
}

fn render_servers(servers: &[TopServer], out: &mut StyledText) {
    let galera_of = |server: &'_ TopServer| {
        server
            .activity
            .as_ref()?
            .galera
            .as_ref()
            .map(|it| it.causes_flow_control)
    };
    let mut columns = vec![
        column("POD", 0),
        column("ROLE", 6),
        column("QUERY/S", 0),
        column("COMMIT/S", 1),
        column("SESSIONS", 4),
        column("RUNNING", 2),
        column("WAITING", 0),
    ];
    if servers.iter().any(|server| galera_of(server).is_some()) {
        columns.extend([
            column("PAUSED", 3),
            column("CONFLICTS", 3),
            column("QUEUE", 5),
        ]);
    }

    let row = |server: &TopServer| {
        let mut cells = server_cells(server);
        cells.resize(columns.len(), Span::new(TextStyle::Faint, "?"));
        cells
    };
    out.push_table(&columns, &servers.iter().map(row).collect::<Vec<_>>());

    for server in servers {
        let pod = &server.pod;
        if let Some(unknown) = &server.activity_unknown {
            let prefix = vec![Span::new(TextStyle::Warning, "? ")];
            out.push_wrapped(
                prefix,
                TextStyle::Plain,
                &format!("{pod}: {}", unknown.message),
            );
        }
        if galera_of(server) == Some(true) {
            let text = format!("{pod} causes flow control: it applies writes too slowly");
            out.push_wrapped(Vec::new(), TextStyle::Warning, &text);
        }
    }
}

fn server_cells(server: &TopServer) -> Vec<Span> {
    let rate = |value: Option<f64>, unit: &str| {
        Span::plain(value.map_or_else(|| "?".to_owned(), |it| format!("{it:.0}{unit}")))
    };
    let role = server.role.map_or("?", |role| role.name());
    let mut cells = vec![Span::plain(&server.pod), Span::plain(role)];
    let Some(activity) = &server.activity else {
        return cells;
    };

    cells.extend([
        rate(activity.queries_per_second, ""),
        rate(activity.commits_per_second, ""),
        Span::plain(activity.counts.sessions.to_string()),
        Span::plain(activity.counts.running.to_string()),
        waiting_cell(activity.counts.waiting),
    ]);
    if let Some(galera) = &activity.galera {
        cells.extend([
            rate(galera.paused_percent, "%"),
            rate(galera.conflicts_per_second, "/s"),
            Span::plain(galera.receive_queue.to_string()),
        ]);
    }
    cells
}

fn waiting_cell(count: usize) -> Span {
    let style = if count > 0 {
        TextStyle::Warning
    } else {
        TextStyle::Plain
    };
    Span::new(style, count.to_string())
}

fn render_blocker(blocker: &BlockerReport, max_waiters: usize, wide: bool, out: &mut StyledText) {
    out.push_wrapped(Vec::new(), TextStyle::Warning, &blocker.summary);
    if let Some(description) = &blocker.description {
        let protection = blocker
            .protected
            .map(|it| format!("; not to be killed: {it}"));
        let text = format!("{description}{}", protection.unwrap_or_default());
        out.push_wrapped(
            vec![Span::new(TextStyle::Heading, "blocker: ")],
            TextStyle::Plain,
            &text,
        );
    }

    for candidate in blocker.candidates.iter().take(max_waiters) {
        let prefix = vec![Span::new(TextStyle::Faint, "candidate: ")];
        out.push_wrapped(prefix, TextStyle::Plain, &candidate.description);
    }
    render_omitted(blocker.candidates.len(), max_waiters, "more candidate", out);

    // A session is shown if it is among the first behind its blocker, and that one is shown.
    let mut seen_by_depth: Vec<usize> = Vec::new();
    let mut shown: Vec<&WaitingSession> = Vec::new();
    for waiter in &blocker.waiting {
        seen_by_depth.resize(waiter.depth + 1, 0);
        seen_by_depth[waiter.depth] += 1;
        if seen_by_depth.iter().all(|seen| *seen <= max_waiters) {
            shown.push(waiter);
        }
    }

    let cells = |waiter: &&WaitingSession| {
        let indent = "  ".repeat(waiter.depth.min(MAX_INDENTED_DEPTH));
        let session = &waiter.session;
        let cells = vec![
            format!("{indent}└ {}", session.id),
            session.client.clone(),
            format_duration(waiter.wait_seconds),
        ];
        (cells, session.statement.clone().unwrap_or_default())
    };
    let rows = shown.iter().map(cells).collect();
    push_statement_table(&["WAITING", "CLIENT", "TIME"], rows, wide, out);
    render_omitted(blocker.waiting.len(), shown.len(), "more session", out);
}

/// Lists the sessions that no tree shows.
fn render_sessions(report: &TopReport, max_rows: usize, wide: bool, out: &mut StyledText) {
    let waiters = report.blockers.iter().flat_map(|it| &it.waiting);
    let waiting_ids: BTreeSet<&str> = waiters.map(|it| it.session.id.as_str()).collect();
    let sessions = report
        .sessions
        .iter()
        .filter(|it| !waiting_ids.contains(it.id.as_str()));
    let sessions: Vec<&SessionDetails> = sessions.collect();
    if sessions.is_empty() {
        return;
    }

    let has_details = wide || out.table_width().is_some_and(|it| it >= WIDTH_FOR_DETAILS);
    let cells = |session: &&SessionDetails| {
        let (state, statement) = match (&session.statement, session.transaction_seconds) {
            (None, Some(age)) if session.command == "Sleep" => {
                let rows = count_of(session.rows_to_roll_back, "row");
                (
                    "idle in transaction",
                    format!("({}, {rows})", format_duration(age)),
                )
            }
            (statement, _) => (
                session.state.as_str(),
                statement.clone().unwrap_or_default(),
            ),
        };
        let mut cells = vec![
            session.id.clone(),
            session.client.clone(),
            format_duration(session.time_seconds),
            shorten(state, if wide { usize::MAX } else { MAX_STATE_CHARS }),
        ];
        if has_details {
            let pod = session.client_pod.clone().unwrap_or_else(|| "-".to_owned());
            cells.extend([session.user.clone(), pod]);
        }
        (cells, statement)
    };

    let headers = ["SESSION", "CLIENT", "TIME", "STATE", "USER", "CLIENT POD"];
    let headers = &headers[..if has_details { 6 } else { 4 }];
    out.end_line();
    push_statement_table(
        headers,
        sessions.iter().take(max_rows).map(cells).collect(),
        wide,
        out,
    );
    render_omitted(sessions.len(), max_rows, "more session", out);
}

fn render_groups(
    grouping: SessionGrouping,
    groups: &[SessionGroup],
    max_rows: usize,
    out: &mut StyledText,
) {
    let shown = groups.iter().take(max_rows);
    out.end_line();

    if grouping == SessionGrouping::Statement {
        let cells = |group: &SessionGroup| {
            let counts = [group.counts.running, group.counts.waiting].map(|it| it.to_string());
            let longest = format_duration(group.longest_seconds);
            (
                counts.into_iter().chain([longest]).collect(),
                group.name.clone(),
            )
        };
        let wide = max_rows == usize::MAX;
        push_statement_table(
            &["RUNNING", "WAITING", "LONGEST"],
            shown.map(cells).collect(),
            wide,
            out,
        );
    } else {
        let name = if grouping == SessionGrouping::User {
            "USER"
        } else {
            "CLIENT"
        };
        let columns = [
            column(name, 0),
            column("SESSIONS", 0),
            column("RUNNING", 1),
            column("WAITING", 1),
            column("IDLE IN TRX", 1),
            column("LONGEST", 2),
        ];
        let cells = |group: &SessionGroup| {
            vec![
                Span::plain(&group.name),
                Span::plain(group.counts.sessions.to_string()),
                Span::plain(group.counts.running.to_string()),
                waiting_cell(group.counts.waiting),
                Span::plain(group.counts.idle_in_transaction.to_string()),
                Span::plain(format_duration(group.longest_seconds)),
            ]
        };
        out.push_table(&columns, &shown.map(cells).collect::<Vec<_>>());
    }
    render_omitted(groups.len(), max_rows, "more group", out);
}

/// Appends a table whose last column has a statement, which is cut to the room that is left.
fn push_statement_table(
    headers: &[&'static str],
    rows: Vec<(Vec<String>, String)>,
    wide: bool,
    out: &mut StyledText,
) {
    let column_width = |(index, header): (usize, &&str)| {
        let cells = rows.iter().map(|(cells, _)| cells[index].chars().count());
        cells.max().unwrap_or(0).max(header.len()) + 2
    };
    let width = out.table_width().filter(|_| !wide).unwrap_or(usize::MAX);
    let mut used: usize = headers.iter().enumerate().map(column_width).sum();
    let mut kept: Vec<usize> = (0..headers.len()).collect();
    for dispensable in ["CLIENT POD", "USER", "STATE", "CLIENT"] {
        if used + MIN_STATEMENT_CHARS > width
            && let Some(index) = headers.iter().position(|it| *it == dispensable)
        {
            used -= column_width((index, &dispensable));
            kept.retain(|it| *it != index);
        }
    }
    let room = width.saturating_sub(used).max("STATEMENT".len());

    let columns = kept
        .iter()
        .map(|index| headers[*index])
        .chain(["STATEMENT"])
        .map(|it| column(it, 0));
    let row = |(cells, statement): (Vec<String>, String)| -> Vec<Span> {
        let statement = statement.split_whitespace().collect::<Vec<_>>().join(" ");
        let cells = kept
            .iter()
            .map(|index| cells[*index].clone())
            .chain([shorten(&statement, room)]);
        cells.map(Span::plain).collect()
    };
    out.push_table(
        &columns.collect::<Vec<_>>(),
        &rows.into_iter().map(row).collect::<Vec<_>>(),
    );
}

fn render_omitted(total: usize, shown: usize, noun: &str, out: &mut StyledText) {
    if total > shown {
        let omitted = count_of((total - shown) as u64, noun);
        out.push_line(TextStyle::Faint, format!("… {omitted}; -o wide shows all"));
    }
}
