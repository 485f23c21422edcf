# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: avocado
description: A confidential, replicated key-value store that serves Redis clients
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.29.0-0"
