//! Tests of the Election service.

use keystead_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};

use super::calls::{Client, Ended, with_member};

async fn campaign(client: &Client, lease: i64, value: &'static str) -> LeaderKey {
    let request = CampaignRequest {
        name: "seat".into(),
        lease,
        value: value.into(),
    };
    let won: CampaignResponse = client
        .unary("/v3electionpb.Election/Campaign", &request)
        .await
        .expect("won");
    won.leader.expect("a leader")
}

async fn proclaim(
    client: &Client,
    leader: Option<LeaderKey>,
    value: &'static str,
) -> Result<ProclaimResponse, Ended> {
    let request = ProclaimRequest {
        leader,
        value: value.into(),
    };
    client
        .unary("/v3electionpb.Election/Proclaim", &request)
        .await
}

async fn leader(client: &Client) -> Result<LeaderResponse, Ended> {
    client
        .unary(
            "/v3electionpb.Election/Leader",
            &LeaderRequest {
                name: "seat".into(),
            },
        )
        .await
}

async fn resign(client: &Client, leader: Option<LeaderKey>) -> Result<ResignResponse, Ended> {
    client
        .unary("/v3electionpb.Election/Resign", &ResignRequest { leader })
        .await
}

fn leader_value(response: LeaderResponse) -> (i64, String) {
    let kv = response.kv.expect("a kv");
    assert!(response.header.expect("a header").revision >= kv.mod_revision);
    (
        kv.create_revision,
        String::from_utf8_lossy(&kv.value).into_owned(),
    )
}

#[test]
fn a_leader_keeps_the_election_until_it_resigns() {
    with_member(async |client| {
        assert_eq!(
            leader(&client).await.expect_err("none yet"),
            (2, "election: no leader".into())
        );
        let lease = client.grant(60).await;
        let first = campaign(&client, lease, "one").await;
        assert_eq!((first.lease, &first.name[..]), (lease, &b"seat"[..]));
        assert_eq!(first.key, format!("seat/{lease:x}"));
        assert_eq!(
            leader_value(leader(&client).await.expect("one")),
            (first.rev, "one".into())
        );
        let again = campaign(&client, lease, "uno").await;
        assert_eq!(
            (
                again.rev,
                leader_value(leader(&client).await.expect("one")).1
            ),
            (first.rev, "uno".into())
        );
        proclaim(&client, Some(first.clone()), "eins")
            .await
            .expect("the client leads");
        assert_eq!(leader_value(leader(&client).await.expect("one")).1, "eins");

        let lease = client.grant(60).await;
        let mut second = client
            .another()
            .await
            .open("/v3electionpb.Election/Campaign")
            .await;
        second.send_message(&CampaignRequest {
            name: "seat".into(),
            lease,
            value: "two".into(),
        });
        second.half_close();
        assert!(second.gets_no_message::<CampaignResponse>().await);
        resign(&client, Some(first.clone()))
            .await
            .expect("resigned");
        let won: CampaignResponse = second.expect_message().await;
        assert_eq!(won.leader.expect("a leader").lease, lease);
        assert_eq!(leader_value(leader(&client).await.expect("two")).1, "two");

        let late = proclaim(&client, Some(first.clone()), "late")
            .await
            .expect_err("the client no longer leads");
        assert_eq!(late, (2, "election: not leader".into()));
        resign(&client, Some(first))
            .await
            .expect("resigning twice succeeds");
        assert_eq!(leader_value(leader(&client).await.expect("two")).1, "two");
    });
}

#[test]
fn proclaim_and_resign_require_a_leader_key() {
    with_member(async |client| {
        let missing = (2, "\"leader\" field must be provided".to_owned());
        assert_eq!(
            proclaim(&client, None, "x").await.expect_err("no leader"),
            missing
        );
        assert_eq!(resign(&client, None).await.expect_err("no leader"), missing);
    });
}

#[test]
fn an_observer_gets_every_leader_and_every_proclaimed_value() {
    with_member(async |client| {
        let mut observer = client
            .another()
            .await
            .open("/v3electionpb.Election/Observe")
            .await;
        observer.send_message(&LeaderRequest {
            name: "seat".into(),
        });
        assert!(observer.gets_no_message::<LeaderResponse>().await);
        let lease = client.grant(60).await;
        let first = campaign(&client, lease, "one").await;
        assert_eq!(
            leader_value(observer.expect_message().await),
            (first.rev, "one".into())
        );
        for value in ["two", "three", "four"] {
            proclaim(&client, Some(first.clone()), value)
                .await
                .expect("the client leads");
        }
        for value in ["two", "three", "four"] {
            assert_eq!(
                leader_value(observer.expect_message().await),
                (first.rev, value.into())
            );
        }
        resign(&client, Some(first)).await.expect("resigned");
        assert!(observer.gets_no_message::<LeaderResponse>().await);
        let lease = client.grant(60).await;
        let next = campaign(&client, lease, "five").await;
        assert_eq!(
            leader_value(observer.expect_message().await),
            (next.rev, "five".into())
        );
    });
}
