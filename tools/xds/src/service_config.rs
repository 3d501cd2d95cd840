//! Translates the timeouts and retries of a gRPC service config into routes. A channel that uses
//! xDS ignores its own service config, and derives one from the routes (gRFCs A31 and A44).
//!
//! A setting that routes cannot express is an error, so none is dropped silently. Go ignores the
//! case of field names, and its examples capitalise them.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::Error;
use crate::messages::{
    Duration, MaxStreamDuration, RetryBackOff, RetryPolicy, Route, RouteAction, RouteMatch,
};
use crate::selection::{full_name, without_tags};

/// The status codes on which a route can retry.
const RETRYABLE: [(u64, &str); 5] = [
    (1, "CANCELLED"),
    (4, "DEADLINE_EXCEEDED"),
    (8, "RESOURCE_EXHAUSTED"),
    (13, "INTERNAL"),
    (14, "UNAVAILABLE"),
];

/// The timeouts and retries of a service's methods, parsed from gRPC's JSON.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The most specific first. They have no cluster yet.
    routes: Vec<Route>,
}

/// By the full name of the service. `None` is for the services without one of their own.
#[derive(Default)]
pub(crate) struct ServiceConfigs(BTreeMap<Option<String>, ServiceConfig>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "an object")]
struct Document {
    #[serde(default, alias = "MethodConfig")]
    method_config: Vec<MethodConfig>,
    #[serde(alias = "LoadBalancingConfig")]
    load_balancing_config: Option<Vec<Value>>,
    #[serde(alias = "LoadBalancingPolicy")]
    load_balancing_policy: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "an object")]
struct MethodConfig {
    #[serde(alias = "Name")]
    name: Vec<MethodName>,
    #[serde(alias = "Timeout")]
    timeout: Option<String>,
    #[serde(alias = "RetryPolicy")]
    retry_policy: Option<Retries>,
    #[serde(alias = "WaitForReady")]
    wait_for_ready: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object")]
struct MethodName {
    #[serde(alias = "Service")]
    service: String,
    #[serde(alias = "Method")]
    method: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "an object")]
struct Retries {
    #[serde(alias = "MaxAttempts")]
    max_attempts: u16,
    #[serde(alias = "InitialBackoff")]
    initial_backoff: String,
    #[serde(alias = "MaxBackoff")]
    max_backoff: String,
    #[serde(alias = "BackoffMultiplier")]
    backoff_multiplier: f64,
    #[serde(alias = "RetryableStatusCodes")]
    retryable_status_codes: Vec<Value>,
}

impl ServiceConfigs {
    pub(crate) fn new(
        prefix: &str,
        configs: &[(Option<String>, ServiceConfig)],
    ) -> Result<ServiceConfigs, Error> {
        let mut by_service = BTreeMap::new();
        for (service, config) in configs {
            let service = service.as_ref().map(|it| full_name(prefix, it));
            if by_service.insert(service.clone(), config.clone()).is_some() {
                return Err(Error::DuplicateServiceConfig(service));
            }
        }
        Ok(ServiceConfigs(by_service))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Option<&str>, &ServiceConfig)> {
        self.0
            .iter()
            .map(|(name, config)| (name.as_deref(), config))
    }

    /// The routes that lead every call to `cluster`. The first that matches applies.
    pub(crate) fn routes(&self, cluster: &str) -> Vec<Route> {
        let own = self.0.get(&Some(without_tags(cluster).into()));
        let config = own.or_else(|| self.0.get(&None));
        let mut routes = config.map(|it| it.routes.clone()).unwrap_or_default();
        let mut remaining = Route::default();
        remaining.r#match.prefix.push('/');
        routes.push(remaining);
        for route in &mut routes {
            route.route.cluster = cluster.into();
        }
        routes
    }
}

impl ServiceConfig {
    pub(crate) fn shortest_timeout(&self) -> Option<time::Duration> {
        let timeouts = self.routes.iter().filter_map(|it| {
            let timeout = it.route.max_stream_duration.as_ref()?.max_stream_duration;
            Some(time::Duration::new(timeout.seconds, timeout.nanos))
        });
        timeouts.min()
    }
}

impl FromStr for ServiceConfig {
    type Err = String;

