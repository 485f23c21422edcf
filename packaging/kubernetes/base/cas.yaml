# SPDX-License-Identifier: Apache-2.0
# Leads to any member of the CAS that is ready.
apiVersion: v1
kind: Service
metadata: {name: avocado-join}
spec:
  selector: {app.kubernetes.io/component: avocado-cas}
  ports:
    - {name: https, port: 7000}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: avocado-cas}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: avocado-cas}
---
# The first member, which founds the cluster. The others are in cas-members.yaml.
apiVersion: v1
kind: Service
metadata: {name: avocado-cas}
spec:
  selector: {app.kubernetes.io/name: avocado-cas}
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 7000}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: avocado-cas}
spec:
  serviceName: avocado-cas
  replicas: 1  # A second pod would found a second cluster.
  selector:
    matchLabels: {app.kubernetes.io/name: avocado-cas}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: avocado-cas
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
            - init
            - --listen=0.0.0.0:7000
            - --address=avocado-cas.$(NAMESPACE).svc:7000
            - --or-join=avocado-join:7000  # Once the invite exists, an empty volume founds nothing.
            - --invite=/etc/avocado/invite
            - --dir=/data/cas
            - --zone=$(ZONE)
            - --allow-empty-zone
            - --foreground
            - --host-memory=1G  # Of each node; its memory in nodes.yaml must be larger.
          env:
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
          secret: {secretName: avocado-cas-invite, optional: true}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}  # For seven backups of 1G, the next one, and a restore.
