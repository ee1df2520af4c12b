//! The ConfigMap that is lock and journal. It is only written by compare-and-swap (safety E1).

use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api::Api;
use crate::api::objects::list_config_maps;
use crate::api::writes::{Denied, Resource, create, merge, read};
use crate::decide::operation::journal::{Holder, Journal, Operation, Outcome, Past};
use crate::decide::operation::stopped::Stopped;
use crate::decide::operation::task;
use crate::failure::{Failure, Kind};
use crate::model::backup::LastBackup;
use crate::model::names::Target;
use crate::model::undertaking::JOURNAL_LABEL as LABEL;
use crate::process::Clock;

const PARTS: [&str; 3] = ["current", "stopped", "history"];
/// The format that this version writes, and the newest that it reads. Journals without the key
/// `format` are of format 1 or 2: the second only has more kinds of operations. Fields with a
/// default do not change the format; a change that an older version would misread does.
const FORMAT: u32 = 2;
/// The key of an operation that `--give-up` ended.
pub const GIVEN_UP: &str = "givenUp";
const PAUSE: Duration = Duration::from_millis(100);

/// The name of the journal of a StatefulSet.
#[must_use]
pub fn name(set: &str) -> String {
    format!("kubectl-mariadb.{set}")
}

/// A journal as it was read, with everything that a write requires.
pub struct Held<'a> {
    api: &'a Api,
    target: &'a Target,
    clock: Clock,
    holder: Holder,
    patience: Duration,
    /// `None`: there is no ConfigMap yet.
    version: Option<String>,
    pub journal: Journal,
    /// The operation before the last write, which may have ended it.
    previous: Option<Operation>,
    written: (Instant, jiff::Timestamp),
}

/// Why the journal was not written.
#[derive(Debug)]
pub enum Unwritten {
    /// Another client holds it, or has written it.
    TakenOver(Option<Holder>),
    Failed(Failure),
}

impl<'a> Held<'a> {
    /// Reads the journal of a cluster. It is empty if there is none.
    ///
    /// # Errors
    /// It cannot be read, or is not understood.
    pub async fn read(
        api: &'a Api,
        target: &'a Target,
        holder: Holder,
        clock: Clock,
        patience: Duration,
    ) -> Result<Self, Failure> {
        let (version, journal) = load(api, target)
            .await
            .map_err(|denied| failure(denied, target))?;
        Ok(Self {
            api,
            target,
            clock,
            holder,
            patience,
            version,
            journal,
            previous: None,
            written: (Instant::now(), clock.now()),
        })
    }

    /// Reads it again.
    ///
    /// # Errors
    /// It cannot be read.
    pub async fn refresh(&mut self) -> Result<(), Failure> {
        (self.version, self.journal) = load(self.api, self.target)
            .await
            .map_err(|denied| failure(denied, self.target))?;
        Ok(())
    }

    #[must_use]
    pub const fn holder(&self) -> &Holder {
        &self.holder
    }

    #[must_use]
    pub fn now(&self) -> jiff::Timestamp {
        self.clock.now()
    }

    /// The time since this program last wrote the journal, by the clock that stops while the machine sleeps, or by the one that does not:
    /// the longer time counts.
    #[must_use]
    pub fn age(&self) -> Duration {
        let wall = self.clock.now().duration_since(self.written.1);
        self.written
            .0
            .elapsed()
            .max(Duration::try_from(wall).unwrap_or_default())
    }

