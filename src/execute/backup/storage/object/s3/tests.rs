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

#[test]
fn the_services_section_of_a_profile_gives_the_endpoints() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "[default]\nservices = own\nendpoint_url = https://all\n[profile typo]\nservices = won\n\
                [services own]\ns3 =\n  endpoint_url = https://store\nsqs =\n  endpoint_url = https://queue\n";
    std::fs::write(&file, text).unwrap();
    let endpoints = |variable| {
        let config = ("AWS_CONFIG_FILE", file.path().to_str().unwrap());
        let environment = &ObjectStoreEnvironment::from_variables(&[config, variable]);
        let profile = AwsProfile::load(environment).ok()?;
        let settings = S3Settings {
            environment,
            profile,
        };
        Some([
            settings.custom_endpoint().ok()??,
            settings.sts_endpoint("eu").ok()?,
        ])
    };

    assert_eq!(
        endpoints(("AWS_PROFILE", "default")).unwrap(),
        ["https://store", "https://all"]
    );
    assert_eq!(
        endpoints(("AWS_ENDPOINT_URL", "https://set")).unwrap(),
        ["https://set"; 2]
    );
    assert_eq!(endpoints(("AWS_PROFILE", "typo")), None);
}

#[test]
fn aws_gets_no_checksums_with_a_key_of_the_customer() {
    let environment =
        &ObjectStoreEnvironment::from_variables(&[("AWS_SSE_CUSTOMER_KEY_BASE64", "a")]);
    let profile = AwsProfile::load(environment).unwrap();
    let settings = S3Settings {
        environment,
        profile,
    };
    assert!(!settings.should_send_checksums(None));
    assert!(!settings.should_send_checksums(Some("https://s3.amazonaws.com")));
    assert!(settings.should_send_checksums(Some("https://minio")));
}
