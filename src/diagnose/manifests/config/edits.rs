//! The edits of objects that make a change of settings last.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use model::failure::Failure;
use model::kubernetes::object_edit::{FieldChange, ObjectEdit};
use model::names::Ordinal;
use model::option_file::{end_of_line, format_option, is_plain_value};

use super::declarations::{Addition, IMAGE, MemberConfig, Spot};
use super::mounts::Place;
use super::values::Assignment;

/// The changes of one field. Members that share it ask for the same ones.
struct FieldEdit {
    member: Ordinal,
    replaced: BTreeMap<Spot, Assignment>,
    added: BTreeMap<Addition, BTreeSet<Assignment>>,
}

#[derive(Default)]
pub(super) struct EditCollector(BTreeMap<Place, FieldEdit>);

/// The edit of one field.
#[derive(Clone, Debug)]
pub struct SettingsEdit {
    /// A member whose workload has the field.
    pub member: Ordinal,
    pub edit: ObjectEdit,
    pub place: String,
    /// Otherwise it changes arguments, which only a restart can prove.
    pub is_option_file: bool,
    /// What the field gets, in its own form. Empty if settings are removed.
    pub lines: Vec<String>,
}

fn as_line(assignment: &Assignment) -> Option<String> {
    Some(
        match (assignment.name.as_str(), assignment.value.as_deref()?) {
            ("log_bin", "OFF") => "skip_log_bin".to_owned(),
            (name, _) if assignment.is_bare => name.to_owned(),
            (name, value) => format_option(name, value),
        },
    )
}

pub(super) fn as_argument(assignment: &Assignment) -> Option<String> {
    Some(
        match (assignment.name.as_str(), assignment.value.as_deref()?) {
            ("log_bin", "OFF") => "--skip_log_bin".to_owned(),
            _ => format!("--{assignment}"),
        },
    )
}

/// Kubernetes would expand `$(NAME)`.
fn as_item(assignment: &Assignment) -> Option<String> {
    Some(as_argument(assignment)?.replace('$', "$$"))
}

impl EditCollector {
    fn field(&mut self, place: &Place, member: Ordinal) -> &mut FieldEdit {
        self.0.entry(place.clone()).or_insert_with(|| FieldEdit {
            member,
            replaced: BTreeMap::new(),
            added: BTreeMap::new(),
        })
    }

