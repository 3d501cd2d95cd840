//! Tells a proxy's outage from a wrong address. A proxy that restarts may respond with 404 until it
//! has loaded its routes, exactly like a web server that was never meant for this client. Only the
//! past distinguishes them.

use std::collections::BTreeSet;

use tonic::Code;

use super::failure::Failure;
use super::frame::HTTP_STATUS;
use crate::types::mutex::Mutex;

/// What every application needs, so that a proxy forwards either all of it or nothing.
const BASIC: [&str; 4] = [
    "/etcdserverpb.KV/",
    "/etcdserverpb.Lease/",
    "/etcdserverpb.Watch/",
    "/etcdserverpb.Auth/Authenticate",
];

/// The routes that have worked.
#[derive(Default)]
pub(crate) struct Routes(Mutex<BTreeSet<&'static str>>);

impl Routes {
    /// A call of the method at `path` has succeeded.
    pub(crate) fn worked(&self, path: &'static str) {
        self.0.lock().insert(route_of(path));
    }

    /// Turns a proxy's error on a route that has worked into an outage. A denial of access stays
    /// one.
    pub(crate) fn interpret(&self, path: &str, failure: Failure) -> Failure {
        let (code, message) = match &failure {
            Failure::Status(code, text) if self.0.lock().contains(route_of(path)) => (code, text),
            _ => return failure,
        };
        let is_http = message.starts_with(HTTP_STATUS);
        match code {
            Code::Unimplemented if is_http => Failure::Unreachable(message.clone()),
            // Some proxies translate their 404 to gRPC. A member always names the method that it
            // lacks.
            Code::Unimplemented if message.is_empty() => {
                Failure::Unreachable(format!("the proxy has no route for {path}"))
            }
            Code::Internal | Code::Unknown if is_http => {
                Failure::Status(Code::Unavailable, message.clone())
            }
            _ => failure,
        }
    }
}

fn route_of(path: &str) -> &str {
    let is_basic = BASIC.iter().any(|prefix| path.starts_with(prefix));
    if is_basic { BASIC[0] } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::channel::grpc::frame::http_status;
    use crate::engine::channel::rpc::{Effect, PUT, RANGE, STATUS};
    use crate::types::error::Outcome::{NotApplied, Unknown};
    use crate::types::error::{Error, Kind};

    #[test]
    fn a_proxys_error_is_an_outage_only_on_a_route_that_has_worked() {
        let routes = Routes::default();
        routes.worked(RANGE.path);
        let http = |status: u16| http_status(status.try_into().expect("it is valid"));
        let grpc = |message: &str| Failure::Status(Code::Unimplemented, message.to_owned());
        for (failure, expected) in [
            (http(404), (Kind::Unavailable, NotApplied)),
            (grpc(""), (Kind::Unavailable, NotApplied)),
            (http(500), (Kind::Unavailable, Unknown)),
            (http(403), (Kind::PermissionDenied, NotApplied)),
            (grpc("unknown method"), (Kind::Unimplemented, NotApplied)),
        ] {
            assert_eq!(routes.interpret(STATUS.path, failure.clone()), failure);
            let error = Error::new(routes.interpret(PUT.path, failure), Effect::Write, "");
            assert_eq!((error.kind, error.outcome), expected, "{error}");
        }
    }
}
