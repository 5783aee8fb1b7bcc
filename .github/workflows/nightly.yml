# Runs the campaigns and the tests with seeds that no earlier night has used. The log of a failed job has the command that repeats the failure.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

# Naming the shell turns on pipefail, so that `tee` hides no failure.
defaults:
  run:
    shell: bash

jobs:
  campaign:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        step: [simulator, client, processes]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
          cache: npm
      - run: npm run setup -- --store redis,postgres
      # Exit code 3 means that the time was over before the last seed of a full campaign.
      - name: Run new seeds for 90 minutes
        env:
          STEP: ${{ matrix.step }}
          # A seed does not repeat a run on real processes, so their logs are kept.
          EPOXY_TEST_KEEP: "1"
          TMPDIR: /tmp/nightly
        run: |
          mkdir "$TMPDIR"
          from=$((1000000 + 10000 * GITHUB_RUN_NUMBER))
          npm run test:release -- --step "$STEP" --minutes 90 --from "$from" --results "$TMPDIR/results.json" 2>&1 |
            tee "$TMPDIR/output.log" || [ "$?" -eq 3 ]
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: logs-${{ matrix.step }}
          path: |
            /tmp/nightly/output.log
            /tmp/nightly/results.json
            /tmp/nightly/epoxy-*/logs

  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - name: Run the tests with a new seed
        run: SEED=$((1000000000 + 10000 * GITHUB_RUN_NUMBER)) .ci/run 2>&1 | tee "$RUNNER_TEMP/output.log"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: logs-tests
          path: ${{ runner.temp }}/output.log
