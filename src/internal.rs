//! The items that the program's `main`, the tests in `tests/` and the benchmarks use. They are not
//! an interface, and change without notice.

pub mod api {
    pub use crate::api::connect::connect;
    pub use crate::api::exec::{ExecOutcome, exec_command, exec_until_line};
    pub use crate::api::flags::ConnectionFlags;
    pub use crate::api::objects::{
        ByNamespace, NamespaceScope, PodFilter, get_nodes, is_event_about_set, list_claims,
        list_endpoint_slices, list_events, list_nodes, list_pods, list_services,
    };
    pub use crate::api::reachability::ApiReachability;
    pub use crate::api::script::{PLAIN_SHELL_ARGV, SCRIPT_LOADER_ARGV};
    pub use crate::api::session::ExecSession;
    pub use crate::api::watch::Watcher;
    pub use crate::api::workloads::{get_workload, list_stateful_sets};
    pub use crate::api::writes::{ChangeFailure, ResourceKind, create_object};
    pub use crate::api::{Api, PodRef};
}

pub mod cli {
    pub use crate::cli::command_groups::COMMAND_GROUPS;
    pub use crate::cli::manual::{COMMON_EXITS, MANUAL_PAGES, ManualPage, command_with_manual};
}

pub mod decide {
    pub use crate::decide::compute_verdict;
}

pub mod model {
    pub use crate::model::cluster::manager::{ClusterManager, OperatorObjects};
    pub use crate::model::cluster::server::Server;
    pub use crate::model::cluster::snapshot::Snapshot;
    pub use crate::model::fact::{Fact, SqlObstacle, Why};
    pub use crate::model::galera::wsrep::{ClusterStatus, LocalState};
    pub use crate::model::kubernetes::{
        ContainerState, ContainerTermination, NodeReady, Pod, PodManagement, UpdateStrategy,
        VolumeSource, Workload,
    };
    pub use crate::model::names::{Ordinal, Target};
    pub use crate::model::operator::{BackupKind, ClusterMode, OperatorApiGroup};
    pub use crate::model::replication::gtid::{Gtid, GtidList};
    pub use crate::model::replication::log_event::{
        BINLOG_MAGIC, EVENT_HEADER_LENGTH, EventKind, LogEvent, encode_event, event_length,
    };
}

pub mod observe {
    pub use crate::observe::probe::{
        ProbeMode, SAMPLE_END_LINE, SECTION_MARK, parse_sample, probe_script,
    };
    pub use crate::observe::watch::{ClusterWatch, ClustersView, WatchSelection};
    pub use crate::observe::{ObserveOptions, observe_cluster, observe_fleet};
}

pub mod output {
    pub use crate::output::crash::exit_on_panic;
    pub use crate::output::live::LiveScreen;
}
