//! The lines of one log that wait to be merged.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use diagnose::servers::logs::ContainerRun;
use model::containers::logs::{LogKind, LogLine, LogPosition, LogSource};
use model::fact::Why;

use super::readers::ReaderMessage;

/// How long the lines of other logs wait for a followed log after its last line. Within this time,
/// lines are printed in the order of their times, and later in the order of their arrival.
const QUIET_PERIOD: Duration = Duration::from_millis(500);
/// How long after its start a reader that has failed is replaced, if the container still runs.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How often a followed log may fail in a row, as it does while its pod is replaced.
const TOLERATED_FAILURES: u8 = 2;
/// How many batches of lines a reader may be ahead. This limits the memory for each log.
const BUFFERED_BATCHES: usize = 4;

pub(super) struct Feed {
    pub source: Arc<LogSource>,
    pub lines: VecDeque<LogLine>,
    pub position: LogPosition,
    /// The run of the container when the log was last opened.
    run: Option<ContainerRun>,
    opened_at: Instant,
    /// `None` once the reader has ended.
    receiver: Option<mpsc::Receiver<ReaderMessage>>,
    patience: Patience,
    /// Why the last reader has failed.
    failure: Option<Why>,
    reported_failure: Option<Why>,
    /// How many more readers may fail without a report.
    tolerated_failures: u8,
}

/// How long the lines of other logs wait for the next line of a log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// Until its reader sends something or ends.
    Unlimited,
    Until(Instant),
}

impl Feed {
    pub(super) fn new(source: LogSource) -> Self {
        Self {
            source: Arc::new(source),
            lines: VecDeque::new(),
            position: LogPosition::default(),
            run: None,
            opened_at: Instant::now(),
            receiver: None,
            patience: Patience::Unlimited,
            failure: None,
            reported_failure: None,
            tolerated_failures: 0,
        }
    }

    /// Whether a new reader may find lines that the last one has not sent and will not send.
    pub(super) fn needs_reader(&self, run: &ContainerRun, now: Instant) -> bool {
        let is_other_run = self.run.as_ref() != Some(run);
        if let Some(receiver) = &self.receiver {
            // The connection to a dead node does not end.
            let is_quiet = matches!(self.patience, Patience::Until(end) if end <= now);
            return is_other_run && is_quiet && receiver.is_empty();
        }

        let has_ended_early = match &self.failure {
            Some(Why::Forbidden(_)) => false,
            Some(_) => now >= self.opened_at + RETRY_INTERVAL,
            // A server without such a file has none until its next start.
            None => !self.source.kind.is_file(),
        };
        is_other_run || run.is_running && has_ended_early
    }

    /// Prepares for a new reader, and returns the sender for it.
    pub(super) fn connect(
        &mut self,
        run: ContainerRun,
        patience: Patience,
    ) -> mpsc::Sender<ReaderMessage> {
        let (sender, receiver) = mpsc::channel(BUFFERED_BATCHES);
        (self.run, self.receiver, self.patience) = (Some(run), Some(receiver), patience);
        self.opened_at = Instant::now();
        self.position.reopen();
        sender
    }

    /// How long other logs have to wait for this one. `None` if its next line is known, or it has
    /// ended.
    pub(super) fn patience(&self) -> Option<Patience> {
        (self.lines.is_empty() && self.receiver.is_some()).then_some(self.patience)
    }

    /// Takes the reader's next message, if all earlier lines were merged. Is ready with the reason
    /// of a failure that is not the same as the last one.
    pub(super) fn poll_reader(
        &mut self,
        context: &mut Context<'_>,
        is_following: bool,
    ) -> Poll<Option<Why>> {
        let Some(receiver) = self.receiver.as_mut().filter(|_| self.lines.is_empty()) else {
            return Poll::Pending;
        };

        match std::task::ready!(receiver.poll_recv(context)) {
            Some(Ok(mut lines)) => {
                lines.retain(|line| self.position.advance(line.at));
                (self.lines, self.failure) = (lines.into(), None);
                self.reported_failure = None;
                if is_following {
                    self.patience = Patience::Until(Instant::now() + QUIET_PERIOD);
                    self.tolerated_failures = TOLERATED_FAILURES;
                }
                Poll::Ready(None)
            }
            Some(Err(why)) => {
                self.receiver = None;
                self.failure = Some(why.clone());
                if self.tolerated_failures > 0 && !matches!(why, Why::Forbidden(_)) {
                    self.tolerated_failures -= 1;
                    return Poll::Ready(None);
                }

                let is_new = self.reported_failure.replace(why.clone()).as_ref() != Some(&why);
                Poll::Ready(is_new.then_some(why))
            }
            None => {
                (self.receiver, self.failure) = (None, None);
                Poll::Ready(None)
            }
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.lines.is_empty() && self.receiver.is_none()
    }

    /// Whether this log has failed for the same reason as `other`, the error log of its server.
    pub(super) fn shares_failure_with(&self, other: &Self) -> bool {
        self.source.kind == LogKind::Sst
            && other.source.kind == LogKind::ErrorFile
            && self.source.pod == other.source.pod
            && self.failure == other.failure
    }
}
