//! The application. Its connections start in the network of its pod, go through the Service, and
//! use the password that its running container has.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bed::process::Process;
use bed::testing::faults::FaultInjector;
use bed::testing::run::wait_until;
use bed::testing::shape::{WRITER_DATABASE, WRITER_USER};
use mysql::Conn;
use mysql::prelude::Queryable;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::installation::APPLICATION;
use super::site::{
    AUDITOR, AUDITOR_PASSWORD, START_TIMEOUT, Site, connect, execute_all, is_terminating,
};
use super::{name_of, text};

const VISIT_INTERVAL: Duration = Duration::from_millis(100);
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
const POOL_INTERVAL: Duration = Duration::from_millis(20);
const ROWS_PER_INSERT: u32 = 5000;

pub struct Application<'a> {
    site: &'a Site,
    /// No ID is used twice, also after a lost response or a restore.
    next_visit: AtomicU64,
    next_day: AtomicU64,
    acknowledged_visits: Mutex<BTreeSet<u64>>,
}

impl<'a> Application<'a> {
    pub const fn new(site: &'a Site) -> Self {
        Self {
            site,
            next_visit: AtomicU64::new(1),
            next_day: AtomicU64::new(1),
            acknowledged_visits: Mutex::new(BTreeSet::new()),
        }
    }

    /// What the application does when it finds an empty database.
    pub fn create_tables(&self) -> Result<()> {
        wait_until("the application has its tables", START_TIMEOUT, || {
            execute_all(&mut self.connect()?.0, include_str!("sql/tables.sql"))
        })?;
        self.site.execute(include_str!("sql/billing.sql"))
    }

    /// For an application whose account is locked on the empty server.
    pub fn create_tables_as_owner(&self) -> Result<()> {
        wait_until("the database exists", START_TIMEOUT, || {
            self.site.execute(include_str!("sql/tables.sql"))
        })?;
        self.site.execute(include_str!("sql/billing.sql"))
    }

    /// Adds a second account, stored programs and bulk data.
    pub fn populate(&self) -> Result<()> {
        let installation = &self.site.installation;
        self.site.execute(include_str!("sql/owner.sql"))?;
        if installation.linked {
            self.site.execute(include_str!("sql/links.sql"))?;
        }

        // These come first, while the buffer pool leaves memory for them.
        for id in 1..=installation.blobs {
            self.site.execute(&format!(
                "INSERT INTO files VALUES (-{id}, REPEAT(MD5({id}), 437500))"
            ))?;
        }
        for first in (1..=installation.rows).step_by(ROWS_PER_INSERT as usize) {
            let last = installation.rows.min(first + ROWS_PER_INSERT - 1);
            self.site.execute(&format!(
                "INSERT INTO files SELECT seq, REPEAT(MD5(seq), 32) FROM seq_{first}_to_{last}"
            ))?;
        }
        Ok(())
    }

    /// Writes visits over one lasting connection, until the sender of `stop` is dropped.
    pub fn serve_visitors(&self, stop: &Receiver<()>) {
        let wait = |pause| stop.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
        while wait(RECONNECT_INTERVAL) {
            if let Ok((mut server, process)) = self.connect() {
                while process.is_alive() && self.visit(&mut server).is_ok() && wait(VISIT_INTERVAL)
                {
                }
            }
        }
    }

