//! The flag values of `serve`, with the source of each. The parsers of arguments, environment
//! variables and the configuration file fill it, and the files in `flags/` read it.

use std::collections::BTreeMap;
use std::path::Path;

use keystead_server::tls::text_file::read_secret;

use crate::flag::{Effect, Table};
use crate::value::{self, Kind};

/// The flag values, and warnings for the log.
#[derive(Debug)]
pub struct FlagSet {
    table: Table,
    /// The values of each flag in the order in which they were given.
    values: BTreeMap<&'static str, Vec<Value>>,
    /// The names that were used, by the name without `experimental-`.
    written: BTreeMap<&'static str, &'static str>,
    /// Warnings about flags without effect and unknown environment variables. They are logged once
    /// the log is set up.
    pub(crate) warnings: Vec<String>,
    /// Settings that were ignored, although they were probably meant to have an effect. Only etcd's
    /// defaults accept them.
    pub(crate) mistakes: Vec<String>,
    /// The keys of the configuration file that concern security and would have no effect, each with
    /// the reason.
    pub(crate) ignored_security: Vec<(String, &'static str)>,
    /// The configuration file, if all values come from one.
    pub file: Option<String>,
    /// Whether that file specifies that relative paths are resolved against its directory.
    pub(crate) has_paths_from_file: bool,
    /// Print the version instead of starting a member.
    pub version: bool,
}

#[derive(Debug)]
struct Value {
    text: String,
    /// The name that the user wrote, if the flag has several.
    written: &'static str,
    origin: Origin,
}

/// The source of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A command-line flag.
    Flag,
    /// An environment variable.
    Variable,
    /// The configuration file.
    File,
}

/// Why the member does not start. The variants have different exit codes, as in etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// The command line cannot be parsed. The exit code is 2.
    Usage(String),
    /// The flags are valid on their own, but the member cannot start with them. The exit code is 1.
    Invalid(String),
}

impl From<String> for ConfigError {
    fn from(message: String) -> Self {
        Self::Invalid(message)
    }
}

impl FlagSet {
    /// Starts without values for the flags of `table`.
    pub(crate) fn new(table: Table) -> Self {
        Self {
            table,
            values: BTreeMap::new(),
            written: BTreeMap::new(),
            warnings: Vec::new(),
            mistakes: Vec::new(),
            ignored_security: Vec::new(),
            file: None,
            has_paths_from_file: false,
            version: false,
        }
    }

    /// Adds a value under the name that the user wrote. A flag without effect only causes a
    /// warning. Returns false if the flag is unknown.
    ///
    /// # Errors
    /// The value has the wrong type or asks for a missing feature, or the flag is already set under
    /// another name.
    pub(crate) fn take(
        &mut self,
        name: &str,
        text: &str,
        origin: Origin,
    ) -> Result<bool, ConfigError> {
        let Some((written, flag)) = self.table.find(name) else {
            return Ok(false);
        };
        check(written, flag.kind(), text, origin)?;
        let name = written.strip_prefix("experimental-").unwrap_or(written);
        let earlier = self.written.insert(name, written);
        match earlier {
            Some(other) if other != written => return Err(conflict(name, other, written)),
            _ => {}
        }
        match flag.effect {
            Effect::Configures(_) => {
                let value = Value {
                    text: text.to_owned(),
                    written,
                    origin,
                };
                self.values.entry(flag.name).or_default().push(value);
            }
            Effect::Nothing(_) if earlier.is_some() => {}
            Effect::Nothing(why) => {
                let warning = format!("--{written} has no effect: {why}");
                self.warnings.push(warning);
            }
            Effect::Missing(_) if text == flag.default_text() => {}
            Effect::Missing(feature) => {
                let message = format!("--{written}={text}: this version has no {feature}");
                return Err(message.into());
            }
        }
        Ok(true)
    }

