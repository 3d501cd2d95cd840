//! Repeats a request while the server asks for a lower rate. The object store's client counts
//! attempts, which suits a wrong address, but throttling passes only with time.

use std::time::Duration;

use hyper::StatusCode;
use object_store::client::{HttpError, HttpErrorKind, HttpResponse};
use tokio::time::{Instant, sleep};

use crate::error::Throttled;

/// S3's `SlowDown` and Azure's `ServerBusy` have the first, and Google's rate limits the second.
const STATUSES: [StatusCode; 2] = [
    StatusCode::SERVICE_UNAVAILABLE,
    StatusCode::TOO_MANY_REQUESTS,
];
/// The backoff doubles between these bounds. Each pause is a random part of it, at least half.
const FIRST_BACKOFF: Duration = Duration::from_millis(200);
const LONGEST_BACKOFF: Duration = Duration::from_secs(8);
/// Attempts share a signature, which S3 and Azure accept for 15 minutes.
const LONGEST_PATIENCE: Duration = Duration::from_secs(600);

/// Returns the first response that is not throttled, or [`Throttled`] after `patience`.
pub(super) async fn outlast<F>(
    patience: Duration,
    attempt: impl Fn() -> F,
) -> Result<HttpResponse, HttpError>
where
    F: Future<Output = Result<HttpResponse, HttpError>>,
{
    let (began, mut backoff) = (Instant::now(), FIRST_BACKOFF);
    loop {
        let response = attempt().await?;
        let (status, waited) = (response.status(), began.elapsed());
        if !STATUSES.contains(&status) {
            return Ok(response);
        }
        if waited >= patience.min(LONGEST_PATIENCE) {
            // The object store does not repeat this kind.
            return Err(HttpError::new(
                HttpErrorKind::Unknown,
                Throttled { status, waited },
            ));
        }

        sleep(backoff.mul_f64(1.0 - fastrand::f64() / 2.0)).await;
        backoff = (backoff * 2).min(LONGEST_BACKOFF);
    }
}
