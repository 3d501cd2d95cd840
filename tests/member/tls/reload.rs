//! Certificates that are replaced while the server runs.

use std::fs;
use std::time::Duration;

use keystead_tests::{Authority, kinds};

use super::{Secured, TIMEOUT, client, start};

#[tokio::test]
async fn new_connections_use_a_replaced_certificate_and_old_ones_stay_open() {
    for kind in kinds() {
        let secured = Secured::new();
        let ca = &secured.authority.ca;
        let Some(server) = start(kind, &secured.flags(), ca, None).await else {
            continue;
        };
        let old = client(&server, ca, None).with_deadline(TIMEOUT);
        old.put("a", "1")
            .await
            .expect("the client trusts the certificate");
        // Replace the files with a certificate of another authority.
        let directory = tempfile::tempdir().expect("a directory");
        let next = Authority::new(directory.path(), "next");
        let issued = next.issue("server");
        for (from, to) in [
            (&issued.certificate, &secured.server.certificate),
            (&issued.key, &secured.server.key),
        ] {
            fs::copy(from, to).expect("it can be replaced");
        }
        let new = client(&server, &next.ca, None).with_deadline(TIMEOUT);
        new.put("a", "2")
            .await
            .expect("the server uses the new certificate");
        let late = client(&server, ca, None).with_deadline(Duration::from_secs(1));
        late.get("a")
            .await
            .expect_err("the server no longer uses the old certificate");
        let now = old.get("a").await.expect("the old connection stays open");
        assert_eq!(now.map(|it| it.version), Some(2), "{kind:?}");
    }
}
