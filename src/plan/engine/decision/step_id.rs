//! The identity of a step, and its form in journals and JSON.

use std::fmt;

use serde::{Deserialize, Serialize};

use model::names::Ordinal;

macro_rules! step_ids {
    ($($variant:ident $(($($field:ident: $type:ty),+))? = $form:literal,)+) => {
        /// The same kind of step on the same subject has the same id in every plan.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
        #[serde(from = "String")]
        pub enum StepId {
            $($variant $(($($type),+))?,)+
            /// A step in a journal that only another release plans.
            Unknown(String),
        }

        impl fmt::Display for StepId {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$variant $(($($field),+))? => write!(f, $form $($(, $field.store())+)?),)+
                    Self::Unknown(text) => f.write_str(text),
                }
            }
        }

        impl From<String> for StepId {
            fn from(text: String) -> Self {
                $(if let Some([$($($field),+)?]) = subjects(&text, $form).as_deref()
                    $($(&& let Some($field) = Subject::load($field))+)?
                {
                    return Self::$variant $(($($field),+))?;
                })+
                Self::Unknown(text)
            }
        }

        #[cfg(test)]
        fn examples() -> Vec<StepId> {
            vec![$(StepId::$variant $(($(tests::example::<$type>()),+))?),+]
        }
    };
}

// Released journals contain these forms, so they never change. The first form that fits is read.
step_ids! {
    AllowWrites = "open for writes",
    PauseGitOps(owner: String) = "pause sync of {}",
    ResumeGitOps = "resume sync",
    AppendRows = "add rows",
    ArchiveData = "archive the data",
    BlockWrites = "close for writes",
    CancelRotation = "cancel the rotation",
    CreateOldDataPvcs = "create PVCs",
    DeleteNewPvcs = "delete the new PVCs",
    DeletePods = "delete the pods",
    DeleteStagingPvc = "delete the staging PVC",
    DiscardElection = "begin again",
    DiscardStaging = "discard",
    DropStaging = "finish",
    EnableEvents = "enable events",
    HoldTraffic = "hold traffic",
    LoadBackup = "load the backup",
    LoadSavedData = "load what was saved",
    ReadOtherSets = "read the other StatefulSets",
    ReadStateFiles = "read the state files",
    ReadVolumes = "read the volumes",
    RecordStop = "write it down",
    RecoverPositions = "recover positions",
    RemoveForcedBootstrap = "remove the forced bootstrap",
    RemoveHelper = "end the helper pod",
    RemoveStopRecord = "forget the stop",
    ReplaceData = "replace the data",
    RestoreOperatorSettings = "give back to mariadb-operator",
    RestoreReplicas = "let every pod run",
    RestoreRetention = "restore whenScaled",
    RestoreStrategy = "restore the strategy",
    ResumeOperator = "hand back to mariadb-operator",
    RetainVolumes = "keep the volumes",
    RotatePassword = "rotate the password",
    SaveDatabases = "save the databases",
    SaveLaterWrites = "save later writes",
    SaveReplacedTables = "save what was replaced",
    SaveRevertedTables = "save what was restored",
    SetOperatorPrimary = "name the primary in the MariaDB object",
    SetOperatorSize = "set the size in the MariaDB object",
    SetPartition = "set the partition",
    PauseRollout = "pause the rollout",
    ContinueRollout = "continue the rollout",
    RestoreRevision = "restore the current revision",
    Desync(member: Ordinal) = "desync {}",
    Resync(member: Ordinal) = "resync {}",
    PreferDonors = "prefer donors",
    EndDonorPreference = "end the preference of donors",
    DisableOperatorRecovery = "disable the recovery",
    EnableOperatorRecovery = "enable the recovery",
    SetPasswords = "set the passwords",
    SetStrategy = "set the strategy",
    StageBackup = "stage the backup",
    StartAll = "start all members",
    StartOnNewData = "start on the new data",
    StopAll = "stop every pod",
    StopAllAgain = "stop every pod again",
    SuspendOperator = "suspend mariadb-operator",
    SwapTables = "swap the tables",
    SwapTablesBack = "swap back",
    SwitchVolume = "switch to the new volume",
    TestImage = "try the image",
    TestStart = "try the start",

    Add(member: Ordinal) = "add {}",
    ApplyRelayLog(member: Ordinal) = "apply on {}",
    BeginPrimaryMove(member: Ordinal) = "hand over to {}",
    Bootstrap(member: Ordinal) = "found in {}-bootstrap",
    CleanBinlog(member: Ordinal) = "clean the binary log of {}",
    ClearSafeToBootstrap(member: Ordinal) = "unflag {}",
    ProvideAccount(member: Ordinal) = "get an account from {}",
    CopyData(member: Ordinal) = "copy to {}",
    CreatePod(member: Ordinal) = "create the pod {}",
    CreatePvcs(member: Ordinal) = "make the volume of {}",
    DeleteCopy(member: Ordinal) = "delete the copy of {}",
    Drain(member: Ordinal) = "drain {}",
    Elect(member: Ordinal) = "elect {}",
    EndBootstrapPod(member: Ordinal) = "end {}-bootstrap",
    EndDeniedBootstrapPod(member: Ordinal) = "shut down the locked bootstrap pod of {}",
    Fence(member: Ordinal) = "fence {}",
    InvalidateData(member: Ordinal) = "mark {}",
    KeepPrimary(member: Ordinal) = "keep {} the primary",
    Label(member: Ordinal) = "label {}",
    LeaveOut(member: Ordinal) = "set {} apart",
    LogTransaction(member: Ordinal) = "log a transaction on {}",
    MakeReadOnly(member: Ordinal) = "close {}",
    MakeWritable(member: Ordinal) = "open {}",
    Promote(member: Ordinal) = "promote {}",
    RaiseWeight(member: Ordinal) = "raise the weight of {}",
    ReadStateFilesOf(member: Ordinal) = "read the state files of {}",
    ReleaseWriteLock(member: Ordinal) = "unlock {}",
    RecordPrimary(member: Ordinal) = "note {}",
    RemoveAgain(member: Ordinal) = "remove {} again",
    ReplaceDataOf(member: Ordinal) = "replace the data of {}",
    RepointReplicas(member: Ordinal) = "follow {}",
    RepointServices(member: Ordinal) = "lead clients to {}",
    RouteClients(service: String, member: Ordinal) = "route {} to {}",
    RequestPrimary(member: Ordinal) = "make {} the primary",
    ResetBinlog(member: Ordinal) = "reset the binary log of {}",
    Restart(member: Ordinal) = "restart {}",
    RestoreGrastate(member: Ordinal) = "put back grastate.dat of {}",
    RestoreReadOnly(member: Ordinal) = "make {} read-only",
    RestoreWeight(member: Ordinal) = "restore the weight of {}",
    RevertRange(replicas: u32, start: u32) = "back to replicas {}, ordinals.start {}",
    Seed(member: Ordinal) = "seed {}",
    SetOperatorReplicas(from: u32, to: u32) = "change spec.replicas from {} to {}",
    SetPasswordsOf(member: Ordinal) = "set the passwords of {}",
    SetReplicaPosition(member: Ordinal) = "set the position of {}",
    SettlePartition(partition: u32) = "settle at partition {}",
    SettleReplicas(replicas: u32) = "settle at {} replicas",
    Start(members: Vec<Ordinal>) = "start {}",
    StartReplication(member: Ordinal) = "start replication on {}",
    Stop(member: Ordinal) = "stop {}",
    StopSecondCluster(member: Ordinal) = "stop the second cluster in {}",
    TestStartOf(member: Ordinal) = "try the start of {}",
    UpgradeTables(member: Ordinal) = "convert {}",
    RemoveBootstrapFile(member: Ordinal) = "take the bootstrap file from {}",
    WriteGrastate(member: Ordinal) = "write grastate.dat of {}",
    WriteGvwstate(member: Ordinal) = "write gvwstate.dat of {}",

    // A `String` fits any text, so these come last. The stored form does not tell a pod from a PVC.
    // For a member, use `Ordinal::name`: the name of its pod can change during an operation.
    Configure(change: String) = "configure: {}",
    Delete(pod_or_pvc: String) = "delete {}",
    ExpandPvc(pvc: String) = "expand {}",
    JudgePvc(pvc: String) = "judge {}",
    Remove(pod: String) = "remove {}",
    Repair(remedy: String) = "remedy: {}",
    Replace(pod_or_pvc: String) = "replace {}",
    SetImage(image: String) = "set the image {}",
    SetPeerRetention(stateful_set: String) = "set whenScaled of {}",
    StopWorkload(name: String) = "stop every pod of {}",
    UseHostName(name: String) = "use the host name {}",
}

