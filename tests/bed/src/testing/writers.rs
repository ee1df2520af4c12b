//! Clients that write rows and track what the database acknowledged: each acknowledged row is
//! logged before the next one is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use mysql::Conn;
use mysql::prelude::Queryable;

use super::cluster::{PodInfo, TestCluster};
use super::run::wait_until;
use super::shape::WRITER_DATABASE;
use crate::testing::cluster::IS_READ_ONLY_SQL;

/// How long it may take until the writers have their tables.
const TABLE_SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// A writer's pause after an error, and so the minimum interval between its requests for the list
/// of pods.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A writer's pause after an error when it needs no new list of pods and only has to find the
/// writable server.
const FAST_RETRY_DELAY: Duration = Duration::from_millis(5);

/// How long writers keep the pace at which they start. Longer than the 3 s after which most trials
/// cause their fault.
const BURST_DURATION: Duration = Duration::from_secs(5);
/// The pause after each row once the burst is over. It leaves CPU time for the other clusters of a
/// run.
const DELAY_AFTER_BURST: Duration = Duration::from_millis(200);

/// Which pods the writers write to.
#[derive(Clone, Debug)]
pub enum WriteTarget {
    /// Each writer starts at another pod, and tries the next one after an error.
    Any,
    /// The pod of this ordinal, until [`Writers::redirect_to`] names another one.
    Pod(u32),
    /// The server that accepts writes. After an error the next one is tried at once, as drivers
    /// with a list of hosts do.
    Writable,
    /// The address of a Service, from a node of the cluster, as applications do.
    Service(String),
    /// The same, but all writers except the first are a pool of root, which `read_only` does not
    /// stop. Like Java's pools, it asks for writable transactions on each new connection.
    ServiceWithRoot(String),
}

/// The IDs of the rows that a server acknowledged, by writer. Writer `w` has the table `w<w>`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcknowledgedRows(pub Vec<BTreeSet<u64>>);

impl AcknowledgedRows {
    #[must_use]
    pub fn row_count(&self) -> usize {
        self.0.iter().map(BTreeSet::len).sum()
    }
}

/// The combined results of all writers.
#[derive(Debug, Default)]
pub struct WriteReport {
    pub acknowledged: AcknowledgedRows,
    /// The number of refused or lost statements. Whether a lost one was executed is unknown.
    pub error_count: usize,
    /// The number of errors by the server's error code. `None`: the connection was closed, or could
    /// not be opened.
    pub error_codes: BTreeMap<Option<u16>, usize>,
    /// The longest time in which no writer got an acknowledgement.
    pub longest_gap: Duration,
    /// The last error, for the report of a failed test.
    pub last_error: Option<String>,
}

/// Running writers; dropping them stops them.
pub struct Writers {
    should_stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<WriterResult>>,
    gaps: Arc<Mutex<GapTracker>>,
    target: Arc<Mutex<WriteTarget>>,
}

struct GapTracker {
    last_acknowledged: Instant,
    longest_gap: Duration,
}

impl GapTracker {
    fn record_acknowledgement(&mut self, now: Instant) {
        self.longest_gap = self
            .longest_gap
            .max(now.saturating_duration_since(self.last_acknowledged));
        self.last_acknowledged = now;
    }
}

/// Where the writers connect to.
#[derive(Clone)]
enum WriterRoute {
    /// The pods are listed for each connection, because a replaced pod has a new address.
    ListPods,
    /// A fixed list of pods, for trials in which none is replaced.
    FixedPods(Vec<PodInfo>),
    /// Address and port of a Service.
    Service(String, u16),
}

impl WriterRoute {
    fn for_target(cluster: &TestCluster, target: &WriteTarget) -> Result<Self> {
        Ok(match target {
            WriteTarget::Any | WriteTarget::Pod(_) => Self::ListPods,
            WriteTarget::Writable => Self::FixedPods(cluster.pods()?),
            WriteTarget::Service(name) | WriteTarget::ServiceWithRoot(name) => {
                let spec = &cluster.get_object(&format!("service/{name}"))?["spec"];
                let port = spec["ports"][0]["port"]
                    .as_u64()
                    .and_then(|port| u16::try_from(port).ok());
                let address = spec["clusterIP"]
                    .as_str()
                    .with_context(|| format!("the Service {name} has no address"))?;
                Self::Service(
                    address.to_owned(),
                    port.with_context(|| format!("the Service {name} has no port"))?,
                )
            }
        })
    }
}

