apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: orders-volumes}
rules:
# Check whether a voter's volume still exists. There is one claim per replica, so the names are not known in advance.
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get]}
# Distinguish a scale-down from a restart. This reveals no more than reading the pods does. It has no resourceNames
# because earlier releases check this permission without a name, and would not start after a rollback.
- {apiGroups: [apps], resources: [statefulsets], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: orders-volumes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: orders-volumes}
subjects:
- {kind: ServiceAccount, name: orders}