    /// Resolves the relative paths of certificates, keys and directories against `directory`.
    pub(crate) fn resolve_paths(&mut self, directory: &Path) {
        const ENDINGS: [&str; 5] = ["-file", "-dir", "-cacert", "-cert", "-key"];
        let all = self.values.iter_mut();
        let paths = all.filter(|(name, _)| ENDINGS.iter().any(|ending| name.ends_with(ending)));
        for value in paths.flat_map(|(_, values)| values) {
            if !value.text.is_empty() {
                value.text = directory.join(&value.text).to_string_lossy().into_owned();
            }
        }
    }

    /// Sets each password flag to the contents of the file that the corresponding `--NAME-file`
    /// flag specifies.
    ///
    /// # Errors
    /// Both flags are set, or the file cannot be read. The message omits the value, which may be
    /// the password itself.
    pub(crate) fn read_password_files(&mut self) -> Result<(), ConfigError> {
        for name in ["standby-password", "discovery-password"] {
            let Some(file) = self.text(&format!("{name}-file")) else {
                continue;
            };
            if self.text(name).is_some() {
                return Err(format!("cannot set both --{name} and --{name}-file").into());
            }
            let password = read_secret(Path::new(file));
            let password = password
                .map_err(|error| format!("cannot read the file of --{name}-file: {error}"))?;
            self.take(name, &password, Origin::File)?;
        }
        Ok(())
    }

    /// Returns the last value of a flag, if it is set.
    pub fn get(&self, name: &str) -> Option<&str> {
        Some(&self.values.get(name)?.last()?.text)
    }

    /// Returns the value of a flag, if it is set and not empty.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|text| !text.is_empty())
    }

    /// Returns the value of a flag, or its default if it is not set.
    pub(crate) fn get_or_default(&self, name: &str) -> String {
        let text = self.get(name);
        text.map_or_else(|| self.default_text(name), str::to_owned)
    }

    /// Returns the value of a flag, or its default if it is not set or empty.
    pub(crate) fn text_or_default(&self, name: &str) -> String {
        let text = self.text(name);
        text.map_or_else(|| self.default_text(name), str::to_owned)
    }

    /// Parses the value of a flag, or its default, with `read`. As in Go's flag package, `read`
    /// gets each value of a repeated flag in turn, and its last result counts.
    ///
    /// # Errors
    /// The first error of `read`, with the value and its source.
    pub(crate) fn parse<T>(
        &self,
        name: &str,
        mut read: impl FnMut(&str) -> Result<T, String>,
    ) -> Result<T, ConfigError> {
        let mut last = None;
        for value in self.values.get(name).into_iter().flatten() {
            let Value {
                text,
                written,
                origin,
            } = value;
            let parsed =
                read(text).map_err(|why| invalid_value(written, Kind::Text, text, *origin, &why));
            last = Some(parsed?);
        }
        match last {
            Some(parsed) => Ok(parsed),
            None => read(&self.default_text(name)).map_err(|why| format!("--{name}: {why}").into()),
        }
    }

    /// Returns the value of a boolean flag, or its default.
    ///
    /// # Errors
    /// The flag has another type.
    pub fn switch(&self, name: &str) -> Result<bool, ConfigError> {
        self.parse(name, value::switch)
    }

    /// Returns a warning for each of these flags that is set to a non-default value. `why`
    /// continues the sentence `--name has no effect`.
    pub(crate) fn unused<'a>(
        &self,
        names: impl IntoIterator<Item = &'a str>,
        why: &str,
    ) -> Vec<String> {
        let changed = names.into_iter().filter(|name| self.is_changed(name));
        changed
            .map(|name| format!("--{name} has no effect {why}"))
            .collect()
    }

    /// Whether a flag is set to something other than its default. Templates often write the
    /// default.
    pub(crate) fn is_changed(&self, name: &str) -> bool {
        let (Some(text), Some((_, flag))) = (self.text(name), self.table.find(name)) else {
            return false;
        };
        let default = flag.default_text();
        match flag.kind() {
            Kind::Switch => value::switch(text) != value::switch(&default),
            _ => text != default,
        }
    }

    /// Returns the default of a flag. Empty if it has none.
    pub(crate) fn default_text(&self, name: &str) -> String {
        let found = self.table.find(name);
        found.map_or_else(String::new, |(_, flag)| flag.default_text())
    }
}

