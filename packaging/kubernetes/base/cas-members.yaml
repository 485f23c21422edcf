# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Service
metadata: {name: avocado-cas-members}
spec:
  clusterIP: None  # Each pod has a name of its own.
  selector: {app.kubernetes.io/name: avocado-cas-members}
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 7000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: avocado-cas-members}
spec:
  serviceName: avocado-cas-members
  replicas: 2  # With the founder they are three.
  podManagementPolicy: Parallel  # After an outage none is ready before the others are back.
  # These would roll together with the first member, and stop the majority.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: avocado-cas-members}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: avocado-cas-members
        app.kubernetes.io/component: avocado-cas
    spec:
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
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        # Otherwise each mount makes the keys readable by the group, and Avocado refuses them.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: cas
          image: avocado
          args:
            - join
            - avocado-join:7000
            - --cas
            - --invite=/etc/avocado/invite
            - --listen=0.0.0.0:7000
            - --address=$(POD).avocado-cas-members.$(NAMESPACE).svc:7000
            - --dir=/data/cas
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ZONE  # Kubernetes copies this label from the node, by default from 1.35 on.
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: https, containerPort: 7000}
            - {name: avocado-cas, containerPort: 9470}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          readinessProbe:
            exec:
              command: [avocado, ready, --dir=/data/cas]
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
          secret: {secretName: avocado-cas-invite}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}  # For seven backups of 1G, the next one, and a restore.
