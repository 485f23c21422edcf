# SPDX-License-Identifier: Apache-2.0
# Generated from the Helm chart by scripts/manifests.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: avocado-cas}
---
# Leads to any member of the CAS that is ready.
apiVersion: v1
kind: Service
metadata:
  name: avocado-join
  labels:
    app.kubernetes.io/instance: avocado
spec:
  selector: {app.kubernetes.io/component: avocado-cas}
  ports:
    - {name: https, port: 7000}
---
apiVersion: v1
kind: Service
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: avocado-cas}
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 7000}
---
apiVersion: v1
kind: Service
metadata:
  name: avocado-cas-members
  labels:
    app.kubernetes.io/instance: avocado
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: avocado-cas-members}
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 7000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: avocado-cas
  labels:
    app.kubernetes.io/instance: avocado
  annotations:
    avocado/values: "plain"
spec:
  serviceName: avocado-cas
  replicas: 1
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: avocado-cas}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: avocado-cas
        app.kubernetes.io/instance: avocado
        app.kubernetes.io/name: avocado-cas
      annotations:
        kubectl.kubernetes.io/default-container: cas
    spec:
      serviceAccountName: avocado-cas
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/component: avocado-cas}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: avocado-cas}
      containers:
        - name: cas
          args:
            - init
            - --or-join=avocado-join:7000  # Once the invite exists, an empty volume joins.
            - --host-memory=1G
            - --value-max=1M
            - --flush-interval=0ms
            - --address=avocado-cas.$(NAMESPACE).svc:7000
            - --listen=0.0.0.0:7000
            - --invite=/etc/avocado/invite
            - --dir=/data/cas
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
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
            - name: ZONE  # Kubernetes copies this label from the node, by default from 1.35 on.
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - name: AVOCADO_POD_IPS  # With an IPv6 address among them, 0.0.0.0 stands for [::] too.
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: https, containerPort: 7000}
            - {name: avocado-cas, containerPort: 9470}
          resources: {"requests":{"cpu":"50m","memory":"256Mi"}}
          startupProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 100000000  # A restart never helps, so there is no liveness probe either.
          readinessProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
        - name: keys
          args: [kubernetes, keys, --name=avocado, --dir=/data/cas]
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
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: invite
          secret: {secretName: avocado-cas-invite, optional: true}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: avocado-cas-members
  labels:
    app.kubernetes.io/instance: avocado
  annotations:
    avocado/values: "plain"
spec:
  serviceName: avocado-cas-members
  replicas: 2
  podManagementPolicy: Parallel
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: avocado-cas-members}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: avocado-cas
        app.kubernetes.io/instance: avocado
        app.kubernetes.io/name: avocado-cas-members
      annotations:
        kubectl.kubernetes.io/default-container: cas
    spec:
      serviceAccountName: avocado-cas
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/component: avocado-cas}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/component: avocado-cas}
      initContainers:
        - name: invite
          args: [kubernetes, invite, --name=avocado, --dir=/data/cas]
          workingDir: /etc/avocado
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
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: fetched, mountPath: /etc/avocado}
      containers:
        - name: cas
          args:
            - join
            - avocado-join:7000
            - --cas
            - --address=$(POD).avocado-cas-members.$(NAMESPACE).svc:7000
            - --listen=0.0.0.0:7000
            - --invite=/etc/avocado/invite
            - --dir=/data/cas
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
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
            - name: ZONE  # Kubernetes copies this label from the node, by default from 1.35 on.
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - name: AVOCADO_POD_IPS  # With an IPv6 address among them, 0.0.0.0 stands for [::] too.
              valueFrom: {fieldRef: {fieldPath: status.podIPs}}
            - {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: https, containerPort: 7000}
            - {name: avocado-cas, containerPort: 9470}
          resources: {"requests":{"cpu":"50m","memory":"256Mi"}}
          startupProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 100000000  # A restart never helps, so there is no liveness probe either.
          readinessProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: fetched, mountPath: /etc/avocado, readOnly: true}
        - name: keys
          args: [kubernetes, keys, --name=avocado, --dir=/data/cas]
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
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: fetched
          emptyDir: {medium: Memory}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
