# One StatefulSet per availability group, each in its own zone. Updates are manual, because the groups must not restart together.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: stoa-leaf}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: stoa, role: leaf}}
---
# Groups 2 and 3 inherit from group 1. They form a List because YAML anchors do not cross documents.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: stoa-leaf1}
    spec: &set
      serviceName: stoa-nodes
      replicas: 1
      podManagementPolicy: Parallel
      updateStrategy: {type: OnDelete}
      selector: {matchLabels: {app: stoa, role: leaf, group: "1"}}
      template:
        metadata:
          labels: {app: stoa, role: leaf, group: "1"}
        spec: &pod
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
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector: {matchLabels: {app: stoa, role: leaf, group: "1"}}
            podAntiAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector:
                    matchLabels: {app: stoa, role: leaf}
                    matchExpressions: [{key: group, operator: NotIn, values: ["1"]}]
          containers:
            - name: stoa
              image: stoa
              args: [leaf]
              envFrom: [configMapRef: {name: stoa}]
              env:
                - name: STOA_SECRET
                  valueFrom: {secretKeyRef: {name: stoa, key: secret}}
              ports:
                - {name: native, containerPort: 7000}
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
                requests: {cpu: "4", memory: 16Gi}
                limits: {memory: 16Gi}
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: data, mountPath: /data}
                - {name: tls, mountPath: /certificates, readOnly: true}
          volumes:
            - name: tls
              secret: {secretName: stoa-leaf-tls, defaultMode: 0440}
      volumeClaimTemplates:
        - metadata: {name: data}
          spec:
            accessModes: [ReadWriteOnce]
            resources: {requests: {storage: 200Gi}}
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: stoa-leaf2}
    spec:
      <<: *set
      selector: {matchLabels: {app: stoa, role: leaf, group: "2"}}
      template:
        metadata:
          labels: {app: stoa, role: leaf, group: "2"}
        spec:
          <<: *pod
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector: {matchLabels: {app: stoa, role: leaf, group: "2"}}
            podAntiAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector:
                    matchLabels: {app: stoa, role: leaf}
                    matchExpressions: [{key: group, operator: NotIn, values: ["2"]}]
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: stoa-leaf3}
    spec:
      <<: *set
      selector: {matchLabels: {app: stoa, role: leaf, group: "3"}}
      template:
        metadata:
          labels: {app: stoa, role: leaf, group: "3"}
        spec:
          <<: *pod
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector: {matchLabels: {app: stoa, role: leaf, group: "3"}}
            podAntiAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: topology.kubernetes.io/zone
                  labelSelector:
                    matchLabels: {app: stoa, role: leaf}
                    matchExpressions: [{key: group, operator: NotIn, values: ["3"]}]
