//! How a process describes itself to others: in the value of a lock's key, in a registration and in
//! the record of a job. Go's packages ignore these texts.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::platform;

/// The end of the year 9999. Many libraries cannot show later dates.
pub(crate) const MAX_UNIX_SECS: u64 = 253_402_300_799;

/// A process that holds a lock, waits for one, has registered an endpoint or runs a job.
///
/// It is stored as JSON: `{"host":"web-1","program":"report","pid":4711,"since":1766605233}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs)]
pub struct Process {
    /// The name of its host.
    pub host: String,
    /// The name of the program: see [`ConnectOptions::program`](crate::ConnectOptions::program).
    pub program: String,
    /// The process id on that host.
    pub pid: u32,
    /// When it asked for the lock, registered the endpoint or started the job, by the clock of its
    /// host. In whole seconds.
    #[serde(serialize_with = "unix_secs", deserialize_with = "from_unix_secs")]
    pub since: SystemTime,
}

impl Process {
    /// Reads the process from the value of a lock's key or of a registration. `None` if another
    /// kind of client wrote the value.
    pub fn of(value: &[u8]) -> Option<Process> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Value {
            Lock(Process),
            Registration {
                #[serde(rename = "Process")]
                process: Process,
            },
        }
        match serde_json::from_slice(value).ok()? {
            Value::Lock(process) | Value::Registration { process } => Some(process),
        }
    }

    /// This process, now.
    pub(crate) fn current(program: &str) -> Process {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let (host, pid) = match cfg!(test) {
            // The simulations must send the same bytes in every process.
            true => ("test-host".to_owned(), 4711),
            false => (platform::host_name(), std::process::id()),
        };
        Process {
            host,
            program: program.to_owned(),
            pid,
            since: UNIX_EPOCH + Duration::from_secs(now.unwrap_or_default().as_secs()),
        }
    }
}

pub(crate) fn unix_secs<S: Serializer>(time: &SystemTime, to: S) -> Result<S::Ok, S::Error> {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    to.serialize_u64(since_epoch.as_secs())
}

pub(crate) fn from_unix_secs<'de, D: Deserializer<'de>>(from: D) -> Result<SystemTime, D::Error> {
    let secs = u64::deserialize(from)?;
    if secs > MAX_UNIX_SECS {
        return Err(D::Error::custom("the time is after the year 9999"));
    }
    Ok(UNIX_EPOCH + Duration::from_secs(secs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_read_from_the_values_of_locks_and_registrations() {
        let process = Process {
            host: "web-1".to_owned(),
            program: "report".to_owned(),
            pid: 4711,
            since: UNIX_EPOCH + Duration::from_secs(1_766_605_233),
        };
        let json = r#"{"host":"web-1","program":"report","pid":4711,"since":1766605233}"#;
        assert_eq!(serde_json::to_string(&process).expect("plain fields"), json);
        assert_eq!(Process::of(json.as_bytes()), Some(process.clone()));
        let registered = format!(r#"{{"Op":0,"Addr":"a:1","Metadata":null,"Process":{json}}}"#);
        assert_eq!(Process::of(registered.as_bytes()), Some(process));
    }

    #[test]
    fn values_of_other_clients_name_no_process() {
        let too_late = format!(
            r#"{{"host":"a","program":"b","pid":1,"since":{}}}"#,
            u64::MAX
        );
        for value in [
            "",
            "10.0.0.1:8080",
            "{}",
            r#"{"host":"web-1"}"#,
            r#"{"Op":0,"Addr":"a:1","Metadata":null}"#,
            &too_late,
        ] {
            assert_eq!(Process::of(value.as_bytes()), None, "{value}");
        }
        assert_eq!(Process::of(b"\xff"), None);
    }
}
