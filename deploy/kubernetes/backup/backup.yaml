# A client that saves the cluster's data to a volume of its own every night. No object here has the service's labels:
# the cluster would take the pod for a member, and the steps of a restore would delete the volume.
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders-backup}
spec:
  replicas: 1
  selector: {matchLabels: {app: orders-backup}}
  strategy: {type: Recreate}               # only one machine can mount the volume
  template:
    metadata:
      labels: {app: orders-backup}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: backup
        image: example.com/raftlease:1     # deploy/container/Dockerfile, of the version that the service embeds
        args: [run, backup/nightly, --cron, "0 2 * * *", --max, 1h, --record-stderr, --,
               /raftlease, snapshot, save, /var/backups/raftlease, --keep, "30"]
        env:
        - {name: RAFTLEASE_ADDR, value: "orders-leases:7400"}
        - {name: RAFTLEASE_SECRET, valueFrom: {secretKeyRef: {name: raftlease-orders-backup, key: secret}}}
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 512Mi}          # a save holds several backups in memory in order to compare them
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: backups, mountPath: /var/backups/raftlease}
      volumes:
      - {name: backups, persistentVolumeClaim: {claimName: orders-backups}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders-backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 2Gi}}    # 30 backups at the default quota, plus those from before a loss, which --keep never deletes
---
apiVersion: v1
kind: Service
metadata: {name: orders-leases}
spec:
  selector: {raftlease: orders}
  ports:
  - {name: raftlease, port: 7400}