    /// Runs `work` beside a pool that has all of root's privileges, and reconnects at once. Its
    /// account is that of the checks, whose password no event of a life changes.
    pub fn beside_pool_of_root<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let route = self.route()?;
        let has_ended = AtomicBool::new(false);
        let write = || {
            let mut server = route.connect(AUDITOR, AUDITOR_PASSWORD)?;
            while !has_ended.load(Ordering::Relaxed) {
                self.visit(&mut server)?;
                thread::sleep(POOL_INTERVAL);
            }
            anyhow::Ok(())
        };
        thread::scope(|scope| {
            scope.spawn(|| {
                while write().is_err() && !has_ended.load(Ordering::Relaxed) {
                    thread::sleep(POOL_INTERVAL);
                }
            });
            let result = work();
            has_ended.store(true, Ordering::Relaxed);
            result
        })
    }

    /// The visits that were acknowledged since the last call.
    pub fn take_acknowledged(&self) -> BTreeSet<u64> {
        let visits = self.acknowledged_visits.lock();
        std::mem::take(&mut visits.unwrap_or_else(PoisonError::into_inner))
    }

    /// Logs in and writes a visit. Returns the pod that served it.
    pub fn probe(&self) -> Result<String> {
        let (mut server, _) = self.connect()?;
        self.visit(&mut server)?;
        let pod = server.query_first("SELECT @@hostname")?;
        pod.context("the server has no host name")
    }

    /// Inserts, updates and deletes rows, in one transaction.
    pub fn work(&self) -> Result<()> {
        let (mut server, _) = self.connect()?;
        let day = self.next_day.fetch_add(1, Ordering::Relaxed);
        if self.site.installation.idle && day > 1 {
            return Ok(());
        }
        let statements = include_str!("sql/day.sql").replace("@day", &day.to_string());
        execute_all(&mut server, &statements)
    }

    fn visit(&self, server: &mut Conn) -> Result<()> {
        if self.site.installation.idle {
            return Ok(server.query_drop("SELECT COUNT(*) FROM visits FOR UPDATE")?);
        }
        let id = self.next_visit.fetch_add(1, Ordering::Relaxed);
        server.query_drop(format!("INSERT INTO visits VALUES ({id}, MD5({id}))"))?;
        let visits = self.acknowledged_visits.lock();
        visits.unwrap_or_else(PoisonError::into_inner).insert(id);
        Ok(())
    }

    /// Returns a connection, and the process of the container that it belongs to.
    fn connect(&self) -> Result<(Conn, Process)> {
        let route = self.route()?;
        Ok((route.connect(WRITER_USER, &route.password)?, route.process))
    }

    fn route(&self) -> Result<Route> {
        let process = self.container_process()?;
        let environment = fs::read_to_string(format!("/proc/{}/environ", process.pid))?;
        let (host, password) =
            host_and_password(&environment).context("the application has no settings")?;
        let service = self.site.cluster.get_object(&format!("service/{host}"))?;
        Ok(Route {
            network: File::open(format!("/proc/{}/ns/net", process.pid))?,
            address: text(&service["spec"]["clusterIP"]).to_owned(),
            password: password.to_owned(),
            process,
        })
    }

    fn container_process(&self) -> Result<Process> {
        let cluster = &self.site.cluster;
        let pods = self.site.pods_of(APPLICATION)?;
        let newest = pods
            .iter()
            .filter(|pod| !is_terminating(pod))
            .max_by_key(|pod| text(&pod["metadata"]["creationTimestamp"]))
            .context("the application has no pod")?;
        let pod = cluster.pod_named(name_of(newest))?;
        let mut processes = FaultInjector::new(&cluster.bed).find_processes(&pod, "sleep")?;
        processes.pop().context("the application does not run")
    }
}

/// How the running container of the application reaches its database.
struct Route {
    process: Process,
    network: File,
    address: String,
    password: String,
}

impl Route {
    fn connect(&self, user: &str, password: &str) -> Result<Conn> {
        // A socket stays in the network of the thread that has opened it.
        let open = || {
            move_into_link_name_space(self.network.as_fd(), Some(LinkNameSpaceType::Network))?;
            connect(&self.address, user, password)
        };
        let mut server = thread::scope(|scope| scope.spawn(open).join())
            .map_err(|_| anyhow!("the client has panicked"))??;
        server.select_db(WRITER_DATABASE)?;
        Ok(server)
    }
}

fn host_and_password(environment: &str) -> Option<(&str, &str)> {
    let variables: BTreeMap<&str, &str> = environment
        .split('\0')
        .filter_map(|variable| variable.split_once('='))
        .collect();
    let Some(url) = variables.get("DATABASE_URL") else {
        return Some((variables.get("DB_HOST")?, variables.get("DB_PASSWORD")?));
    };
    let (login, server) = url.rsplit_once('@')?;
    Some((server.split_once(':')?.0, login.rsplit_once(':')?.1))
}
