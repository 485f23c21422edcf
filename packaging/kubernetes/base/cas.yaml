# SPDX-License-Identifier: Apache-2.0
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
      labels: {app.kubernetes.io/name: avocado-cas}
    spec:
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
          ports:
            - {name: https, containerPort: 7000}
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
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