/// Creates the table of each writer.
fn create_tables(cluster: &TestCluster, target: &WriteTarget, count: usize) -> Result<()> {
    let pods = cluster.pods()?;
    let first = match target {
        WriteTarget::Any | WriteTarget::Writable => {
            pods.iter().find(|pod| is_writable(cluster, pod))
        }
        WriteTarget::Pod(ordinal) => {
            let pod_name = cluster.pod_name(*ordinal)?;
            pods.iter().find(|pod| pod.name == pod_name)
        }
        WriteTarget::Service(name) | WriteTarget::ServiceWithRoot(name) => {
            let pod_name = pod_behind_service(cluster, name)?;
            pods.iter().find(|pod| pod.name == pod_name)
        }
    };

    let mut server = cluster.connect_writer(first.context("no pod to write to")?)?;
    for writer in 0..count {
        server.query_drop(format!(
            "CREATE OR REPLACE TABLE {WRITER_DATABASE}.w{writer} (id BIGINT UNSIGNED PRIMARY KEY, payload VARCHAR(64) NOT NULL)"
        ))?;
    }
    Ok(())
}

/// Whether the server in `pod` is writable. After a switchover, the primary need not be the first
/// pod.
fn is_writable(cluster: &TestCluster, pod: &PodInfo) -> bool {
    let read_only = cluster
        .connect_writer(pod)
        .ok()
        .and_then(|mut server| server.query_first::<u8, _>(IS_READ_ONLY_SQL).ok());
    read_only.flatten() == Some(0)
}

/// The pod behind a Service that selects only one.
///
/// # Errors
/// The Service has no Ready endpoint.
pub fn pod_behind_service(cluster: &TestCluster, service: &str) -> Result<String> {
    let endpoints = cluster.get_object(&format!("endpoints/{service}"))?;
    let pod = &endpoints["subsets"][0]["addresses"][0]["targetRef"]["name"];
    Ok(pod
        .as_str()
        .with_context(|| format!("the Service {service} selects no pod"))?
        .to_owned())
}

#[derive(Default)]
struct WriterResult {
    ids: BTreeSet<u64>,
    errors: BTreeMap<Option<u16>, usize>,
    last_error: Option<String>,
}

impl Writers {
    /// Starts `count` writers that write as fast as the database allows for five seconds, and then
    /// up to five rows a second each; `log` gets a line `w<writer> <id>` per acknowledged row.
    ///
    /// # Errors
    /// The log or the tables cannot be made.
    pub fn start(
        cluster: &TestCluster,
        target: &WriteTarget,
        count: usize,
        log: &Path,
    ) -> Result<Self> {
        Self::start_with_delay(cluster, target, count, Duration::ZERO, log)
    }

    /// Starts writers like [`Self::start`], but with `delay` after each row of the first five
    /// seconds. A single-threaded replica falls far behind writers that never pause.
    ///
    /// # Errors
    /// The log or the tables cannot be created.
    pub fn start_with_delay(
        cluster: &TestCluster,
        target: &WriteTarget,
        count: usize,
        delay: Duration,
        log: &Path,
    ) -> Result<Self> {
        Self::spawn_writers(
            cluster,
            target,
            count,
            RowDelay {
                during_burst: delay,
                after_burst: DELAY_AFTER_BURST.max(delay),
            },
            log,
        )
    }

    /// Starts writers that pause for `delay` after every row. This is for trials that measure how
    /// long clients wait, or that need writes in flight at a moment that they do not choose.
    ///
    /// # Errors
    /// The log or the tables cannot be created.
    pub fn start_steady(
        cluster: &TestCluster,
        target: &WriteTarget,
        count: usize,
        delay: Duration,
        log: &Path,
    ) -> Result<Self> {
        Self::spawn_writers(
            cluster,
            target,
            count,
            RowDelay {
                during_burst: delay,
                after_burst: delay,
            },
            log,
        )
    }

