//! The connections of one shard, and their totals per client. A client is a host, a user and an
//! application, so a script that reconnects for each call is one client too.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::mem;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use keystead_proto::top::{ClientLoad, DisconnectRequest};
use slab::Slab;

use super::connection::ConnectionLoad;

/// The most clients whose closed connections a shard remembers in a period. Further ones are added
/// up without a name.
const CLOSED_CLIENTS: usize = 1024;
/// A response has this many of the busiest clients by each measure.
const LISTED_CLIENTS: usize = 100;

/// The connections of a shard. Each pair of values is for the start of the previous period and that
/// of the current one.
#[derive(Default)]
pub(super) struct Connections {
    /// With their counts at those times.
    open: Slab<(Arc<ConnectionLoad>, [Counts; 2])>,
    /// What the connections that have closed did after those times.
    closed: [HashMap<Option<Client>, Counts>; 2],
}

/// Who is behind a connection.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Client {
    /// None for a Unix socket.
    host: Option<IpAddr>,
    /// 0 for a sum of connections.
    port: u16,
    user: Option<Arc<str>>,
    program: Option<Arc<str>>,
}

/// Calls and their bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    calls: u64,
    errors: u64,
    received_bytes: u64,
    sent_bytes: u64,
}

/// The sums by client. None stands for clients without a name.
pub(super) struct Sums {
    by_connection: bool,
    clients: HashMap<Option<Client>, ClientLoad>,
}

impl Connections {
    /// Registers a connection. Returns its slot and its counters.
    pub(super) fn open(&mut self, address: Option<SocketAddr>) -> (usize, Arc<ConnectionLoad>) {
        let connection = Arc::new(ConnectionLoad::new(address));
        let slot = self.open.insert((connection.clone(), Default::default()));
        (slot, connection)
    }

    pub(super) fn close(&mut self, slot: usize) {
        let (connection, marks) = self.open.remove(slot);
        let client = Some(Client::of(&connection).without_port());
        for (closed, mark) in self.closed.iter_mut().zip(marks) {
            let counts = Counts::of(&connection).since(mark);
            if counts.calls > 0 || counts.sent_bytes > 0 {
                let has_room = closed.len() < CLOSED_CLIENTS || closed.contains_key(&client);
                let client = client.clone().filter(|_| has_room);
                closed.entry(client).or_default().add(counts);
            }
        }
    }

    pub(super) fn begin_period(&mut self) {
        for (_, (connection, marks)) in &mut self.open {
            *marks = [marks[1], Counts::of(connection)];
        }
        self.closed[0] = mem::take(&mut self.closed[1]);
    }

    /// The open connections, with what they have done since the start of the previous period.
    pub(super) fn list_open(&self) -> Vec<(Arc<ConnectionLoad>, Counts)> {
        let open = self.open.iter().map(|(_, (connection, marks))| {
            (connection.clone(), Counts::of(connection).since(marks[0]))
        });
        open.collect()
    }

    /// The same for the connections that have closed.
    pub(super) fn list_closed(&self) -> HashMap<Option<Client>, Counts> {
        self.closed[0].clone()
    }
}

impl Client {
    pub(super) fn of(connection: &ConnectionLoad) -> Self {
        Self {
            host: connection.address.map(|it| it.ip().to_canonical()),
            port: connection.address.map_or(0, |it| it.port()),
            user: connection.user(),
            program: connection.program(),
        }
    }

    pub(super) fn is_selected(&self, request: &DisconnectRequest) -> bool {
        if let Some(row) = &request.row {
            return self.is_counted_in(row);
        }
        let fits = |wanted: &str, own: Option<&str>| wanted.is_empty() || own == Some(wanted);
        fits(&request.host, Some(&self.host_name()))
            && (request.port == 0 || request.port == u32::from(self.port))
            && fits(&request.user, self.user.as_deref())
            && fits(&request.program, self.program.as_deref())
    }

    fn is_counted_in(&self, row: &ClientLoad) -> bool {
        row.host == self.host_name()
            && (row.port == 0 || row.port == u32::from(self.port))
            && row.user == self.user.as_deref().unwrap_or_default()
            && row.program == self.program.as_deref().unwrap_or_default()
    }

    fn without_port(self) -> Self {
        Self { port: 0, ..self }
    }

    fn host_name(&self) -> String {
        self.host.map_or("@".to_owned(), |host| host.to_string())
    }
}

