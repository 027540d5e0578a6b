// Usage: once.js NAME SLOT. Prints "ran" if it has run the slot.
const { Client } = require("raftlease");

const [name, slot] = process.argv.slice(2);
new Client(process.env.RAFTLEASE_ADDR.split(",")).once(name, new Date(slot), () => console.log("ran"));
