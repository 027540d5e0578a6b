/** Parses a response, which may come from any server that has taken a member's address. */

const maxDepth = 8; // the deepest response of a node is an error with a list of faults

/** Returns undefined if text is not JSON, or if formatting a part of it could throw, as after a stack overflow. */
export function parseJSON(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    return isPlain(value, maxDepth) ? value : undefined;
  } catch {
    return undefined;
  }
}

function isPlain(value: unknown, depth: number): boolean {
  if (typeof value !== "object" || value === null) return true;
  return depth > 0 && !Object.hasOwn(value, "toString") && Object.values(value).every((part) => isPlain(part, depth - 1));
}
