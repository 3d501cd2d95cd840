//! Tests of a member that requires authentication.

use keystead_proto::authpb::UserAddOptions;
use keystead_proto::etcdserverpb::{AuthUserAddRequest, AuthUserAddResponse, PutResponse};

use super::{Running, config, put, start};
use crate::Config;

async fn assert_refuses_a_call_without_a_user(member: &Running) {
    let (client, request) = (member.client().await, put("k", "v"));
    let response: Result<PutResponse, _> = client.unary("/etcdserverpb.KV/Put", &request).await;
    let refusal = format!("{:?}", response.expect_err("authentication is on"));
    assert!(refusal.contains("user name is empty"), "{refusal}");
}

#[tokio::test]
async fn the_first_call_of_a_new_cluster_needs_a_user() {
    let member = Running::start_with(|config| config.requires_auth = true);
    assert_refuses_a_call_without_a_user(&member).await;
}

#[tokio::test]
async fn a_start_finishes_what_an_interrupted_one_began() {
    let mut member = Running::start();
    let root = AuthUserAddRequest {
        name: "root".into(),
        options: Some(UserAddOptions { no_password: true }),
        ..AuthUserAddRequest::default()
    };
    let client = member.client().await;
    let added = client.unary("/etcdserverpb.Auth/UserAdd", &root).await;
    let _: AuthUserAddResponse = added.expect("the first step");
    drop(client);
    member.stop();
    let requiring = Config {
        requires_auth: true,
        ..config(&member.dir)
    };
    member.member = Some(start(requiring).expect("the member starts again"));
    assert_refuses_a_call_without_a_user(&member).await;
}
