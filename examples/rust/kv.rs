//! Keys and values: write, read, list and update them, and read an error.
//!
//! Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `cargo run -p keystead-examples --bin kv`

use keystead_client::{Change, ClientBuilder, Delete, KeyRange, Range, Result, Scan};

#[tokio::main]
async fn main() -> Result<()> {
    let client = ClientBuilder::from_env()?.connect().await?;
    // This client adds the prefix to every key and sees no others.
    let client = client.namespace("examples/kv/");
    client.delete_with(Delete::new(KeyRange::all())).await?;

    let written = client.put("greeting", "hello").await?;
    client.put("greeting", "good morning").await?;
    let now = client.get("greeting").await?.expect("it was just written");
    println!("greeting is {:?}, version {}", now.value, now.version);

    let before = Range {
        revision: written.header.revision,
        ..Range::new(KeyRange::key("greeting"))
    };
    println!("it was {:?}", client.range(before).await?.kvs[0].value);

    for fruit in ["apple", "banana", "cherry"] {
        client.put(format!("fruit/{fruit}"), "1 kg").await?;
    }
    // A scan reads any number of keys at one revision, in pages.
    let mut fruit = client.scan(Scan::new(KeyRange::prefix("fruit/")));
    while let Some(kv) = fruit.next().await? {
        println!("{:?}", kv.key);
    }

    // Reads the key and writes the new value if no other client has changed it meanwhile. Otherwise it tries again.
    client
        .update("visits", |now| {
            let visits = now.map_or(0, |kv| kv.value.len());
            Change::Put("|".repeat(visits + 1).into())
        })
        .await?;

    let tomorrow = Range {
        revision: i64::MAX,
        ..Range::new(KeyRange::key("greeting"))
    };
    let error = client.range(tomorrow).await.expect_err("it is far away");
    println!("{:?}, {:?}: {}", error.kind, error.outcome, error.message);

    let gone = client.delete_with(Delete::new(KeyRange::all())).await?;
    println!("{} keys removed", gone.deleted);
    Ok(())
}
