//! The methods that only forward their arguments. `bindings/generate` writes this file from `bindings/api.toml`.

use pyo3::prelude::*;

use crate::call::Call;
use crate::client::Client;

#[pymethods]
impl Client {
    fn leases(&self) -> Call {
        self.0.leases().into()
    }

    fn locks(&self, prefix: crate::args::Data) -> Call {
        self.0.locks(prefix.0).into()
    }

    fn jobs(&self, prefix: crate::args::Data) -> Call {
        self.0.jobs(prefix.0).into()
    }

    fn sync_endpoints(&self) -> Call {
        self.0.sync_endpoints().into()
    }

    fn keep_alive_once(&self, lease: crate::args::LeaseId) -> Call {
        self.0.keep_alive_once(lease.0).into()
    }

    fn revoke(&self, lease: crate::args::LeaseId) -> Call {
        self.0.revoke(lease.0).into()
    }

    fn status(&self) -> Call {
        self.0.status().into()
    }

    fn defragment(&self) -> Call {
        self.0.defragment().into()
    }

    fn hash(&self, revision: crate::args::Natural) -> Call {
        self.0.hash(revision.0).into()
    }

    fn alarms(&self) -> Call {
        self.0.alarms().into()
    }

    fn move_leader(&self, target: crate::args::MemberId) -> Call {
        self.0.move_leader(target.0).into()
    }

    fn remove_member(&self, id: crate::args::MemberId) -> Call {
        self.0.remove_member(id.0).into()
    }

    fn promote_member(&self, id: crate::args::MemberId) -> Call {
        self.0.promote_member(id.0).into()
    }

    fn enable_auth(&self) -> Call {
        self.0.enable_auth().into()
    }

    fn disable_auth(&self) -> Call {
        self.0.disable_auth().into()
    }

    fn auth_status(&self) -> Call {
        self.0.auth_status().into()
    }

    fn delete_user(&self, name: String) -> Call {
        self.0.delete_user(name).into()
    }

    fn user(&self, name: String) -> Call {
        self.0.user(name).into()
    }

    fn users(&self) -> Call {
        self.0.users().into()
    }

    fn change_password(&self, name: String, password: String) -> Call {
        self.0.change_password(name, password).into()
    }

    fn grant_role(&self, name: String, role: String) -> Call {
        self.0.grant_role(name, role).into()
    }

    fn revoke_role(&self, name: String, role: String) -> Call {
        self.0.revoke_role(name, role).into()
    }

    fn add_role(&self, name: String) -> Call {
        self.0.add_role(name).into()
    }

    fn delete_role(&self, name: String) -> Call {
        self.0.delete_role(name).into()
    }

    fn role(&self, name: String) -> Call {
        self.0.role(name).into()
    }

    fn roles(&self) -> Call {
        self.0.roles().into()
    }
}
