//! Checks the lines that the user wants to set. The server's program judges those that are no variable.

use model::cluster::settings::{ServerSettings, Variable, normalize_name, split_option};
use model::containers::redaction::is_secret_name;
use model::failure::Failure;

use super::ClusterConfig;
use super::declarations::MemberConfig;
use super::values::{
    Assignment, check_value, is_repeatable, is_secret, line_key, suggest_name, why_fixed,
};

/// What the server's program says about options.
#[derive(Clone, Debug, Default)]
pub struct OptionsAnswer {
    /// Why it would not start, or would start without a plugin.
    pub errors: Vec<String>,
    /// About options that it accepts, and ignores.
    pub warnings: Vec<String>,
}

impl OptionsAnswer {
    /// `log` is what the program has written before it ended with `exit_code`.
    #[must_use]
    pub fn from_log(exit_code: u8, log: &str, tried: &[String]) -> Self {
        let messages = |label| {
            log.lines()
                .filter_map(move |line| Some(line.split_once(label)?.1))
        };
        let is_about_tried = |message: &&str| {
            tried.iter().any(|argument| {
                let (name, value) = split_option(argument);
                let word = value
                    .filter(|_| is_repeatable(&normalize_name(name)))
                    .unwrap_or(name);
                normalize_name(message).contains(&normalize_name(word))
            })
        };
        let without_program = |message: &str| {
            let message = message.split_once("d: ").map_or(message, |(_, rest)| rest);
            message.trim_end_matches('.').to_owned()
        };
        let errors =
            messages("[ERROR] ").filter(|message| exit_code != 0 || is_about_tried(message));
        let mut errors = Vec::from_iter(errors.map(without_program));
        if errors.is_empty() && exit_code != 0 {
            errors.push(format!("its program ends with exit code {exit_code}"));
        }
        let warnings = messages("[Warning] ").filter(is_about_tried);
        Self {
            errors,
            warnings: warnings.map(str::to_owned).collect(),
        }
    }
}

impl ClusterConfig<'_> {
    /// The wish in the names of this server. `unset` of a repeatable option means each of its lines.
    pub(super) fn resolve_wish(&self, wish: &Assignment) -> Vec<Assignment> {
        let Some(config) = self.members.values().next() else {
            return vec![wish.clone()];
        };
        let (typed, repeated_value) = split_option(&wish.name);
        let text = wish.value.as_deref().filter(|_| !wish.is_bare);
        let (mut name, text) = config.settings.resolve_option(typed, text);
        if wish.value.is_none() {
            let mut keys = vec![line_key(&name, repeated_value)];
            if !is_repeatable(&name) {
                keys = vec![name];
            } else if repeated_value.is_none() && config.declarations_of(&name).next().is_some() {
                keys = config
                    .declarations_of(&name)
                    .map(|declared| declared.key())
                    .collect();
            }
            return keys
                .into_iter()
                .map(|key| Assignment::new(key, None))
                .collect();
        }

        let mut configs = self.members.values();
        let is_variable = configs.all(|config| config.variable(&name).is_some());
        if !is_variable && normalize_name(typed).starts_with("loose_") {
            name = format!("loose_{name}");
        }
        let is_bare = text.is_none() && !is_variable;
        vec![Assignment {
            name,
            value: text.or_else(|| wish.value.clone()),
            is_bare,
        }]
    }

    /// The arguments that only the server's program can judge.
    #[must_use]
    pub fn options_to_try(&self, wishes: &[Assignment]) -> Vec<String> {
        let needs_trial = |wish: &Assignment| {
            let mut configs = self.members.values();
            wish.value
                .as_ref()
                .is_some_and(|value| !value.contains(char::is_control))
                && !wish.name.starts_with("loose_")
                && why_fixed(&wish.name).is_none()
                && !is_secret_name(&wish.name)
                && configs.any(|config| config.variable(&wish.name).is_none())
        };
        let resolved = wishes.iter().flat_map(|wish| self.resolve_wish(wish));
        resolved
            .filter(needs_trial)
            .map(|wish| format!("--{wish}"))
            .collect()
    }

    /// A resolved wish, with its value as an option takes it.
    pub(super) fn check_wish(
        &self,
        wish: &Assignment,
        answer: &OptionsAnswer,
    ) -> Result<Assignment, Failure> {
        let (name, cluster) = (
            wish.name.trim_start_matches("loose_"),
            &self.snapshot.target.name,
        );
        if let Some(reason) = why_fixed(name) {
            let hint = format!(
                "if you must, change it in your manifest; `kubectl mariadb config show {cluster} {name}` shows where it is set"
            );
            return Err(
                Failure::refused(format!("{name} is not changed, because it {reason}"))
                    .with_hint(hint),
            );
        }

        let mut checked = wish.clone();
        for (member, config) in &self.members {
            let variable = config.variable(name).map(|(_, variable)| variable);
            let mut texts = wish
                .value
                .iter()
                .chain(variable.map(|variable| &variable.value));
            if texts.any(|text| is_secret(name, variable, text))
                || (variable.is_none() && is_secret_name(name))
            {
                return Err(Failure::refused(format!(
                    "{name} may hold a secret, which would be stored in the clear"
                ))
                .with_hint("put it into an option file that a Secret provides"));
            }
            if variable.is_none() {
                self.check_option(config, &self.snapshot.pod_name(*member), wish, answer)?;
            }
            if let Some(text) = &wish.value {
                checked.value = Some(check_value(
                    name,
                    variable.unwrap_or(&Variable::default()),
                    text,
                )?);
            }
        }
        Ok(checked)
    }

    /// Checks a wish whose name is no variable of this server.
    fn check_option(
        &self,
        config: &MemberConfig<'_>,
        pod: &str,
        wish: &Assignment,
        answer: &OptionsAnswer,
    ) -> Result<(), Failure> {
        let (name, cluster) = (&wish.name, &self.snapshot.target.name);
        let is_unknown = |error: &String| error.starts_with("unknown ") && error.contains(name);
        let is_missing = match &wish.value {
            None => config.declarations_of(name).next().is_none(),
            // For a later version: this one ignores it.
            Some(_) if name.starts_with("loose_") => return Ok(()),
            Some(_) => answer.errors.iter().any(is_unknown) || is_cut_name(config.settings, name),
        };
        if is_missing {
            let hint = match suggest_name(config.settings, name) {
                Some(meant) => format!("did you mean {meant}?"),
                None => format!("`kubectl mariadb config show {cluster} '*'` lists all settings"),
            };
            return Err(Failure::usage(format!("{pod} has no setting {name}")).with_hint(hint));
        }
        // The server stops at the first error, and an unknown name of another wish has its own message.
        match answer
            .errors
            .iter()
            .find(|error| !error.starts_with("unknown "))
        {
            Some(error) => Err(Failure::usage(format!(
                "the server of {pod} rejects this: {error}"
            ))),
            None => Ok(()),
        }
    }
}

/// Whether `name` ends within a word of a variable's name. The server would guess which one is meant.
fn is_cut_name(settings: &ServerSettings, name: &str) -> bool {
    let mut rests = settings
        .variables
        .keys()
        .filter_map(|other| other.strip_prefix(name));
    rests.any(|rest| !rest.starts_with('_'))
}
