# SPDX-License-Identifier: Apache-2.0
name: Make targets as root on Debian

on:
  workflow_call:
    inputs:
      targets: {type: string, required: true}

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: python:3.15-bookworm
      # The tests make namespaces and cgroups, and leave orphans that an init must reap.
      options: --privileged --init
    env:
      GOFLAGS: -count=1
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0} # the tests build the last release
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make -k ${{ inputs.targets }}
