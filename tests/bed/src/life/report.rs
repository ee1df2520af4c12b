//! What a life has shown.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;

/// What must hold after every event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Rule {
    /// An application that worked before still works.
    Application,
    /// Values, definitions and accounts are what was acknowledged, or asked for.
    Data,
    /// The next restart, Job and `kubectl apply` work.
    NextTime,
    /// The last backup of any data stays.
    LastBackup,
    /// "Healthy" is true for the application.
    Truth,
    /// Printed commands work, and lead to Healthy.
    Advice,
    /// On a sound installation, a command does its job or refuses, and changes nothing else.
    Command,
    /// No volume changes its release series unannounced, and none returns to an older one.
    Series,
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

#[derive(Clone, Debug)]
pub struct Harm {
    pub rule: Rule,
    /// The line of the event after which it was seen.
    pub event: String,
    pub message: String,
}

impl fmt::Display for Harm {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{}: after `{}`: {}",
            self.rule, self.event, self.message
        )
    }
}

#[derive(Debug, Default)]
pub struct Report {
    /// Of the life. That of a drawn one is its seed.
    pub name: String,
    pub harms: Vec<Harm>,
    /// Why the life could not be played to its end, if not because of a harm.
    pub obstacle: Option<String>,
    /// How many events have begun, with the closing ones.
    pub events: usize,
    /// The commands of the file, without those that the plugin has printed.
    pub commands: usize,
    /// Those of them that were refused, or lacked a backup to work on.
    pub refusals: usize,
    /// Those of them that ended before they could be interrupted.
    pub missed_interruptions: usize,
    pub duration: Duration,
}

impl Report {
    /// Why the life proves nothing, even if it shows no harm.
    pub fn doubt(&self, max_refusals: Option<usize>) -> Option<String> {
        let has_too_many = self.refusals > max_refusals.unwrap_or(self.commands / 2);
        let refusals = || has_too_many.then(|| "too many commands were refused".to_owned());
        self.obstacle.clone().or_else(refusals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_life_of_refusals_proves_nothing() {
        let report = |refusals| Report {
            commands: 8,
            refusals,
            ..Report::default()
        };
        assert!(report(4).doubt(None).is_none());
        assert!(report(5).doubt(None).is_some());
        assert!(report(1).doubt(Some(0)).is_some());
    }
}
