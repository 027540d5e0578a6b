// Jest's default configuration loads only CommonJS, and runs it in a realm of its own.
const { Client, RefusedError } = require("raftlease");

test("the package works under Jest", async () => {
  const leases = new Client(process.env.RAFTLEASE_ADDR.split(","));
  const name = `jest/${Math.random()}`;
  const slot = new Date();
  const job = jest.fn(() => expect(leases.run(name, job, { wait: false })).rejects.toBeInstanceOf(RefusedError));
  expect(await leases.once(name, slot, job)).toBe(true);
  expect(await leases.once(name, slot, job)).toBe(false);
  expect(job).toHaveBeenCalledTimes(1);
}, 60_000);
