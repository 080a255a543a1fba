# Three nodes in Kubernetes. This file has not been run on a Kubernetes cluster. test/full/project/ops.test.ts runs the same
# three commands as processes.
#
#     docker build -f ops/Dockerfile -t hearsay:local .
#     kind load docker-image hearsay:local     # or push it to your registry, and change `image` below
#     kubectl create secret generic hearsay --from-literal=key="$(hearsay key create)"
#     kubectl apply -f ops/kubernetes.yaml
#
# Each pod keeps its volume and name (hearsay-0.hearsay), so it stays the same member wherever it runs. Deleting a claim
# is like losing a disk: see docs/lan/RECOVERY.md, "Replace a dead machine".

apiVersion: v1
kind: Service
metadata:
  name: hearsay
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app: hearsay }
  ports: [{ name: hearsay, port: 7717 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hearsay
spec:
  serviceName: hearsay
  replicas: 3
  # Start all pods together, because a new node waits for the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: hearsay }
  template:
    metadata:
      labels: { app: hearsay }
    spec:
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise every start makes the key file group-readable, and the node refuses it (KeyFileExposed).
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: hearsay
          # Without a tag or this policy, Kubernetes always pulls, and never uses an image that is on the machine.
          image: hearsay:local
          imagePullPolicy: IfNotPresent
          args:
            - --name
            - $(POD)
            - --address
            - http://$(POD).hearsay:7717
            - --join
            - http://hearsay-0.hearsay:7717
            - http://hearsay-1.hearsay:7717
            - http://hearsay-2.hearsay:7717
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: HEARSAY_KEY
              valueFrom: { secretKeyRef: { name: hearsay, key: key } }
          ports: [{ name: hearsay, containerPort: 7717 }]
          # Unlike httpGet, these work with and without --tls-cert.
          # The first start after an upgrade may migrate the store, and would begin again after each restart.
          startupProbe:
            exec: { command: [hearsay, health] }
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 720
          livenessProbe:
            exec: { command: [hearsay, health] }
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec: { command: [hearsay, health, --ready] }
            timeoutSeconds: 5
            periodSeconds: 5
          volumeMounts: [{ name: data, mountPath: /data }]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
