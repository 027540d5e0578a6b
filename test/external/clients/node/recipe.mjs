// Supplies the names that the README leaves to the application. The Go test loads it before the code of a recipe.
import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import cron from "node-cron";

/** Prints the token or slot that it works for. It is slow for as long as the file $SLOW exists. */
async function work(number) {
  const slow = existsSync(process.env.SLOW);
  console.log(`${slow ? "slow" : "work"} ${number}`);
  do await sleep(50);
  while (slow && existsSync(process.env.SLOW));
}

Object.assign(globalThis, { addresses: [process.env.PROXY], cron, poll: work, sendReport: (date) => work(Math.floor(date / 1000)) });
