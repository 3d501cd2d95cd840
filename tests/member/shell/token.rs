//! `--auth-jwt-token`, which etcdctl has since 3.7.

use keystead_proto::etcdserverpb::AuthenticateRequest;
use keystead_tests::Unary;

use super::{on_each, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_replaces_the_login() {
    on_each(async |server| {
        for line in ["user add root:pw", "auth enable"] {
            assert_eq!(run(server, line).await.0, 0, "{line}");
        }
        let (name, password) = ("root".to_owned(), "pw".to_owned());
        let login = AuthenticateRequest { name, password };
        let token = login.send(server.channel()).await.expect("a login").token;
        for line in [
            "put a b",
            "endpoint hashkv",
            "lock x --ttl 10m true",
            "lease grant 10m",
        ] {
            let done = run(server, &format!("--auth-jwt-token {token} {line}")).await;
            assert_eq!(done.0, 0, "{line}: {done:?}");
        }
        for (options, cause) in [
            ("wrong", "invalid auth token"),
            ("a --user b", "mutually exclusive"),
        ] {
            let refused = run(server, &format!("get a --auth-jwt-token {options}")).await;
            assert!(refused.0 != 0 && refused.2.contains(cause), "{refused:?}");
        }
    })
    .await;
}
