//! Opens a bucket of S3, Azure or Google Cloud Storage with the settings in the environment.

use std::env;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use keystead_client::text_file::read_secret;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::{AzureConfigKey, MicrosoftAzure, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::path::Path as ObjectPath;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};

use super::transport::Connector;
use crate::error::Error;

pub(super) const SCHEMES: [&str; 3] = ["s3", "az", "gs"];

/// Parts of the names of the variables whose values are JSON or PEM.
const MULTILINE: [&str; 2] = ["SERVICE_ACCOUNT_KEY", "PROXY_CA_CERTIFICATE"];
/// Endings of the names of the variables whose values are sent in a header.
const IN_HEADER: [&str; 4] = ["TOKEN", "KEY_ID", "REGION", "ACCOUNT_NAME"];

/// How often a failed request is repeated, before the caller sees the error.
const RETRIES: usize = 3;
/// The client repeats no request that has lasted longer. A slow transfer must not use that up.
const RETRY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The servers' codes for errors that only another configuration ends. The client has no variants
/// for them in listings.
const REFUSALS: [&str; 9] = [
    "NoSuchBucket",
    "AccessDenied",
    "InvalidAccessKeyId",
    "SignatureDoesNotMatch",
    "AuthenticationRequired",
    "ContainerNotFound",
    "AuthenticationFailed",
    "AuthorizationFailure",
    "AuthorizationPermissionMismatch",
];

pub(super) fn open(url: &str, instance_credentials: bool) -> Result<Arc<dyn ObjectStore>, Error> {
    let invalid = || Error::Url(format!("{url:?}"));
    let (scheme, rest) = url.split_once("://").ok_or_else(invalid)?;
    let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = ObjectPath::parse(prefix).map_err(|_| invalid())?;
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    if name.is_empty() || !name.chars().all(is_name) {
        return Err(invalid());
    }
    let objects: Box<dyn ObjectStore> = match scheme {
        "s3" => Box::new(s3(name, instance_credentials)?),
        "az" => Box::new(azure(name, instance_credentials)?),
        "gs" => Box::new(google(name, instance_credentials)?),
        _ => return Err(invalid()),
    };
    Ok(Arc::new(PrefixStore::new(objects, prefix)))
}

/// Whether the server has refused the bucket or the credentials.
pub(crate) fn is_refusal(error: &object_store::Error) -> bool {
    let text = error.to_string();
    REFUSALS.iter().any(|code| text.contains(code))
}

fn s3(bucket: &str, instance_credentials: bool) -> Result<AmazonS3, Error> {
    use AmazonS3ConfigKey::*;
    let mut settings = Settings::of("AWS_")?;
    // The client reports half a key itself.
    let sources: [&[_]; 5] = [
        &[AccessKeyId],
        &[SecretAccessKey],
        &[WebIdentityTokenFile, RoleArn],
        &[ContainerCredentialsRelativeUri],
        &[ContainerCredentialsFullUri, ContainerAuthorizationTokenFile],
    ];
    if !settings.has_any(&sources) && !instance_credentials {
        return Err(Error::NoCredentials {
            service: "S3",
            variables: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        });
    }
    settings.check_endpoint(&[S3Endpoint, Endpoint], Client)?;
    let builder = settings.apply(AmazonS3Builder::new(), AmazonS3Builder::with_config);
    let builder = builder.with_http_connector(Connector::trusting("AWS_CA_BUNDLE")?);
    Ok(builder
        .with_bucket_name(bucket)
        .with_retry(retry())
        .build()?)
}

fn azure(container: &str, instance_credentials: bool) -> Result<MicrosoftAzure, Error> {
    use AzureConfigKey::*;
    let mut settings = Settings::of("AZURE_")?;
    let sources: [&[_]; 5] = [
        &[AccessKey],
        &[SasKey],
        &[Token],
        &[ClientId, AuthorityId, ClientSecret],
        &[ClientId, AuthorityId, FederatedTokenFile],
    ];
    if !settings.has_any(&sources) && !instance_credentials {
        return Err(Error::NoCredentials {
            service: "Azure",
            variables: "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
        });
    }
    settings.check_endpoint(&[Endpoint], Client)?;
    let builder = MicrosoftAzureBuilder::new().with_http_connector(Connector::default());
    let builder = settings.apply(builder, MicrosoftAzureBuilder::with_config);
    Ok(builder
        .with_container_name(container)
        .with_retry(retry())
        .build()?)
}

