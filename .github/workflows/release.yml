# Builds and publishes a release when its tag is pushed. This workflow is untried: `npm run test:publish` runs its two scripts for one
# architecture, against registries on loopback, and without provenance.
# It needs the secret NPM_TOKEN, which may publish epoxy-client. After a failure, re-run only the failed job: a new build has other
# checksums, and cannot replace what is already published.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

env:
  # The scripts change the owner to lower case.
  REGISTRY: ghcr.io/${{ github.repository_owner }}

# The runner has Buildah, Skopeo and Helm.
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: docker/setup-qemu-action@v4
        with:
          platforms: arm64
      - run: >-
          npm run release -- --out "$RUNNER_TEMP/release" --tag "$GITHUB_REF_NAME" --arch amd64,arm64
          --registry "$REGISTRY" --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: ${{ runner.temp }}/release
          compression-level: 0

  # This job has the credentials, so it installs no packages.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the GitHub release
      packages: write # the image and the chart
      id-token: write # npm's provenance
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: ${{ runner.temp }}/release
      # Buildah, Skopeo and Helm all read Docker's credentials.
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Publish the image, the chart and the client
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          npm_registry=$(npm config get registry)
          npm config set "${npm_registry#https:}:_authToken" "$NPM_TOKEN"
          npm run release:publish -- --from "$RUNNER_TEMP/release" --registry "$REGISTRY" --npm-registry "$npm_registry" --provenance
      # The release is a draft until it has all its files.
      - name: Create the GitHub release
        working-directory: ${{ runner.temp }}/release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release view "$GITHUB_REF_NAME" > /dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file NOTES.md
          gh release upload "$GITHUB_REF_NAME" ./* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false
