use super::*;

#[test]
fn a_managed_identity_is_used_only_on_request() {
    let credential_type = |variables: &[(&str, &str)]| {
        let environment = ObjectStoreEnvironment::from_variables(variables);
        AzureStorageAccount::from_environment(&environment).credential_type(&environment)
    };
    assert_eq!(credential_type(&[("AZURE_CLIENT_ID", "a")]), None);
    assert_eq!(
        credential_type(&[("KUBECTL_MARIADB_CLOUD_METADATA", "true")]),
        Some("managed_identity")
    );
    assert_eq!(
        credential_type(&[(
            "AZURE_STORAGE_CONNECTION_STRING",
            "AccountName=a;AccountKey=b=="
        )]),
        Some("access_key")
    );
}
