//! Converts between the public option structs and the client's [`Settings`].
//!
//! The structs cannot get new fields, so they encode three facts in reserved values. No other file
//! knows those values.

use std::time::Duration;

use crate::config::options::{CallOptions, ConnectOptions, Credentials, DEADLINE, DIAL_TIMEOUT};
use crate::config::settings::{BulkDeadline, DialTimeout, Extras, Login, Settings};

/// A dial timeout that the user has chosen, and that equals the default.
const CHOSEN_DIAL_TIMEOUT: Duration = DIAL_TIMEOUT.saturating_add(Duration::from_nanos(1));
/// The same for a deadline.
const CHOSEN_DEADLINE: Duration = DEADLINE.saturating_add(Duration::from_nanos(1));
/// The user whose password is a token.
const TOKEN_USER: &str = "(--auth-jwt-token)";

impl Settings {
    pub(crate) fn new(options: ConnectOptions, extras: Extras) -> Settings {
        let (call, bulk_deadline) = options.call.decode();
        Settings {
            dial: options.decode_dial_timeout(),
            endpoints: options.endpoints,
            nameservers: options.nameservers,
            sync_interval: options.sync_interval,
            tls: options.tls,
            login: options.credentials.map(Credentials::decode),
            namespace: options.namespace,
            call,
            bulk_deadline,
            keepalive_interval: options.keepalive_interval,
            keepalive_timeout: options.keepalive_timeout,
            wait_for_server: options.wait_for_server,
            program: options.program,
            telemetry: options.telemetry,
            extras,
        }
    }

    /// The options that result in these settings.
    pub(crate) fn to_options(&self) -> ConnectOptions {
        let mut options = ConnectOptions {
            endpoints: self.endpoints.clone(),
            nameservers: self.nameservers.clone(),
            sync_interval: self.sync_interval,
            tls: self.tls.clone(),
            credentials: self.login.clone().map(|login| match login {
                Login::Password(credentials) => credentials,
                Login::Token(token) => Credentials::from_token(&token),
            }),
            namespace: self.namespace.clone(),
            call: self.call,
            dial_timeout: DIAL_TIMEOUT,
            keepalive_interval: self.keepalive_interval,
            keepalive_timeout: self.keepalive_timeout,
            wait_for_server: self.wait_for_server,
            program: self.program.clone(),
            telemetry: self.telemetry.clone(),
        };
        if let DialTimeout::Chosen(timeout) = self.dial {
            options.set_dial_timeout(timeout);
        }
        if self.bulk_deadline == BulkDeadline::WholeCall {
            options.call.set_deadline(self.call.deadline);
        }
        options
    }
}

impl ConnectOptions {
    /// Sets a dial timeout that ends the attempt and includes the lookup, even if it equals the
    /// default.
    pub fn set_dial_timeout(&mut self, timeout: Duration) {
        self.dial_timeout = match timeout {
            DIAL_TIMEOUT => CHOSEN_DIAL_TIMEOUT,
            other => other,
        };
    }

    pub(crate) fn decode_dial_timeout(&self) -> DialTimeout {
        match self.dial_timeout {
            DIAL_TIMEOUT => DialTimeout::Default,
            CHOSEN_DIAL_TIMEOUT => DialTimeout::Chosen(DIAL_TIMEOUT),
            other => DialTimeout::Chosen(other),
        }
    }
}

impl CallOptions {
    /// Sets an explicit deadline. Unlike the default, it limits a whole listing, redrive or change
    /// of maintenance, even if it is ten seconds.
    pub fn set_deadline(&mut self, deadline: Duration) {
        self.deadline = match deadline {
            DEADLINE => CHOSEN_DEADLINE,
            other => other,
        };
    }

    /// The deadline as the user gave it.
    #[doc(hidden)]
    pub fn deadline(&self) -> Duration {
        match self.deadline {
            CHOSEN_DEADLINE => DEADLINE,
            other => other,
        }
    }

    pub(crate) fn decode(self) -> (CallOptions, BulkDeadline) {
        let bulk_deadline = match self.deadline {
            DEADLINE => BulkDeadline::Silence,
            _ => BulkDeadline::WholeCall,
        };
        let deadline = self.deadline();
        (CallOptions { deadline, ..self }, bulk_deadline)
    }
}

impl Credentials {
    /// A token that is sent instead of logging in, for the command line.
    #[doc(hidden)]
    pub fn from_token(token: &str) -> Credentials {
        Credentials::new(TOKEN_USER, token)
    }

    fn decode(self) -> Login {
        match self.user == TOKEN_USER {
            true => Login::Token(self.password),
            false => Login::Password(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_values_stay_out_of_the_settings_and_survive_a_round_trip() {
        let mut options = ConnectOptions::default();
        let defaults = Settings::new(options.clone(), Extras::default());
        assert_eq!(defaults.to_options(), options);

        options.set_dial_timeout(DIAL_TIMEOUT);
        options.call.set_deadline(DEADLINE);
        options.credentials = Some(Credentials::from_token("a.1"));
        let chosen = Settings::new(options.clone(), Extras::default());
        assert_eq!(chosen.dial, DialTimeout::Chosen(DIAL_TIMEOUT));
        assert_eq!(chosen.call.deadline, DEADLINE);
        assert!(matches!(&chosen.login, Some(Login::Token(token)) if token == "a.1"));
        assert_eq!(chosen.to_options(), options);
    }
}