impl Serialize for StepId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The parts of `text` in the places where `form` has `{}`, if all else is equal.
fn subjects<'a>(text: &'a str, form: &str) -> Option<Vec<&'a str>> {
    let mut literals = form.split("{}");
    let mut rest = text.strip_prefix(literals.next()?)?;
    let mut subjects = Vec::new();
    for literal in literals {
        let (subject, after) = rest.rsplit_once(literal)?;
        subjects.push(subject);
        rest = after;
    }
    rest.is_empty().then_some(subjects)
}

/// What a step acts on.
trait Subject: Sized {
    fn store(&self) -> String;
    fn load(text: &str) -> Option<Self>;
}

impl Subject for Ordinal {
    fn store(&self) -> String {
        self.name()
    }
    fn load(text: &str) -> Option<Self> {
        Self::parse(text).filter(|_| !text.contains(' '))
    }
}

impl Subject for Vec<Ordinal> {
    fn store(&self) -> String {
        Vec::from_iter(self.iter().map(Ordinal::store)).join(", ")
    }
    fn load(text: &str) -> Option<Self> {
        text.split(", ").map(Ordinal::load).collect()
    }
}

impl Subject for u32 {
    fn store(&self) -> String {
        self.to_string()
    }
    fn load(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl Subject for String {
    fn store(&self) -> String {
        self.clone()
    }
    fn load(text: &str) -> Option<Self> {
        Some(text.to_owned())
    }
}

#[cfg(test)]
mod tests;
