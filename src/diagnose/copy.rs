//! Whether `copy` can run, and which servers it reads and pauses.

pub mod catch_up;
pub mod contents;
pub mod pause;
#[cfg(test)]
mod tests;

use model::backup::Database;
use model::backup::join_database_names;
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Ordinal;

use crate::backup::source::choose_backup_source;
use crate::operation::lock::{Conflict, ensure_unlocked};
use crate::servers::limited_account::limited_account;
use crate::servers::server_choice::ServerSelector;
use crate::servers::server_choice::SqlEffect;
use crate::servers::server_choice::{choose_server, synced_members};
use crate::servers::version::unsupported::ensure_is_supported;
use crate::volumes::pod_loss::loss_with_pod;
use crate::volumes::pod_loss::may_lose_data_to_probe;

/// The rates at which a move dumps, loads and compares rows: on fast disks, and on slow ones.
const BYTES_PER_SECOND: [u64; 2] = [20 << 20, 3 << 20];

pub struct CopyRequest<'a> {
    pub source: &'a Snapshot,
    pub target: &'a Snapshot,
    pub is_final: bool,
    pub into: Option<&'a str>,
    /// The server that the user has chosen.
    pub pod: Option<&'a str>,
}

impl CopyRequest<'_> {
    /// The server that is dumped.
    pub fn choose_server(&self) -> Result<Ordinal, Failure> {
        let Self { source, target, .. } = *self;
        ensure_is_supported(source)?;
        if !self.is_final {
            if source
                .objects
                .journal_summary
                .known()
                .is_some_and(|it| it.is_overwriting_databases)
            {
                ensure_unlocked(source, Conflict::Unfinished)?;
            }
            return Ok(choose_backup_source(source, self.pod)?.ordinal);
        }

        ensure_unlocked(source, Conflict::Unfinished)?;
        if let Some(refusal) = target
            .desired_ordinals()
            .find_map(|it| loss_with_pod(target, it))
        {
            let name = &target.target.name;
            return Err(Failure::refused(format!(
                "{name} is no safe place for the only live data: {}",
                refusal.summary
            ))
            .with_hint(format!("`kubectl mariadb status {name}` prints the fix")));
        }
        if let Some(hint) = crate::manager::maintenance::drained_sessions_hint(source) {
            let name = &source.target.name;
            let message = format!("mariadb-operator would end the pause of the writes to {name}");
            return Err(Failure::refused(message).with_hint(hint));
        }
        let without_final = "stop the clients yourself, and leave out --final";
        if let Some(refusal) = refuse_if_case_would_matter(source, target) {
            return Err(refusal);
        }
        if let Some((cluster, user)) = [source, target]
            .into_iter()
            .find_map(|it| Some((&it.target.name, limited_account(it)?)))
        {
            return Err(Failure::refused(format!(
                "a move requires an administrator, and {cluster} lets in only {user}"
            ))
            .with_hint(format!("name root's password with --source-password-from or --password-from; or {without_final}")));
        }
        for (member, state) in source.expected_members() {
            let pod = source.pod_name(member);
            if let Err(why) = state.server.as_result() {
                return Err(Failure::refused(format!(
                    "the writes to {pod} cannot be stopped: {why}"
                ))
                .with_hint(format!("repair it; or {without_final}")));
            }
            if may_lose_data_to_probe(source, member) {
                return Err(Failure::refused(format!(
                    "the liveness probe of {pod} may write, and a restart would delete its data"
                ))
                .with_hint(without_final));
            }
        }
        let primary =
            choose_server(source, &ServerSelector::Primary, SqlEffect::ReadsOnly)?.ordinal;
        let Some(pod) = self.pod else {
            return Ok(primary);
        };
        let chosen = choose_backup_source(source, self.pod)?.ordinal;
        if chosen != primary && !synced_members(source).contains(&chosen) {
            return Err(Failure::refused(format!("{pod} may lack the last writes"))
                .with_hint("leave out --from"));
        }
        Ok(chosen)
    }

    /// `all` are the databases of users, of which `selected` are copied.
    pub fn check_databases(&self, all: &[Database], selected: &[Database]) -> Result<(), Failure> {
        let name = &self.source.target.name;
        let is_same = self
            .source
            .workloads()
            .any(|one| self.target.workloads().any(|other| one.uid == other.uid));
        if is_same
            && self
                .into
                .is_none_or(|into| selected.iter().any(|it| it.name.eq_ignore_ascii_case(into)))
        {
            return Err(
                Failure::usage(format!("{name} is both the source and the target"))
                    .with_hint("add --source-namespace or --source-context, or copy a database with -D NAME --into OTHER"),
            );
        }
        if selected.iter().all(|it| it.table_count == 0) {
            return Err(Failure::refused(format!("{name} has no tables to copy"))
                .with_hint("name the source first: copy SOURCE TARGET"));
        }
        let others = Vec::from_iter(
            all.iter()
                .filter(|it| {
                    it.table_count > 0 && selected.iter().all(|copied| copied.name != it.name)
                })
                .map(|it| it.name.as_str()),
        );
        if self.is_final && !others.is_empty() {
            return Err(Failure::refused(format!(
                "--final stops {name}, which also serves {}",
                join_database_names(&others)
            ))
            .with_hint(
                "leave out -D; or stop the clients of those that you copy, and leave out --final",
            ));
        }
        Ok(())
    }
}

/// Such a source stores `Orders` as `orders`, which its clients would not find on the target.
fn refuse_if_case_would_matter(source: &Snapshot, target: &Snapshot) -> Option<Failure> {
    let ignores_case = |side: &Snapshot| Some(side.servers().next()?.has_case_insensitive_names);
    let (old, new) = (&source.target.name, &target.target.name);
    (ignores_case(source)? && !ignores_case(target)?).then(|| {
        Failure::refused(format!("{old} ignores the case of table names and {new} does not, so clients may not find their tables"))
            .with_hint(format!("install {new} anew, on an empty volume, with lower_case_table_names=1; or stop the clients yourself, and leave out --final"))
    })
}

/// The servers that accept the writes of clients, or run scheduled events. `primary` is one of them.
#[must_use]
pub fn servers_to_pause(snapshot: &Snapshot, primary: Ordinal) -> Vec<Ordinal> {
    snapshot
        .servers_by_member()
        .filter(|(member, it)| {
            *member == primary || it.galera.is_some() || !it.read_only && it.channels.is_empty()
        })
        .map(|it| it.0)
        .collect()
}

/// Whether a move has closed these servers until they restart, which it does once its copy is complete.
#[must_use]
pub fn is_closed_by_move(snapshot: &Snapshot) -> bool {
    snapshot.servers().any(|it| it.client_access.has_moved)
}

/// The least and the most seconds for which a move is expected to stop writes.
#[must_use]
pub fn estimate_pause(databases: &[Database]) -> [u64; 2] {
    let bytes: u64 = databases.iter().filter_map(|it| it.data_bytes).sum();
    let tables: u64 = databases.iter().map(|it| it.table_count).sum();
    [
        5 + bytes / BYTES_PER_SECOND[0] + tables / 50,
        30 + bytes / BYTES_PER_SECOND[1] + tables / 5,
    ]
}
