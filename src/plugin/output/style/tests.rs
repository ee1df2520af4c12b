use super::*;

#[test]
fn the_flag_wins_over_the_environment_and_that_over_the_terminal() {
    let auto = |pairs: &[(&str, &str)], is_terminal| {
        let env = pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        should_use_colour(ColourMode::Auto, &env, is_terminal)
    };
    assert!(auto(&[], true));
    assert!(!auto(&[], false));
    assert!(!auto(&[("TERM", "dumb")], true));
    assert!(!auto(&[("NO_COLOR", "1")], true));
    assert!(auto(&[("NO_COLOR", "")], true));
    assert!(auto(&[("CLICOLOR_FORCE", "1")], false));
    assert!(!auto(&[("CLICOLOR_FORCE", "0")], true));
    assert!(!auto(&[("NO_COLOR", "1"), ("CLICOLOR_FORCE", "1")], true));
    let no_colour = BTreeMap::from([("NO_COLOR".to_owned(), "1".to_owned())]);
    assert!(should_use_colour(ColourMode::Always, &no_colour, false));
    assert!(!should_use_colour(
        ColourMode::Never,
        &BTreeMap::new(),
        true
    ));
}
