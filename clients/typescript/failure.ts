/** Explains failed requests, above all those that TLS or a plain HTTP status would report without naming the credentials. */

/** Describes why a request has no response. */
export function describeFailure(error: Error & { code?: unknown }): string {
  const message = error.message || `${error}`;
  const alert = /\balert [a-z ]+/.exec(message)?.[0];
  if (alert) return `the server has sent the TLS ${alert}; check that the credentials are those of this cluster and its current secret`;
  if (message.includes("wrong version number")) return "the client has credentials, but the server does not use TLS; check the address, and that the node has a secret";
  if (/CERT|SIGNATURE/.test(String(error.code))) return `${message}; check that the credentials are those of this cluster`;
  return message;
}

/** Describes a response that has no message in JSON. It quotes a short line of plain text, such as a node's demand for credentials. */
export function describeStatus(status: number, text: string): string {
  const line = text.trim();
  return /^[^\p{C}<{]{1,200}$/u.test(line) ? `HTTP status ${status}: ${line}` : `HTTP status ${status}`;
}
