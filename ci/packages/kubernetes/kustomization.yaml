# A cluster in three zones. See docs/guides/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [settings.yaml, services.yaml, coordinators.yaml, leaves.yaml, form.yaml]
images:
  - {name: stoa, newName: registry.example.com/stoa, newTag: 0.1.0}
