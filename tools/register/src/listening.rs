//! The check of an application that has none of its own: its address is not listed until it has
//! accepted a connection. After that the check always passes and connects no more, because some
//! servers log connections without a request, or block their host.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_client::{Check, Endpoint};
use keystead_probes::Probe;
use tokio::time::{sleep, timeout};

/// How long one run keeps trying. An application that starts faster is never reported as failing.
const RUN_TIME: Duration = Duration::from_secs(2);
/// The pause after a failed attempt, and so the delay until a listening application is listed.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What to do for an address that never accepts a connection from its own host.
pub const WITHOUT_TCP: &str = "a service without a TCP port that this host can reach needs --check, --check-command or --no-check";

/// Returns the check, or `None` if the address has no host and port.
pub fn until_listening(endpoint: &Endpoint) -> Option<Check> {
    let target = endpoint.dial_target()?;
    let probe = Probe::new(&format!("tcp://{}:{}", target.host, target.port)).ok()?;
    let has_listened = Arc::new(AtomicBool::new(false));
    let check = Check::new(move || {
        let (probe, has_listened) = (probe.clone(), has_listened.clone());
        async move {
            if !has_listened.load(Ordering::Relaxed) {
                connect(&probe).await?;
                has_listened.store(true, Ordering::Relaxed);
            }
            Ok(())
        }
    });
    Some(Check {
        interval: RUN_TIME,
        timeout: 2 * RUN_TIME,
        ..check
    })
}

async fn connect(probe: &Probe) -> Result<(), String> {
    let mut reason = format!("{}: no response", probe.name());
    let attempts = async {
        while let Err(failure) = probe.run().await {
            reason = failure;
            sleep(RETRY_INTERVAL).await;
        }
    };
    let connected = timeout(RUN_TIME, attempts).await;
    connected.map_err(|_| format!("not listening yet ({reason}); {WITHOUT_TCP}"))
}
