# SPDX-License-Identifier: Apache-2.0
# One run of scripts/test, as root, with GCC 16. The default system is Debian 12, whose linters the checks know.
name: scripts/test

on:
  workflow_call:
    inputs:
      options:
        description: The options of scripts/test
        type: string
        default: ''
      image:
        description: The container image, of Debian or Ubuntu
        type: string
        default: debian:12
      meson-options:
        description: Further options for build-dev/
        type: string
        default: ''
      full:
        description: Whether to get Gramine and a kernel for the guests, which --full needs
        type: boolean
        default: false
      required-tests:
        description: Patterns of tests that must run, separated by commas (scripts/testing/skips.py)
        type: string
        default: ''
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
      image: ${{ inputs.image }}
      # Tests make namespaces and mounts, and daemons that they kill need a process that reaps them.
      options: --privileged --init
    env:
      CCACHE_MAXSIZE: 500M
      CACHE: ${{ inputs.image }}/${{ inputs.options }}${{ inputs.meson-options }}/
    steps:
      # Without git the checkout has no history. A cache that was saved with zstd is not found without it.
      - name: Install what the actions need
        run: |
          apt-get -qq update
          apt-get -qq -y --no-install-recommends install ca-certificates ccache git zstd
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The upgrade tests build earlier releases.
          persist-credentials: false
      # As under .ci/run, scripts/test installs Debian's packages, and the tests install SeaweedFS, Helm, Valkey,
      # Redis 8, CMake and actionlint from conda-forge when they first need them.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Install GCC 16
        run: |
          scripts/gcc install /opt/gcc-16
          echo /opt/gcc-16/bin >>"$GITHUB_PATH"
      - name: Restore the results of the compilers and of clang-tidy
        id: cache
        uses: actions/cache/restore@v6
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/avocado
          key: ${{ env.CACHE }}${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: |
            ${{ env.CACHE }}
            ${{ inputs.image }}/
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - if: inputs.full
        name: Install Gramine, and download the current kernel for the guests
        run: |
          scripts/packages gramine
          mkdir /var/tmp/kernel
          cd /var/tmp/kernel
          package=$(apt-cache depends linux-image-6.12-cloud-amd64 | awk '$1 == "Depends:" { print $2; exit }')
          apt-get -qq download "$package"
          echo "AVOCADO_GUEST_KERNEL=$(realpath ./*.deb)" >>"$GITHUB_ENV"
      - if: inputs.meson-options != ''
        name: Configure with ${{ inputs.meson-options }}
        env:
          OPTIONS: ${{ inputs.meson-options }}
        run: |
          scripts/packages build
          # shellcheck disable=SC2086
          meson setup build-dev --native-file scripts/dev.ini $OPTIONS
      - name: scripts/test ${{ inputs.options }}
        env:
          OPTIONS: ${{ inputs.options }}
          AVOCADO_REQUIRED_TESTS: ${{ inputs.required-tests }}
        run: |
          git config --global --add safe.directory "$PWD"
          # shellcheck disable=SC2086
          ./scripts/test $OPTIONS
      - name: Save those results, also after a failure
        if: ${{ !cancelled() && steps.cache.outcome == 'success' }}
        uses: actions/cache/save@v6
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/avocado
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs ${{ inputs.options }}${{ inputs.meson-options }}
          path: |
            build-logs/
            build-*/failed-logs/
          retention-days: 14
