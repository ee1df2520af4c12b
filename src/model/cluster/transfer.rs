//! State transfers (SST) in progress: donor, joiner, and progress.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::galera::{GaleraComponents, donor_ordinals};
use super::snapshot::Snapshot;
use crate::cluster::member_lookup::member_datadir_state;
use crate::fact::{Fact, Why};
use crate::names::Ordinal;
use crate::volumes::disk::{SstProcess, TransferSide};

/// How many seconds a transfer has to run before its rate is meaningful.
const MIN_SECONDS_FOR_RATE: u64 = 10;

/// How long the donor's script for mariadb-backup sleeps before it sends data.
const MARIABACKUP_DELAY_SECONDS: u64 = 10;
/// Until this time, a copy with less than 1 % of its data may still be opening its tables.
const MAX_WARM_UP_SECONDS: u64 = 120;

/// Whether a copy has come far enough for an estimate of the time left.
#[must_use]
pub const fn is_past_warm_up(copied_bytes: u64, total_bytes: u64, seconds: u64) -> bool {
    copied_bytes >= total_bytes / 100 || seconds >= MAX_WARM_UP_SECONDS
}

/// A running SST, with what could be observed of its donor and its joiner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateTransfer {
    /// The member that receives the transfer. `None` if no member of this StatefulSet is seen to
    /// receive it.
    pub joiner: Option<Ordinal>,
    /// The member that sends the transfer. `None` if it is unknown.
    pub donor: Option<Ordinal>,
    /// The SST method (`rsync`, `mariabackup`, …), from the name of the script.
    pub method: Option<String>,
    /// How long the transfer has been running, in seconds. This is measured on the donor if
    /// possible, otherwise from when the joiner began to wait.
    pub elapsed_seconds: Option<u64>,
    /// The total size of the files that the joiner has written in this transfer. With rsync it
    /// tends to be too high, because an existing file counts in full as soon as rsync starts to
    /// overwrite it.
    pub received_bytes: Fact<u64>,
    /// Size of the copied files on the donor: approximately the final size.
    pub total_bytes: Fact<u64>,
}

impl StateTransfer {
    /// Finds the running SSTs whose donor or joiner can be observed. They are ordered by joiner;
    /// those without a known joiner come last.
    #[must_use]
    pub fn find_all(snapshot: &Snapshot, components: &GaleraComponents) -> Vec<Self> {
        let ordinals_on_side = |side: TransferSide| {
            snapshot
                .members
                .keys()
                .copied()
                .filter(move |ordinal| sst_process_on(snapshot, *ordinal, side).is_some())
        };
        let joiners: BTreeSet<Ordinal> = components
            .joiners(snapshot)
            .into_iter()
            .chain(ordinals_on_side(TransferSide::Joiner))
            .collect();
        let donors: BTreeSet<Ordinal> = donor_ordinals(snapshot)
            .into_iter()
            .chain(ordinals_on_side(TransferSide::Donor))
            .collect();

        let recipient_of = |donor: Ordinal| {
            snapshot.ordinal_for_host(
                sst_process_on(snapshot, donor, TransferSide::Donor)?
                    .joiner_host
                    .as_deref()?,
            )
        };
        let donor_of = |joiner: Ordinal| {
            let named_donor = donors
                .iter()
                .copied()
                .find(|donor| recipient_of(*donor) == Some(joiner));
            let sole_donor = donors.first().copied().filter(|donor| {
                donors.len() == 1 && joiners.len() == 1 && recipient_of(*donor).is_none()
            });
            named_donor.or(sole_donor)
        };

        let with_joiner = joiners
            .iter()
            .map(|joiner| Self::from_joiner_and_donor(snapshot, Some(*joiner), donor_of(*joiner)));
        let mut transfers: Vec<Self> = with_joiner.collect();
        let matched_donors: BTreeSet<Ordinal> = transfers
            .iter()
            .filter_map(|transfer| transfer.donor)
            .collect();
        transfers.extend(
            donors
                .difference(&matched_donors)
                .map(|donor| Self::from_joiner_and_donor(snapshot, None, Some(*donor))),
        );
        transfers
    }

