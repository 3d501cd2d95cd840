//! The flags about tokens and passwords, with etcd's error texts. It also reads the key files.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use keystead_server::Config;
use keystead_server::auth::{
    Algorithm, DEFAULT_BCRYPT_COST, Jwt, MAX_BCRYPT_COST, MIN_BCRYPT_COST, TokenKind,
};
use keystead_server::config::DEFAULT_TOKEN_TTL;

use crate::flag::{Flag, derived, field, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

/// The default lifetime of a signed token.
const JWT_TTL: Duration = Duration::from_secs(300);
/// The options of signed tokens in `--auth-token`.
const JWT_OPTIONS: [&str; 4] = ["sign-method", "priv-key", "pub-key", "ttl"];

pub const FLAGS: &[Flag] = &[
    field(
        "require-auth",
        |config| &mut config.requires_auth,
        "Turns authentication on before the first client is served, and keeps it on. A missing user root is created \
         without a password. Needs --client-cert-auth",
    ),
    flag(
        "auth-token",
        Kind::Text,
        "simple",
        "Kind of token that users get for their password: simple, or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=5m. \
         With only a public key, tokens are verified but not issued",
    ),
    derived(
        "auth-token-ttl",
        Kind::Seconds,
        |_| DEFAULT_TOKEN_TTL.as_secs().to_string(),
        "Seconds after its last use until a simple token expires",
    ),
    derived(
        "bcrypt-cost",
        Kind::Unsigned,
        |config| config.bcrypt_cost.to_string(),
        "Cost of password hashes, from 4 to 31. Each step doubles the time",
    ),
];

/// Sets the kind of tokens to issue, and the cost of password hashes.
///
/// # Errors
/// An invalid value, or a key file that cannot be read or does not fit the algorithm.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    if config.requires_auth && !config.users_from_certificates {
        let message = "--require-auth needs --cert-file, --key-file and --client-cert-auth: only a certificate can identify \
                        a user without a password";
        return Err(message.to_owned().into());
    }
    config.tokens = of(flags)?;
    config.bcrypt_cost = bcrypt_cost(flags)?;
    Ok(())
}

/// Returns the settings for tokens and passwords that would be ignored.
pub fn mistakes(flags: &FlagSet, config: &Config) -> Vec<String> {
    let is_simple = matches!(config.tokens, TokenKind::Simple { .. });
    let is_replaced = flags.parse("bcrypt-cost", value::unsigned) != Ok(config.bcrypt_cost.into());
    let costs = format!("unless it is from {MIN_BCRYPT_COST} to {MAX_BCRYPT_COST}");
    let mut warnings = [
        flags.unused(
            (!is_simple).then_some("auth-token-ttl"),
            "without simple tokens",
        ),
        flags.unused(is_replaced.then_some("bcrypt-cost"), &costs),
    ]
    .concat();
    if let Ok((kind, options)) = decompose(&flags.get_or_default("auth-token")) {
        let unread = options
            .into_keys()
            .filter(|name| kind != "jwt" || !JWT_OPTIONS.contains(name));
        warnings
            .extend(unread.map(|name| format!("--auth-token: the option {name} has no effect")));
    }
    warnings
}

fn of(flags: &FlagSet) -> Result<TokenKind, ConfigError> {
    let ttl = match flags.parse("auth-token-ttl", value::seconds)? {
        0 => DEFAULT_TOKEN_TTL,
        seconds => Duration::from_secs(seconds),
    };
    let text = &flags.get_or_default("auth-token");
    // The value is not quoted: people write a key in the place of its file.
    let to_error = |why: String| ConfigError::Invalid(format!("--auth-token: {why}"));
    let (kind, options) = decompose(text).map_err(to_error)?;
    match kind {
        "simple" => Ok(TokenKind::Simple { ttl }),
        "jwt" => jwt(&options)
            .map(|jwt| TokenKind::Jwt(Arc::new(jwt)))
            .map_err(to_error),
        "" => Ok(TokenKind::None),
        _ => Err(to_error(invalid("the token type is simple or jwt"))),
    }
}

/// As in etcd, a cost out of bcrypt's range is replaced by the default.
fn bcrypt_cost(flags: &FlagSet) -> Result<u32, ConfigError> {
    let cost = flags.parse("bcrypt-cost", value::unsigned)?;
    let costs = MIN_BCRYPT_COST..=MAX_BCRYPT_COST;
    let known = u32::try_from(cost).ok().filter(|cost| costs.contains(cost));
    Ok(known.unwrap_or(DEFAULT_BCRYPT_COST))
}

/// Splits the value into the type and its options.
fn decompose(text: &str) -> Result<(&str, BTreeMap<&str, &str>), String> {
    let mut parts = text.split(',');
    let kind = parts.next().unwrap_or_default();
    let mut options = BTreeMap::new();
    for part in parts {
        let pair = part
            .split_once('=')
            .filter(|(_, value)| !value.contains('='));
        let (name, value) = pair.ok_or_else(|| invalid("an option is name=value"))?;
        if options.insert(name, value).is_some() {
            return Err(invalid(&format!("{name} is given twice")));
        }
    }
    Ok((kind, options))
}

