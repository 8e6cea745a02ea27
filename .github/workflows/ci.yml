# All logic is in `.ci/run`, so that any machine can run the same CI.
name: CI
on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 90 }}
    env:
      # Incremental state would more than fill the cache.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds the released commit.
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/ottla-ci/target/*
            !~/.cache/ottla-ci/target/clusters
            !~/.cache/ottla-ci/target/nodes
            !~/.cache/ottla-ci/target/xtask-logs
          key: build-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}-${{ github.run_id }}
          restore-keys: build-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}-
      - run: bash .ci/run ${{ github.event_name == 'schedule' && '--full' || '' }}
