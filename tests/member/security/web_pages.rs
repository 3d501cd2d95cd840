//! Which web pages may call a member that has default settings.

use http::Request;
use keystead_tests::{Cluster, Kind, Server, http};

/// The status of a read, and the origin that may see its response.
async fn read(server: &Server, headers: &[(&str, &str)]) -> (u16, Option<String>) {
    let request = headers
        .iter()
        .fold(Request::post("/v3/kv/range"), |request, (name, value)| {
            request.header(*name, *value)
        });
    let response = http(server.address(), request, r#"{"key":"YQ=="}"#).await;
    let allowed = response.headers().get("access-control-allow-origin");
    let allowed = allowed.map(|it| it.to_str().expect("text").to_owned());
    (response.head()[..3].parse().expect("a status"), allowed)
}

const FOREIGN: (&str, &str) = ("origin", "http://site.example:1");
const REBOUND: (&str, &str) = ("host", "site.example:1");

#[tokio::test]
async fn foreign_origins_and_hosts_are_refused_under_both_names() {
    for is_etcd in [false, true] {
        let mut server = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
        if is_etcd {
            server.run_as_etcd();
        }
        server.restart().await;
        let own = [("host", "localhost:1"), ("origin", "http://localhost:1")];
        for (headers, status) in [
            (&[][..], 200),
            (&own, 200),
            (&[FOREIGN], 403),
            (&[("origin", "null")], 403),
            (&[FOREIGN, REBOUND], 403),
            (&[REBOUND], 421),
        ] {
            assert_eq!(read(&server, headers).await, (status, None), "{headers:?}");
        }
    }
}

#[tokio::test]
async fn a_listed_origin_is_served_also_through_a_proxy_that_keeps_its_host() {
    let server = Server::start(Kind::Keystead, &["--cors", FOREIGN.1], &[]).await;
    let server = server.expect("only etcd may be missing");
    for headers in [&[FOREIGN][..], &[FOREIGN, REBOUND]] {
        let served = (200, Some(FOREIGN.1.to_owned()));
        assert_eq!(read(&server, headers).await, served, "{headers:?}");
    }
}

#[tokio::test]
async fn the_web_ui_of_one_member_may_call_the_others() {
    let cluster = Cluster::start(Kind::Keystead, 2, &[]).await;
    let cluster = cluster.expect("only etcd may be missing");
    let origin = cluster.members()[0].flag("--advertise-client-urls");
    let served = (200, Some(origin.to_owned()));
    assert_eq!(
        read(&cluster.members()[1], &[("origin", origin)]).await,
        served
    );
}
