# Replicas with volumes: leases outlive the deletion of all pods. What is said in
# deployment.yaml is not repeated here.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: orders}
spec:
  replicas: 3
  serviceName: orders                      # no Service of that name is needed
  podManagementPolicy: Parallel            # after a power cut no replica waits for one that needs it
  selector: {matchLabels: {app: orders}}
  template:
    metadata:
      labels: {app: orders, raftlease: orders}
    spec:
      serviceAccountName: orders
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: orders}}}
      containers:
      - name: orders
        image: example.com/orders:1
        env:
        - {name: RAFTLEASE_SECRET, valueFrom: {secretKeyRef: {name: raftlease-orders, key: secret}}}
        startupProbe: {httpGet: {path: /leases/started, port: 8080}, periodSeconds: 1, failureThreshold: 300}
        volumeMounts:
        - {name: leases, mountPath: /var/lib/raftlease}
  volumeClaimTemplates:
  - metadata: {name: leases}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: orders}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: orders}}
