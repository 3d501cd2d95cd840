//! Finds a password in an endpoint's address. The address is part of the endpoint's key, so every
//! reader of the registry would get the password.

use keystead_tls::REDACTED;

/// Returns `address` with a placeholder for each password.
pub(super) fn redacted(address: &str) -> String {
    let (scheme, rest) = address.split_at(address.find("://").map_or(0, |at| at + 3));
    let rest = match rest.rsplit_once('@') {
        Some((login, host))
            if !matches!(
                address.split_once(':'),
                Some(("unix" | "unixs" | "unix-abstract", _))
            ) =>
        {
            match user_with_password(login) {
                Some(user) => &format!("{user}:{REDACTED}@{host}"),
                None => rest,
            }
        }
        _ => rest,
    };

    let is_separator = |letter| matches!(letter, '?' | '&' | ';' | ',');
    let mut shown = scheme.to_owned();
    for part in rest.split_inclusive(is_separator) {
        let text = part.trim_end_matches(is_separator);
        match text.split_once('=') {
            Some((name, value)) if is_password(name) && !value.is_empty() => {
                shown.extend([name, "=", REDACTED, &part[text.len()..]]);
            }
            _ => shown += part,
        }
    }
    shown
}

/// Whether a parameter carries a password in the addresses of JDBC, ODBC, PostgreSQL or Redis.
fn is_password(parameter: &str) -> bool {
    let name = parameter.to_ascii_lowercase();
    name.ends_with("password") || matches!(&*name, "pass" | "passwd" | "pwd")
}

/// The user, if the text before an `@` is `USER:PASSWORD`. A password may contain a slash, but an
/// `@` may also be part of the path or the query after `HOST:PORT`.
fn user_with_password(login: &str) -> Option<&str> {
    let (user, password) = login.split_once(':')?;
    let has_path = login
        .split_once(['/', '?', ';'])
        .is_some_and(|(authority, _)| match authority.rsplit_once(':') {
            Some((_, port)) => port.parse::<u16>().is_ok() || port.ends_with(']'),
            None => true,
        });
    (!has_path && !password.is_empty()).then_some(user)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_passwords_are_replaced() {
        for (address, expected) in [
            (
                "postgres://app:pw@db:5432/shop",
                "postgres://app:*@db:5432/shop",
            ),
            ("redis://:pw@cache", "redis://:*@cache"),
            ("amqp://app:a/b@c@mq", "amqp://app:*@mq"),
            ("app:pw@db:3306", "app:*@db:3306"),
            ("unixadmin:pw@db:3306", "unixadmin:*@db:3306"),
            (
                "cache:6379,password=pw,ssl=true",
                "cache:6379,password=*,ssl=true",
            ),
            ("db:5432?sslpassword=a&PWD=b", "db:5432?sslpassword=*&PWD=*"),
            (
                "jdbc:mysql://db:3306/a?Password=p@w&x=1",
                "jdbc:mysql://db:3306/a?Password=*&x=1",
            ),
            (
                "jdbc:sqlserver://db:1433;password=pw",
                "jdbc:sqlserver://db:1433;password=*",
            ),
        ] {
            assert_eq!(redacted(address), expected.replace('*', REDACTED));
        }
        for address in [
            "10.0.0.1:80",
            "http://web:80?bypass=1",
            "postgres://app@db:5432/shop",
            "http://web:80/@me",
            "http://[fd00::1]/@me",
            "https://web?next=http://a@b",
            "unix:/run/api@1.sock",
        ] {
            assert_eq!(redacted(address), address);
        }
    }
}
