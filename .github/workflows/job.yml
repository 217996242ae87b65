name: Job

# The machine and the caches for a script of the folder .ci.
on:
  workflow_call:
    inputs:
      name: {type: string, required: true}
      command: {type: string, required: true}

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests run as root, make namespaces and mounts, and use Debian's servers and its Chromium.
    # Docker's own /dev/shm is too small for them.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --ipc=host
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      # Debian's Node.js is too old for the checks of the page.
      - uses: actions/setup-node@v6
        with: {node-version: 22}
      # Helm and the API server of Kubernetes come from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with: {init-shell: none}
      # The cache begins anew each month, so that it stays small and the guest gets Debian's updates.
      - run: date +MONTH=%Y-%m >>"$GITHUB_ENV"
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/staticcheck
            ~/.cache/myelin-ci/guest-*
            ~/.cache/myelin-ci/*.deb
            /go/pkg/mod/cache/download
          key: ${{ inputs.name }}-${{ env.MONTH }}-${{ hashFiles('**/go.sum', 'test/machine/*.sh') }}
      # Git refuses a repository that belongs to another user.
      - run: chown -R root:root .
      # The cache saves compiling. The tests themselves run each time.
      - run: go clean -testcache
      - run: ${{ inputs.command }}
