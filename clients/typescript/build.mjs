// Builds dist/ as ES modules and dist/cjs/ as CommonJS. Both are complete, because a bundler
// that emits ES modules cannot convert the require calls behind a mere wrapper.
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

process.chdir(fileURLToPath(new URL(".", import.meta.url)));
const tsc = fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));
const commonJS = ["--module", "commonjs", "--moduleResolution", "bundler", "--noCheck"];

rmSync("dist", { recursive: true, force: true });
for (const [directory, flags] of Object.entries({ dist: [], "dist/cjs": commonJS })) {
  execFileSync(process.execPath, [tsc, "--outDir", directory, ...flags], { stdio: "inherit" });
  // This marker does not compile for tsc's default target, and makes the two builds' types incompatible.
  for (const types of [`${directory}/index.d.ts`, `${directory}/grant.d.ts`]) {
    writeFileSync(types, readFileSync(types, "utf8").replace(/^ *#private;\r?\n/gm, ""));
  }
}
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
