// What the scenarios share. Each runs as `node SCENARIO.js PORT DATABASE`, on an empty database of Stoa or MySQL.
const mysql = require("mysql2/promise");

const target = { host: "127.0.0.1", port: Number(process.argv[2]), user: "root", database: process.argv[3] };

/** Runs a step. A failure sets the exit code, and the following steps still run. */
async function step(name, body) {
  try {
    await body();
  } catch (error) {
    process.exitCode = 1;
    const cause = error.cause ?? error.parent ?? error;
    console.log(`FAILED ${name}: ${cause.message}\n${cause.sql ?? error.stack.split("\n").find((line) => line.includes(__dirname))}`);
  }
}

/** The rows of a statement in a new session. */
async function query(statement) {
  const connection = await mysql.createConnection(target);
  try {
    return (await connection.query(statement))[0];
  } finally {
    await connection.end();
  }
}

/** The error of a call that must fail. */
function failure(call) {
  return call.then(
    () => Promise.reject(new Error("the call succeeded")),
    (error) => error,
  );
}

/** The numbers from 1 to `count`. */
const upTo = (count) => Array.from({ length: count }, (_, at) => at + 1);

module.exports = { failure, query, step, target, upTo };
