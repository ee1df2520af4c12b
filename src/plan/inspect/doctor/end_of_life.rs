//! Checks whether the release series of the servers is still maintained.

use jiff::civil::{Date, date};
use jiff::tz::TimeZone;

use diagnose::report::check::{AuditFinding, CheckOutcome};
use diagnose::report::command::Verb;
use diagnose::report::finding::Finding;
use diagnose::report::rules::audit as rules;
use diagnose::report::rules::unreadable::VERSION_TOO_OLD;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Member;
use model::cluster::topology::Topology;
use model::fact::Why;
use model::kubernetes::WorkloadKind;
use model::version::Version;
use model::version::image_with_version;
use model::version::unsupported::UnsupportedServer;

use super::context::AuditContext;

/// The long-term series, each with the last day of its maintenance by the MariaDB Foundation. Every
/// other series before the last of them has ended.
const MAINTENANCE_ENDS: [((u32, u32), Date); 5] = [
    ((10, 6), date(2026, 7, 6)),
    ((10, 11), date(2028, 2, 16)),
    ((11, 4), date(2029, 5, 29)),
    ((11, 8), date(2028, 6, 4)),
    ((12, 3), date(2029, 6, 30)),
];
const NOTICE_DAYS: i32 = 180;

pub(super) fn check_end_of_life(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let snapshot = context.snapshot;
    let versions = (snapshot.members.iter())
        .filter_map(|(ordinal, member)| Some((mariadb_version(member)?, *ordinal)));
    let (version, oldest) = versions.min().ok_or_else(|| context.why_no_server())?;
    let series = version.series();

    let own = (version.major, version.minor);
    let end = MAINTENANCE_ENDS.iter().find(|(known, _)| *known == own);
    let today = snapshot.taken_at.to_zoned(TimeZone::UTC).date();
    // Only Galera has to pass through a series that has ended, too.
    let mut later = MAINTENANCE_ENDS.iter().filter(|(known, _)| *known > own);
    let successor = later
        .clone()
        .find(|(_, end)| context.topology == Topology::Galera || *end > today)
        .or_else(|| later.next_back());
    // From 12 on, only the series X.3 is a long-term one.
    if successor.is_none() && end.is_none() && version.minor != 3 && !is_enterprise(version) {
        let summary = format!(
            "MariaDB {series} is a rolling release: its fixes end with the next one, after about three months"
        );
        let finding = Finding::new(&rules::END_OF_LIFE_SOON, summary)
            .with_evidence(format!("version of {}", snapshot.pod_name(oldest)), version);
        let fix = format!(
            "Upgrade with each release, until the long-term series {}.3. Make a backup before each.",
            version.major
        );
        let finding = AuditFinding::new(finding, fix).with_commands([context.backup_command()]);
        return Ok(CheckOutcome::Found(vec![finding]));
    }
    if is_enterprise(version) || (end.is_none() && successor.is_none()) {
        let why = format!("the end of maintenance of {} is not known", version.text);
        return Err(Why::Failed(why));
    }

    let (rule, summary) = match end.map(|(_, end)| (end, (*end - today).get_days())) {
        None => (
            &rules::END_OF_LIFE,
            format!("MariaDB {series} is no longer maintained"),
        ),
        Some((end, ..0)) => (
            &rules::END_OF_LIFE,
            format!("the maintenance of MariaDB {series} ended on {end}"),
        ),
        Some((end, 0..NOTICE_DAYS)) => (
            &rules::END_OF_LIFE_SOON,
            format!("the maintenance of MariaDB {series} ends on {end}"),
        ),
        Some((end, _)) => {
            let note = format!("MariaDB {series} is maintained until {end}");
            return Ok(CheckOutcome::Passed(note));
        }
    };

    let source = format!("version of {}", snapshot.pod_name(oldest));
    let finding = Finding::new(rule, summary).with_evidence(source, version);
    let set = snapshot.workload_of(oldest);
    if set.kind == WorkloadKind::Pod || context.loses_data_with_pod(set) {
        let fix = "Make a backup, and restore it into a server of a maintained series.";
        let finding = AuditFinding::new(finding, fix).with_commands([context.backup_command()]);
        return Ok(CheckOutcome::Found(vec![finding]));
    }

    if responding_server(snapshot, oldest).is_none() {
        let fix = format!(
            "Create a new server, and move the data to it with the commands of {}.",
            VERSION_TOO_OLD.code
        );
        return Ok(CheckOutcome::Found(vec![AuditFinding::new(finding, fix)]));
    }
    let (name, present) = (context.cluster_name(), &snapshot.layout_of(oldest).image);
    let Some(image) = successor
        .and_then(|((major, minor), _)| image_with_version(present, &format!("{major}.{minor}")))
    else {
        let fix = format!(
            "This image has no tag for the next long-term series. Install a server of the official image, and move there with `kubectl mariadb copy {name} new-server --final`. Make a backup first."
        );
        let finding = AuditFinding::new(finding, fix).with_commands([context.backup_command()]);
        return Ok(CheckOutcome::Found(vec![finding]));
    };
    let upgrade = [" --check", ""]
        .map(|flag| Verb::Upgrade.command(&format!("{name} --image {image}{flag}")));
    let finding = AuditFinding::new(
        finding,
        "Check the next long-term series, and upgrade to it.",
    );
    Ok(CheckOutcome::Found(vec![finding.with_commands(upgrade)]))
}

fn mariadb_version(member: &Member) -> Option<&Version> {
    match member.server.as_result() {
        Ok(server) => Some(&server.version),
        Err(Why::Unsupported(server)) => match &**server {
            UnsupportedServer::OldMariaDb(version) => Some(version),
            UnsupportedServer::OtherProduct(_) => None,
        },
        Err(_) => None,
    }
}

/// MariaDB Enterprise Server has dates of its own.
fn is_enterprise(version: &Version) -> bool {
    version.text.to_ascii_lowercase().contains("enterprise")
}
