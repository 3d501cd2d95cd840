//! Finds the local time zone as `date` does, and warns where it has to assume one.

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::terminal::notice;

const HOST_FILE: &str = "/etc/localtime";
/// What glibc assumes if `TZ` has daylight saving time without its dates.
const US_RULES: &str = "M3.2.0,M11.1.0";

/// The zone that `TZ` specifies. If that is unset or invalid, the host's zone, or else UTC.
pub fn local_zone() -> TimeZone {
    static ZONE: LazyLock<TimeZone> = LazyLock::new(|| {
        let variable = env::var_os("TZ").map(|it| it.to_string_lossy().into_owned());
        let (zone, warning) = select(variable.as_deref(), Path::new(HOST_FILE));
        if let Some(warning) = warning {
            notice(&format!(
                "warning: {warning}; set TZ to a name such as Europe/Berlin"
            ));
        }
        zone
    });
    ZONE.clone()
}

fn select(variable: Option<&str>, host_file: &Path) -> (TimeZone, Option<String>) {
    let host = || {
        let zone = from_file(host_file).or_else(|| TimeZone::try_system_with_tz_env(None).ok());
        zone.unwrap_or(TimeZone::UTC)
    };
    let Some(variable) = variable else {
        return (host(), None);
    };
    // jiff does not list the database's directory `posix`, which repeats the zones.
    let name = variable
        .trim_start_matches(':')
        .trim_start_matches("posix/");
    let file = name
        .starts_with('/')
        .then(|| from_file(Path::new(name)))
        .flatten();
    let zone = file.or_else(|| TimeZone::try_system_with_tz_env(Some(name.as_ref())).ok());
    if let Some(zone) = zone.filter(|it| !it.is_unknown()) {
        return (zone, None);
    }

    let (zone, cause) = match TimeZone::posix(&format!("{name},{US_RULES}")) {
        Ok(zone) => (
            zone,
            "has no dates for daylight saving time, so those of the USA are used",
        ),
        Err(_) => (host(), "is not a known time zone, so the host's is used"),
    };
    let now = Timestamp::now().to_zoned_datetime(zone.clone());
    let warning = format!("TZ={variable} {cause} (now {})", now.strftime("UTC%:z"));
    (zone, Some(warning))
}

/// jiff goes by the name of a link's target. In a container that is UTC, even if the host's zone is
/// mounted over it.
fn from_file(path: &Path) -> Option<TimeZone> {
    TimeZone::tzif("Local", &fs::read(path).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_zone_is_that_of_date_or_comes_with_a_warning() {
        // A zone file without transitions, nine hours ahead, under the name of UTC.
        let counts = [0, 0, 0, 0, 1, 4, 9 * 3600].map(u32::to_be_bytes).concat();
        let directory = tempfile::tempdir().expect("a directory");
        let [database, target, link] =
            ["zoneinfo", "zoneinfo/UTC", "localtime"].map(|it| directory.path().join(it));
        fs::create_dir(database).expect("created");
        fs::write(
            &target,
            [&b"TZif"[..], &[0; 16], &counts, b"\0\0JST\0"].concat(),
        )
        .expect("written");
        symlink(target, &link).expect("linked");

        let summer = "2026-07-01T00:00Z".parse().expect("a time");
        for (variable, hours, warns) in [
            (None, 9, false),
            (link.to_str(), 9, false),
            (Some(""), 0, false),
            (Some(":posix/Europe/Berlin"), 2, false),
            (Some("CET-1CEST,M3.5.0,M10.5.0/3"), 2, false),
            (Some("CET-1CEST"), 2, true),
            (Some("Europe/Berln"), 9, true),
        ] {
            let (zone, warning) = select(variable, &link);
            let found = (zone.to_offset(summer).seconds() / 3600, warning.is_some());
            assert_eq!(found, (hours, warns), "{variable:?}");
        }
    }
}
