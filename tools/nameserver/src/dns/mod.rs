//! DNS. `udp` and `tcp` carry the messages. `responder` applies the rules of the protocol to a
//! request, and asks `zone` for the records. `response` makes the result fit its transport.

mod responder;
mod response;
pub(crate) mod tcp;
pub(crate) mod udp;
mod zone;

pub(crate) use responder::Responder;
pub(crate) use zone::Zone;
