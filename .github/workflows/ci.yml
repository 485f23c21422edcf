# SPDX-License-Identifier: Apache-2.0
# The stages of `scripts/test --ci`, side by side, and those of `scripts/test --full` each night.
# docs/internals/testing.md has the times from which the limits follow.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call: # by release.yml

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # These fail most often, and take the least time.
  checks:
    uses: ./.github/workflows/test.yml
    with:
      options: --ci --only lint tidy limits
      minutes: 60

  ci:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    needs: checks
    strategy:
      fail-fast: false
      matrix:
        # Stages that need the same build share a job. scripts/check_workflows.py sees that none is missing.
        stages:
          - build unit sim
          - e2e
          - engines
          - upgrade
          - bugs seeds instructions
          - asan asan-sim
          - tsan
    name: ${{ matrix.stages }}
    uses: ./.github/workflows/test.yml
    with:
      options: --ci --only ${{ matrix.stages }}
      minutes: 120

  # The quick size has the check of what each program links. It needs no linters, and allows new compiler warnings.
  ubuntu:
    needs: checks
    strategy:
      fail-fast: false
      matrix:
        ipsec_mb: [auto, disabled]
    name: Ubuntu 24.04, ipsec-mb ${{ matrix.ipsec_mb }}
    uses: ./.github/workflows/test.yml
    with:
      image: ubuntu:24.04
      meson-options: -Dipsec_mb=${{ matrix.ipsec_mb }}
      minutes: 45

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    needs: checks
    strategy:
      fail-fast: false
      matrix:
        # GitHub ends a job after six hours, and all stages together may take as long. The stage kubernetes is
        # missing, because it needs control groups of version 1, which GitHub's machines do not have.
        stages:
          - lint tidy limits
          - build unit sim bugs seeds instructions slow models
          - e2e
          - engines
          - upgrade
          - asan asan-sim tsan fuzz
          - readme readme-12 npm dpdk arm64 soak
          - release
          - guest
        include:
          - stages: e2e
            required-tests: 'e2e: *test_enclaves.*, e2e: *test_enclave_host.UnderGramine*'
    name: full ${{ matrix.stages }}
    uses: ./.github/workflows/test.yml
    with:
      options: --full --only ${{ matrix.stages }}
      full: true
      required-tests: ${{ matrix.required-tests || '' }}
      minutes: 300
