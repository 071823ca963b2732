# One coordinator per zone. Updates are manual, because leaves must be upgraded first.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: stoa-coordinator}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: stoa, role: coordinator}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: stoa-coordinator}
spec:
  serviceName: stoa-nodes
  replicas: 3
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: stoa, role: coordinator}}
  template:
    metadata:
      labels: {app: stoa, role: coordinator}
    spec:
      automountServiceAccountToken: false
      # Service links would add variables that start with STOA_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {matchLabels: {app: stoa, role: coordinator}}
      containers:
        - name: stoa
          image: stoa
          args: [coordinator, --advertise, "$(POD_NAME).stoa-nodes:7000"]
          envFrom: [configMapRef: {name: stoa}]
          env:
            - name: STOA_SECRET
              valueFrom: {secretKeyRef: {name: stoa, key: secret}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # This ConfigMap exists only during installation. Later, a pod with an empty volume must not create a second cluster.
            - name: BOOTSTRAP_POD
              valueFrom: {configMapKeyRef: {name: stoa-bootstrap, key: pod, optional: true}}
          ports:
            - {name: native, containerPort: 7000}
            - {name: mysql, containerPort: 3306}
            - {name: console, containerPort: 8040}
            - {name: flight, containerPort: 31337}
          startupProbe:
            tcpSocket: {port: native}
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            tcpSocket: {port: native}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [stoa-container, health]}
            timeoutSeconds: 6
          resources:
            requests: {cpu: "2", memory: 4Gi}
            limits: {memory: 4Gi}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /certificates, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: stoa-coordinator-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
