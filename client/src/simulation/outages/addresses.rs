//! A client follows DNS and its profile, and uses an old address only while DNS does not respond.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::sleep;

use super::network::{ENDPOINT, Network};
use crate::simulation::{in_virtual_time, secs};
use crate::{Client, ClientBuilder, Credentials, Outcome, profile};

/// A client that has lost its connection to the first cluster, after DNS has changed.
async fn reconnecting(answer: Result<u16, ErrorKind>, lookup_time: Duration) -> (Network, Client) {
    let network = Network::start();
    let client = network.client();
    client.get("k").await.expect("it is healthy");
    network.settings.lock().answer = answer;
    network.settings.lock().lookup_time = lookup_time;
    network.set(None).await;
    (network, client)
}

#[test]
fn a_working_resolver_is_awaited_before_a_write() {
    for lookup_ms in [0, 80, 300, 900, 1100, 3000, 5100] {
        in_virtual_time(async {
            let (network, client) = reconnecting(Ok(1), Duration::from_millis(lookup_ms)).await;
            client.put("k", "").await.expect("it is healthy");
            assert_eq!(network.keys(), [0, 1], "{lookup_ms}");
        });
    }
}

#[test]
fn a_slow_resolver_holds_up_only_writes() {
    in_virtual_time(async {
        let (_network, client) = reconnecting(Ok(0), secs(30)).await;
        let client = client.with_deadline(secs(2));
        client.get("k").await.expect("it has a fallback");
        let error = client.put("k", "").await.expect_err("DNS may still answer");
        assert_eq!(error.outcome, Outcome::NotApplied);
        assert!(error.message.contains("no response from DNS"), "{error}");
    });
}

#[test]
fn an_old_address_is_used_until_an_answer_excludes_it() {
    for (answer, lookup_time) in [(Ok(0), secs(8)), (Err(ErrorKind::TimedOut), secs(0))] {
        for (later, keys, reconnections) in [
            (Ok(0), [2, 0], 1),
            (Ok(1), [1, 1], 2),
            (Err(ErrorKind::NotFound), [1, 0], 1),
        ] {
            in_virtual_time(async {
                let (network, client) = reconnecting(answer, lookup_time).await;
                client.put("first", "").await.expect("it has a fallback");
                network.settings.lock().answer = later;
                sleep(secs(6)).await;
                assert_eq!(client.put("second", "").await.is_ok(), later.is_ok());
                assert_eq!(network.keys(), keys, "{answer:?}, {later:?}");
                assert_eq!(client.connection_status().reconnections, reconnections);
            });
        }
    }
}

#[test]
fn a_write_waits_for_a_name_that_does_not_exist_during_a_restart() {
    in_virtual_time(async {
        let (network, client) = reconnecting(Err(ErrorKind::NotFound), secs(0)).await;
        let restart = async {
            sleep(secs(5)).await;
            network.settings.lock().answer = Ok(1);
        };
        let (put, ()) = tokio::join!(client.put("k", ""), restart);
        assert_eq!((put.err(), network.keys()), (None, [0, 1]));
    });
}

#[test]
fn a_client_follows_the_endpoints_and_the_password_of_its_profile() {
    in_virtual_time(async {
        let (network, dir) = (Network::start(), tempfile::tempdir().expect("a directory"));
        let write = |name, text| std::fs::write(dir.path().join(name), text).expect("written");
        let change = |endpoint, password| {
            write(profile::ENDPOINTS, endpoint);
            write(profile::PASSWORD, password);
            let mut settings = network.settings.lock();
            (settings.endpoint, settings.password) = (endpoint, Some(password));
        };
        write(profile::USER, "app");
        change(ENDPOINT, "old");
        let builder = ClientBuilder::from_profile(&dir).expect("a profile");
        let client = builder.clone().lazy().expect("it is valid");
        let overridden = builder.configure(|options| {
            options.endpoints = vec!["other.invalid:1".to_owned()];
            options.credentials = Some(Credentials::new("other", "own"));
        });
        let pinned = client.at(ENDPOINT).expect("it is valid");
        client.get("k").await.expect("it is healthy");

        change("http://new.invalid:1", "new");
        network.set(None).await;
        client.get("k").await.expect("it has followed");
        pinned.get("k").await.expect_err("its member is gone");
        let other = overridden.clone().lazy().expect("it is valid");
        assert_eq!(other.current_options(), *overridden.options());

        write(profile::ENDPOINTS, "ftp://mistake");
        network.set(None).await;
        client.get("k").await.expect("it keeps the last valid list");
        let current = client.current_options();
        assert_eq!(current.endpoints, ["http://new.invalid:1"]);
        assert_eq!(current.credentials, Some(Credentials::new("app", "new")));
    });
}

#[test]
fn a_login_falls_back_only_to_the_last_accepted_password_of_the_same_user() {
    in_virtual_time(async {
        let (network, dir) = (Network::start(), tempfile::tempdir().expect("a directory"));
        let write = |name, text| std::fs::write(dir.path().join(name), text).expect("written");
        write(profile::ENDPOINTS, ENDPOINT);
        write(profile::USER, "app");
        write(profile::PASSWORD, "1");
        let client = ClientBuilder::from_profile(&dir).and_then(ClientBuilder::lazy);
        let client = client.expect("a profile");

        for (user, in_profile, in_cluster, is_served) in [
            ("app", "2", "1", true),
            ("app", "2", "2", true),
            ("app", "3", "1", false),
            ("other", "3", "2", false),
            ("app", "3", "2", true),
        ] {
            write(profile::USER, user);
            write(profile::PASSWORD, in_profile);
            network.settings.lock().password = Some(in_cluster);
            let read = client.get("k").await;
            assert_eq!(read.is_ok(), is_served, "{user} {in_profile} {in_cluster}");
        }
    });
}

/// The bindings create the client of a forked child from its parent's builder.
#[test]
fn a_later_client_of_a_builder_logs_in_during_each_rotation_of_the_password() {
    in_virtual_time(async {
        let (network, dir) = (Network::start(), tempfile::tempdir().expect("a directory"));
        let write = |name, text| std::fs::write(dir.path().join(name), text).expect("written");
        write(profile::ENDPOINTS, ENDPOINT);
        write(profile::USER, "app");
        write(profile::PASSWORD, "1");
        let builder = ClientBuilder::from_profile(&dir).expect("a profile");

        for (in_profile, in_cluster) in [("2", "1"), ("2", "2"), ("3", "2"), ("3", "3")] {
            write(profile::PASSWORD, in_profile);
            network.settings.lock().password = Some(in_cluster);
            let child = builder.clone().lazy().expect("it is valid");
            let read = child.get("k").await;
            assert!(read.is_ok(), "{in_profile} {in_cluster}: {read:?}");
        }

        let guesser =
            builder.configure(|it| it.credentials = Some(Credentials::new("app", "guess")));
        let read = guesser.lazy().expect("it is valid").get("k").await;
        read.expect_err("a password of its own does not fall back to the profile's");
    });
}

#[test]
fn a_job_waits_out_an_outage_whatever_the_host_is_called() {
    in_virtual_time(async {
        let (network, endpoint) = (Network::start(), "http://certificates.invalid:1");
        let client = Client::lazy(crate::ConnectOptions::new([endpoint])).expect("it is valid");
        let job = client.job("report", secs(3600));
        let recovery = async {
            sleep(secs(25)).await;
            network.settings.lock().endpoint = endpoint;
        };
        let (run, ()) = tokio::join!(job.start(), recovery);
        assert!(run.expect("it has waited").is_some());
    });
}
