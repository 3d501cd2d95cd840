keystead:
  # Without endpoints, the client reads ETCDCTL_ENDPOINTS and the other variables of the environment.
  # endpoints: http://10.0.0.1:2379, http://10.0.0.2:2379, http://10.0.0.3:2379
  offline-start: true
  config:
    prefixes: config/tickets/
  registration:
    service: services/tickets

tickets:
  price: 10
  report: 0 0 * * * *

management.endpoint.health.show-components: always
