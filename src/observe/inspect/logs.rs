//! Reads the text logs of a cluster in parallel, and merges their lines by time.
//!
//! Each log has a reader task, which is at most a few batches ahead of the merge. So the memory does
//! not depend on the size of the logs.

mod feed;
mod pods;
mod readers;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use api::Api;
use api::exec::line_stream::LogRange;
use diagnose::servers::logs::{LogSelection, SelectedLog};
use diagnose::{MissingFact, MissingFacts};
use model::cluster::snapshot::Snapshot;
use model::containers::logs::{LogKind, LogLine};
use model::fact::Why;
use model::failure::Failure;
use model::kubernetes::target_name::TargetName;
use model::names::Target;

use self::feed::{Feed, Patience};
use self::pods::PodLister;
use self::readers::{LogReader, ReadOrder};
use crate::{ObserveOptions, observe_if_it_has_peers, observe_named_cluster};

/// How many lines from its end a file is read again when it is reopened.
const REOPENED_FILE_LINES: u32 = 10_000;

/// Observes the objects of a cluster. Its servers are queried only if they may belong to several
/// StatefulSets, so that a server that hangs does not delay its own log.
pub async fn observe_cluster_objects(
    api: &Api,
    name: &TargetName,
    options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let target = Target {
        namespace: api.namespace().to_owned(),
        name: name.name().to_owned(),
    };
    let without_exec = options.with_exec(false);

    let (objects, with_peers) = tokio::try_join!(
        Box::pin(observe_named_cluster(api, name, without_exec)),
        Box::pin(observe_if_it_has_peers(api, &target, options)),
    )?;
    Ok(with_peers.unwrap_or(objects))
}

/// The logs to read, and the part of each.
#[derive(Clone, Debug, Default)]
pub struct LogQuery {
    pub selection: LogSelection,
    pub range: LogRange,
}

/// What the logs have yielded.
#[derive(Debug)]
pub enum LogUpdate {
    Lines(Vec<LogLine>),
    /// A log cannot be read, or not to its end.
    Unread(MissingFact),
}

/// The merged logs of a cluster. Dropping it ends all requests.
pub struct MergedLogs {
    reader: LogReader,
    selection: LogSelection,
    range: LogRange,
    opened_at: Timestamp,
    feeds: Vec<Feed>,
    unread: MissingFacts,
    unreported: Vec<LogUpdate>,
    /// While following: the logs that exist now, again and again.
    selections: Option<mpsc::Receiver<Vec<SelectedLog>>>,
    tasks: JoinSet<()>,
}

impl MergedLogs {
    /// Starts reading the logs.
    pub async fn open(
        api: &Api,
        snapshot: &Snapshot,
        query: LogQuery,
        options: ObserveOptions,
    ) -> Self {
        let mut logs = Self {
            reader: LogReader {
                api: api.clone(),
                cluster: snapshot.target.clone(),
                options,
            },
            selection: query.selection.clone(),
            range: query.range,
            opened_at: options.clock.now(),
            feeds: Vec::new(),
            unread: MissingFacts::default(),
            unreported: Vec::new(),
            selections: None,
            tasks: JoinSet::new(),
        };

        let mut lister = PodLister::new(api, snapshot, query.selection);
        logs.start_readers(lister.member_logs_in(snapshot), true);
        match lister.operator_logs().await {
            Ok(selected) => logs.start_readers(selected, true),
            Err(why) => logs.record_unread(LogKind::Operator, None, why),
        }

        if logs.range.should_follow {
            let (sender, receiver) = mpsc::channel(1);
            logs.selections = Some(receiver);
            logs.tasks.spawn(lister.keep_listing(sender));
        }
        logs
    }

