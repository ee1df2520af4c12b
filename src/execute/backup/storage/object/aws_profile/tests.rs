use super::*;

#[test]
fn only_the_named_profile_and_its_s3_settings_are_read() {
    let text = "[default]\nregion = us-east-1\n\n[profile shop] # prod\r\nRegion=eu-west-1\n\
                # output = json\nsts =\n  endpoint_url = https://sts\ns3 =\n  addressing_style = virtual\n\
                aws_secret_access_key = a=b\n[sso-session shop]\nsso_region = x\n";
    let settings = parse_profile_section(text, "shop", "s3");
    let settings: Vec<_> = settings
        .iter()
        .map(|(key, value)| format!("{key} {value}"))
        .collect();
    assert_eq!(
        settings,
        [
            "addressing_style virtual",
            "aws_secret_access_key a=b",
            "region eu-west-1"
        ]
    );
}
