//! Where the arguments of a server come from, and where further ones can go. A text of the pod
//! template or of a start script is known to reach the server only if it is on its command line.

use model::cluster::settings::split_option;
use model::option_file::{is_plain_value, join_arguments};

use super::declarations::{Addition, MemberConfig, Spot};
use super::mounts::{Place, PodObjects};
use crate::manifests::helper::variables::array_items;

impl MemberConfig<'_> {
    pub(super) fn read_arguments(&mut self, workload: &str) {
        let running = &self.settings.arguments;
        let mut pending = self.objects.as_ref().map_or_else(Vec::new, plain_arguments);
        pending.retain(|argument| !running.contains(argument));

        let mut opening = None;
        for argument in running.iter().chain(&pending) {
            let spots = (self.objects.as_ref())
                .map_or_else(Vec::new, |objects| find_argument(objects, argument));
            let elsewhere = Place {
                object: workload.to_owned(),
                part: "start command".to_owned(),
                field: None,
            };
            let place = spots.first().map_or(elsewhere, |(place, _)| place.clone());
            let (name, value) = split_option(&argument[2..]);
            let mut declared = self.declare(name, value, &place);
            declared.is_new = pending.contains(argument);
            declared
                .spots
                .extend(spots.into_iter().filter(|(place, _)| place.field.is_some()));
            // A script passes the options of a role only at some starts.
            let is_role = ["wsrep_new_cluster", "read_only"].contains(&declared.name.as_str());
            if let ([(place, Spot::Word { offset, text })], false) = (&declared.spots[..], is_role)
            {
                let addition = Addition::Words {
                    offset: offset + text.len(),
                };
                opening = Some((place.clone(), addition, self.declarations.len() + 1));
            }
            self.declarations.push(declared);
        }

        let Some(objects) =
            (self.objects.as_ref()).filter(|objects| objects.sources.mariadb.is_none())
        else {
            return;
        };
        let at_end = end_of_arguments(objects)
            .map(|(place, addition)| (place, addition, self.declarations.len()));
        if let Some((place, addition, position)) = at_end.or(opening) {
            self.open(place, addition, position);
        }
    }
}

/// The options that the next pod passes to the server as they are written.
fn plain_arguments(objects: &PodObjects<'_>) -> Vec<String> {
    if objects.set.pod_layout.server_arguments.is_none() {
        return Vec::new();
    }
    let items =
        array_items(objects.container_field("/args", "args").1).filter_map(|item| item.as_str());
    let mut arguments = join_arguments(items);
    arguments.retain(|argument| is_plain_value(argument));
    arguments
}

fn end_of_arguments(objects: &PodObjects<'_>) -> Option<(Place, Addition)> {
    let layout = &objects.set.pod_layout;
    if layout.server_arguments.is_some() {
        return Some((objects.container_field("/args", "args").0, Addition::Items));
    }
    let name = layout.profile.options_variable?;
    let (place, variables) = objects.container_field("/env", name);
    let Some(index) = array_items(variables).position(|variable| variable["name"] == name) else {
        return Some((place, Addition::Variable(name)));
    };
    let (place, text) = objects.container_field(&format!("/env/{index}/value"), name);
    Some((
        place,
        Addition::Words {
            offset: text.as_str()?.len(),
        },
    ))
}

/// The offsets at which `argument` is a word of a script, without quotes of its own.
fn find_words<'a>(text: &'a str, argument: &'a str) -> impl Iterator<Item = usize> {
    let offsets = text.match_indices(argument).map(|(offset, _)| offset);
    offsets.filter(|offset| {
        let (before, after) = (&text[..*offset], &text[offset + argument.len()..]);
        let neighbours =
            [before.chars().next_back(), after.chars().next()].map(|letter| letter.unwrap_or(' '));
        let line = before.rsplit('\n').next().unwrap_or_default();
        is_plain_value(argument)
            && neighbours
                .iter()
                .all(|letter| letter.is_whitespace() || "\"';".contains(*letter))
            && neighbours.iter().any(|letter| letter.is_whitespace())
            && !line.trim_start().starts_with('#')
    })
}

fn find_argument(objects: &PodObjects<'_>, argument: &str) -> Vec<(Place, Spot)> {
    let (mut spots, mut texts) = (Vec::new(), Vec::new());
    let mut add_field = |pointer: String, part: &str| {
        let (place, text) = objects.container_field(&pointer, part);
        texts.push((place, text.as_str().unwrap_or_default()));
    };
    let escaped = argument.replace('$', "$$");
    for list in ["command", "args"] {
        let (place, items) = objects.container_field(&format!("/{list}"), list);
        for (index, item) in array_items(items).enumerate() {
            let is_followed_by_value = !argument.contains('=')
                && items[index + 1]
                    .as_str()
                    .is_some_and(|next| !next.starts_with('-'));
            if *item != escaped {
                add_field(format!("/{list}/{index}"), list);
            } else if !is_followed_by_value {
                spots.push((place.clone(), Spot::Item(escaped.clone())));
            }
        }
    }
    for (index, variable) in array_items(objects.container_field("/env", "env").1).enumerate() {
        add_field(
            format!("/env/{index}/value"),
            variable["name"].as_str().unwrap_or_default(),
        );
    }
    let scripts = objects.set.pod_layout.start_scripts.paths.iter();
    texts.extend(scripts.filter_map(|path| Some(objects.place_of(*objects.own_keys.get(path)?))));

    for (place, text) in texts {
        let word = |offset| {
            (
                place.clone(),
                Spot::Word {
                    offset,
                    text: argument.to_owned(),
                },
            )
        };
        spots.extend(find_words(text, argument).map(word));
    }
    spots
}