fn google(bucket: &str, instance_credentials: bool) -> Result<GoogleCloudStorage, Error> {
    use GoogleConfigKey::*;
    let mut settings = Settings::of("GOOGLE_")?;
    let sources: [&[_]; 4] = [
        &[ApplicationCredentials],
        &[ServiceAccount],
        &[ServiceAccountKey],
        &[BearerToken],
    ];
    if !settings.has_any(&sources) && !instance_credentials {
        return Err(Error::NoCredentials {
            service: "Google Cloud Storage",
            variables: "GOOGLE_APPLICATION_CREDENTIALS",
        });
    }
    settings.check_endpoint(&[BaseUrl], Client)?;
    let builder = GoogleCloudStorageBuilder::new().with_http_connector(Connector::default());
    let builder = settings.apply(builder, GoogleCloudStorageBuilder::with_config);
    let built = builder.with_bucket_name(bucket).with_retry(retry()).build();
    // The JSON parser quotes a string that stands in the place of an object, and that string is the
    // key.
    built.map_err(
        |error| match error.to_string().contains("invalid type: string") {
            true => Error::Setting {
                variable: "the Google credentials".to_owned(),
                reason:
                    "their JSON has a string in the place of another value; was it quoted twice?"
                        .to_owned(),
            },
            false => error.into(),
        },
    )
}

fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: RETRIES,
        retry_timeout: RETRY_TIMEOUT,
        ..RetryConfig::default()
    }
}

/// The environment variables with a prefix. Empty ones are ignored, as by AWS's tools. So are line
/// ends after a value, which `echo KEY | base64` puts into a Kubernetes Secret.
pub(super) fn variables(prefix: &str) -> impl Iterator<Item = (String, String)> {
    env::vars_os().filter_map(move |(name, value)| {
        let (name, value) = (
            name.to_str()?,
            value.to_str()?.trim_end_matches(['\r', '\n']),
        );
        (name.starts_with(prefix) && !value.is_empty()).then(|| (name.to_owned(), value.to_owned()))
    })
}

/// Checks the value that `variable` provides for the setting `name`. The client panics if it cannot
/// put it into a header.
fn check_characters(variable: &str, name: &str, value: &str) -> Result<(), Error> {
    let found = if value.contains(char::is_control) && !MULTILINE.iter().any(|it| name.contains(it))
    {
        "a line break or another control character"
    } else if !value.is_ascii() && IN_HEADER.iter().any(|it| name.ends_with(it)) {
        "a character that is not ASCII, such as a byte order mark or a typographic quote"
    } else {
        return Ok(());
    };
    Err(Error::Setting {
        variable: variable.to_owned(),
        reason: format!("its value contains {found}"),
    })
}

/// The variables that a client knows. `NAME_FILE` specifies a file with the value of `NAME`, and
/// takes precedence.
struct Settings<Key>(Vec<Setting<Key>>);

struct Setting<Key> {
    variable: String,
    key: Key,
    value: String,
}

impl<Key: FromStr + PartialEq> Settings<Key> {
    fn of(prefix: &str) -> Result<Self, Error> {
        let key_of = |variable: &str| variable.to_ascii_lowercase().parse().ok();
        let (mut settings, mut from_files) = (Vec::new(), Vec::new());
        for (variable, value) in variables(prefix) {
            if let Some(key) = key_of(&variable) {
                check_characters(&variable, &variable, &value)?;
                settings.push(Setting {
                    variable,
                    key,
                    value,
                });
            } else if let Some(name) = variable.strip_suffix("_FILE")
                && let Some(key) = key_of(name)
            {
                let value = read_secret(Path::new(&value)).map_err(|error| Error::Setting {
                    variable: variable.clone(),
                    reason: format!("its file cannot be read: {error}"),
                })?;
                check_characters(&variable, name, &value)?;
                from_files.push(Setting {
                    variable,
                    key,
                    value,
                });
            }
        }
        settings.extend(from_files);
        Ok(Settings(settings))
    }

    fn get(&self, key: &Key) -> Option<&Setting<Key>> {
        self.0.iter().rfind(|setting| setting.key == *key)
    }

    /// Whether one of the sets of keys is complete.
    fn has_any(&self, sets: &[&[Key]]) -> bool {
        let is_complete = |keys: &&[Key]| keys.iter().all(|key| self.get(key).is_some());
        sets.iter().any(is_complete)
    }

    /// Allows plain HTTP if the first of `keys` that is set asks for it. An invalid URL would make
    /// the client panic.
    fn check_endpoint(
        &mut self,
        keys: &[Key],
        client: fn(ClientConfigKey) -> Key,
    ) -> Result<(), Error> {
        let Some(endpoint) = keys.iter().find_map(|key| self.get(key)) else {
            return Ok(());
        };
        let (variable, value) = (endpoint.variable.clone(), &endpoint.value);
        let uri = value.parse::<hyper::Uri>().ok();
        match uri.as_ref().and_then(hyper::Uri::scheme_str) {
            Some("https") => {}
            Some("http") => self.0.push(Setting {
                variable,
                key: client(ClientConfigKey::AllowHttp),
                value: true.to_string(),
            }),
            _ => {
                let reason = format!("{value:?} is not a URL that begins with http:// or https://");
                return Err(Error::Setting { variable, reason });
            }
        }
        Ok(())
    }

    fn apply<Builder>(self, builder: Builder, set: fn(Builder, Key, String) -> Builder) -> Builder {
        let settings = self.0.into_iter();
        settings.fold(builder, |builder, it| set(builder, it.key, it.value))
    }
}
