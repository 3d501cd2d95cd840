//! Runs the service against a real member. `keystead` must be on `PATH` or in `KEYSTEAD_BIN`.

use std::process::Stdio;
use std::time::Duration;

use keystead_client::testing::TestServer;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn the_greeting_follows_the_configuration_and_outlasts_an_outage() -> Result {
    let server = TestServer::start().await?;
    let instance = Instance::start(&server).await?;
    assert!(instance.greet().await?.ends_with("Hello, Ada!"));
    server.client().put("greeter/config/greeting", "Hi").await?;
    eventually(async || Ok(instance.greet().await?.ends_with("Hi, Ada!"))).await?;
    server.kill();
    assert!(instance.greet().await?.ends_with("Hi, Ada!"));
    Ok(())
}

#[tokio::test]
async fn sigterm_passes_the_leadership_on_and_leaves_no_lease() -> Result {
    let server = TestServer::start().await?;
    let client = server.client();
    let count_is = async |count: &str| {
        let published = client.get("greeter/instances").await?;
        Ok(published.is_some_and(|it| it.value == count))
    };
    let first = Instance::start(&server).await?;
    eventually(async || count_is("1").await).await?;
    let second = Instance::start(&server).await?;
    eventually(async || count_is("2").await).await?;

    first.terminate().await?;
    eventually(async || count_is("1").await).await?;
    let leader = client.election("greeter/leader").leader().await?;
    assert_eq!(leader.ok_or("no leader")?.value, second.address);
    second.terminate().await?;
    assert!(client.leases().await?.is_empty());
    Ok(())
}

struct Instance {
    process: Child,
    address: String,
}

impl Instance {
    async fn start(server: &TestServer) -> Result<Instance> {
        let mut process = Command::new(env!("CARGO_BIN_EXE_greeter"))
            .arg("127.0.0.1:0")
            .env_clear()
            .env("ETCDCTL_ENDPOINTS", server.endpoint())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut lines = BufReader::new(process.stdout.take().ok_or("no stdout")?).lines();
        let line = timeout(LIMIT, lines.next_line()).await??;
        let address = line.ok_or("it exited")?.replace("listening on ", "");
        Ok(Instance { process, address })
    }

    async fn greet(&self) -> Result<String> {
        let mut socket = TcpStream::connect(&self.address).await?;
        socket.write_all(b"GET /greet/Ada HTTP/1.0\r\n\r\n").await?;
        let mut response = String::new();
        timeout(LIMIT, socket.read_to_string(&mut response)).await??;
        Ok(response)
    }

    async fn terminate(mut self) -> Result {
        let pid = self
            .process
            .id()
            .and_then(|id| Pid::from_raw(id.cast_signed()));
        kill_process(pid.ok_or("it exited")?, Signal::TERM)?;
        assert!(timeout(LIMIT, self.process.wait()).await??.success());
        Ok(())
    }
}

async fn eventually(is_done: impl AsyncFn() -> Result<bool>) -> Result {
    let done = async {
        while !is_done().await? {
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    };
    timeout(LIMIT, done).await?
}
