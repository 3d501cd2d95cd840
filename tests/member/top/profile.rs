//! `top` and `ui` connect to each member separately, and still follow their profile.

use anyhow::{Context, Result};
use keystead_client::ClientBuilder;
use keystead_tests::{Server, eventually, http};
use keystead_top::{Members, Order};
use keystead_ui::{Options, Ui};

use super::{FAST_LOGINS, add_users, start};

#[tokio::test]
async fn top_and_ui_follow_a_new_host_and_a_new_password() -> Result<()> {
    let (mut old, new) = tokio::join!(start(&[]), start(&[FAST_LOGINS]));
    add_users(&new).await;
    let profile = tempfile::tempdir()?;
    let write = |server: &Server, password| {
        let write = |name, text: &str| std::fs::write(profile.path().join(name), text);
        write("endpoints", &server.address().to_string())?;
        write("user", "root")?;
        write("password", password)
    };
    write(&old, "earlier")?;
    let connect = ClientBuilder::from_profile(&profile)?;
    let client = connect.clone().lazy()?;
    let mut top = Members::new(&client);
    top.find().await?;
    let ui = Ui::start(Options {
        connect,
        port: 0,
        allows_changes: false,
    })
    .await?;
    let link: http::Uri = ui.link().trim_end_matches("/ui/").parse()?;
    let address = link.authority().context("a host")?.as_str().parse()?;

    write(&new, "s3cret")?;
    old.kill();
    keystead_top::load(&top.find().await?, false, Order::Calls).await?;
    let is_served = async |method, path, body| {
        let request = http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", link.path()));
        http(address, request, body).await.head().starts_with("200")
    };
    let follows = eventually("responses of the new host", async || {
        let reads = is_served("POST", "/v3/kv/range", r#"{"key":"aw=="}"#).await;
        (reads && is_served("GET", "/metrics", "").await).then_some(())
    });
    tokio::select! {
        () = follows => Ok(()),
        never = ui.serve() => match never {},
    }
}
