# A temporary member that starts a new cluster from a backup, which it reads from standard input. It works for
# the Deployment and the StatefulSet. "Backup and restore" in docs/operations/kubernetes.md has the steps.
apiVersion: v1
kind: Pod
metadata:
  name: orders-restore
  labels: {raftlease: orders}              # not app: orders, because it serves no requests
spec:
  serviceAccountName: orders
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  initContainers:
  - name: restore
    image: example.com/raftlease:1         # deploy/container/Dockerfile, of the version that the service embeds
    # If the service sets quotas, also add its --max-names and --max-data, against which the restore checks the data.
    args: [snapshot, restore, "-", --dir=/data, --wait=LONGEST_TTL]  # add --copy for staging, or --moved for a move
    stdin: true
    stdinOnce: true
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    volumeMounts:
    - {name: leases, mountPath: /data}
  containers:
  - name: node
    image: example.com/raftlease:1
    # If the service sets them, add its --voters, --max-names, --max-data and --rules. The rules also need a volume with their file.
    args: [node, --dir=/data, "--listen=:7400", "--cluster=kube:orders", "--http=0.0.0.0:7480"]
    env:
    - {name: RAFTLEASE_SECRET, valueFrom: {secretKeyRef: {name: raftlease-orders, key: secret}}}
    resources:
      requests: {cpu: 100m, memory: 64Mi}
      limits: {memory: 256Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    startupProbe: {httpGet: {path: /readyz, port: 7480}, periodSeconds: 1, failureThreshold: 86400}  # passes when the cluster grants leases
    volumeMounts:
    - {name: leases, mountPath: /data}
  volumes:
  - {name: leases, emptyDir: {}}
