# Resources shared by the Deployment and the StatefulSet. Replace "orders" everywhere with the name of your service.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [rbac.yaml, budget.yaml]
