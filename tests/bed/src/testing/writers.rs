//! Writers that know what the database promised: each acknowledged row is written down before the next one is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use mysql::Conn;
use mysql::prelude::Queryable;

use super::cluster::{Cluster, Pod};
use super::run::wait_until;
use super::shape::DATABASE;

/// How long it may take until the writers have their tables.
const PREPARED: Duration = Duration::from_secs(30);

/// Pause of a writer after an error, and the least age of the list of pods it then asks for.
const AFTER_ERROR: Duration = Duration::from_millis(200);
/// The same where it only has to find the server that accepts writes.
const SEARCHING: Duration = Duration::from_millis(5);

/// How long writers keep the pace at which they start. Longer than the 3 s after which most trials cause their fault.
const BURST: Duration = Duration::from_secs(5);
/// Their rest after each row from then on. It leaves CPU time for the other clusters of a run.
const REST: Duration = Duration::from_millis(200);

/// Which pods the writers write to.
#[derive(Clone, Debug)]
pub enum Target {
    /// Each writer starts at another pod, and tries the next one after an error.
    Any,
    /// The pod of this ordinal.
    Pod(u32),
    /// The one that accepts writes: after an error each other one is tried at once, as drivers with a list of hosts do.
    Writable,
    /// The address of a Service, from a node of the cluster, as applications do.
    Service(String),
}

/// Rows that a server acknowledged, by writer: writer `w` has table `w<w>`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acknowledged(pub Vec<BTreeSet<u64>>);

impl Acknowledged {
    #[must_use]
    pub fn rows(&self) -> usize {
        self.0.iter().map(BTreeSet::len).sum()
    }
}

/// What the writers saw.
#[derive(Debug, Default)]
pub struct Written {
    pub acknowledged: Acknowledged,
    /// Refused or lost statements; whether a lost one was carried out is unknown.
    pub errors: usize,
    /// The same by the error number of the server. `None`: the connection was closed, or could not be opened.
    pub error_codes: BTreeMap<Option<u16>, usize>,
    /// The longest time in which no writer got an acknowledgement.
    pub longest_gap: Duration,
    /// The last error, for the report of a failed test.
    pub last_error: Option<String>,
}

/// Running writers; dropping them stops them.
pub struct Writers {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Own>>,
    pace: Arc<Mutex<Pace>>,
}

struct Pace {
    last: Instant,
    longest: Duration,
}

impl Pace {
    fn acknowledged(&mut self, now: Instant) {
        self.longest = self.longest.max(now.saturating_duration_since(self.last));
        self.last = now;
    }
}

/// Where the writers connect to.
#[derive(Clone)]
enum Reach {
    /// The pods are asked for at each connection, because one that was replaced has another address.
    Asked,
    /// No pod is replaced while these writers write.
    Known(Vec<Pod>),
    /// Address and port of a Service.
    Service(String, u16),
}

