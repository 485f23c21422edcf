# SPDX-License-Identifier: Apache-2.0
# Generated from the Helm chart by scripts/manifests.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: avocado-controller
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: avocado-node
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: Secret
metadata:
  name: avocado-owner
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: Secret
metadata:
  name: avocado-invite
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: Secret
metadata:
  name: avocado-cas-invite
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: Secret
metadata:
  name: avocado-redis
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: v1
kind: Secret
metadata:
  name: avocado-recovery
  labels:
    app.kubernetes.io/instance: avocado
  annotations:  # Backups outlive the installation, and only this key opens them.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames: [avocado-owner, avocado-recovery]
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [avocado-cas-invite]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: avocado-node
  labels:
    app.kubernetes.io/instance: avocado
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [avocado]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: avocado-controller
  labels:
    app.kubernetes.io/instance: avocado
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments, replicasets, statefulsets], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [avocado-status]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, patch]
    resourceNames:
      - avocado-owner
      - avocado-invite
      - avocado-cas-invite
      - avocado-redis
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
    resourceNames: [
      avocado-cas-0, avocado-cas-members-0, avocado-cas-members-1, avocado-0, avocado-1,
      avocado-2, avocado-3, avocado-4, avocado-5, avocado-6, avocado-7, avocado-8, avocado-9,
      avocado-10, avocado-11, avocado-12, avocado-13, avocado-14, avocado-15, avocado-16,
      avocado-17, avocado-18, avocado-19, avocado-20, avocado-21, avocado-22, avocado-23,
      avocado-24, avocado-25, avocado-26, avocado-27, avocado-28, avocado-29, avocado-30,
      avocado-31]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames: [
      avocado-cas-0, avocado-cas-members-0, avocado-cas-members-1, avocado-0, avocado-1,
      avocado-2, avocado-3, avocado-4, avocado-5, avocado-6, avocado-7, avocado-8, avocado-9,
      avocado-10, avocado-11, avocado-12, avocado-13, avocado-14, avocado-15, avocado-16,
      avocado-17, avocado-18, avocado-19, avocado-20, avocado-21, avocado-22, avocado-23,
      avocado-24, avocado-25, avocado-26, avocado-27, avocado-28, avocado-29, avocado-30,
      avocado-31]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, patch]
    resourceNames: [
      data-avocado-cas-0, data-avocado-cas-members-0, data-avocado-cas-members-1, data-avocado-0,
      data-avocado-1, data-avocado-2, data-avocado-3, data-avocado-4, data-avocado-5,
      data-avocado-6, data-avocado-7, data-avocado-8, data-avocado-9, data-avocado-10,
      data-avocado-11, data-avocado-12, data-avocado-13, data-avocado-14, data-avocado-15,
      data-avocado-16, data-avocado-17, data-avocado-18, data-avocado-19, data-avocado-20,
      data-avocado-21, data-avocado-22, data-avocado-23, data-avocado-24, data-avocado-25,
      data-avocado-26, data-avocado-27, data-avocado-28, data-avocado-29, data-avocado-30,
      data-avocado-31]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: avocado-controller
  labels:
    app.kubernetes.io/instance: avocado
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: avocado-controller}
subjects:
  - {kind: ServiceAccount, name: avocado-controller}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: avocado-cas}
subjects:
  - {kind: ServiceAccount, name: avocado-cas}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: avocado-node
  labels:
    app.kubernetes.io/instance: avocado
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: avocado-node}
subjects:
  - {kind: ServiceAccount, name: avocado-node}
