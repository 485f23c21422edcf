# SPDX-License-Identifier: Apache-2.0
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The base with a CAS in three zones. See docs/operate/zones.md.
resources: [../base, cas-members.yaml]
images:
  - name: avocado
    newName: localhost/avocado  # As in the base.
    newTag: VERSION
