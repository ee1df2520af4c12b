//! A human-readable report of what is running in a bed.

use std::fmt;

use crate::bed::Bed;
use crate::command::run_checked;
use crate::control_plane::ControlPlaneComponent;
use crate::network;
use crate::node::NodeService;
use crate::process::Process;

/// Which components of a bed are running.
#[derive(Debug)]
pub struct BedStatus {
    name: String,
    has_network: bool,
    api_only: bool,
    processes: Vec<(String, Option<Process>)>,
    /// The API server's report about the nodes, or the reason why there is none.
    nodes: Option<Result<String, String>>,
}

impl BedStatus {
    pub(crate) fn from_bed(bed: &Bed) -> Self {
        let has_network = network::namespace_exists(&bed.layout().netns_path());
        let api_only = bed.topology().is_some_and(|topology| topology.api_only);

        let mut processes = Vec::new();
        let components = if api_only {
            &ControlPlaneComponent::ALL[..2]
        } else {
            &ControlPlaneComponent::ALL[..]
        };
        for component in components {
            let process = bed.component(*component).service().process();
            processes.push((component.name().to_owned(), process));
        }
        for node in bed.nodes() {
            processes.push((node.name(), node.init_process()));
            for service in NodeService::ALL {
                let name = format!("{} {}", node.name(), service.name());
                processes.push((name, node.service(service).process()));
            }
        }

        let nodes = (has_network && !api_only).then(|| {
            let args = ["get", "nodes", "--output=wide", "--request-timeout=5s"];
            run_checked(&mut bed.kubectl(&args)).map_err(|cause| cause.to_string())
        });

        Self {
            name: bed.layout().name().to_owned(),
            has_network,
            api_only,
            processes,
            nodes,
        }
    }

    /// Whether every component that should run is running.
    #[must_use]
    pub fn is_fully_up(&self) -> bool {
        self.has_network && self.processes.iter().all(|(_, process)| process.is_some())
    }

    /// Whether the bed's network exists or any of its components is running.
    #[must_use]
    pub fn has_anything_up(&self) -> bool {
        self.has_network || self.processes.iter().any(|(_, process)| process.is_some())
    }
}

impl fmt::Display for BedStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match (self.has_anything_up(), self.is_fully_up(), self.api_only) {
            (false, ..) => "down",
            (_, false, _) => "half up; `cargo bed up` repairs it",
            (_, _, true) => "up (API server only)",
            _ => "up",
        };
        writeln!(f, "bed {}: {state}", self.name)?;
        if !self.has_anything_up() {
            return Ok(());
        }

        for (name, process) in &self.processes {
            match process {
                None => writeln!(f, "  {name:26} down")?,
                Some(process) => {
                    let mib = process.resident_kib().unwrap_or_default() >> 10;
                    writeln!(f, "  {name:26} pid {:<8} {mib:>5} MiB", process.pid)?;
                }
            }
        }

        match &self.nodes {
            Some(Ok(table) | Err(table)) => write!(f, "{table}"),
            None => Ok(()),
        }
    }
}
