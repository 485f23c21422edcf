# SPDX-License-Identifier: Apache-2.0
# One run of scripts/test, as root on Debian 12, whose compilers and linters the checks know.
name: scripts/test

on:
  workflow_call:
    inputs:
      options:
        description: The options of scripts/test
        type: string
        required: true
      minutes:
        description: The time after which a run that hangs is ended
        type: number
        required: true

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: debian:12
      # Tests make namespaces and mounts, and daemons that they kill need a process that reaps them.
      options: --privileged --init
    steps:
      - name: Install git, without which the checkout has no history
        run: |
          apt-get -qq update
          apt-get -qq -y --no-install-recommends install ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
          persist-credentials: false
      # As under .ci/run, scripts/test installs Debian's packages, and the tests install SeaweedFS, Helm, Valkey,
      # Redis 8 and actionlint from conda-forge when they first need them.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: scripts/test ${{ inputs.options }}
        env:
          OPTIONS: ${{ inputs.options }}
        run: |
          git config --global --add safe.directory "$PWD"
          # shellcheck disable=SC2086
          ./scripts/test $OPTIONS
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs ${{ inputs.options }}
          path: |
            build-logs/
            build-*/failed-logs/
          retention-days: 14
