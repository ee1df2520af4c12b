use proptest::prelude::*;
use uuid::uuid;

use super::*;
use crate::testing::fixture;

#[test]
fn a_running_member_lists_its_view() {
    let view = Gvwstate::parse(fixture!("galera-10.11/running-3of3-gvwstate.dat")).unwrap();
    assert_eq!(view.my_uuid, uuid!("2ec756a1-e4f6-11f1-b132-2eafade3384b"));
    assert_eq!(
        (view.view_uuid, view.view_number, view.is_bootstrap_view),
        (view.my_uuid, 3, false)
    );
    let members: Vec<Uuid> = view.segments_by_member.into_keys().collect();
    assert_eq!(
        members,
        [
            uuid!("2ec756a1-e4f6-11f1-b132-2eafade3384b"),
            uuid!("2f122a51-e4f6-11f1-aad5-ae3a36a931d5"),
            uuid!("326b0de1-e4f6-11f1-953a-3fea78fb3f35"),
        ]
    );
}

#[test]
fn real_files_are_printed_byte_for_byte() {
    for text in [
        fixture!("galera-10.11/running-3of3-gvwstate.dat"),
        fixture!("galera-10.11/e4-after-kill9-gvwstate.dat"),
        fixture!("galera-10.11/e4-pc-recovery-zero-uuid-n3-gvwstate.dat"),
        fixture!("galera-10.11/nonprimary-1of3-n2-gvwstate.dat"),
        fixture!("galera-11.8/kill9-all-n3-gvwstate.dat"),
    ] {
        assert_eq!(Gvwstate::parse(text).unwrap().to_string(), text);
    }
}

#[test]
fn a_view_made_by_automatic_recovery_is_marked() {
    let view = Gvwstate::parse(fixture!(
        "galera-10.11/e4-pc-recovery-zero-uuid-n1-gvwstate.dat"
    ))
    .unwrap();
    assert!(view.is_bootstrap_view);
    assert_eq!(view.view_number, 13);
}

#[test]
fn damage_is_an_error_that_names_the_line() {
    let uuid = "2ec756a1-e4f6-11f1-b132-2eafade3384b";
    for (text, problem) in [
        (String::new(), "it has no `view_id:` line"),
        (
            format!("view_id: 3 {uuid} 3\n"),
            "it has no `my_uuid:` line",
        ),
        (
            format!("my_uuid: {uuid}\nview_id: 3 {uuid} 3\n"),
            "it has no `bootstrap:` line",
        ),
        (
            format!("view_id: 2 {uuid} 3\n"),
            "the view is of type 2, not 3 (Primary)",
        ),
        (
            format!("view_id: 3 {uuid}\n"),
            &format!("the line `view_id: 3 {uuid}` ends too early"),
        ),
        ("my_uuid: 2ec756a1\n".to_owned(), "`2ec756a1` is no UUID"),
    ] {
        assert_eq!(
            Gvwstate::parse(&text).unwrap_err().to_string(),
            problem,
            "{text:?}"
        );
    }
}

#[test]
fn a_restarted_server_is_known_by_its_old_id() {
    let id = |text: &str| text.parse::<Uuid>().expect("a UUID");
    let before = id("b43f2610-e559-11f1-a17c-db0237403a8c");
    assert!(is_same_server(before, before));
    assert!(is_same_server(
        before,
        id("b43f2610-e559-11f1-a17d-db0237403a8c")
    ));
    assert!(!is_same_server(
        before,
        id("b43f2611-e559-11f1-a17c-db0237403a8c")
    ));
    assert!(!is_same_server(
        before,
        id("b43f2610-e559-11f1-a17c-db0237403a8d")
    ));
}

proptest! {
    #[test]
    fn what_is_printed_reads_back(
        my_uuid: u128, view_uuid: u128, view_number: u64, is_bootstrap_view: bool,
        segments_by_member in proptest::collection::btree_map(any::<u128>().prop_map(Uuid::from_u128), any::<u8>(), 0..5),
    ) {
        let (my_uuid, view_uuid) = (Uuid::from_u128(my_uuid), Uuid::from_u128(view_uuid));
        let view = Gvwstate { my_uuid, view_uuid, view_number, is_bootstrap_view, segments_by_member };
        prop_assert_eq!(Gvwstate::parse(&view.to_string()), Ok(view));
    }
}