    fn spawn_writers(
        cluster: &TestCluster,
        target: &WriteTarget,
        count: usize,
        delay: RowDelay,
        log: &Path,
    ) -> Result<Self> {
        let log =
            File::create(log).with_context(|| format!("{} cannot be written", log.display()))?;
        // mariadb-operator grants the account its permissions some seconds after it reports the
        // cluster as ready.
        wait_until("the writers may write", TABLE_SETUP_TIMEOUT, || {
            create_tables(cluster, target, count)
        })?;

        let route = WriterRoute::for_target(cluster, target)?;
        let should_stop = Arc::new(AtomicBool::new(false));
        let gaps = Arc::new(Mutex::new(GapTracker {
            last_acknowledged: Instant::now(),
            longest_gap: Duration::ZERO,
        }));
        let log = Arc::new(Mutex::new(log));
        let has_root = matches!(target, WriteTarget::ServiceWithRoot(_));
        let target = Arc::new(Mutex::new(target.clone()));

        let threads = (0..count)
            .map(|number| {
                let writer = Writer {
                    number,
                    is_root: has_root && number > 0,
                    cluster: cluster.clone(),
                    target: Arc::clone(&target),
                    route: route.clone(),
                    should_stop: Arc::clone(&should_stop),
                    gaps: Arc::clone(&gaps),
                    log: Arc::clone(&log),
                    delay,
                };
                thread::spawn(move || writer.write_until_stopped())
            })
            .collect();
        Ok(Self {
            should_stop,
            threads,
            gaps,
            target,
        })
    }

    /// Makes writers of [`WriteTarget::Pod`] use another pod from their next connection on, like
    /// clients that are given a new address.
    ///
    /// # Panics
    /// A writer has died.
    pub fn redirect_to(&self, ordinal: u32) {
        *self
            .target
            .lock()
            .expect("no writer dies holding the target") = WriteTarget::Pod(ordinal);
    }

    /// Waits until one more row is acknowledged.
    ///
    /// # Errors
    /// None is within `timeout`.
    pub fn wait_for_next_row(&self, timeout: Duration) -> Result<Duration> {
        let start = Instant::now();
        wait_until("clients can write", timeout, || {
            let has_written = self
                .gaps
                .lock()
                .is_ok_and(|gaps| gaps.last_acknowledged > start);
            ensure!(has_written, "no row was acknowledged");
            Ok(())
        })
    }

    /// The longest time without an acknowledgement since the last call.
    ///
    /// # Panics
    /// A writer has died.
    #[must_use]
    pub fn longest_gap(&self) -> Duration {
        std::mem::take(
            &mut self
                .gaps
                .lock()
                .expect("no writer dies holding the pace")
                .longest_gap,
        )
    }

    /// Stops the writers and returns their results.
    ///
    /// # Errors
    /// A writer could not write its log, so it is unknown which rows were acknowledged.
    pub fn stop(mut self) -> Result<WriteReport> {
        self.should_stop.store(true, Ordering::Relaxed);
        let mut written = WriteReport::default();
        for thread in std::mem::take(&mut self.threads) {
            let result = thread
                .join()
                .map_err(|_| anyhow::anyhow!("a writer could not write its log"))?;
            written.acknowledged.0.push(result.ids);
            for (code, count) in result.errors {
                written.error_count += count;
                *written.error_codes.entry(code).or_default() += count;
            }
            written.last_error = result.last_error.or(written.last_error);
        }

        let gaps = self
            .gaps
            .lock()
            .map_err(|_| anyhow::anyhow!("a writer died"))?;
        written.longest_gap = gaps.longest_gap;
        Ok(written)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
    }
}

struct Writer {
    number: usize,
    is_root: bool,
    cluster: TestCluster,
    target: Arc<Mutex<WriteTarget>>,
    route: WriterRoute,
    should_stop: Arc<AtomicBool>,
    gaps: Arc<Mutex<GapTracker>>,
    log: Arc<Mutex<File>>,
    delay: RowDelay,
}

