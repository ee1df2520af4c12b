//! Kubernetes objects as JSON.

use serde_json::Value;

/// The items of a list that may be missing.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Sets a field and creates its parents, or removes it for `Null`. `None` if a parent is no object.
pub fn set_at(object: &mut Value, pointer: &str, value: Value) -> Option<()> {
    let (parent, name) = pointer.rsplit_once('/')?;
    if object.pointer(parent).is_none() {
        set_at(object, parent, serde_json::json!({}))?;
    }
    let fields = object.pointer_mut(parent)?.as_object_mut()?;
    match value {
        Value::Null => fields.remove(name),
        value => fields.insert(name.to_owned(), value),
    };
    Some(())
}
