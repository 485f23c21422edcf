# SPDX-License-Identifier: Apache-2.0
# The stages of `scripts/test --ci`, side by side, and `scripts/test --full` each night.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        # Stages that need the same build share a job. scripts/check_workflows.py sees that none is missing.
        stages:
          - build unit sim lint
          - e2e
          - upgrade
          - bugs seeds instructions
          - asan asan-sim tidy
          - readme
    name: ${{ matrix.stages }}
    uses: ./.github/workflows/test.yml
    with:
      options: --ci --only ${{ matrix.stages }}
      minutes: 45

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    uses: ./.github/workflows/test.yml
    with:
      options: --full
      minutes: 300
