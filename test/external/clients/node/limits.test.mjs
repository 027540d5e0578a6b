// Files that would take a client's memory or time. transport.mts has such responses.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { Client } from "raftlease";

test("a tlsFile that is no small text file is refused", (t) => {
  const directory = mkdtempSync(join(tmpdir(), "tls-"));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "huge"), "");
  truncateSync(join(directory, "huge"), 4 * 2 ** 30);
  execFileSync("mkfifo", [join(directory, "pipe")]);
  writeFileSync(join(directory, "utf16"), "\ufeff-----BEGIN CERTIFICATE-----", "utf16le");
  writeFileSync(join(directory, "unended"), "-----BEGIN CERTIFICATE-----\n".repeat(140_000));
  const causes = { huge: /limit of 4 MiB/, pipe: /regular file/, "/dev/zero": /regular file/, utf16: /UTF-16/, unended: /no raftlease node/ };
  for (const [name, cause] of Object.entries(causes)) {
    assert.throws(() => new Client(["a:7400"], { tlsFile: resolve(directory, name) }), cause);
  }
});
