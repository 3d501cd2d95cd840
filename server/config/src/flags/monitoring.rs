//! The flags for ports that serve only health and metrics, and for OpenTelemetry traces.

use keystead_server::Config;
use keystead_server::config::Traces;

use crate::addresses::{listeners, urls};
use crate::flag::{Flag, flag, renamed};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

const MILLION: i64 = 1_000_000;

pub const FLAGS: &[Flag] = &[
    flag(
        "listen-metrics-urls",
        Kind::Urls,
        "",
        "URLs to listen on for health checks and metrics only, comma-separated",
    ),
    renamed(
        flag(
            "enable-distributed-tracing",
            Kind::Switch,
            "false",
            "Sends OpenTelemetry traces of gRPC calls to a collector",
        ),
        &["experimental-enable-distributed-tracing"],
    ),
    renamed(
        flag(
            "distributed-tracing-address",
            Kind::Text,
            "localhost:4317",
            "Host and port of the collector, which takes OTLP over gRPC",
        ),
        &["experimental-distributed-tracing-address"],
    ),
    renamed(
        flag(
            "distributed-tracing-service-name",
            Kind::Text,
            "etcd",
            "The name of this service in traces",
        ),
        &["experimental-distributed-tracing-service-name"],
    ),
    renamed(
        flag(
            "distributed-tracing-instance-id",
            Kind::Text,
            "",
            "The unique id of this member in traces",
        ),
        &["experimental-distributed-tracing-instance-id"],
    ),
    renamed(
        flag(
            "distributed-tracing-sampling-rate",
            Kind::Integer,
            "0",
            "Number of calls to trace per million",
        ),
        &["experimental-distributed-tracing-sampling-rate"],
    ),
];

/// Sets the listeners for metrics, and where to send traces.
///
/// # Errors
/// A URL cannot be listened on, or the sampling rate is not between 0 and a million.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    config.listen_metrics = listeners(&urls(flags, "listen-metrics-urls")?)?;
    config.traces = traces(flags)?;
    Ok(())
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let names = FLAGS.iter().map(|flag| flag.name);
    let names = names.filter(|name| config.traces.is_none() && name.starts_with("distributed-"));
    flags.unused(names, "without --enable-distributed-tracing")
}

fn traces(flags: &FlagSet) -> Result<Option<Traces>, ConfigError> {
    let rate = flags.parse("distributed-tracing-sampling-rate", value::integer)?;
    if !flags.switch("enable-distributed-tracing")? {
        return Ok(None);
    }
    let samples_per_million = match rate {
        0..=MILLION => rate as u32,
        ..0 => return Err("tracing sampling rate must be positive".to_owned().into()),
        _ => {
            let message = format!("tracing sampling rate must be less than {MILLION}");
            return Err(message.into());
        }
    };
    Ok(Some(Traces {
        collector: flags.text_or_default("distributed-tracing-address"),
        service_name: flags.text_or_default("distributed-tracing-service-name"),
        instance_id: flags
            .text("distributed-tracing-instance-id")
            .map(str::to_owned),
        samples_per_million,
    }))
}