    /// Writes the journal as `change` makes it, if no other client has written it since. The only change that others may make, a request to
    /// stop, is kept.
    ///
    /// # Errors
    /// [`Unwritten`].
    pub async fn write(&mut self, change: impl Fn(&mut Journal)) -> Result<(), Unwritten> {
        let (began, now) = (Instant::now(), self.clock.now());
        self.previous.clone_from(&self.journal.current);
        loop {
            // The same value in every attempt, so that a write whose response was lost is recognized.
            let mut next = self.journal.clone();
            change(&mut next);
            if let Some(operation) = &mut next.current {
                operation.beat += 1;
                operation.renewed = now;
            }
            let denied = match self.send(&next).await {
                Ok(stored) => {
                    self.took(&stored, next);
                    return Ok(());
                }
                Err(denied) => denied,
            };
            if matches!(denied, Denied::Forbidden(_) | Denied::Refused(_)) {
                return Err(Unwritten::Failed(failure(denied, self.target)));
            }
            match load(self.api, self.target).await {
                // The response was lost, but the journal was written.
                Ok((version, found)) if found == next => {
                    (self.version, self.journal) = (version, found);
                    self.written = (Instant::now(), self.clock.now());
                    return Ok(());
                }
                Ok((version, found)) if self.is_ours(&found) => {
                    (self.version, self.journal) = (version, found);
                }
                Ok((_, found)) => {
                    return Err(Unwritten::TakenOver(
                        found.current.and_then(|operation| operation.holder),
                    ));
                }
                Err(denied @ (Denied::Forbidden(_) | Denied::Refused(_))) => {
                    return Err(Unwritten::Failed(failure(denied, self.target)));
                }
                Err(denied) if began.elapsed() > self.patience => {
                    return Err(Unwritten::Failed(failure(denied, self.target)));
                }
                Err(_) => {}
            }
            if began.elapsed() > self.patience {
                return Err(Unwritten::Failed(failure(denied, self.target)));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Moves the operation to the history.
    ///
    /// # Errors
    /// [`Unwritten`].
    pub async fn end(&mut self, outcome: Outcome) -> Result<(), Unwritten> {
        let (who, now) = (self.holder.who.clone(), self.now());
        self.write(|journal| journal.end(outcome, &who, now)).await
    }

    /// Ends an operation that yields, when there is nothing to resume. If this write fails, the next operation takes its place.
    pub async fn drop_if_yielding(&mut self) {
        if self
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| operation.goal.yields())
        {
            self.end(Outcome::Aborted).await.ok();
        }
    }

    /// The current operation, or the one that this program has just ended.
    #[must_use]
    pub fn operation(&self) -> Option<&Operation> {
        self.journal.current.as_ref().or(self.previous.as_ref())
    }

    /// Asks the holder of the operation to stop after the current step. The heartbeat is not changed.
    ///
    /// # Errors
    /// [`Unwritten::TakenOver`]: no client holds it any more.
    pub async fn ask_to_stop(&mut self) -> Result<(), Unwritten> {
        let began = Instant::now();
        loop {
            let mut next = self.journal.clone();
            match &mut next.current {
                Some(operation) if operation.holder.is_some() => operation.stop_asked = true,
                _ => return Err(Unwritten::TakenOver(None)),
            }
            match self.send(&next).await {
                Ok(_) => return Ok(()),
                Err(denied) if began.elapsed() > self.patience => {
                    return Err(Unwritten::Failed(failure(denied, self.target)));
                }
                Err(denied @ (Denied::Forbidden(_) | Denied::Refused(_))) => {
                    return Err(Unwritten::Failed(failure(denied, self.target)));
                }
                Err(_) => self.refresh().await.map_err(Unwritten::Failed)?,
            }
        }
    }

    /// Whether this program may still write the journal that was found: no other client has begun, taken over or continued an operation.
    fn is_ours(&self, found: &Journal) -> bool {
        match (&self.journal.current, &found.current) {
            (None, None) => self.journal.history == found.history,
            (Some(own), Some(found)) => {
                own.holder == found.holder && own.beat == found.beat && own.started == found.started
            }
            _ => false,
        }
    }

    fn took(&mut self, stored: &Value, journal: Journal) {
        self.version = stored["metadata"]["resourceVersion"]
            .as_str()
            .map(str::to_owned);
        self.journal = journal;
        self.written = (Instant::now(), self.clock.now());
    }

    async fn send(&self, journal: &Journal) -> Result<Value, Denied> {
        let (namespace, name) = (self.target.namespace.as_str(), name(&self.target.name));
        let text = |value: Result<String, serde_json::Error>| {
            value.map_err(|problem| Denied::Refused(problem.to_string()))
        };
        let part =
            |present: bool, value: Result<String, serde_json::Error>| -> Result<Value, Denied> {
                Ok(if present {
                    json!(text(value)?)
                } else {
                    Value::Null
                })
            };
        let current =
            serde_json::to_value(&journal.current).map(|current| task::stored(current).to_string());
        let mut data = json!({
            "format": FORMAT.to_string(),
            "setUid": journal.set_uid,
            "current": part(journal.current.is_some(), current)?,
            "stopped": part(journal.stopped.is_some(), serde_json::to_string(&journal.stopped))?,
            "history": part(!journal.history.is_empty(), serde_json::to_string(&journal.history))?,
            "primary": journal.primary.map(|ordinal| ordinal.0.to_string()),
        });
        match &self.version {
            Some(version) => {
                let patch = json!({"metadata": {"resourceVersion": version}, "data": data});
                merge(self.api, Resource::ConfigMaps, namespace, &name, &patch).await
            }
            None => {
                if let Some(data) = data.as_object_mut() {
                    data.retain(|_, value| !value.is_null());
                }
                create(
                    self.api,
                    Resource::ConfigMaps,
                    namespace,
                    &empty(self.target, &data),
                    false,
                )
                .await
            }
        }
    }
}

/// Records the last backup of a cluster, for `status`. It does not depend on the rest of the journal.
///
/// # Errors
/// [`Denied`].
pub async fn record_backup(
    api: &Api,
    target: &Target,
    set_uid: &str,
    backup: &LastBackup,
) -> Result<(), Denied> {
    let (name, text) = (name(&target.name), json!(backup).to_string());
    let patch = json!({"data": {"backup": text}});
    let merged = merge(api, Resource::ConfigMaps, &target.namespace, &name, &patch).await;
    if !matches!(merged, Err(Denied::Gone)) {
        return merged.map(drop);
    }
    let data = json!({"format": FORMAT.to_string(), "setUid": set_uid, "backup": text});
    create(
        api,
        Resource::ConfigMaps,
        &target.namespace,
        &empty(target, &data),
        false,
    )
    .await
    .map(drop)
}

/// The ConfigMap of a cluster that has none yet.
fn empty(target: &Target, data: &Value) -> Value {
    let labels = json!({LABEL.0: LABEL.1, "kubectl-mariadb/set": target.name});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name(&target.name), "labels": labels}, "data": data})
}

