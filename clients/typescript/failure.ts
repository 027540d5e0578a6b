/** Explains failed requests, above all those that TLS or a plain HTTP status would report without naming the credentials. */
import { type Detail, type LeaseError, NotDoneError } from "./errors.js";

/** Returns the error of an attempt in which the credentials of the client and those of the server did not fit. */
export function newRejection(message: string, detail: Detail): NotDoneError {
  return new NotDoneError(message, { ...detail, code: "denied", reason: "credentials" });
}

/** Reports whether a call or an attempt has failed because of the credentials. */
export function isRejection(error: LeaseError): boolean {
  return error.detail.reason === "credentials";
}

/** Reports whether error needs no warning: another owner holds the lease, or a new cluster does not grant yet. */
export function isRoutineWait(error: LeaseError): boolean {
  return error.code === "held" || error.detail.starting?.kind === "first";
}

/**
 * Decides whether a call should give up because of its credentials.
 *
 * One server that rejects them may only be misconfigured, or have taken a member's address. So a call gives up when it has
 * tried every address, and no member has accepted them.
 */
export class Rejections {
  #rejection: LeaseError | undefined;
  #accepted = false;

  /** Notes a failed attempt. Returns a rejection if the call should end with it. */
  add(error: LeaseError, triedAll: boolean): LeaseError | undefined {
    if (isRejection(error)) this.#rejection = error;
    else if (error.code !== undefined) this.#accepted = true;
    return triedAll && !this.#accepted ? this.#rejection : undefined;
  }
}

/** Reports whether a handshake has failed because of the credentials of either side. The server has then not read the request. */
export function rejectsCredentials(error: Error & { code?: unknown }, sent: boolean): boolean {
  const rejectingAlert = /\balert [a-z ]*(certificate|unknown ca|decrypt error|access denied)|unrecognized name/;
  if (rejectingAlert.test(error.message)) return true;
  // A node reports an internal error if the server name is that of another secret.
  return !sent && (/CERT|SIGNATURE/.test(String(error.code)) || /wrong version number|alert internal error/.test(error.message));
}

/** Reports whether a response is that of a node or a proxy to an unauthenticated caller, and not of an access rule. */
export function demandsCredentials(status: number, reason: string | undefined): boolean {
  return status === 401 || reason === "credentials";
}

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
