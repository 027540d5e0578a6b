// Supplies only the names that the README leaves to the application. The Go test loads it before the code of a recipe.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Prints the token or slot that it works for. It is slow for as long as the file $SLOW exists, unless signal aborts. */
async function step(number, signal) {
  const slow = existsSync(process.env.SLOW);
  console.log(`${slow ? "slow" : "work"} ${number}`);
  do await sleep(50);
  while (slow && existsSync(process.env.SLOW) && !signal?.aborted);
  console.log(signal?.aborted ? `aborted ${number}` : "step finished");
}

Object.assign(globalThis, {
  addresses: [process.env.PROXY],
  poll: step,
  sendReport: (date, signal) => step(Math.floor(date / 1000), signal),
});
