//! The list of services, with their healthy and their failing endpoints.

use std::ffi::c_char;

use keystead_facade as facade;

use crate::arguments::ks_bytes;
use crate::call::{ks_call, prepare_read};
use crate::client::ks_client;
use crate::handles;
use crate::memory::Arena;
use crate::records::{Record, ks_process, ks_service_endpoint, records, responses, unix_time};

/// Why an endpoint is failing.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_check_failure {
    /// What its check reported.
    pub reason: *const c_char,
    /// When it began to count as failing, by the clock of its host: a `time_t`, in seconds since 1970.
    pub since: i64,
}

impl Record for facade::CheckFailure {
    type C = ks_check_failure;

    fn record(&self, arena: &Arena) -> ks_check_failure {
        ks_check_failure {
            reason: arena.text(&self.reason),
            since: unix_time(self.since),
        }
    }
}

/// An endpoint in the registry, healthy or failing.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_registry_entry {
    /// The endpoint's address and metadata.
    pub endpoint: ks_service_endpoint,
    /// NULL for a healthy endpoint.
    pub failure: *const ks_check_failure,
    /// The process that registered it. NULL if another kind of client did.
    pub process: *const ks_process,
}

impl Record for facade::RegistryEntry {
    type C = ks_registry_entry;

    fn record(&self, arena: &Arena) -> ks_registry_entry {
        ks_registry_entry {
            endpoint: self.raw_endpoint().record(arena),
            failure: arena.optional(self.failure.as_ref().map(|it| it.record(arena))),
            process: arena.optional(self.process.as_ref().map(|it| it.record(arena))),
        }
    }
}

/// The endpoints of a service. Each address appears once.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_service {
    /// The name of the service.
    pub name: ks_bytes,
    /// The addresses that have a healthy registration.
    pub healthy: *const ks_registry_entry,
    /// The number of elements in `healthy`.
    pub healthy_len: usize,
    /// The addresses whose registrations are all failing.
    pub failing: *const ks_registry_entry,
    /// The number of elements in `failing`.
    pub failing_len: usize,
}

impl Record for facade::Service {
    type C = ks_service;

    fn record(&self, arena: &Arena) -> ks_service {
        ks_service {
            name: arena.bytes(&self.name),
            healthy: records(arena, &self.healthy),
            healthy_len: self.healthy.len(),
            failing: records(arena, &self.failing),
            failing_len: self.failing.len(),
        }
    }
}

/// Several services.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_services {
    /// The services, in the order of their names.
    pub services: *const ks_service,
    /// The number of elements in `services`.
    pub len: usize,
}

impl Record for Vec<facade::Service> {
    type C = ks_services;

    fn record(&self, arena: &Arena) -> ks_services {
        ks_services {
            services: records(arena, self),
            len: self.len(),
        }
    }
}

responses!(Vec<facade::Service>);

// From here on, bindings/generate writes the code.

/// Lists the services whose names begin with `prefix`, with their healthy and their failing endpoints. Result: a `ks_services`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_service_list(client: *mut ks_client, prefix: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.services(prefix.read()?)) })
}
