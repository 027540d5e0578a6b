// The installed package with the tools that people load it with.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { build } from "esbuild";
import * as imported from "raftlease";
import { newName } from "./support.mjs";

async function node(...args) {
  const { stdout } = await promisify(execFile)(process.execPath, args).catch((error) => assert.fail(`${error.message}\n${error.stdout}`));
  return stdout.trim();
}

test("require and import give the same API, and recognize each other's errors", () => {
  const required = createRequire(import.meta.url)("raftlease");
  assert.notEqual(required.Client, imported.Client);
  assert.deepEqual(Object.keys(required).sort(), Object.keys(imported));
  class Special extends imported.RefusedError {}
  const error = new required.RefusedError("", {});
  const matches = (value) => [imported.LeaseError, imported.RefusedError, imported.NotDoneError, Special].map((type) => value instanceof type);
  assert.deepEqual(matches(error), [true, true, false, false]);
  assert.deepEqual(matches(new Special("", {})), [true, true, false, true]);
  assert.deepEqual(matches(null), [false, false, false, false]);
});

test("Jest", () => node("node_modules/jest/bin/jest.js", "--runInBand", "--no-cache", "--no-watchman"));

test("tsc", async () => {
  copyFileSync("consumer.ts", "consumer.mts");
  const tsc = (...args) => node("node_modules/typescript/bin/tsc", "--strict", "--types", "node", ...args);
  await tsc("--module", "commonjs", "--outDir", "out/commonjs", "consumer.ts");
  await tsc("--module", "node16", "--skipLibCheck", "--outDir", "out/node16", "consumer.ts", "consumer.mts");
  const programs = ["out/commonjs/consumer.js", "out/node16/consumer.js", "out/node16/consumer.mjs"];
  assert.deepEqual(await Promise.all(programs.map((program) => node(program, newName()))), ["kept", "kept", "kept"]);
});

describe("esbuild", { concurrency: true }, () => {
  for (const [format, file] of [["cjs", "bundle.cjs"], ["esm", "bundle.mjs"]]) {
    test(format, async (t) => {
      const directory = mkdtempSync(join(tmpdir(), "bundle-")); // has no node_modules
      t.after(() => rmSync(directory, { recursive: true }));
      const outfile = join(directory, file);
      await build({ entryPoints: ["consumer.ts"], bundle: true, platform: "node", minify: true, keepNames: true, format, outfile });
      assert.equal(await node(outfile, newName()), "kept");
    });
  }
});
