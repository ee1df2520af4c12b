use object_store::client::{HttpError, HttpErrorKind};

use model::failure::Exit;

use super::*;

#[test]
fn an_unreachable_store_has_another_exit_code_than_a_rejection() {
    let exit_of = |source| {
        let error = object_store::Error::Generic {
            store: "S3",
            source,
        };
        Failure::from(StorageError::from(error)).exit_code()
    };
    let refused = io::Error::from(io::ErrorKind::ConnectionRefused);

    assert_eq!(exit_of("<Code>NoSuchBucket</Code>".into()), Exit::Failed);
    assert_eq!(
        exit_of(Box::new(HttpError::new(HttpErrorKind::Connect, refused))),
        Exit::Unobserved
    );
}
