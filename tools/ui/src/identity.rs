//! Identifies the user whose credentials `keystead ui` adds to requests. The web UI needs the name
//! to ask which keys that user may read.

use std::fs;
use std::path::Path;

use keystead_client::ConnectOptions;
use keystead_web_ui::Identity;
use x509_parser::pem::Pem;

/// A password counts before a certificate, as it does for the cluster.
pub(crate) fn describe(connect: &ConnectOptions) -> Option<Identity> {
    if let Some(credentials) = &connect.credentials {
        let user = credentials.user.clone();
        return Some(Identity::Password { user });
    }
    let user = common_name(&connect.tls.identity.as_ref()?.certificate);
    Some(Identity::Certificate { user })
}

/// The common name of the file's first certificate. Of several names, the cluster takes the last.
fn common_name(path: &Path) -> Option<String> {
    let file = fs::read(path).ok()?;
    let mut blocks = Pem::iter_from_buffer(&file).map_while(Result::ok);
    let block = blocks.find(|block| block.label == "CERTIFICATE")?;
    let certificate = block.parse_x509().ok()?;
    let name = certificate.subject().iter_common_name().last()?;
    name.as_str().ok().map(str::to_owned)
}
