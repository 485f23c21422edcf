# SPDX-License-Identifier: Apache-2.0
# Generated from the Helm chart by scripts/manifests.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: avocado-status
  labels:
    app.kubernetes.io/instance: avocado
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: avocado-controller
  labels:
    app.kubernetes.io/instance: avocado
  annotations:
    avocado/values: "plain"
spec:
  replicas: 1
  progressDeadlineSeconds: 3600
  strategy:  # The former pod stays to report a successor that cannot start.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app.kubernetes.io/name: avocado-controller}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: avocado
        app.kubernetes.io/name: avocado-controller
      annotations:
        avocado/values: "plain"
        kubectl.kubernetes.io/default-container: controller
    spec:
      serviceAccountName: avocado-controller
      automountServiceAccountToken: true
      tolerations: [{"effect":"NoExecute","key":"node.kubernetes.io/unreachable","operator":"Exists","tolerationSeconds":10}]
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          args:
            - kubernetes
            - control
            - --name=avocado
            - --settings
            - |
              {
                "approval": "automatic",
                "auto_workers": true,
                "backup": {
                  "every": "6h",
                  "folder": "/data/backups",
                  "keep": 7
                },
                "cas": "avocado-join:7000",
                "cas_storage_gib": 3,
                "durable": true,
                "enclave_memory": 98566144,
                "eviction": "noeviction",
                "flush_ms": 0,
                "groups": 1,
                "hold_level": false,
                "host": "avocado-redis.$(NAMESPACE).svc",
                "host_memory": 1073741824,
                "in_enclaves": false,
                "names": "avocado-redis.$(NAMESPACE).svc,avocado-redis.$(NAMESPACE).svc.cluster.local,avocado-redis.$(NAMESPACE),avocado-redis,localhost",
                "port": "6379",
                "restore": {
                  "from": "",
                  "keySecret": ""
                },
                "shards": 1,
                "storage_gib": 6,
                "users": {
                  "default": {
                    "overlap": "--overlap=1h",
                    "passwordSecret": "",
                    "passwordVersion": 0,
                    "rights": [
                      "--deny=none",
                      "--all"
                    ],
                    "secret": "avocado-redis"
                  }
                },
                "value_max": 1048576
              }
          workingDir: /data
          image: avocado
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: TMPDIR, value: /scratch}
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          readinessProbe:
            exec:
              command: [avocado, kubernetes, status]
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 1
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: scratch, mountPath: /scratch}
      volumes:
        - name: data
          emptyDir: {medium: Memory}
        - name: scratch
          emptyDir: {}
