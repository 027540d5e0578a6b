# Replicas with persistent volumes: leases survive the deletion of all pods.
# ../deployment/deployment.yaml explains the fields that the two manifests share.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: orders}
spec:
  replicas: 3
  serviceName: orders                      # the Service does not have to exist
  podManagementPolicy: Parallel            # after a full outage, no replica becomes ready until a majority is running
  selector: {matchLabels: {app: orders}}
  template:
    metadata:
      labels: {app: orders, raftlease: orders}
    spec:
      serviceAccountName: orders
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532                     # with the default fsGroupChangePolicy, a changed runAsUser can use the files too
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:           # no matchLabelKeys: a StatefulSet deletes a pod before it creates the next
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector: {matchLabels: {app: orders}}
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: {matchLabels: {app: orders}}
      containers:
      - name: orders
        image: example.com/orders:1
        ports:
        - {name: http, containerPort: 8080}
        - {name: raftlease, containerPort: 7400}
        env:
        - {name: RAFTLEASE_SECRET, valueFrom: {secretKeyRef: {name: raftlease-orders, key: secret}}}
        - {name: GOMEMLIMIT, value: 160MiB}  # raise it together with the memory limit
        resources:
          requests: {cpu: 100m, memory: 64Mi}
          limits: {memory: 256Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        startupProbe: {httpGet: {path: /leases/started, port: http}, periodSeconds: 1, failureThreshold: 300}
        livenessProbe: {httpGet: {path: /leases/livez, port: http}, periodSeconds: 5, timeoutSeconds: 3, failureThreshold: 3}
        readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 5}
        volumeMounts:
        - {name: leases, mountPath: /var/lib/raftlease}
  volumeClaimTemplates:
  - metadata: {name: leases}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