    /// Edits every declaration of a setting, so that none contradicts the value, and adds one if
    /// the last cannot be edited. `is_declared_value` tells whether a declaration can stay.
    pub fn add(
        &mut self,
        (member, config): (Ordinal, &MemberConfig<'_>),
        assignment: &Assignment,
        is_declared_value: impl Fn(&str, &str) -> bool,
    ) -> Result<(), Failure> {
        let is_plain = assignment.value.as_deref().is_none_or(is_plain_value);
        let (mut last_obstacle, mut is_in_image) = (None, false);
        let mut is_settled = assignment.value.is_none();
        for (index, declared) in config.declarations.iter().enumerate() {
            if declared.key() != assignment.key() {
                continue;
            }
            let is_right = declared.unknown_word.is_none()
                && is_declared_value(&declared.name, &declared.value);
            let can_edit = !declared.spots.is_empty()
                && (is_plain
                    || !declared
                        .spots
                        .iter()
                        .any(|(_, spot)| matches!(spot, Spot::Word { .. })));
            if can_edit && !is_right {
                for (place, spot) in &declared.spots {
                    self.field(place, member)
                        .replaced
                        .insert(spot.clone(), assignment.clone());
                }
            }
            // The next image may have another option file.
            is_in_image = is_right && declared.place.object == IMAGE;
            is_settled = can_edit || (is_right && !is_in_image) || assignment.value.is_none();
            last_obstacle = Some((index, declared));
        }
        if is_settled {
            return Ok(());
        }

        let openings = config.openings.iter().filter(|opening| {
            let takes_value =
                is_plain || matches!(opening.addition, Addition::Lines { .. } | Addition::Items);
            takes_value && last_obstacle.is_none_or(|(index, _)| index < opening.position)
        });
        // A file spares the restart.
        let Some(opening) =
            openings.max_by_key(|opening| matches!(opening.addition, Addition::Lines { .. }))
        else {
            if is_in_image {
                return Ok(());
            }
            let (name, pod) = (&assignment.name, member.name());
            return Err(match last_obstacle {
                Some((_, declared)) => Failure::refused(format!("{name} of {pod} is set in {}, which this command cannot edit or override", declared.place))
                    .with_hint("change it there, and run `kubectl mariadb restart`"),
                None => Failure::refused(format!("{pod} has no option file from a ConfigMap, and no arguments that this command could add to"))
                    .with_hint("mount a ConfigMap with a .cnf file where the image reads it, such as /etc/mysql/conf.d, and repeat this command"),
            });
        };
        let added = self
            .field(&opening.place, member)
            .added
            .entry(opening.addition.clone());
        added.or_default().insert(assignment.clone());
        Ok(())
    }

    pub(crate) fn into_edits(self) -> Vec<SettingsEdit> {
        self.0
            .into_iter()
            .filter_map(|(place, field)| field.into_edit(&place))
            .collect()
    }
}

impl FieldEdit {
    fn into_edit(self, place: &Place) -> Option<SettingsEdit> {
        let (object, pointer) = place.field.clone()?;
        let mut changes = Vec::new();
        for (spot, assignment) in &self.replaced {
            changes.push(match spot {
                Spot::Line { offset, text } => {
                    let indent = &text[..text.len() - text.trim_start().len()];
                    let end = end_of_line(text);
                    let to = as_line(assignment)
                        .map_or_else(String::new, |line| format!("{indent}{line}{end}"));
                    FieldChange::Text {
                        offset: *offset,
                        from: text.clone(),
                        to,
                    }
                }
                Spot::Word { offset, text } => FieldChange::Text {
                    offset: *offset,
                    from: text.clone(),
                    to: as_argument(assignment).unwrap_or_default(),
                },
                Spot::Item(item) => FieldChange::Item {
                    from: json!(item),
                    to: json!(as_item(assignment)),
                },
            });
        }
        for (addition, assignments) in &self.added {
            let words = Vec::from_iter(assignments.iter().filter_map(as_argument)).join(" ");
            let insert = |offset: &usize, to| FieldChange::Text {
                offset: *offset,
                from: String::new(),
                to,
            };
            let append = |to| FieldChange::Item {
                from: Value::Null,
                to,
            };
            match addition {
                Addition::Lines {
                    offset,
                    prefix,
                    line_break,
                } => {
                    let lines =
                        Vec::from_iter(assignments.iter().filter_map(as_line)).join(line_break);
                    changes.push(insert(offset, format!("{prefix}{lines}{line_break}")));
                }
                Addition::Words { offset } => changes.push(insert(offset, format!(" {words}"))),
                Addition::Items => changes.extend(
                    assignments
                        .iter()
                        .map(|assignment| append(json!(as_item(assignment)))),
                ),
                Addition::Variable(name) => {
                    changes.push(append(json!({"name": name, "value": words})));
                }
            }
        }
        // From the end of a text, so that no change moves another.
        changes.sort_by_key(|change| match change {
            FieldChange::Text { offset, .. } => std::cmp::Reverse(*offset),
            _ => std::cmp::Reverse(0),
        });

        let assignments =
            BTreeSet::from_iter(self.replaced.values().chain(self.added.values().flatten()));
        let is_file = self
            .replaced
            .keys()
            .any(|spot| matches!(spot, Spot::Line { .. }))
            || self
                .added
                .keys()
                .any(|addition| matches!(addition, Addition::Lines { .. }));
        let lines = Vec::from_iter(assignments.iter().copied().filter_map(if is_file {
            as_line
        } else {
            as_item
        }));
        let list = Vec::from_iter(assignments.iter().map(ToString::to_string)).join(" ");
        let description = if lines.is_empty() {
            format!("remove {list} from {place}")
        } else {
            format!("set {list} in {place}")
        };
        let changes = changes
            .into_iter()
            .map(|change| (pointer.clone(), change))
            .collect();
        Some(SettingsEdit {
            member: self.member,
            edit: ObjectEdit {
                description,
                object,
                changes,
            },
            place: place.to_string(),
            is_option_file: is_file,
            lines,
        })
    }
}