fn jwt(options: &BTreeMap<&str, &str>) -> Result<Jwt, String> {
    let option = |name: &str| options.get(name).copied().filter(|value| !value.is_empty());
    let ttl = match option("ttl") {
        Some(text) => keystead_duration::parse(text).map_err(|why| invalid(&why))?,
        None => JWT_TTL,
    };
    let file = |name: &str| {
        let read = |path| {
            fs::read(path).map_err(|error| invalid(&format!("open the file of {name}: {error}")))
        };
        option(name).map(read).transpose()
    };
    let (public, private) = (file("pub-key")?, file("priv-key")?);
    let method = option("sign-method").unwrap_or_default();
    let algorithm = Algorithm::named(method).ok_or_else(|| {
        invalid("auth: invalid auth signature method: HS, RS or PS with 256, 384 or 512, ES256, ES384 or EdDSA")
    })?;
    Jwt::new(algorithm, private.as_deref(), public.as_deref(), ttl).map_err(|why| why.to_string())
}

fn invalid(why: &str) -> String {
    format!("auth: invalid auth options ({why})")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flag_set::Origin;

    fn flags(values: &[(&str, &str)]) -> FlagSet {
        let mut flags = FlagSet::new(crate::flags::TABLE);
        for (name, text) in values {
            assert_eq!(flags.take(name, text, Origin::Flag), Ok(true), "{name}");
        }
        flags
    }

    fn token(text: &str) -> Result<TokenKind, ConfigError> {
        of(&flags(&[("auth-token", text)]))
    }

    #[test]
    fn simple_tokens_with_a_lifetime_of_five_minutes_are_the_default() {
        for (values, seconds) in [
            (&[][..], 300),
            (&[("auth-token-ttl", "0")], 300),
            (&[("auth-token-ttl", "10m")], 600),
            (&[("auth-token-ttl", "7"), ("auth-token", "simple")], 7),
            (&[("auth-token", "simple,any=thing")], 300),
        ] {
            match of(&flags(values)) {
                Ok(TokenKind::Simple { ttl }) => assert_eq!(ttl.as_secs(), seconds, "{values:?}"),
                other => panic!("{values:?}: {other:?}"),
            }
        }
        assert!(matches!(token(""), Ok(TokenKind::None)));
    }

    #[test]
    fn a_signed_token_needs_an_algorithm_and_a_fitting_key() {
        let key = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&key, "a secret").expect("written");
        let path = key.path().display();
        for (text, part) in [
            (
                format!("jwt,sign-method=HS256,priv-key={path},ttl=1m,what=ever"),
                None,
            ),
            (
                format!("jwt,priv-key={path}"),
                Some("auth: invalid auth signature method"),
            ),
            (
                format!("jwt,sign-method=none,priv-key={path}"),
                Some("auth: invalid auth signature method"),
            ),
            (
                "jwt,sign-method=HS256".to_owned(),
                Some("auth: missing key data"),
            ),
            (
                format!("jwt,sign-method=HS256,pub-key={path}"),
                Some("auth: missing key data"),
            ),
            (
                format!("jwt,sign-method=RS256,pub-key={path}"),
                Some("invalid key: Key must be a PEM encoded"),
            ),
            (
                "jwt,sign-method=HS256,priv-key=/no/such".to_owned(),
                Some("open the file of priv-key: "),
            ),
            (
                format!("jwt,sign-method=HS256,priv-key={path},ttl=x"),
                Some("time: invalid duration"),
            ),
            ("jwt,a=b,a=c".to_owned(), Some("auth: invalid auth options")),
            ("simple,a".to_owned(), Some("auth: invalid auth options")),
            (
                "simple,a=b=c".to_owned(),
                Some("auth: invalid auth options"),
            ),
            ("other".to_owned(), Some("auth: invalid auth options")),
        ] {
            match (token(&text), part) {
                (Ok(TokenKind::Jwt(_)), None) => {}
                (Err(ConfigError::Invalid(message)), Some(part)) => {
                    assert!(message.contains(part), "{text}: {message}");
                }
                (other, _) => panic!("{text}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_cost_out_of_bcrypts_range_is_replaced_by_the_default() {
        for (text, cost) in [
            ("4", 4),
            ("31", 31),
            ("3", 10),
            ("32", 10),
            ("99999999999", 10),
        ] {
            assert_eq!(
                bcrypt_cost(&flags(&[("bcrypt-cost", text)])),
                Ok(cost),
                "{text}"
            );
        }
        assert_eq!(bcrypt_cost(&FlagSet::new(crate::flags::TABLE)), Ok(10));
    }
}
