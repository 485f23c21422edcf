# SPDX-License-Identifier: Apache-2.0
# Generated from the Helm chart by scripts/manifests.
apiVersion: apps/v1
kind: Deployment
metadata: {name: avocado-controller}
spec:
  template:
    spec:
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
                "cas": "avocado-join:7000",
                "cas_storage_gib": 0,
                "durable": false,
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
                "storage_gib": 0,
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
