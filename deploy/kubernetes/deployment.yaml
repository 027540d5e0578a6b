# Replicas without volumes. Leases outlive every single pod, but not the deletion of all
# pods at once. With replicas that are to keep them, take statefulset.yaml.
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  replicas: 3
  selector: {matchLabels: {app: orders}}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # a new replica takes over from an old one
  template:
    metadata:
      labels:
        app: orders
        raftlease: orders                  # kube.Cluster("orders"): all pods with this label are one cluster
    spec:
      serviceAccountName: orders           # rights.yaml
      terminationGracePeriodSeconds: 30    # time for jobs to end, and ten seconds more
      topologySpreadConstraints:           # the loss of one machine is to cost one vote
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: orders}}}
      containers:
      - name: orders
        image: example.com/orders:1
        env:                               # kubectl create secret generic raftlease-orders --from-literal=secret="$(raftlease secret)"
        - {name: RAFTLEASE_SECRET, valueFrom: {secretKeyRef: {name: raftlease-orders, key: secret}}}
        # Your service answers 200 here when Node.Started returns nil. Then the rollout goes
        # on to the next replica. Never probe Node.Ready: it follows the health of the others.
        startupProbe: {httpGet: {path: /leases/started, port: 8080}, periodSeconds: 1, failureThreshold: 300}
        volumeMounts:
        - {name: leases, mountPath: /var/lib/raftlease}  # Config.Dir
      volumes:
      - {name: leases, emptyDir: {}}       # outlives the container, dies with the pod
---
apiVersion: policy/v1
kind: PodDisruptionBudget                  # machines are drained one after another
metadata: {name: orders}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: orders}}
