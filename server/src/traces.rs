//! OpenTelemetry traces: one span for each gRPC call, sent to a collector with OTLP over gRPC.
//! Names and attributes are those of etcd's spans. A call of a traced client continues the client's
//! trace.

use std::io;
use std::net::SocketAddr;

use http::HeaderMap;
use opentelemetry::propagation::{Extractor, TextMapPropagator};
use opentelemetry::trace::{Span as _, SpanBuilder, SpanKind, Status, Tracer, TracerProvider};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::{SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider, Span};
use tokio::runtime::{Builder, Runtime};
use tonic::Code;

/// The collector and the sampling rate, as in etcd's `--distributed-tracing-*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The host and port of the collector, which takes OTLP over gRPC without TLS.
    pub collector: String,
    /// The resource attribute `service.name`.
    pub service_name: String,
    /// The resource attribute `service.instance.id`.
    pub instance_id: Option<String>,
    /// How many of a million calls are traced. Calls of traced clients are always traced.
    pub samples_per_million: u32,
}

/// Begins the spans.
#[derive(Clone)]
pub struct Traces(SdkTracer);

/// Sends finished spans in the background. Its queue holds 2,048 spans; while it is full, further
/// ones are dropped.
pub struct Export {
    provider: SdkTracerProvider,
    /// Drives the connection to the collector.
    _runtime: Runtime,
}

impl Export {
    /// Starts the threads that send the spans.
    ///
    /// # Errors
    /// The address is invalid, or a thread cannot be started. The collector need not run yet.
    pub fn start(config: &Config) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("traces")
            .enable_all()
            .build()?;
        let exporter = {
            let _entered = runtime.enter();
            SpanExporter::builder()
                .with_tonic()
                .with_endpoint(format!("http://{}", config.collector))
                .build()
                .map_err(io::Error::other)?
        };
        let mut service = vec![KeyValue::new("service.name", config.service_name.clone())];
        if let Some(id) = &config.instance_id {
            service.push(KeyValue::new("service.instance.id", id.clone()));
        }
        let share = f64::from(config.samples_per_million) / 1e6;
        let sampler = Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(share)));
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter)
            .with_resource(Resource::builder_empty().with_attributes(service).build())
            .with_sampler(sampler)
            .build();
        Ok(Self {
            provider,
            _runtime: runtime,
        })
    }

    /// Returns a handle whose spans this export sends.
    pub fn traces(&self) -> Traces {
        Traces(self.provider.tracer("keystead"))
    }
}

impl Drop for Export {
    /// Sends the remaining spans, for at most five seconds.
    fn drop(&mut self) {
        if let Err(error) = self.provider.shutdown() {
            tracing::warn!(%error, "the last traces were not sent");
        }
    }
}

impl Traces {
    /// Begins the span of a call to the method at `path`.
    pub fn begin(&self, path: &str, headers: &HeaderMap, client: Option<SocketAddr>) -> CallSpan {
        let caller =
            TraceContextPropagator::new().extract_with_context(&Context::new(), &Headers(headers));
        let name = path.trim_start_matches('/');
        let (service, method) = name.split_once('/').unwrap_or((name, ""));
        let mut attributes = vec![
            KeyValue::new("rpc.system", "grpc"),
            KeyValue::new("rpc.service", service.to_owned()),
            KeyValue::new("rpc.method", method.to_owned()),
        ];
        if let Some(client) = client {
            attributes.push(KeyValue::new("net.sock.peer.addr", client.ip().to_string()));
            attributes.push(KeyValue::new(
                "net.sock.peer.port",
                i64::from(client.port()),
            ));
        }
        let span = SpanBuilder::from_name(name.to_owned())
            .with_kind(SpanKind::Server)
            .with_attributes(attributes);
        CallSpan(Box::new(self.0.build_with_context(span, &caller)))
    }
}

/// The span of one call.
pub struct CallSpan(Box<Span>);

impl CallSpan {
    /// Ends the span with the status of the call.
    pub fn end(mut self, code: Code) {
        self.0
            .set_attribute(KeyValue::new("rpc.grpc.status_code", code as i64));
        // The other codes are mistakes of the client.
        let is_fault = matches!(
            code,
            Code::Unknown
                | Code::DeadlineExceeded
                | Code::Unimplemented
                | Code::Internal
                | Code::Unavailable
                | Code::DataLoss
        );
        if is_fault {
            self.0.set_status(Status::error(""));
        }
        self.0.end();
    }
}

struct Headers<'a>(&'a HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(http::HeaderName::as_str).collect()
    }
}