    fn from_str(json: &str) -> Result<ServiceConfig, String> {
        let document: Document = serde_json::from_str(json).map_err(|it| it.to_string())?;
        if !document.is_round_robin() {
            return Err(
                "the xDS server supports only the load balancing policy `round_robin`".into(),
            );
        }

        let mut routes = Vec::<Route>::new();
        for config in document.method_config {
            if config.name.is_empty() {
                return Err("`name` is empty; [{}] selects all methods".into());
            }
            for name in &config.name {
                let (r#match, route) = (name.route_match()?, config.action()?);
                if routes.iter().any(|it| it.r#match == r#match) {
                    let MethodName { service, method } = name;
                    return Err(format!(
                        "service {service:?} with method {method:?} appears twice"
                    ));
                }
                routes.push(Route { r#match, route });
            }
        }
        routes.sort_by_key(|it| (it.r#match.path.is_empty(), it.r#match.prefix == "/"));
        Ok(ServiceConfig { routes })
    }
}

impl Document {
    /// gRPC uses the first policy of the list that it knows, and all libraries know round robin.
    /// The list overrides the older field.
    fn is_round_robin(&self) -> bool {
        match (&self.load_balancing_config, &self.load_balancing_policy) {
            (Some(policies), _) => policies.first() == Some(&json!({"round_robin": {}})),
            (None, Some(policy)) => policy.eq_ignore_ascii_case("round_robin"),
            (None, None) => true,
        }
    }
}

impl MethodName {
    fn route_match(&self) -> Result<RouteMatch, &'static str> {
        if self.service.contains('/') || self.method.contains('/') {
            return Err("`name` takes the names in the .proto file, which have no slash");
        }
        let (prefix, path) = match (&*self.service, &*self.method) {
            ("", "") => ("/".into(), String::new()),
            ("", _) => return Err("a `method` needs a `service`"),
            (service, "") => (format!("/{service}/"), String::new()),
            (service, method) => (String::new(), format!("/{service}/{method}")),
        };
        Ok(RouteMatch { prefix, path })
    }
}

impl MethodConfig {
    fn action(&self) -> Result<RouteAction, String> {
        if self.wait_for_ready == Some(true) {
            return Err("xDS cannot enable `waitForReady`; set it on the call instead".into());
        }

        let timeout = self.timeout.as_ref().map(|it| duration("timeout", it));
        Ok(RouteAction {
            cluster: String::new(),
            retry_policy: self
                .retry_policy
                .as_ref()
                .map(Retries::policy)
                .transpose()?,
            max_stream_duration: timeout.transpose()?.map(|it| MaxStreamDuration {
                max_stream_duration: it,
            }),
        })
    }
}

impl Retries {
    fn policy(&self) -> Result<RetryPolicy, String> {
        let base_interval = duration("initialBackoff", &self.initial_backoff)?;
        let max_interval = duration("maxBackoff", &self.max_backoff)?;
        // No multiplier of at least 1 changes a backoff that begins at its limit.
        let is_constant = max_interval == base_interval && self.backoff_multiplier >= 1.0;
        if max_interval < base_interval {
            return Err("`maxBackoff` must be at least `initialBackoff`".into());
        } else if self.max_attempts < 2 {
            return Err("`maxAttempts` includes the first attempt, and must be at least 2".into());
        } else if self.backoff_multiplier != 2.0 && !is_constant {
            return Err(
                "xDS supports only a `backoffMultiplier` of 2, or a constant backoff".into(),
            );
        } else if self.retryable_status_codes.is_empty() {
            return Err("`retryableStatusCodes` is empty".into());
        }

        let conditions = self.retryable_status_codes.iter().map(retry_condition);
        Ok(RetryPolicy {
            retry_on: conditions.collect::<Result<Vec<_>, _>>()?.join(","),
            num_retries: u32::from(self.max_attempts) - 1,
            retry_back_off: RetryBackOff {
                base_interval,
                max_interval,
            },
        })
    }
}

/// gRPC takes the number of a status code, or its name in any case.
fn retry_condition(code: &Value) -> Result<String, String> {
    let text = code.as_str().unwrap_or_default();
    let is_it = |(number, name): &(u64, &str)| code == number || text.eq_ignore_ascii_case(name);
    let (_, name) = RETRYABLE.into_iter().find(is_it).ok_or_else(|| {
        let names = RETRYABLE.map(|(_, name)| name).join(", ");
        format!("xDS cannot retry on {code}, only on {names}")
    })?;
    Ok(name.to_ascii_lowercase().replace('_', "-"))
}

fn duration(field: &str, text: &str) -> Result<Duration, String> {
    match keystead_duration::parse(text) {
        Ok(time) if time.as_millis() > 0 => Ok(Duration {
            seconds: time.as_secs(),
            nanos: time.subsec_nanos(),
        }),
        _ => Err(format!(
            "`{field}` must be a duration of at least \"0.001s\", not {text:?}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = r#"{"methodConfig": [{"name": [{}], "timeout": "1.5s", "retryPolicy": {
        "maxAttempts": 3, "initialBackoff": "0.1s", "maxBackoff": "1s", "backoffMultiplier": 2,
        "retryableStatusCodes": ["Unavailable", 4]}}]}"#;

    #[test]
    fn a_setting_that_would_not_apply_is_refused() {
        for (valid, invalid, reason) in [
            ("timeout", "hedgingPolicy", "unknown field `hedgingPolicy`"),
            (
                r#""1.5s""#,
                r#""1.5s", "waitForReady": true"#,
                "on the call",
            ),
            (r#""1.5s""#, r#""1.5s", "Timeout": "3s""#, "duplicate field"),
            ("methodConfig", "retryThrottling", "unknown field"),
            ("[{}]", "[]", "selects all methods"),
            ("[{}]", "[{}, {}]", "appears twice"),
            ("[{}]", r#"[{"method": "Get"}]"#, "needs a `service`"),
            ("[{}]", r#"[{"service": "services/api"}]"#, "no slash"),
            ("1.5s", "0s", "`timeout` must"),
            ("1.5s", "-1s", "`timeout` must"),
            ("1.5s", "15", "`timeout` must"),
            ("0.1s", "1.1s", "`maxBackoff` must"),
            (": 3", ": 1", "at least 2"),
            (": 2", ": 1.5", "`backoffMultiplier` of 2"),
            ("Unavailable", "ABORTED", r#"cannot retry on "ABORTED""#),
            (r#""Unavailable", 4"#, "", "is empty"),
        ] {
            let parsed = VALID.replace(valid, invalid).parse::<ServiceConfig>();
            let error = parsed.expect_err(invalid);
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn a_constant_backoff_is_accepted_unless_its_multiplier_would_shorten_it() {
        let constant = VALID.replace("0.1s", "1s");
        for (multiplier, is_accepted) in [(": 1.0", true), (": 1.5", true), (": 0.5", false)] {
            let parsed = constant.replace(": 2", multiplier).parse::<ServiceConfig>();
            assert_eq!(parsed.is_ok(), is_accepted, "{multiplier}");
        }
    }

    #[test]
    fn only_round_robin_is_accepted() {
        #[rustfmt::skip]
        let table = [
            (r#"{"loadBalancingPolicy": "ROUND_ROBIN"}"#, true),
            (r#"{"loadBalancingPolicy": "pick_first"}"#, false),
            (r#"{"loadBalancingConfig": [{"round_robin": {}}, {"pick_first": {}}]}"#, true),
            (r#"{"loadBalancingConfig": [{"pick_first": {}}, {"round_robin": {}}]}"#, false),
            (r#"{"loadBalancingConfig": [{"pick_first": {}}], "loadBalancingPolicy": "round_robin"}"#, false),
            (r#"{"loadBalancingConfig": []}"#, false),
        ];
        for (json, is_accepted) in table {
            assert_eq!(json.parse::<ServiceConfig>().is_ok(), is_accepted, "{json}");
        }
    }

    #[test]
    fn the_spelling_of_go_means_the_same() {
        let go = r#"{"LoadBalancingConfig": [{"round_robin": {}}], "LoadBalancingPolicy": "round_robin",
            "MethodConfig": [{"Name": [{"Service": "s", "Method": "m"}], "WaitForReady": false,
            "Timeout": "1.5s", "RetryPolicy": {"MaxAttempts": 3, "InitialBackoff": ".1s",
            "MaxBackoff": "1s", "BackoffMultiplier": 2.0, "RetryableStatusCodes": [14, 4]}}]}"#;
        let usual = VALID.replace("[{}]", r#"[{"service": "s", "method": "m"}]"#);
        let routes = |json: &str| format!("{:?}", json.parse::<ServiceConfig>().expect(json));
        assert_eq!(routes(go), routes(&usual));
    }

    #[test]
    fn the_config_of_a_service_replaces_the_general_one() {
        let config = |service: Option<&str>, json: &str| {
            (
                service.map(String::from),
                json.parse().expect("it is valid"),
            )
        };
        let all = [
            config(None, VALID),
            config(Some("a"), "{}"),
            config(Some("s/a"), "{}"),
        ];
        assert!(ServiceConfigs::new("s/", &all).is_err());

        let configs = ServiceConfigs::new("s/", &all[..2]).expect("they differ");
        let retries = |cluster| configs.routes(cluster).remove(0).route.retry_policy;
        assert!(retries("s/a").is_none() && retries("s/a;tag=x").is_none());
        let general = retries("s/b").expect("the general config applies");
        assert_eq!(general.retry_on, "unavailable,deadline-exceeded");
    }
}
