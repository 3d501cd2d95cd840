//! Finds the local time zone as `date` does. It does not guess what a wrong `TZ` means.

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

use jiff::tz::TimeZone;

const HOST_FILE: &str = "/etc/localtime";

/// The zone that `TZ` specifies. If that is unset, the host's zone, or else UTC.
///
/// # Errors
/// `TZ` is misspelled, or has daylight saving time without its dates.
pub fn local_zone() -> Result<TimeZone, String> {
    static ZONE: LazyLock<Result<TimeZone, String>> = LazyLock::new(|| {
        let variable = env::var_os("TZ").map(|it| it.to_string_lossy().into_owned());
        select(variable.as_deref(), Path::new(HOST_FILE))
    });
    ZONE.clone()
}

fn select(variable: Option<&str>, host_file: &Path) -> Result<TimeZone, String> {
    let Some(variable) = variable else {
        let zone = from_file(host_file).or_else(|| TimeZone::try_system_with_tz_env(None).ok());
        return Ok(zone.unwrap_or(TimeZone::UTC));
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
    zone.filter(|it| !it.is_unknown()).ok_or_else(|| {
        format!("TZ={variable} is not a known time zone; set it to a name such as Europe/Berlin, or give the time with its zone")
    })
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
    fn the_zone_is_that_of_date_or_an_error() {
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
        for (variable, hours) in [
            (None, Some(9)),
            (link.to_str(), Some(9)),
            (Some(""), Some(0)),
            (Some(":posix/Europe/Berlin"), Some(2)),
            (Some("CET-1CEST,M3.5.0,M10.5.0/3"), Some(2)),
            (Some("CET-1CEST"), None),
            (Some("Europe/Berln"), None),
        ] {
            let found = select(variable, &link).map(|it| it.to_offset(summer).seconds() / 3600);
            assert_eq!(found.ok(), hours, "{variable:?}");
        }
    }
}