    fn from_joiner_and_donor(
        snapshot: &Snapshot,
        joiner: Option<Ordinal>,
        donor: Option<Ordinal>,
    ) -> Self {
        let donor_process =
            donor.and_then(|donor| sst_process_on(snapshot, donor, TransferSide::Donor));
        let joiner_process =
            joiner.and_then(|joiner| sst_process_on(snapshot, joiner, TransferSide::Joiner));
        Self {
            joiner,
            donor,
            method: joiner_process
                .or(donor_process)
                .map(|copying| copying.method.clone()),
            elapsed_seconds: donor_process
                .or(joiner_process)
                .map(|copying| copying.elapsed_seconds),
            received_bytes: measured_bytes(
                snapshot,
                joiner,
                joiner_process,
                "the joiner is unknown",
            ),
            total_bytes: measured_bytes(snapshot, donor, donor_process, "the donor is unknown"),
        }
    }

    /// The average transfer rate. `None` if the transfer has not run long enough, or the joiner
    /// cannot be observed.
    #[must_use]
    pub fn bytes_per_second(&self) -> Option<u64> {
        let is_delayed = self
            .method
            .as_ref()
            .is_some_and(|it| it.ends_with("backup"));
        let delay = if is_delayed {
            MARIABACKUP_DELAY_SECONDS
        } else {
            0
        };
        let elapsed_seconds = self
            .elapsed_seconds?
            .checked_sub(delay)
            .filter(|elapsed_seconds| *elapsed_seconds >= MIN_SECONDS_FOR_RATE)?;
        Some(self.received_bytes.known()? / elapsed_seconds)
    }

    #[must_use]
    pub fn remaining_bytes(&self) -> Option<u64> {
        Some(
            self.total_bytes
                .known()?
                .saturating_sub(*self.received_bytes.known()?),
        )
    }

    /// The seconds until everything is copied at the current rate. The joiner then needs more time
    /// to prepare the copy. `None` if the rate is unknown or nothing arrives.
    #[must_use]
    pub fn remaining_seconds(&self) -> Option<u64> {
        let received = *self.received_bytes.known()?;
        let remaining = self.remaining_bytes()?;
        if !is_past_warm_up(received, received + remaining, self.elapsed_seconds?) {
            return None;
        }
        remaining.checked_div(self.bytes_per_second()?)
    }
}

fn sst_process_on(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    side: TransferSide,
) -> Option<&SstProcess> {
    member_datadir_state(snapshot, ordinal)?
        .sst_process
        .as_ref()
        .filter(|copying| copying.side == side)
}

fn measured_bytes(
    snapshot: &Snapshot,
    ordinal: Option<Ordinal>,
    process: Option<&SstProcess>,
    missing_member_reason: &str,
) -> Fact<u64> {
    let failure = |text: &str| Why::Failed(text.to_owned());
    let Some(member) = ordinal.and_then(|ordinal| snapshot.members.get(&ordinal)) else {
        return Fact::Unknown(failure(missing_member_reason));
    };

    match (&member.data_dir, process) {
        (Fact::Unknown(why), _) => Fact::Unknown(why.clone()),
        (_, None) => Fact::Unknown(failure(
            "no script of a state transfer runs in the container",
        )),
        (_, Some(process)) => Fact::from(process.data_size_bytes.ok_or_else(|| {
            failure("the files of the data directory could not be counted in time")
        })),
    }
}

/// A number of bytes for the user: `512 KiB`, `45 MiB`, `1.9 GiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ByteSize(pub u64);

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < 1 << 10 {
            return write!(f, "{} B", self.0);
        }

        let units = ["KiB", "MiB", "GiB", "TiB"];
        let unit = (1..units.len())
            .rev()
            .find(|unit| self.0 >> (10 * (unit + 1)) > 0)
            .unwrap_or(0);
        let tenths = (u128::from(self.0) * 10) >> (10 * (unit + 1));
        // One decimal where there is one digit before it, and none for KiB.
        if tenths < 100 && unit > 0 {
            write!(f, "{}.{} {}", tenths / 10, tenths % 10, units[unit])
        } else {
            write!(f, "{} {}", tenths / 10, units[unit])
        }
    }
}

#[cfg(test)]
mod tests;
