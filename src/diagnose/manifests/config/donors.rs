//! The lines of an option file with which Galera members prefer certain donors. A member that
//! restarts by itself reads them, although it keeps the pod template of its revision.

use std::collections::BTreeMap;

use serde_json::Value;

use model::kubernetes::object_edit::{EditedObject, FieldChange, ObjectEdit};
use model::option_file::is_plain_value;

use super::ClusterConfig;
use super::declarations::Addition;

/// mariadb-operator restores its ConfigMaps, but keeps this folder on a volume of each member.
pub const OPERATOR_DONORS_FILE: &str = "/etc/mysql/mariadb.conf.d/2-donors.cnf";

const OPTION: &str = "wsrep_sst_donor";
const BLOCK_START: &str = "\n# Until `kubectl mariadb upgrade` is finished or undone:\n[mysqld]\n";

/// The lines for these node names. With the last comma, any member may be the donor if none of them
/// can, so the lines keep no member from joining.
#[must_use]
pub fn donor_block(names: &[String]) -> String {
    format!("{BLOCK_START}{OPTION}={},\n", names.join(","))
}

/// The offset and the text of the lines of [`donor_block`] in a file, as far as they are still there.
fn find_block(text: &str) -> Option<(usize, &str)> {
    let start = text.find(BLOCK_START)?;
    let mut lines = text[start + BLOCK_START.len()..].split_inclusive('\n');
    let option = lines.next().filter(|line| line.starts_with(OPTION));
    Some((
        start,
        &text[start..start + BLOCK_START.len() + option.map_or(0, str::len)],
    ))
}

fn text_edit(config_map: &str, pointer: String, change: FieldChange) -> ObjectEdit {
    ObjectEdit {
        description: format!("change {OPTION} in configmap/{config_map}"),
        object: EditedObject::ConfigMap(config_map.to_owned()),
        changes: vec![(pointer, change)],
    }
}

/// The edits that put `block` in the place of the lines that these ConfigMaps have.
#[must_use]
pub fn replace_donor_blocks(config_maps: &BTreeMap<String, Value>, block: &str) -> Vec<ObjectEdit> {
    let mut edits = Vec::new();
    for (name, object) in config_maps {
        for (key, text) in object["data"].as_object().into_iter().flatten() {
            if let Some((offset, old)) = text.as_str().and_then(find_block) {
                let (from, to) = (old.to_owned(), block.to_owned());
                let change = FieldChange::Text { offset, from, to };
                edits.push(text_edit(name, format!("/data/{key}"), change));
            }
        }
    }
    edits
}

impl ClusterConfig<'_> {
    /// The edits of ConfigMaps with which all members prefer those whose settings were read.
    ///
    /// # Errors
    /// Why that is not possible.
    pub fn prefer_members_as_donors(&self) -> Result<Vec<ObjectEdit>, String> {
        let names = self.members.values().filter_map(|config| {
            let name = &config.variable("wsrep_node_name")?.1.value;
            (!name.is_empty() && is_plain_value(name)).then(|| name.clone())
        });
        let block = donor_block(&Vec::from_iter(names));
        let first = self.members.values().next();
        let (config, objects) = first
            .and_then(|config| Some((config, config.objects.as_ref()?)))
            .filter(|_| block != donor_block(&[]))
            .ok_or("the names of the members cannot be read")?;

        let config_maps = &objects.sources.config_maps;
        let edits = replace_donor_blocks(config_maps, &block);
        if !edits.is_empty() {
            return Ok(edits);
        }
        if let Some(own) = config.declarations_of(OPTION).next_back()
            && !own.value.is_empty()
        {
            return Err(format!("{OPTION} is set in {}", own.place));
        }

        let mut files = (config.openings.iter().rev())
            .filter(|opening| matches!(opening.addition, Addition::Lines { .. }));
        let edit = files.find_map(|opening| {
            let (EditedObject::ConfigMap(name), pointer) = opening.place.field.as_ref()? else {
                return None;
            };
            let change = FieldChange::Text {
                offset: config_maps[name].pointer(pointer)?.as_str()?.len(),
                from: String::new(),
                to: block.clone(),
            };
            Some(text_edit(name, pointer.clone(), change))
        });
        let edit = edit.ok_or("no option file comes from a ConfigMap that may be edited")?;
        Ok(vec![edit])
    }
}
