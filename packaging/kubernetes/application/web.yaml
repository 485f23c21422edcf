# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: web}
  template:
    metadata:
      labels: {app.kubernetes.io/name: web}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532  # The gateway asks connections of its own Unix user for no password.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: login  # Each pod makes a key of its own, whose certificate the gateway renews.
          image: avocado
          args:
            - login
            - avocado-join:7000
            - --invite=/etc/avocado/invite
            - --out=/data/client.yaml
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: login, mountPath: /data}
            - {name: invite, mountPath: /etc/avocado, readOnly: true}
        - name: gateway
          image: avocado
          restartPolicy: Always  # A sidecar: it starts before the application, and ends after it.
          command: [avocado-gateway]
          args: [--cluster=/data/client.yaml, --listen=127.0.0.1:6379, --memory=128]
          env:
            - {name: AVOCADO_METRICS, value: "0.0.0.0:9470"}  # With IPv6: "[::]:9470"
            - {name: AVOCADO_METRICS_TLS, value: none}
          ports:
            - {name: avocado-gateway, containerPort: 9472}
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          startupProbe:
            httpGet: {path: /ready, port: 9472}
            periodSeconds: 1
            failureThreshold: 300
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: login, mountPath: /data}
      containers:
        - name: web
          image: localhost/web  # Your application.
          env:
            - {name: REDIS_URL, value: "redis://127.0.0.1:6379"}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: login
          emptyDir: {medium: Memory}
        - name: invite
          secret: {secretName: web-invite}
