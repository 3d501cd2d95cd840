# The endpoints that the service keystead-register keeps registered. Changes to this file apply within seconds.
# Try a change first with: keystead register --file /etc/keystead/services.yaml --validate
#
# For your first entry, remove the brackets in the next line.
services: []
#  - name: services/api
#    address: 10.0.0.1:8080
#    tags: [v2]
#    checks:
#      - url: http://127.0.0.1:8080/health
#        headers: {Host: api.example.com}
#
#  - name: services/db
#    address: db.example.com:5432
#    tags: [primary]
#    check-interval: 10s
#    checks:
#      - command: pg_isready --host db.example.com
