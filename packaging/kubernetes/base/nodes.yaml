# SPDX-License-Identifier: Apache-2.0
# Generated from the Helm chart by scripts/manifests.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: avocado
  labels:
    app.kubernetes.io/instance: avocado
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: avocado}
---
apiVersion: v1
kind: Service
metadata:
  name: avocado-redis
  labels:
    app.kubernetes.io/instance: avocado
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: avocado}
  ports:
    - {name: rediss, port: 6379, targetPort: rediss}
---
apiVersion: v1
kind: Service
metadata:
  name: avocado
  labels:
    app.kubernetes.io/instance: avocado
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: avocado}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: avocado
  labels:
    app.kubernetes.io/instance: avocado
  annotations:
    avocado/values: "plain"
spec:
  serviceName: avocado
  replicas: 3
  podManagementPolicy: Parallel  # No node is ready before a majority has joined.
  updateStrategy: {type: OnDelete}  # The controller replaces a pod when the cluster can spare it.
  selector:
    matchLabels: {app.kubernetes.io/name: avocado}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: avocado
        app.kubernetes.io/name: avocado
      annotations:
        avocado/flush: 0ms
        kubectl.kubernetes.io/default-container: node
    spec:
      serviceAccountName: avocado-node
      automountServiceAccountToken: true
      # A pod usually stops in seconds. It stays while the others still need its keys.
      terminationGracePeriodSeconds: 3600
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
                matchLabels: {app.kubernetes.io/name: avocado}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: avocado}
      containers:
        - name: node
          args:
            - join
            - avocado-join:7000
            - --invite=/etc/avocado/invite
            - --pod=$(POD)
            - --address=$(POD_IP)
            - --listen=0.0.0.0  # For kubectl port-forward, too.
            - --dir=/data/node
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
            - "--gateway-options=--memory=256"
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
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: rediss, containerPort: 6379}
            - {name: control, containerPort: 7101}
            - {name: data, containerPort: 7101, protocol: UDP}
            - {name: avocado-las, containerPort: 9471}
            - {name: avocado-gateway, containerPort: 9472}
            - {name: avocado-node, containerPort: 9473}
          resources: {"requests":{"cpu":"1","memory":"1694Mi"}}
          startupProbe:
            exec:
              command: [avocado, ready, --dir=/data/node]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 100000000  # A restart never helps, so there is no liveness probe either.
          readinessProbe:  # It needs no CAS, so an outage of that does not empty the Service.
            exec:
              command: [avocado, ready, --gateway, --dir=/data/node]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [avocado, kubernetes, leave, --name=avocado, --dir=/data/node]
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
      volumes:
        - name: invite  # The pod waits until the controller has written this key.
          secret:
            secretName: avocado-invite
            items: [{key: invite, path: invite}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 6Gi}
