//! Serves `/version`, `/metrics` and `/debug/vars` (Go's `expvar` endpoint).

use std::env;

use http::request::Parts;
use http::{HeaderValue, Response, header};
use keystead_tls::{REDACTED, redact};
use serde::Serialize;
use serde_json::json;

use super::{HttpResponse, refuse_other_than_get};
use crate::config::{STORAGE_VERSION, is_secret_flag};
use crate::exporter;
use crate::member::local_member::LocalMember;

/// The versions that etcd reports. The cluster has none until its members have agreed on one.
#[derive(Serialize)]
struct Versions<'a> {
    etcdserver: &'a str,
    etcdcluster: &'a str,
    storage: &'a str,
}

pub(super) fn version(member: &LocalMember, head: &Parts) -> HttpResponse {
    let cluster = member.reader.cluster_version();
    let versions = Versions {
        etcdserver: &member.config.reported_version,
        etcdcluster: cluster.as_deref().unwrap_or("not_decided"),
        storage: STORAGE_VERSION,
    };
    document(head, "application/json", &versions)
}

/// Serves `/metrics` in Prometheus' text format.
pub(super) fn metrics(member: &LocalMember) -> HttpResponse {
    let mut response = Response::new(exporter::render(member).into());
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static(keystead_metrics::CONTENT_TYPE),
    );
    response
}

/// Serves `/debug/vars` with etcd's variables, except those about Go's memory.
pub(super) fn variables(member: &LocalMember, head: &Parts) -> HttpResponse {
    let raft = member.consensus.status();
    let state = match (raft.is_leader, raft.leader, raft.is_learner) {
        (true, ..) => "StateLeader",
        (_, 0, false) => "StateCandidate",
        _ => "StateFollower",
    };
    let variables = json!({
        "cmdline": without_secrets(env::args_os().map(|it| it.to_string_lossy().into_owned())),
        "file_descriptor_limit": keystead_platform::open_file_limit(),
        "raft.status": {
            "id": format!("{:x}", member.headers.member_id()),
            "term": raft.term,
            "commit": raft.committed_index,
            "lead": format!("{:x}", raft.leader),
            "raftState": state,
            "applied": raft.applied_index,
        },
    });
    document(head, "application/json; charset=utf-8", &variables)
}

/// Hides the values of the flags that may hold a password or a token, because `/debug/vars` needs
/// no login.
fn without_secrets(arguments: impl Iterator<Item = String>) -> Vec<String> {
    let mut is_secret_next = false;
    let hide = |argument: String| {
        let is_secret = std::mem::take(&mut is_secret_next);
        let (flag, value) = argument
            .split_once('=')
            .map_or((&*argument, None), |(flag, value)| (flag, Some(value)));
        let takes_secret = flag.starts_with('-') && is_secret_flag(flag);
        match value {
            _ if is_secret => REDACTED.to_owned(),
            Some(_) if takes_secret => format!("{flag}={REDACTED}"),
            _ => {
                is_secret_next = takes_secret;
                redact(&argument)
            }
        }
    };
    arguments.map(hide).collect()
}

fn document(head: &Parts, kind: &'static str, content: &impl Serialize) -> HttpResponse {
    if let Some(refusal) = refuse_other_than_get(&head.method) {
        return refusal;
    }
    let content = serde_json::to_string(content).expect("texts and numbers have a JSON form");
    let mut response = Response::new(content.into());
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}
