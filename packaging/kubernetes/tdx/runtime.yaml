# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: avocado}
spec:
  template:
    spec:
      runtimeClassName: kata-qemu-tdx
