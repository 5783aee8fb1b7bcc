/**
 * The release step `publish`: builds a release with npm's scripts turned off, publishes it to
 * registries on loopback, and forms a cluster from what a user downloads. Each test needs the state
 * that the previous ones left. Needs Debian, with Skopeo, python3-venv and the packages of
 * the step `guides`.
 */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { reportCounts } from "../../../scripts/counts.mjs";
import { manifestOf } from "../../../scripts/release/registry.mjs";
import { blocksOf, checkOutput, textOf } from "../../support/doc-blocks.ts";
import { required } from "../chart/helm.ts";
import { startWorkstation } from "./workstation.ts";

const { version } = JSON.parse(textOf("package.json"));
const repository = "https://git.example.com/Owner/epoxy";
const architecture = process.arch.replace("x64", "amd64");
const foreign = architecture === "amd64" ? "arm64" : "amd64";
const blockOf = (page: string, part: string) =>
  blocksOf(page).find(({ text }) => text.includes(part))?.text ?? assert.fail(part);
const outcomesOf = (output: string) => output.match(/(was already|is)(?= published)/g);

describe("a release", () => {
  let at: Awaited<ReturnType<typeof startWorkstation>>;
  before(async () => {
    at = await startWorkstation();
  });
  after(() => at?.stop());
  const image = () => `${at.host}/owner/epoxy:${version}`;
  const build = (flags: string) =>
    at.run(
      `npm run --prefix checkout release -- --out release --registry ${at.host}/Owner ${flags}`,
    );
  const publishOnly = (flags: string) =>
    at.run(`npm run -s --prefix checkout release:publish -- --from release --only ${flags}`);
  const publish = (from = "release", owner = "Owner") =>
    at.run(
      `npm run -s --prefix checkout release:publish -- --from ${from} --registry ${at.host}/${owner} --npm-registry ${at.npmRegistry}`,
    );
  const api = (datacenter: number) => `127.0.0.1:${at.port + 10 * datacenter}`;

  test("that fails at its last step leaves nothing", async () => {
    await assert.rejects(
      build(`--base ${at.host}/node:missing`),
      /building the image.*manifest unknown/s,
    );
    assert.equal(await at.run("find . -maxdepth 1 -name 'release*'"), "");
  });

  test("is refused if its image has the label of one architecture and the binaries of another", async () => {
    await at.run(`container=$(buildah from --quiet ${at.base})
      buildah config --arch ${foreign} "$container"
      buildah commit --quiet --rm "$container" docker://${at.host}/node:mislabelled`);
    await assert.rejects(
      build(`--arch ${foreign} --base ${at.host}/node:mislabelled`),
      new RegExp(`the image for ${foreign} has the binaries of ${architecture}`),
    );
    assert.equal(await at.run("find . -maxdepth 1 -name 'release*'"), "");
  });

  test("has every file, with its checksum, and the image of another machine's build", async () => {
    // This machine cannot run the other architecture, so that build's image has only one file.
    await at.run(`mkdir foreign; cd foreign
      touch epoxy-${version}.tgz epoxy-chart-${version}.tgz epoxy-client-${version}.tgz epoxy-testing-${version}.tgz
      container=$(buildah from scratch)
      buildah copy --quiet "$container" ../checkout/LICENSE /
      buildah config --arch ${foreign} "$container"
      buildah commit --quiet --rm --format docker "$container" docker-archive:epoxy-image-${version}-${foreign}.tar
      sha256sum epoxy-* > SHA256SUMS`);
    await build(`--base ${at.base} --repository ${repository} --images-from foreign`);
    const archives = [
      `${version}.tgz`,
      `chart-${version}.tgz`,
      `client-${version}.tgz`,
      `image-${version}-amd64.tar`,
      `image-${version}-arm64.tar`,
      `manual-${version}.tgz`,
      `testing-${version}.tgz`,
    ];
    const verified = await at.run("cd release; sha256sum -c SHA256SUMS");
    assert.deepEqual(verified.split("\n"), [
      "NOTES.md: OK",
      ...archives.map((name) => `epoxy-${name}: OK`),
      `epoxy_kv-${version}-py3-none-any.whl: OK`,
    ]);
    assert.equal(await at.run("cat checkout/package.json"), textOf("package.json").trim());
  });

  test("is not published to another registry than its chart names", async () => {
    await assert.rejects(publish("release", "other"), /Build and publish with the same --registry/);
    await assert.rejects(
      at.run(`skopeo inspect --raw docker://${at.host}/other/epoxy:${version}`),
      /unknown/,
    );
  });

  test("is not taken for unpublished if the registry does not respond", () => {
    assert.throws(
      () => manifestOf(`127.0.0.1:${at.port + 99}/owner/epoxy:${version}`),
      /did not say whether/,
    );
  });

  test("has its image and its chart published while npm refuses the client", async () => {
    assert.deepEqual(outcomesOf(await publishOnly(`oci --registry ${at.host}/Owner`)), [
      "is",
      "is",
    ]);
    await assert.rejects(publish(), /charts\/epoxy:\S+ was already published.*ENEEDAUTH/s);
    const { manifests } = JSON.parse(await at.run(`skopeo inspect --raw docker://${image()}`));
    assert.deepEqual(
      manifests.map(({ platform }) => platform.architecture),
      ["amd64", "arm64"],
    );
  });

  test("has its npm packages published by hand or by the script, and nothing published twice", async () => {
    await at.logInToNpm();
    // npm's cache would still list the version after it is unpublished, here and in the next run.
    await at.run("echo prefer-offline=false >> .npmrc");
    const toNpm = async () => outcomesOf(await publishOnly(`npm --npm-registry ${at.npmRegistry}`));
    for (const byHand of blockOf("docs/releasing.md", "npm login").match(/^npm publish .*/gm))
      await at.run(
        `cd release; ${byHand.replace("VERSION", version)} --registry ${at.npmRegistry}`,
      );
    assert.deepEqual(await toNpm(), ["was already", "was already"]);

    await at.run(`npm unpublish epoxy-client --force --registry ${at.npmRegistry}`);
    assert.deepEqual(await toNpm(), ["is", "was already"]);
    assert.deepEqual(outcomesOf(await publish()), Array(4).fill("was already"));
  });

  test("is not replaced by another build of its version", async () => {
    const file = `epoxy-image-${version}-${architecture}.tar`;
    await at.run(`mkdir other; cp release/*.tgz other; cd other
      for file in *.tgz; do gunzip < $file | gzip -1 > new; mv new $file; done
      buildah commit --quiet --rm "$(buildah from scratch)" docker-archive:${file}
      sha256sum epoxy-* > SHA256SUMS`);
    await assert.rejects(
      publish("other"),
      /another build is published as \S+owner\/epoxy:\S+ and \S+charts\/epoxy:\S+ and epoxy-client@/,
    );
  });

  test("has a chart whose default image is the published one", async () => {
    const chart = `oci://${at.host}/owner/charts/epoxy --version ${version}`;
    await at.run(`helm pull ${chart}; cmp epoxy-${version}.tgz release/epoxy-chart-${version}.tgz`);
    const manifests = await at.run(
      `helm template epoxy ${chart} --values -`,
      JSON.stringify(required),
    );
    assert.deepEqual(new Set(manifests.match(/(?<=image: ").*epoxy.*(?=")/g)), new Set([image()]));
  });

  test("has an image with a health check and its source", async () => {
    const { config } = JSON.parse(
      await at.run(`skopeo inspect --raw --config docker://${image()}`),
    );
    assert.deepEqual(config.Healthcheck.Test, ["CMD", "epoxy", "health", "--allow-joining"]);
    assert.equal(config.Labels["org.opencontainers.image.source"], repository);
  });

  test("installs as the guides say, without the checkout", async () => {
    await at.run(`cd checkout; npm publish ./node_modules/undici --loglevel=error --registry ${at.npmRegistry}; cd ..; rm -r checkout
      mkdir download opt from-file from-registry; cp release/SHA256SUMS release/epoxy-${version}.tgz download`);
    const install =
      blockOf("docs/operating/install.md", "useradd").match(
        /^(mkdir|tar|npm ci) .*\/opt\/epoxy-.*$/gm,
      ) ?? [];
    assert.equal(
      (await at.run(`cd download\n${blockOf("docs/operating/install.md", "sha256sum")}`))
        .split("\n")
        .at(-1),
      version,
    );
    await at.run(
      `cd download; VERSION=${version}\n${install.join("\n").replaceAll("/opt/", "$HOME/opt/")}`,
    );
    await at.run(
      `cd from-file; echo {} > package.json; cp ../release/epoxy-client-* .\n${blockOf("docs/typescript.md", "npm install ./")}`,
    );
    await at.run(
      `cd from-registry; echo {} > package.json; npm install epoxy-client --cache ../empty --registry ${at.npmRegistry}`,
    );

    const sourceOf = async (folder: string) =>
      JSON.parse(await at.run(`cat ${folder}/package.json`)).repository;
    const source = { type: "git", url: `git+${repository}.git` };
    assert.deepEqual(await sourceOf(`opt/epoxy-${version}`), source);
    assert.deepEqual(await sourceOf("from-registry/node_modules/epoxy-client"), {
      ...source,
      directory: "epoxy-client",
    });
    assert.equal(
      await at.run("cat from-registry/node_modules/epoxy-client/README.md"),
      textOf("epoxy-client/README.md").trim(),
    );
  });

  test("forms a cluster from its archive and its image, in which a write in one datacenter is read in another", async () => {
    const fromArchive = `opt/epoxy-${version}/cli/epoxy.mjs`;
    const fromImage = `buildah run "$(buildah from --quiet --pull-always ${image()})" -- epoxy`;
    const temporal = `127.0.0.1:${at.port + 1}`;
    const startTemporal = `TEMPORAL_VERSION_CHECK_DISABLED=1 exec temporal server start-dev --headless --ip 127.0.0.1 --port ${at.port + 1}`;
    await at.serve(
      "temporal",
      startTemporal,
      `temporal operator namespace describe --namespace default --address ${temporal}`,
    );
    const members = [];
    for (const [i, epoxy] of [fromArchive, fromImage, fromArchive].entries()) {
      const name = `dc-${i + 1}`;
      const port = at.port + 10 * (i + 1);
      const valkey = `valkey-server --bind 127.0.0.1 --port ${port + 2} --appendonly yes --appendfsync always`;
      await at.serve(
        `${name}-store`,
        `mkdir ${name}; exec ${valkey} --dir ${name}`,
        `valkey-cli -p ${port + 2} ping`,
      );
      const ports = `--api-listen ${api(i + 1)} --peer-listen 127.0.0.1:${port + 1} --metrics-listen 127.0.0.1:${port + 3}`;
      const start = `exec ${epoxy} start --name ${name} ${ports} --redis redis://127.0.0.1:${port + 2} --temporal ${temporal}`;
      await at.serve(name, start, `curl --fail http://${api(i + 1)}/healthz`);
      members.push(`${name}=http://127.0.0.1:${port + 1}`);
    }
    await at.run(`${fromArchive} --api http://${api(1)} init ${members.join(" ")} --wait`);

    // The client writes to its first endpoint, and the image's datacenter serves the read.
    const example = blockOf("epoxy-client/README.md", "createClient")
      .replace("127.0.0.1:7110", api(1))
      .replace("127.0.0.1:7120", api(3));
    checkOutput(
      "epoxy-client/README.md",
      example,
      await at.run("cd from-registry; node --input-type=module", example),
    );
    assert.equal(await at.run(`${fromImage} --api http://${api(2)} get greeting`), "hello");
    reportCounts({ artifacts: Number(await at.run("ls release/epoxy* | wc -l")) });
  });
});