    /// Whether no pod has a log of the selected kinds.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.feeds.is_empty()
    }

    /// Waits for the next lines or the next failure. `None` when all logs are read, which is never
    /// the case while following.
    pub async fn next_update(&mut self) -> Option<LogUpdate> {
        loop {
            if !self.unreported.is_empty() {
                return Some(self.unreported.remove(0));
            }
            if !self.range.should_follow && self.feeds.iter().all(Feed::has_ended) {
                return None;
            }

            self.wait_for_news().await;
            let lines = self.take_merged_lines();
            if !lines.is_empty() {
                return Some(LogUpdate::Lines(lines));
            }
        }
    }

    /// Takes the lines in the order of their times, as long as no log may yet send an earlier one.
    fn take_merged_lines(&mut self) -> Vec<LogLine> {
        let mut lines = Vec::new();
        if self.longest_wait().is_some() {
            return lines;
        }

        while let Some(feed) = (self.feeds.iter_mut())
            .filter(|feed| !feed.lines.is_empty())
            .min_by_key(|feed| feed.lines[0].at)
        {
            lines.extend(feed.lines.pop_front());
            if feed.patience().is_some() {
                break;
            }
        }
        lines
    }

    /// How long lines have to wait for logs whose next line is unknown; `None` if not at all.
    fn longest_wait(&self) -> Option<Patience> {
        let mut latest = None;
        for patience in self.feeds.iter().filter_map(Feed::patience) {
            match patience {
                Patience::Unlimited => return Some(Patience::Unlimited),
                Patience::Until(end) => latest = latest.max(Some(end)),
            }
        }
        latest
            .filter(|end| *end > Instant::now())
            .map(Patience::Until)
    }

    /// Takes what the readers have sent. If no line can be merged then, waits until a reader sends
    /// something, a wait ends, or the pods are listed again.
    async fn wait_for_news(&mut self) {
        let has_lines = self.feeds.iter().any(|feed| !feed.lines.is_empty());
        let longest_wait = self.longest_wait();
        let wait_end = match longest_wait {
            Some(Patience::Until(end)) => Some(end),
            Some(Patience::Unlimited) | None => None,
        };
        let mut timer = std::pin::pin!(wait_end.map(sleep_until));

        poll_fn(|context| {
            let mut has_news = has_lines && longest_wait.is_none();
            for index in 0..self.feeds.len() {
                let polled = self.feeds[index].poll_reader(context, self.range.should_follow);
                has_news |= polled.is_ready();
                if let Poll::Ready(Some(why)) = polled {
                    self.report_failure(index, why);
                }
            }

            let listed = self.selections.as_mut().map(|it| it.poll_recv(context));
            if let Some(Poll::Ready(Some(selected))) = listed {
                self.start_readers(selected, false);
                has_news = true;
            }

            let timer = timer.as_mut().as_pin_mut();
            if has_news || timer.is_some_and(|timer| timer.poll(context).is_ready()) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }

    fn report_failure(&mut self, index: usize, why: Why) {
        let feed = &self.feeds[index];
        if self.feeds.iter().any(|it| feed.shares_failure_with(it)) {
            return;
        }

        self.record_unread(feed.source.kind, Some(feed.source.pod.clone()), why);
    }

    fn record_unread(&mut self, kind: LogKind, pod: Option<String>, why: Why) {
        let list = if self.selection.requires(kind, &why) {
            &mut self.unread.required
        } else {
            &mut self.unread.optional
        };
        let subject = kind.name();
        let unread = MissingFact { subject, pod, why };

        if !list.contains(&unread) {
            list.push(unread.clone());
        }
        self.unreported.push(LogUpdate::Unread(unread));
    }

    /// Ends all requests, and returns the logs that were not read to their ends.
    #[must_use]
    pub fn into_unread(self) -> MissingFacts {
        self.unread
    }

    /// Starts a reader for each log that needs one. Only the first readers are waited for, and only
    /// they read the lines from before the command.
    fn start_readers(&mut self, selected: Vec<SelectedLog>, is_first: bool) {
        while self.tasks.try_join_next().is_some() {}
        let now = Instant::now();
        let patience = if is_first {
            Patience::Unlimited
        } else {
            Patience::Until(now)
        };

        let mut files_by_pod: BTreeMap<String, Vec<ReadOrder>> = BTreeMap::new();
        for log in selected {
            let index = self.find_or_add_feed(&log);
            if !self.feeds[index].needs_reader(&log.run, now) {
                continue;
            }

            let range = self.range_to_read(&self.feeds[index], &log, is_first);
            let feed = &mut self.feeds[index];
            let order = ReadOrder {
                source: Arc::clone(&feed.source),
                range,
                until: log.period.map(|(_, end)| end),
                sender: feed.connect(log.run, patience),
            };
            match log.obstacle {
                // The channel is new, so it has room.
                Some(why) if is_first => drop(order.sender.try_send(Err(why))),
                Some(_) => {}
                None if log.source.kind.is_file() => {
                    files_by_pod.entry(log.source.pod).or_default().push(order);
                }
                None => drop(
                    self.tasks
                        .spawn(self.reader.clone().read_container_log(order)),
                ),
            }
        }

        for orders in files_by_pod.into_values() {
            self.tasks.spawn(self.reader.clone().read_log_files(orders));
        }
    }

    fn find_or_add_feed(&mut self, log: &SelectedLog) -> usize {
        let found = self.feeds.iter().position(|it| *it.source == log.source);
        found.unwrap_or_else(|| {
            self.feeds.push(Feed::new(log.source.clone()));
            self.feeds.len() - 1
        })
    }

    fn range_to_read(&self, feed: &Feed, log: &SelectedLog, is_first: bool) -> LogRange {
        if is_first {
            return LogRange {
                since: self.range.since.max(log.period.map(|(start, _)| start)),
                ..self.range
            };
        }

        LogRange {
            since: feed.position.last_at().or(Some(self.opened_at)),
            tail: log.source.kind.is_file().then_some(REOPENED_FILE_LINES),
            should_follow: true,
        }
    }
}
