# Runs the campaigns with seeds that no earlier night has used. The log of a failed job has the command that repeats the failure.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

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
        run: |
          from=$((1000000 + 10000 * GITHUB_RUN_NUMBER))
          npm run test:release -- --step "$STEP" --minutes 90 --from "$from" --results "$RUNNER_TEMP/results.json" || [ "$?" -eq 3 ]
