use super::*;

/// Lets tests name a step by its stored form, which they thereby pin.
impl PartialEq<&str> for StepId {
    fn eq(&self, stored: &&str) -> bool {
        *self == Self::from((*stored).to_owned())
    }
}

pub(super) fn example<T: Subject>() -> T {
    let texts = ["my-bootstrap-1", "3"];
    texts.into_iter().find_map(T::load).unwrap()
}

#[test]
fn every_id_is_read_as_it_was_stored() {
    let several = StepId::Start(vec![Ordinal::new(1), Ordinal::new(2)]);
    let unknown = StepId::Unknown("stop the clock of db-1".to_owned());
    for id in examples().into_iter().chain([several, unknown]) {
        let stored = serde_json::to_value(&id).unwrap();
        assert_eq!(serde_json::from_value::<StepId>(stored).unwrap(), id);
    }
}
