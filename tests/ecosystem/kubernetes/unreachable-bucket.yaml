# Nothing listens at this port of the agent's own pod.
backup:
  url: s3://bucket/prefix
  env:
    - { name: AWS_ENDPOINT_URL, value: "http://127.0.0.1:10800" }
    - { name: AWS_ACCESS_KEY_ID, value: key }
    - { name: AWS_SECRET_ACCESS_KEY, value: secret }
