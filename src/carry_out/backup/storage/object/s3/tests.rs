use super::*;

#[test]
fn the_address_of_a_bucket_fits_its_name_and_region() {
    let environment = ObjectStoreEnvironment::default();
    let settings = S3Settings {
        environment: &environment,
        profile: AwsProfile::load(&environment).unwrap(),
    };
    for (bucket, endpoint, region, expected) in [
        (
            "shop",
            None,
            "eu-west-1",
            "https://shop.s3.eu-west-1.amazonaws.com",
        ),
        (
            "a.b",
            None,
            "eu-west-1",
            "https://s3.eu-west-1.amazonaws.com/a.b",
        ),
        (
            "shop",
            None,
            "cn-north-1",
            "https://shop.s3.cn-north-1.amazonaws.com.cn",
        ),
        (
            "shop",
            Some("https://host/v1/s3"),
            "auto",
            "https://host/v1/s3/shop",
        ),
    ] {
        assert_eq!(
            settings.bucket_url(bucket, endpoint, region).unwrap(),
            expected
        );
    }
    assert!(settings.should_send_checksums(None));
    assert!(!settings.should_send_checksums(Some("https://storage.googleapis.com")));
}
