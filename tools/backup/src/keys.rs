//! Encryption with age. The backup agent needs only public keys; the private ones are needed to
//! restore and to verify.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use age::{DecryptError, Decryptor, Encryptor, IdentityFile, pq, x25519};

use crate::error::Error;

/// A public key of age: `age1...`, or the post-quantum `age1pq1...`.
#[derive(Clone)]
pub struct Recipient {
    text: String,
    key: Arc<dyn age::Recipient + Send + Sync>,
}

/// The public keys to which the backup agent encrypts. Without any, it does not encrypt.
#[derive(Clone, Default)]
pub struct Recipients(Vec<Recipient>);

/// Private keys of age.
#[derive(Clone, Default)]
pub struct Identities(Arc<[Box<dyn age::Identity + Send + Sync>]>);

impl FromStr for Recipient {
    type Err = &'static str;

    #[expect(
        deprecated,
        reason = "most releases of age-keygen make only classic keys"
    )]
    fn from_str(text: &str) -> Result<Recipient, Self::Err> {
        let key: Arc<dyn age::Recipient + Send + Sync> = match text.parse::<x25519::Recipient>() {
            Ok(key) => Arc::new(key),
            Err(_) => Arc::new(text.parse::<pq::Recipient>().map_err(
                |_| "a recipient is a public key that begins with age1, as `age-keygen` prints it",
            )?),
        };
        let text = text.to_ascii_lowercase();
        Ok(Recipient { text, key })
    }
}

impl Recipients {
    /// Each recipient can decrypt by itself.
    ///
    /// # Errors
    /// [`Error::Recipients`], if only some of the keys are post-quantum.
    pub fn new(mut recipients: Vec<Recipient>) -> Result<Recipients, Error> {
        recipients.sort_by(|one, other| one.text.cmp(&other.text));
        recipients.dedup_by(|one, other| one.text == other.text);
        let recipients = Recipients(recipients);
        if !recipients.is_empty() {
            recipients.encrypt(&[])?;
        }
        Ok(recipients)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Identifies the set of keys. 0 if it is empty.
    pub(crate) fn checksum(&self) -> u32 {
        self.0.iter().fold(0, |checksum, recipient| {
            keystead_checksum::crc32c_append(checksum, recipient.text.as_bytes()).max(1)
        })
    }

    pub(crate) fn encrypt(&self, plain: &[u8]) -> Result<Vec<u8>, Error> {
        let keys = self.0.iter().map(|it| &*it.key as &dyn age::Recipient);
        let encryptor = Encryptor::with_recipients(keys);
        let encryptor = encryptor.map_err(|error| Error::Recipients(error.to_string()))?;
        let encrypted = encryptor.wrap_output(Vec::new()).and_then(|mut writer| {
            writer.write_all(plain)?;
            writer.finish()
        });
        Ok(encrypted.expect("writing to memory does not fail"))
    }
}

impl Identities {
    /// Reads files as `age-keygen` writes them.
    ///
    /// # Errors
    /// [`Error::Identity`].
    pub fn read(paths: &[PathBuf]) -> Result<Identities, Error> {
        let mut all = Vec::new();
        for path in paths {
            let read = || {
                let file = IdentityFile::from_buffer(BufReader::new(File::open(path)?))?;
                file.into_identities().map_err(io::Error::other)
            };
            all.extend(read().map_err(|error| Error::Identity(path.clone(), error))?);
        }
        Ok(Identities(all.into()))
    }

    /// `None` if no key fits.
    pub(crate) fn decrypt(&self, encrypted: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let keys = self.0.iter().map(|key| &**key as &dyn age::Identity);
        let reader = Decryptor::new_buffered(encrypted).and_then(|it| it.decrypt(keys));
        let mut plain = Vec::with_capacity(encrypted.len());
        match reader {
            Ok(mut reader) => reader.read_to_end(&mut plain).map(|_| Some(plain)),
            Err(DecryptError::NoMatchingKeys) => Ok(None),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}
