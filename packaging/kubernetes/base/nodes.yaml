# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Service
metadata: {name: avocado}
spec:
  clusterIP: None  # Clients learn the pods' addresses from the CAS.
  selector: {app.kubernetes.io/name: avocado}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: avocado}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: avocado}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: avocado}
spec:
  serviceName: avocado
  replicas: 3
  podManagementPolicy: Parallel  # No founder is ready before all have joined.
  # A rolling update ignores the budget, and could stop a second replica while one is down.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: avocado}
  template:
    metadata:
      labels: {app.kubernetes.io/name: avocado}
    spec:
      terminationGracePeriodSeconds: 90  # A replica waits up to 60 s for the others.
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
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        # Otherwise each mount makes the keys readable by the group, and Avocado refuses them.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: node
          image: avocado
          args:
            - join
            - avocado-join:7000
            - --invite=/etc/avocado/invite
            - --pod=$(POD)
            - --address=$(POD_IP)
            - --dir=/data/node
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: ZONE  # Kubernetes copies this label from the node, by default from 1.35 on.
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: control, containerPort: 7101}
            - {name: data, containerPort: 7101, protocol: UDP}
            - {name: avocado-las, containerPort: 9471}
            - {name: avocado-node, containerPort: 9473}
          resources:
            requests: {cpu: "1", memory: 1536Mi}
            limits: {memory: 1536Mi}
          # There is no liveness probe: to restart nodes that lack a majority would end the data.
          readinessProbe:
            exec:
              command: [avocado, ready, --dir=/data/node]
            periodSeconds: 5
            timeoutSeconds: 4
            failureThreshold: 1
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
      volumes:
        - name: invite
          secret: {secretName: avocado-invite}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # For durable mode with 1G of values: docs/operate/sizing.md. Choose it before the first
          # apply, since Kubernetes changes no template of a claim.
          requests: {storage: 6Gi}
