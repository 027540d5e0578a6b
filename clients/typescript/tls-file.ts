/** Follows the file with a client's credentials. */
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import type { RequestOptions } from "node:https";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { createSecureContext } from "node:tls";
import type { Logger } from "./logger.js";

const maxBytes = 4 << 20; // as for the credentials of a node

/** Returns a source of the credentials in a file from `raftlease secret --curl`. The last valid ones stay in use while the file is unusable. */
export function followTLSFile(file: string, logger: Logger): () => RequestOptions {
  const path = resolve(file.replace(/^~(?=$|[/\\])/, () => homedir()));
  let tls: RequestOptions | undefined;
  let reported = "";
  const load = (): RequestOptions => {
    try {
      const pem = readTLSFile(path);
      if (pem !== tls?.cert) tls = parseTLSFile(pem);
      reported = "";
    } catch (error) {
      const problem = `tlsFile ${path}: ${(error as Error).message}; the file must contain the output of "raftlease secret --curl"`;
      if (!tls) throw new TypeError(problem, { cause: error });
      if (problem !== reported) logger.warn(`raftlease: ${problem}; the previous credentials stay in use`);
      reported = problem;
    }
    return tls!;
  };
  load();
  return load;
}

function readTLSFile(path: string): string {
  const stats = statSync(path);
  if (!stats.isFile()) throw new Error("it is a directory, a device or a pipe, and not a regular file"); // opening a pipe would block
  if (stats.size > maxBytes) throw new Error(`it is larger than the limit of ${maxBytes >> 20} MiB`);
  const bytes = readFileSync(path);
  if (["fffe", "feff"].includes(bytes.toString("hex", 0, 2))) throw new Error("it is in UTF-16, as Windows PowerShell writes it; save it as UTF-8");
  return bytes.toString();
}

function parseTLSFile(pem: string): RequestOptions {
  for (const ca of pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? []) {
    const servername = new X509Certificate(ca).subjectAltName?.match(/^DNS:(\w+\.raftlease)$/)?.[1];
    if (!servername) continue;
    createSecureContext({ ca, cert: pem, key: pem }); // throws unless the key matches the certificate
    return { ca, cert: pem, key: pem, servername };
  }
  throw new Error("no raftlease node certificate found");
}
