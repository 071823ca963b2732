# Adds the nodes to a new cluster, and creates the database stoa and the user root. It does not change a formed cluster.
apiVersion: batch/v1
kind: Job
metadata: {name: stoa-form}
spec:
  backoffLimit: 20
  # The image of an existing Job cannot be changed.
  ttlSecondsAfterFinished: 600
  template:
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
      restartPolicy: OnFailure
      containers:
        - name: stoa
          image: stoa
          args: [form, "stoa-leaf1-0.stoa-nodes:7000=1", "stoa-leaf2-0.stoa-nodes:7000=2", "stoa-leaf3-0.stoa-nodes:7000=3"]
          env:
            - {name: STOA_CONNECT, value: "stoa-coordinator-0.stoa-nodes:7000"}
            - {name: COORDINATORS, value: "stoa-coordinator-1.stoa-nodes:7000 stoa-coordinator-2.stoa-nodes:7000"}
            - {name: REDUNDANCY, value: "3"}
            - {name: STOA_TLS_CA, value: /certificates/ca.pem}
            - name: STOA_SECRET
              valueFrom: {secretKeyRef: {name: stoa, key: secret}}
            - name: STOA_PASSWORD
              valueFrom: {secretKeyRef: {name: stoa, key: password}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: tls, mountPath: /certificates, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: stoa-coordinator-tls
            items: [{key: ca.pem, path: ca.pem}]
