# Options of all nodes.
apiVersion: v1
kind: ConfigMap
metadata: {name: stoa}
data:
  STOA_DATA: /data/node
  STOA_LISTEN: 0.0.0.0:7000
  STOA_TLS_CERT: /certificates/cert.pem
  STOA_TLS_KEY: /certificates/key.pem
  STOA_TLS_CA: /certificates/ca.pem
  STOA_LOG_FORMAT: json
  # This port has no login, so it stays inside the pod.
  STOA_METRICS: 127.0.0.1:9100