impl Counts {
    fn of(connection: &ConnectionLoad) -> Self {
        Self {
            calls: connection.calls.get(),
            errors: connection.errors.get(),
            received_bytes: connection.received_bytes.get(),
            sent_bytes: connection.sent_bytes.get(),
        }
    }

    fn since(self, mark: Self) -> Self {
        Self {
            calls: self.calls - mark.calls,
            errors: self.errors - mark.errors,
            received_bytes: self.received_bytes - mark.received_bytes,
            sent_bytes: self.sent_bytes - mark.sent_bytes,
        }
    }

    fn add(&mut self, more: Self) {
        self.calls += more.calls;
        self.errors += more.errors;
        self.received_bytes += more.received_bytes;
        self.sent_bytes += more.sent_bytes;
    }
}

impl Sums {
    pub(super) fn new(by_connection: bool) -> Self {
        Self {
            by_connection,
            clients: HashMap::new(),
        }
    }

    /// Adds `counts` to the client's sum, and returns that.
    pub(super) fn add(&mut self, client: Option<Client>, counts: Counts) -> &mut ClientLoad {
        let client = match self.by_connection {
            true => client,
            false => client.map(Client::without_port),
        };
        let sum = self.clients.entry(client).or_default();
        sum.calls += counts.calls;
        sum.errors += counts.errors;
        sum.received_bytes += counts.received_bytes;
        sum.sent_bytes += counts.sent_bytes;
        sum
    }

    /// The busiest clients by each measure, and the sum of all others if there are any.
    pub(super) fn busiest(mut self) -> Vec<ClientLoad> {
        let mut others = self.clients.remove(&None);
        let named = self.clients.into_iter();
        let mut rest = Vec::from_iter(named.filter_map(|(client, sum)| Some((client?, sum))));
        let measures: [fn(&ClientLoad) -> u64; 5] = [
            |it| it.calls,
            |it| it.received_bytes + it.sent_bytes,
            |it| it.watches,
            |it| it.granted_leases.max(it.renewed_leases),
            |it| it.connections,
        ];
        let mut listed = Vec::new();
        for measure in measures {
            rest.sort_unstable_by_key(|(_, sum)| Reverse(measure(sum)));
            let busy = rest.partition_point(|(_, sum)| measure(sum) > 0);
            let busiest = rest.drain(..busy.min(LISTED_CLIENTS));
            listed.extend(busiest.map(|(client, sum)| ClientLoad {
                host: client.host_name(),
                port: client.port.into(),
                user: client.user.as_deref().unwrap_or_default().to_owned(),
                program: client.program.as_deref().unwrap_or_default().to_owned(),
                ..sum
            }));
        }
        for (_, sum) in rest {
            let others = others.get_or_insert_default();
            others.connections += sum.connections;
            others.calls += sum.calls;
            others.errors += sum.errors;
            others.received_bytes += sum.received_bytes;
            others.sent_bytes += sum.sent_bytes;
            others.watches += sum.watches;
            others.granted_leases += sum.granted_leases;
            others.renewed_leases += sum.renewed_leases;
        }
        listed.extend(others);
        listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_from(connections: &mut Connections, host: u32) -> usize {
        let (slot, connection) = connections.open(Some((host.to_be_bytes(), 7).into()));
        connection.calls.add(1);
        slot
    }

    fn calls(connections: &Connections) -> Vec<u64> {
        let mut sums = Sums::new(false);
        for (connection, counts) in connections.list_open() {
            sums.add(Some(Client::of(&connection)), counts);
        }
        for (client, counts) in connections.list_closed() {
            sums.add(client, counts);
        }
        sums.busiest().iter().map(|it| it.calls).collect()
    }

    #[test]
    fn a_call_counts_in_its_period_and_the_next_also_if_its_connection_closes() {
        let mut connections = Connections::default();
        let [first, second, _open] = [1; 3].map(|host| call_from(&mut connections, host));
        connections.close(first);
        connections.begin_period();
        connections.close(second);
        call_from(&mut connections, 1);
        assert_eq!(calls(&connections), [4]);
        connections.begin_period();
        assert_eq!(calls(&connections), [1]);
    }

    #[test]
    fn any_number_of_clients_takes_bounded_memory_and_no_call_is_lost() {
        let mut connections = Connections::default();
        for host in 0..5000 {
            let slot = call_from(&mut connections, host);
            connections.close(slot);
        }
        assert_eq!(connections.list_closed().len(), CLOSED_CLIENTS + 1);
        let calls = calls(&connections);
        assert_eq!(
            (calls.len(), calls.iter().sum()),
            (LISTED_CLIENTS + 1, 5000)
        );
    }
}