/// Returns etcd's message for a flag that was set under two names.
fn conflict(name: &str, one: &str, other: &str) -> ConfigError {
    ConfigError::Invalid(format!(
        "cannot set --{one} and --{other} at the same time, please use --{name} only"
    ))
}

/// Checks the type of a flag's value.
///
/// # Errors
/// Go's message.
pub fn check(name: &str, kind: Kind, text: &str, origin: Origin) -> Result<(), ConfigError> {
    // etcd does not check these in its configuration file.
    if matches!((kind, origin), (Kind::Choice(_), Origin::File)) {
        return Ok(());
    }
    value::check(kind, text).map_err(|why| invalid_value(name, kind, text, origin, &why))
}

/// Returns the name of a flag's environment variable.
pub fn variable(name: &str) -> String {
    format!("ETCD_{}", name.to_uppercase().replace('-', "_"))
}

/// Returns Go's message for a value that cannot be parsed.
fn invalid_value(name: &str, kind: Kind, text: &str, origin: Origin, why: &str) -> ConfigError {
    match (origin, kind) {
        (Origin::Flag, Kind::Switch) => {
            ConfigError::Usage(format!("invalid boolean value {text:?} for -{name}: {why}"))
        }
        (Origin::Flag, _) => {
            ConfigError::Usage(format!("invalid value {text:?} for flag -{name}: {why}"))
        }
        (Origin::Variable, _) => ConfigError::Invalid(format!(
            "invalid value {text:?} for {}: {why}",
            variable(name)
        )),
        (Origin::File, _) => {
            ConfigError::Invalid(format!("invalid value {text:?} for {name}: {why}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::TABLE;

    fn taken(name: &str, text: &str) -> Result<bool, ConfigError> {
        FlagSet::new(TABLE).take(name, text, Origin::Flag)
    }

    #[test]
    fn a_flag_for_a_missing_feature_is_accepted_only_with_its_off_value() {
        assert_eq!(taken("discovery", ""), Ok(true));
        assert_eq!(taken("logger", "zap"), Ok(true));
        assert_eq!(
            taken("discovery", "x"),
            Err(ConfigError::Invalid(
                "--discovery=x: this version has no discovery through etcd's v2 API; use --discovery-endpoints"
                    .into()
            ))
        );
        assert_eq!(taken("no-such-flag", "true"), Ok(false));
    }

    #[test]
    fn a_flag_without_effect_must_still_have_a_valid_value() {
        assert_eq!(
            taken("snapshot-count", "ten"),
            Err(ConfigError::Usage(
                "invalid value \"ten\" for flag -snapshot-count: parse error".into()
            ))
        );
        assert_eq!(
            taken("pre-vote", "maybe"),
            Err(ConfigError::Usage(
                "invalid boolean value \"maybe\" for -pre-vote: parse error".into()
            ))
        );
    }

    #[test]
    fn no_flag_may_be_set_together_with_its_experimental_twin() {
        let names: Vec<_> = TABLE.names().collect();
        let mut pairs = 0;
        for &(twin, flag) in &names {
            let plain = twin.strip_prefix("experimental-");
            let Some((name, ..)) = names.iter().find(|(name, ..)| Some(*name) == plain) else {
                continue;
            };
            pairs += 1;
            let value = match flag.kind() {
                Kind::Duration => "5s",
                Kind::Switch => "true",
                _ => "1",
            };
            for (first, second) in [(*name, twin), (twin, *name)] {
                let mut flags = FlagSet::new(TABLE);
                for _ in 0..2 {
                    assert_eq!(flags.take(first, value, Origin::Flag), Ok(true));
                }
                assert_eq!(
                    flags.take(second, value, Origin::Variable),
                    Err(ConfigError::Invalid(format!(
                        "cannot set --{first} and --{second} at the same time, please use --{name} only"
                    )))
                );
            }
        }
        assert!(pairs >= 19, "only {pairs} pairs");
    }
}
