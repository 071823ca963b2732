# Gives each node a stable host name. A new coordinator must be reachable before it is ready.
apiVersion: v1
kind: Service
metadata: {name: stoa-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: stoa}
  ports:
    - {name: native, port: 7000}
---
# The address for clients.
apiVersion: v1
kind: Service
metadata: {name: stoa}
spec:
  # Console and Flight SQL sessions belong to one coordinator.
  sessionAffinity: ClientIP
  selector: {app: stoa, role: coordinator}
  ports:
    - {name: native, port: 7000}
    - {name: mysql, port: 3306}
    - {name: console, port: 8040}
    - {name: flight, port: 31337}
