//! A log of the requests to the fake API server, grouped into rounds.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::Request;

/// The response delay for tests that compare rounds on the stepped clock. It is longer than the time
/// between the requests of one round.
pub const ROUND_DELAY: Duration = Duration::from_millis(100);

/// Every request in order of arrival.
#[derive(Clone, Default)]
pub struct ReceivedRequests(Arc<Mutex<Vec<ReceivedRequest>>>);

struct ReceivedRequest {
    line: String,
    requested_at: Instant,
    responded_at: Option<Instant>,
}

impl ReceivedRequests {
    /// Records a request; returns its index.
    pub fn record_request(&self, request: &Request) -> usize {
        self.record_line(format_request(request))
    }

    pub fn record_line(&self, line: String) -> usize {
        let mut entries = self.0.lock().unwrap();
        entries.push(ReceivedRequest {
            line,
            requested_at: Instant::now(),
            responded_at: None,
        });
        entries.len() - 1
    }

    pub fn record_response(&self, index: usize) {
        self.0.lock().unwrap()[index].responded_at = Some(Instant::now());
    }

    /// The requests grouped in rounds: one that was sent before any response of a round cannot
    /// depend on it, so it belongs to that round. Rounds are distinct only if responses are delayed
    /// by more than the time between requests.
    pub fn rounds(&self) -> Vec<Vec<String>> {
        let entries = self.0.lock().unwrap();
        let mut rounds: Vec<Vec<String>> = Vec::new();
        let mut first_response: Option<Instant> = None;
        for entry in entries.iter() {
            let starts_new_round = rounds.is_empty()
                || first_response.is_some_and(|responded_at| entry.requested_at >= responded_at);
            if starts_new_round {
                rounds.push(Vec::new());
                first_response = None;
            }
            rounds.last_mut().unwrap().push(entry.line.clone());
            first_response = [first_response, entry.responded_at]
                .into_iter()
                .flatten()
                .min();
        }

        for round in &mut rounds {
            round.sort();
        }
        rounds
    }

    /// Renders the rounds for snapshots, without ports, headers or secrets.
    pub fn render(&self) -> String {
        let mut text = String::new();
        for (number, round) in self.rounds().iter().enumerate() {
            writeln!(text, "round {}", number + 1).unwrap();
            for line in round {
                writeln!(text, "  {line}").unwrap();
            }
        }
        text
    }

    /// How often a StatefulSet was read since the last change, ignoring the first `skipped` requests.
    pub fn checks_since_last_change(&self, skipped: usize) -> usize {
        let entries = self.0.lock().unwrap();
        (entries[skipped..].iter().rev())
            .take_while(|entry| entry.line.starts_with("GET "))
            .filter(|entry| entry.line.contains("/statefulsets/"))
            .count()
    }

    pub fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

/// Formats a request as `GET /path?a=b`, with decoded and sorted parameters. The arguments of an
/// exec keep their order, and scripts are elided.
fn format_request(request: &Request) -> String {
    let mut line = format!("{} {}", request.method, request.path);
    let mut parameters: Vec<String> = request
        .query
        .iter()
        .filter(|(name, _)| name != "command")
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    parameters.sort();

    if !parameters.is_empty() {
        write!(line, "?{}", parameters.join("&")).unwrap();
    }

    let argv: Vec<&str> = request
        .argv()
        .iter()
        .map(|word| elide_script(word))
        .collect();
    if !argv.is_empty() {
        write!(line, " {argv:?}").unwrap();
    }
    line
}

fn elide_script(word: &str) -> &str {
    if word.len() > 40 || word.contains('\n') {
        "…"
    } else {
        word
    }
}
