//! A cache: a copy of some keys in memory that follows every change. Reads are free, or include all earlier writes.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin cache`

use keystead_client::{
    CacheNotice, ClientBuilder, Delete, EventKind, KeyRange, Result, Subscription,
};

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    let client = client.namespace("examples/cache/");
    client.delete_with(Delete::new(KeyRange::all())).await?;
    client.put("config/color", "red").await?;
    client.put("config/size", "small").await?;

    let config = client.cache(KeyRange::prefix("config/")).await?;
    println!("{} keys", config.len()?);
    let news = config.subscribe();
    tell(&news).await?;

    // A read sends nothing. After `sync` it includes every earlier write of any client.
    client.put("config/color", "green").await?;
    config.sync().await?;
    let color = config.get("config/color")?.map(|kv| kv.value);
    println!("the color is {:?}", color.unwrap_or_default());

    // The cache contains this client's own write once it has reached the write's revision.
    let deleted = client.delete("config/size").await?;
    config.reach(deleted.header.revision).await?;
    let view = config.range(KeyRange::prefix("config/"))?;
    println!("{} key at one revision", view.kvs.len());
    println!("connected: {}", config.lag().connected);

    tell(&news).await?;
    tell(&news).await?;
    Ok(())
}

/// Prints what a subscription returns: the state, then the changes of each revision.
async fn tell(news: &Subscription) -> Result<()> {
    match news.next().await? {
        Some(CacheNotice::State(view)) => println!("the state has {} keys", view.kvs.len()),
        Some(CacheNotice::Changes { events, .. }) => {
            for event in events {
                let before = event.prev_kv.map(|kv| kv.value).unwrap_or_default();
                match event.kind {
                    EventKind::Put => println!("{before:?} is {:?}", event.kv.value),
                    EventKind::Delete => println!("{before:?} was deleted"),
                }
            }
        }
        _ => {}
    }
    Ok(())
}
