//! Serves the static files of the web UI at `/ui/`. They need no authentication: the web UI gets
//! all data through the gateway.

use http::request::Parts;
use keystead_web_ui::{Context, Hosts};

use super::HttpResponse;
use crate::member::local_member::LocalMember;
use crate::net::ResponseBody;

/// Returns None if the path does not belong to the web UI, or if the member does not serve it.
pub(super) fn respond(member: &LocalMember, head: &Parts) -> Option<HttpResponse> {
    if !member.config.serves_ui() {
        return None;
    }
    let response = keystead_web_ui::respond(head.uri.path(), head, || context(member))?;
    Some(response.map(ResponseBody::Whole))
}

fn context(member: &LocalMember) -> Context {
    let hosts = match member.reader.auth_enabled()
        || member.config.requires_auth
        || !member.is_auth_confirmed()
    {
        true => Hosts::Hidden,
        false => Hosts::Named,
    };
    let members = member.consensus.members();
    let urls = members.iter().flat_map(|member| &member.client_urls);
    Context::of_member(urls.map(String::as_str), hosts)
}
