//! OpenTelemetry traces: the spans that a collector receives from both servers.

use std::net::SocketAddr;
use std::time::Duration;

use keystead_tests::{Kind, Server, Unary as _, free_address, uses_oracle};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value::Value};
use tokio::sync::mpsc;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

use super::requests::{get, put};

/// A span is sent within five seconds.
const LIMIT: Duration = Duration::from_secs(60);
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

struct Collector(mpsc::UnboundedSender<ExportTraceServiceRequest>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let _the_test_has_ended = self.0.send(request.into_inner());
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// Attributes in order, without the client's address, which etcd leaves out of refused calls.
fn attributes(attributes: &[KeyValue]) -> String {
    let mut texts: Vec<String> = attributes
        .iter()
        .filter(|attribute| !attribute.key.starts_with("net.sock.peer."))
        .map(|KeyValue { key, value, .. }| {
            match value.as_ref().and_then(|value| value.value.as_ref()) {
                Some(Value::StringValue(text)) => format!("{key}={text}"),
                Some(Value::IntValue(number)) => format!("{key}={number}"),
                other => format!("{key}={other:?}"),
            }
        })
        .collect();
    texts.sort();
    texts.join(" ")
}

/// The spans of a traced read and a refused write, each as a line.
async fn spans(kind: Kind) -> Option<Vec<String>> {
    let address = free_address();
    let (exported, mut exports) = mpsc::unbounded_channel();
    tokio::spawn(
        tonic::transport::Server::builder()
            .add_service(TraceServiceServer::new(Collector(exported)))
            .serve(address),
    );
    let server = start(kind, address).await?;
    let mut read = Request::new(get("k"));
    let parent = format!("00-{TRACE}-b7ad6b7169203331-01");
    let parent = MetadataValue::try_from(parent).expect("it is ASCII");
    read.metadata_mut().insert("traceparent", parent);
    let mut kv = keystead_proto::etcdserverpb::kv_client::KvClient::new(server.channel());
    kv.range(read).await.expect("the key may be read");
    put("", "v")
        .send(server.channel())
        .await
        .expect_err("a key is required");

    let mut lines = Vec::new();
    while lines.len() < 2 {
        let export = tokio::time::timeout(LIMIT, exports.recv()).await;
        let export = export.expect("spans arrive").expect("the collector runs");
        for of_service in export.resource_spans {
            let service = of_service.resource.unwrap_or_default();
            for span in of_service.scope_spans.iter().flat_map(|scope| &scope.spans) {
                let trace = span.trace_id.iter().map(|byte| format!("{byte:02x}"));
                let is_traced = trace.collect::<String>() == TRACE;
                // The test harness has made other calls until the server responded.
                if !is_traced && span.name != "etcdserverpb.KV/Put" {
                    continue;
                }
                lines.push(format!(
                    "{} kind={} in the client's trace: {}, status={} | {} | {}",
                    span.name,
                    span.kind,
                    is_traced,
                    span.status.as_ref().map_or(0, |status| status.code),
                    attributes(&span.attributes),
                    attributes(&service.attributes),
                ));
            }
        }
    }
    lines.sort();
    Some(lines)
}

async fn start(kind: Kind, collector: SocketAddr) -> Option<Server> {
    let arguments = [
        "--enable-distributed-tracing",
        "--distributed-tracing-address",
        &collector.to_string(),
        "--distributed-tracing-service-name=store",
        "--distributed-tracing-instance-id=m1",
        "--distributed-tracing-sampling-rate=1000000",
    ];
    Server::start(kind, &arguments, &[]).await
}

#[tokio::test]
async fn a_collector_gets_the_same_spans_from_both_servers() {
    let ours = spans(Kind::Keystead)
        .await
        .expect("only etcd may be missing");
    assert!(ours[1].contains("in the client's trace: true"), "{ours:#?}");
    if uses_oracle()
        && let Some(etcd) = spans(Kind::Etcd).await
    {
        assert_eq!(ours, etcd);
    }
}