impl Reach {
    fn of(cluster: &Cluster, target: &Target) -> Result<Self> {
        Ok(match target {
            Target::Any | Target::Pod(_) => Self::Asked,
            Target::Writable => Self::Known(cluster.pods()?),
            Target::Service(name) => {
                let spec = &cluster.get(&format!("service/{name}"))?["spec"];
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

/// Makes the table of each writer.
fn prepare(cluster: &Cluster, target: &Target, count: usize) -> Result<()> {
    let pods = cluster.pods()?;
    let first = match target {
        Target::Any | Target::Writable => pods.iter().find(|pod| takes_writes(cluster, pod)),
        Target::Pod(ordinal) => pods.get(*ordinal as usize),
        Target::Service(name) => {
            let leads_to = behind(cluster, name)?;
            pods.iter().find(|pod| pod.name == leads_to)
        }
    };
    let mut server = cluster.connect_writer(first.context("no pod to write to")?)?;
    for writer in 0..count {
        server.query_drop(format!(
            "CREATE OR REPLACE TABLE {DATABASE}.w{writer} (id BIGINT UNSIGNED PRIMARY KEY, payload VARCHAR(64) NOT NULL)"
        ))?;
    }
    Ok(())
}

/// After a switchover the primary may be another pod than the first.
fn takes_writes(cluster: &Cluster, pod: &Pod) -> bool {
    let asked = cluster
        .connect_writer(pod)
        .ok()
        .and_then(|mut server| server.query_first::<u8, _>("SELECT @@read_only+0").ok());
    asked.flatten() == Some(0)
}

/// The pod behind a Service that selects only one.
fn behind(cluster: &Cluster, service: &str) -> Result<String> {
    let slices = cluster.get(&format!("endpoints/{service}"))?;
    let pod = &slices["subsets"][0]["addresses"][0]["targetRef"]["name"];
    Ok(pod
        .as_str()
        .with_context(|| format!("the Service {service} selects no pod"))?
        .to_owned())
}

#[derive(Default)]
struct Own {
    ids: BTreeSet<u64>,
    errors: BTreeMap<Option<u16>, usize>,
    last_error: Option<String>,
}

impl Writers {
    /// Starts `count` writers that write as fast as the database allows for five seconds, and then up to five rows a second each;
    /// `log` gets a line `w<writer> <id>` per acknowledged row.
    ///
    /// # Errors
    /// The log or the tables cannot be made.
    pub fn start(cluster: &Cluster, target: &Target, count: usize, log: &Path) -> Result<Self> {
        Self::resting(cluster, target, count, Duration::ZERO, log)
    }

    /// The same with this rest after each row of the first five seconds. A replica with one thread falls far behind writers that do not
    /// rest.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn resting(
        cluster: &Cluster,
        target: &Target,
        count: usize,
        rest: Duration,
        log: &Path,
    ) -> Result<Self> {
        Self::paced(
            cluster,
            target,
            count,
            Rest {
                first: rest,
                later: REST.max(rest),
            },
            log,
        )
    }

    /// The same with this rest to the end: for trials that measure how long clients wait, or that need writes in flight at a moment
    /// that they do not choose.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn steady(
        cluster: &Cluster,
        target: &Target,
        count: usize,
        rest: Duration,
        log: &Path,
    ) -> Result<Self> {
        Self::paced(
            cluster,
            target,
            count,
            Rest {
                first: rest,
                later: rest,
            },
            log,
        )
    }

    fn paced(
        cluster: &Cluster,
        target: &Target,
        count: usize,
        rest: Rest,
        log: &Path,
    ) -> Result<Self> {
        let log =
            File::create(log).with_context(|| format!("{} cannot be written", log.display()))?;
        // mariadb-operator grants the account its permissions some seconds after it reports the cluster as ready.
        wait_until("the writers may write", PREPARED, || {
            prepare(cluster, target, count)
        })?;
        let reach = Reach::of(cluster, target)?;
        let stop = Arc::new(AtomicBool::new(false));
        let pace = Arc::new(Mutex::new(Pace {
            last: Instant::now(),
            longest: Duration::ZERO,
        }));
        let log = Arc::new(Mutex::new(log));
        let threads = (0..count)
            .map(|number| {
                let writer = Writer {
                    number,
                    cluster: cluster.clone(),
                    target: target.clone(),
                    reach: reach.clone(),
                    stop: Arc::clone(&stop),
                    pace: Arc::clone(&pace),
                    log: Arc::clone(&log),
                    rest,
                };
                thread::spawn(move || writer.write())
            })
            .collect();
        Ok(Self {
            stop,
            threads,
            pace,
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
                .pace
                .lock()
                .expect("no writer dies holding the pace")
                .longest,
        )
    }

    /// Stops the writers and returns what they saw.
    ///
    /// # Errors
    /// A writer could not write its log: what was acknowledged is then not known.
    pub fn stop(mut self) -> Result<Written> {
        self.stop.store(true, Ordering::Relaxed);
        let mut written = Written::default();
        for thread in std::mem::take(&mut self.threads) {
            let own = thread
                .join()
                .map_err(|_| anyhow::anyhow!("a writer could not write its log"))?;
            written.acknowledged.0.push(own.ids);
            for (code, count) in own.errors {
                written.errors += count;
                *written.error_codes.entry(code).or_default() += count;
            }
            written.last_error = own.last_error.or(written.last_error);
        }
        let pace = self
            .pace
            .lock()
            .map_err(|_| anyhow::anyhow!("a writer died"))?;
        written.longest_gap = pace.longest;
        Ok(written)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

struct Writer {
    number: usize,
    cluster: Cluster,
    target: Target,
    reach: Reach,
    stop: Arc<AtomicBool>,
    pace: Arc<Mutex<Pace>>,
    log: Arc<Mutex<File>>,
    rest: Rest,
}

/// The rest after each row: during [`BURST`], and later.
#[derive(Clone, Copy)]
struct Rest {
    first: Duration,
    later: Duration,
}

impl Writer {
    fn write(self) -> Own {
        let (mut own, began) = (Own::default(), Instant::now());
        let mut attempt = self.number;
        let mut server: Option<Conn> = None;
        let mut next = 0_u64;
        let pause = if let Reach::Asked = self.reach {
            AFTER_ERROR
        } else {
            SEARCHING
        };
        if let Reach::Service(..) = self.reach {
            // Only nodes translate the address of a Service.
            self.cluster
                .bed
                .enter_node(1)
                .expect("the first node has a network");
        }
        while !self.stop.load(Ordering::Relaxed) {
            next += 1;
            // An id is used once: after a lost response, a second attempt could write a second row.
            match self.insert(&mut server, attempt, next) {
                Ok(()) => {
                    self.acknowledged(next);
                    own.ids.insert(next);
                    thread::sleep(if began.elapsed() < BURST {
                        self.rest.first
                    } else {
                        self.rest.later
                    });
                }
                Err(why) => {
                    let code = if let Some(mysql::Error::MySqlError(error)) = why.downcast_ref() {
                        Some(error.code)
                    } else {
                        None
                    };
                    *own.errors.entry(code).or_default() += 1;
                    own.last_error = Some(format!("{why:#}"));
                    server = None;
                    attempt += 1;
                    thread::sleep(pause);
                }
            }
        }
        own
    }

    fn insert(&self, server: &mut Option<Conn>, attempt: usize, id: u64) -> Result<()> {
        let server = match server {
            Some(server) => server,
            none => none.insert(self.connect(attempt)?),
        };
        let number = self.number;
        server.exec_drop(
            format!("INSERT INTO {DATABASE}.w{number} VALUES (?, ?)"),
            (id, format!("row {id} of writer {number}")),
        )?;
        Ok(())
    }

    fn connect(&self, attempt: usize) -> Result<Conn> {
        match &self.reach {
            Reach::Service(address, port) => self.cluster.connect_writer_at(address, *port),
            Reach::Known(pods) => self.cluster.connect_writer(
                pods.get(attempt % pods.len().max(1))
                    .context("no pod to write to")?,
            ),
            Reach::Asked => {
                let pods = self.cluster.pods()?;
                let wanted = if let Target::Pod(ordinal) = self.target {
                    ordinal as usize
                } else {
                    attempt % pods.len().max(1)
                };
                self.cluster
                    .connect_writer(pods.get(wanted).context("no pod to write to")?)
            }
        }
    }

    /// # Panics
    /// When the log cannot be written: the whole test would prove nothing.
    fn acknowledged(&self, id: u64) {
        let now = Instant::now();
        let mut log = self.log.lock().expect("no writer dies holding the log");
        writeln!(log, "w{} {id}", self.number)
            .expect("the log of acknowledged rows can be written");
        self.pace
            .lock()
            .expect("no writer dies holding the pace")
            .acknowledged(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_gap_is_between_any_two_acknowledgements() {
        let start = Instant::now();
        let mut pace = Pace {
            last: start,
            longest: Duration::ZERO,
        };
        for at in [10, 30, 250, 260] {
            pace.acknowledged(start + Duration::from_millis(at));
        }
        assert_eq!(pace.longest, Duration::from_millis(220));
    }
}