/// The stored journal, whether it can be parsed or not.
pub struct StoredJournal {
    map: Value,
    pub journal: Result<Journal, String>,
}

impl StoredJournal {
    /// `None`: there is none.
    ///
    /// # Errors
    /// It cannot be read.
    pub async fn read(api: &Api, target: &Target) -> Result<Option<Self>, Failure> {
        match read(
            api,
            Resource::ConfigMaps,
            &target.namespace,
            &name(&target.name),
        )
        .await
        {
            Ok(map) => Ok(Some(Self {
                journal: parse(&map),
                map,
            })),
            Err(Denied::Gone) => Ok(None),
            Err(denied) => Err(failure(denied, target)),
        }
    }

    /// Whether there is an operation that keeps others from beginning.
    #[must_use]
    pub fn locks(&self) -> bool {
        self.journal
            .as_ref()
            .map_or(true, |journal| journal.current.is_some())
    }

    /// The holder, as far as it can be read. `None`: no client carries the operation out.
    #[must_use]
    pub fn holder(&self) -> Option<Option<&Holder>> {
        match &self.journal {
            Ok(journal) => journal.current.as_ref()?.holder.as_ref().map(Some),
            Err(_) => self.map["data"]["current"].is_string().then_some(None),
        }
    }

    /// Whether the operation was not written between the two.
    #[must_use]
    pub fn is_as(&self, earlier: &Self) -> bool {
        self.map["data"]["current"] == earlier.map["data"]["current"]
    }

    /// Removes the lock. The text of the operation is kept in the same ConfigMap, unchanged.
    ///
    /// # Errors
    /// Another client has written it since, or it cannot be written.
    pub async fn give_up(
        &self,
        api: &Api,
        target: &Target,
        by: &str,
        at: jiff::Timestamp,
    ) -> Result<(), Failure> {
        let name = name(&target.name);
        let mut data = json!({"current": null, GIVEN_UP: self.map["data"]["current"]});
        if let Ok(journal) = &self.journal {
            let mut journal = journal.clone();
            journal.give_up(by, at);
            data["history"] = json!(json!(journal.history).to_string());
            if journal.stopped.is_none() {
                data["stopped"] = Value::Null;
            }
        } else {
            // A newer format, and other parts that cannot be parsed, would also prevent every command.
            data["format"] = json!(FORMAT.to_string());
            let history = part::<Vec<Past>>(&self.map["data"], "history");
            let stopped = part::<Stopped>(&self.map["data"], "stopped");
            for (key, broken) in [("history", history.is_err()), ("stopped", stopped.is_err())] {
                if broken {
                    data[key] = Value::Null;
                    data[format!("{GIVEN_UP}.{key}")] = self.map["data"][key].clone();
                }
            }
        }
        let patch = json!({"metadata": {"resourceVersion": self.map["metadata"]["resourceVersion"]}, "data": data});
        merge(api, Resource::ConfigMaps, &target.namespace, &name, &patch)
            .await
            .map(drop)
            .map_err(|denied| failure(denied, target))
    }
}