/// The pause after each row, during [`BURST_DURATION`] and after it.
#[derive(Clone, Copy)]
struct RowDelay {
    during_burst: Duration,
    after_burst: Duration,
}

impl Writer {
    fn write_until_stopped(self) -> WriterResult {
        let mut result = WriterResult::default();
        let start = Instant::now();
        let mut attempt = self.number;
        let mut server: Option<Conn> = None;
        let mut row_id = 0_u64;
        let is_slow = self.delay.during_burst >= RETRY_DELAY;
        let pause = if is_slow || matches!(self.route, WriterRoute::ListPods) {
            RETRY_DELAY
        } else {
            FAST_RETRY_DELAY
        };

        if let WriterRoute::Service(..) = self.route {
            // Only nodes translate the address of a Service.
            self.cluster
                .bed
                .enter_node_network(1)
                .expect("the first node has a network");
        }

        while !self.should_stop.load(Ordering::Relaxed) {
            row_id += 1;
            // An id is used once: after a lost response, a second attempt could write a second row.
            match self.insert(&mut server, attempt, row_id) {
                Ok(()) => {
                    self.log_acknowledged_row(row_id);
                    result.ids.insert(row_id);
                    thread::sleep(if start.elapsed() < BURST_DURATION {
                        self.delay.during_burst
                    } else {
                        self.delay.after_burst
                    });
                }
                Err(why) => {
                    let code = if let Some(mysql::Error::MySqlError(error)) = why.downcast_ref() {
                        Some(error.code)
                    } else {
                        None
                    };
                    *result.errors.entry(code).or_default() += 1;
                    result.last_error = Some(format!("{why:#}"));
                    server = None;
                    attempt += 1;
                    thread::sleep(pause);
                }
            }
        }
        result
    }

    fn insert(&self, server: &mut Option<Conn>, attempt: usize, id: u64) -> Result<()> {
        let server = match server {
            Some(server) => server,
            none => none.insert(self.connect(attempt)?),
        };
        let number = self.number;
        server.exec_drop(
            format!("INSERT INTO {WRITER_DATABASE}.w{number} VALUES (?, ?)"),
            (id, format!("row {id} of writer {number}")),
        )?;
        Ok(())
    }

    fn connect(&self, attempt: usize) -> Result<Conn> {
        match &self.route {
            WriterRoute::Service(address, port) if self.is_root => {
                let mut server = self.cluster.connect_root_at(address, *port)?;
                server.query_drop("SET SESSION TRANSACTION READ WRITE")?;
                Ok(server)
            }
            WriterRoute::Service(address, port) => self.cluster.connect_writer_at(address, *port),
            WriterRoute::FixedPods(pods) => self.cluster.connect_writer(
                pods.get(attempt % pods.len().max(1))
                    .context("no pod to write to")?,
            ),
            WriterRoute::ListPods => {
                let target = self
                    .target
                    .lock()
                    .expect("no writer dies holding the target")
                    .clone();
                if let WriteTarget::Pod(ordinal) = target {
                    return self.cluster.connect_writer(&self.cluster.pod(ordinal)?);
                }

                let pods = self.cluster.pods()?;
                let index = attempt % pods.len().max(1);
                self.cluster
                    .connect_writer(pods.get(index).context("no pod to write to")?)
            }
        }
    }

    /// # Panics
    /// When the log cannot be written: the whole test would prove nothing.
    fn log_acknowledged_row(&self, id: u64) {
        let now = Instant::now();
        let mut log = self.log.lock().expect("no writer dies holding the log");
        writeln!(log, "w{} {id}", self.number)
            .expect("the log of acknowledged rows can be written");
        self.gaps
            .lock()
            .expect("no writer dies holding the pace")
            .record_acknowledgement(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_gap_is_between_any_two_acknowledgements() {
        let start = Instant::now();
        let mut gaps = GapTracker {
            last_acknowledged: start,
            longest_gap: Duration::ZERO,
        };
        for millis in [10, 30, 250, 260] {
            gaps.record_acknowledgement(start + Duration::from_millis(millis));
        }
        assert_eq!(gaps.longest_gap, Duration::from_millis(220));
    }
}
