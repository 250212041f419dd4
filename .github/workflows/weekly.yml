# SPDX-License-Identifier: Apache-2.0
#
# Checks that take too long for each change, or that can begin to fail without a change.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  slow:
    strategy:
      fail-fast: false
      matrix:
        targets: [vulncheck, test-guides, deps test-long, systemd-vm]
    uses: ./.github/workflows/debian.yml
    with:
      targets: ${{ matrix.targets }}