async fn load(api: &Api, target: &Target) -> Result<(Option<String>, Journal), Denied> {
    match read(
        api,
        Resource::ConfigMaps,
        &target.namespace,
        &name(&target.name),
    )
    .await
    {
        Ok(map) => {
            let version = map["metadata"]["resourceVersion"]
                .as_str()
                .map(str::to_owned);
            Ok((version, parse(&map).map_err(Denied::Refused)?))
        }
        Err(Denied::Gone) => Ok((None, Journal::default())),
        Err(denied) => Err(denied),
    }
}

/// The journal in a ConfigMap.
///
/// # Errors
/// Which part cannot be parsed, as one sentence.
pub fn parse(map: &Value) -> Result<Journal, String> {
    let data = &map["data"];
    if let Some(format) = data["format"]
        .as_str()
        .filter(|format| !format.parse().is_ok_and(|format: u32| format <= FORMAT))
    {
        return Err(format!(
            "it has format {format}, and this version reads formats up to {FORMAT}: upgrade kubectl mariadb"
        ));
    }

    let [current, stopped, history] = PARTS;
    Ok(Journal {
        set_uid: data["setUid"].as_str().unwrap_or_default().to_owned(),
        current: part(data, current)?.map(operation).transpose()?,
        stopped: part(data, stopped)?,
        history: part(data, history)?.unwrap_or_default(),
        // Only one piece of evidence among others: if it is damaged, no command has to fail.
        primary: part(data, "primary").unwrap_or_default(),
    })
}

fn part<T: DeserializeOwned>(data: &Value, name: &str) -> Result<Option<T>, String> {
    let Some(text) = data[name].as_str() else {
        return Ok(None);
    };
    serde_json::from_str(text)
        .map(Some)
        .map_err(|problem| unparsed(name, &problem))
}

fn operation(stored: Value) -> Result<Operation, String> {
    serde_json::from_value(task::restored(stored)).map_err(|problem| unparsed(PARTS[0], &problem))
}

fn unparsed(name: &str, problem: &serde_json::Error) -> String {
    format!(
        "`{name}` in the journal cannot be parsed ({problem}); a newer version of this plugin may have written it"
    )
}

fn failure(denied: Denied, target: &Target) -> Failure {
    let map = name(&target.name);
    match denied {
        Denied::Forbidden(permission) => {
            Failure::new(Kind::Forbidden, format!("configmaps \"{map}\", the journal of this cluster, is forbidden"))
                .hint(format!("you need the permission to {permission}"))
        }
        Denied::Refused(words) | Denied::Undone(words) | Denied::Busy(words) => Failure::new(
            Kind::Other,
            format!("the journal {map} cannot be used: {words}"),
        )
        .hint(format!("to remove the lock and keep the record: `kubectl mariadb operation abort {} --give-up`", target.name)),
        Denied::Gone | Denied::Changed | Denied::Exists => {
            Failure::new(Kind::Other, format!("the journal {map} could not be written, because other clients keep changing it"))
        }
        Denied::Lost(words) => Failure::new(Kind::Unreachable, format!("the journal {map} cannot be reached: {words}")),
    }
}

/// Every journal of a namespace that has an operation, with the name of its set. Others only have the last backup.
///
/// # Errors
/// They cannot be listed, or one cannot be parsed.
pub async fn all(api: &Api, namespace: &str) -> Result<Vec<(Target, Journal)>, Failure> {
    let selector = format!("{}={}", LABEL.0, LABEL.1);
    let maps = list_config_maps(api, namespace, &selector).await?;
    let mut journals = Vec::new();
    for map in maps {
        let Some(set) = map["metadata"]["labels"]["kubectl-mariadb/set"].as_str() else {
            continue;
        };
        let target = Target {
            namespace: namespace.to_owned(),
            name: set.to_owned(),
        };
        let journal = parse(&map).map_err(|why| failure(Denied::Refused(why), &target))?;
        if journal.current.is_some() || journal.stopped.is_some() || !journal.history.is_empty() {
            journals.push((target, journal));
        }
    }
    Ok(journals)
}
