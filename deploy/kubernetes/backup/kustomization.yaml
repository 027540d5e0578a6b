# Optional: a backup every night, for the Deployment or the StatefulSet. See docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [backup.yaml]
