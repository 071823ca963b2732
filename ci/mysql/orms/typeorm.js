// A shop on TypeORM, whose schema is synchronized at each start and then changed by a generated migration.
const assert = require("node:assert/strict");
const { Between, DataSource, EntitySchema, In, Like, Table, TableColumn, TableIndex } = require("typeorm");
const { failure, query, step, target, upTo } = require("./scenario");

const id = { type: Number, primary: true, generated: true };
const generated = (generatedType, asExpression) => ({ type: "int", nullable: true, generatedType, asExpression });
const DAY = new Date("2024-01-01T10:20:30Z");

/** Columns with a value that each must return. A type that is reported differently makes TypeORM drop the column. */
const SAMPLES = [
  [{ type: "tinyint" }, -5],
  [{ type: "smallint", unsigned: true }, 60000],
  [{ type: "mediumint" }, 70000],
  [{ type: "integer", default: 3 }, 4],
  [{ type: "bigint", unsigned: true }, "18446744073709551615"],
  [{ type: "boolean", default: false }, true],
  [{ type: "float" }, 1.5],
  [{ type: "double", default: 2 }, 0.1],
  [{ type: "real" }, 2.5],
  [{ type: "decimal" }, "12"],
  [{ type: "numeric", precision: 12, scale: 4, default: "1.5000" }, "3.1416"],
  [{ type: "char" }, "x"],
  [{ type: "char", length: 3, default: "eur" }, "usd"],
  [{ type: "nvarchar", length: 9 }, "ünï"],
  [{ type: "varchar", default: "none" }, "😀"],
  [{ type: "tinytext" }, "a"],
  [{ type: "text", comment: "a note" }, "b"],
  [{ type: "mediumtext" }, "c"],
  [{ type: "longtext" }, "d"],
  [{ type: "binary" }, Buffer.from([7])],
  [{ type: "binary", length: 2 }, Buffer.from([0, 255])],
  [{ type: "varbinary", length: 9 }, Buffer.from([1, 2])],
  [{ type: "tinyblob" }, Buffer.from([3])],
  [{ type: "blob" }, Buffer.from([4])],
  [{ type: "longblob" }, Buffer.from([5])],
  [{ type: "date", default: "2020-02-02" }, "2024-02-29"],
  [{ type: "time" }, "12:30:00"],
  [{ type: "time", precision: 3 }, "12:30:00.250"],
  [{ type: "datetime" }, DAY],
  [{ type: "datetime", precision: 3 }, DAY],
  [{ type: "timestamp" }, DAY],
  [{ type: "timestamp", precision: 6 }, DAY],
  [{ type: "timestamp", default: () => "CURRENT_TIMESTAMP", onUpdate: "CURRENT_TIMESTAMP" }, DAY],
  [{ type: "year" }, 2024],
  [{ type: "json" }, { a: [1, null] }],
  [{ type: "enum", enum: ["z", "a"], default: "a" }, "z"],
  [{ type: "set", enum: ["x", "y"] }, ["x", "y"]],
  [{ type: "simple-array" }, ["p", "q"]],
  [{ type: "simple-json" }, { b: 2 }],
];
const SAMPLE = { id: 1, ...Object.fromEntries(SAMPLES.map(([, value], at) => [`c${at}`, value])) };

function entities(next) {
  const customer = {
    name: "customer",
    columns: {
      id,
      email: { type: String, unique: true },
      name: { type: String, length: 40 },
      createdAt: { type: Date, createDate: true },
      updatedAt: { type: Date, updateDate: true },
      deletedAt: { type: Date, deleteDate: true, nullable: true },
      version: { type: Number, version: true },
      ...(next ? { country: { type: "char", length: 2, default: "de" } } : {}),
    },
    relations: { orders: { type: "one-to-many", target: "order", inverseSide: "customer", cascade: true } },
  };
  const order = {
    name: "order",
    columns: {
      id,
      amount: { type: "int", nullable: next },
      gross: generated("STORED", "`amount` * 2"),
      total: generated("VIRTUAL", "`gross` + 5"),
    },
    relations: {
      customer: { type: "many-to-one", target: "customer", inverseSide: "orders", onDelete: "CASCADE" },
      tags: { type: "many-to-many", target: "tag", joinTable: true, cascade: true },
    },
    indices: next ? [{ name: "by_amount", columns: ["amount"] }] : [],
  };
  const tag = { name: "tag", columns: { id: { type: "uuid", primary: true, generated: "uuid" }, label: { type: String, unique: next } } };
  const columns = Object.fromEntries(SAMPLES.map(([column], at) => [`c${at}`, { ...column, nullable: true }]));
  return [customer, order, tag, { name: "sample", columns: { id, ...columns } }].map((options) => new EntitySchema(options));
}

/** Runs a start of the application. */
async function started(options, body) {
  const { user: username, ...address } = target;
  const source = await new DataSource({ type: "mysql", ...address, username, timezone: "Z", entities: entities(false), ...options }).initialize();
  try {
    return await body(source);
  } finally {
    await source.destroy();
  }
}

const pending = async (source) => (await source.driver.createSchemaBuilder().log()).upQueries.map((change) => change.query);

async function fill({ manager }) {
  await manager.save("sample", { ...SAMPLE });
  const tags = await manager.save("tag", [{ label: "gift" }, { label: "rush" }]);
  for (const at of upTo(6)) {
    const orders = upTo(3).map((nth) => ({ amount: 10 * at + nth, tags: tags.slice(0, nth - 1) }));
    const saved = await manager.save("customer", { email: `c${at}@example.com`, name: `name ${at}`, orders });
    assert.deepEqual([saved.id, saved.version, saved.createdAt instanceof Date], [at, 1, true]);
  }
}

async function queries({ manager }) {
  const options = { relations: { orders: { tags: true } }, where: { name: Like("name%") }, order: { name: "DESC" }, skip: 1, take: 2 };
  const [page, all] = await manager.findAndCount("customer", options);
  const summary = ({ id, orders }) => [id, orders.map((order) => `${order.total}:${order.tags.length}`).sort()];
  assert.deepEqual([all, page.map(summary)], [6, [[5, ["107:0", "109:1", "111:2"]], [4, ["87:0", "89:1", "91:2"]]]]);
  const totals = manager.createQueryBuilder("order", "o").innerJoin("o.customer", "c").select("c.id", "id").addSelect("SUM(o.amount)", "sum");
  const largest = await totals.groupBy("c.id").having("SUM(o.amount) > :least", { least: 150 }).orderBy("c.id").getRawMany();
  assert.deepEqual(largest.map((row) => [Number(row.id), Number(row.sum)]), [[5, 156], [6, 186]]);
  assert.equal(await manager.countBy("order", { amount: Between(20, 39), customer: { id: In([2, 4]) } }), 3);
  assert.equal(await manager.existsBy("customer", { email: "c9@example.com" }), false);
}

async function writes({ manager }) {
  const duplicate = await failure(manager.insert("customer", { email: "c1@example.com", name: "x" }));
  assert.match(duplicate.driverError.sqlMessage, /^Duplicate entry 'c1@example.com' for key '(customer\.)?IDX_\w+'$/);
  await manager.upsert("customer", [{ email: "c1@example.com", name: "first" }, { email: "c7@example.com", name: "last" }], ["email"]);
  await manager.transaction("READ COMMITTED", async (outer) => {
    const locked = await outer.findOne("customer", { where: { id: 2 }, lock: { mode: "pessimistic_write" } });
    assert.equal((await outer.save("customer", { ...locked, name: "second" })).version, 2);
    await failure(outer.transaction((inner) => inner.update("customer", 3, { name: "lost" }).then(() => Promise.reject(new Error("undo")))));
  });
  assert.equal((await manager.softDelete("customer", 4)).affected, 1);
  const names = (await manager.find("customer", { order: { email: "ASC" } })).map((customer) => customer.name);
  assert.deepEqual(names, ["first", "second", "name 3", "name 5", "name 6", "last"]);
  await manager.increment("order", { amount: 11 }, "amount", 4);
  assert.equal((await manager.findOneByOrFail("order", { amount: 15 })).total, 35);
}

/** Applies and reverts what `migration:generate` would write, and a migration that uses the schema API. */
async function migrate() {
  const { upQueries, downQueries } = await started({ entities: entities(true) }, (source) => source.driver.createSchemaBuilder().log());
  const all = (changes) => async (runner) => {
    for (const change of changes) await runner.query(change.query, change.parameters);
  };
  class Generated1700000000000 {
    up = all(upQueries);
    down = all(downQueries.toReversed());
  }
  class Notes1700000000001 {
    async up(runner) {
      const key = { name: "id", type: "int", isPrimary: true, isGenerated: true, generationStrategy: "increment" };
      await runner.createTable(new Table({ name: "note", columns: [key, { name: "body", type: "varchar", length: "20" }] }));
      await runner.query("INSERT INTO note (body) VALUES ('kept')");
      await runner.addColumn("note", new TableColumn({ name: "at", type: "timestamp", isNullable: true }));
      await runner.createIndex("note", new TableIndex({ name: "by_body", columnNames: ["body"], isUnique: true }));
      await runner.renameColumn("note", "body", "text");
      await runner.renameTable("note", "memo");
    }
    down = (runner) => runner.dropTable("memo");
  }
  await started({ entities: entities(true), migrations: [Generated1700000000000, Notes1700000000001] }, async (source) => {
    assert.equal((await source.runMigrations()).length, 2);
    assert.deepEqual(await pending(source), []);
    assert.deepEqual(await query("SELECT text, country FROM memo JOIN customer USING (id)"), [{ text: "kept", country: "de" }]);
    await source.undoLastMigration();
    await source.undoLastMigration();
  });
  assert.deepEqual(await started({}, pending), []);
}

async function main() {
  await step("first start", () => started({ synchronize: true }, fill));
  await step("no pending DDL", async () => assert.deepEqual(await started({}, pending), []));
  await step("second start", () => started({ synchronize: true }, async ({ manager }) => assert.deepEqual(await manager.find("sample"), [SAMPLE])));
  await step("queries", () => started({}, queries));
  await step("writes", () => started({}, writes));
  await step("migrations", migrate);
  await step("dropSchema", () => started({ dropSchema: true, synchronize: true }, async ({ manager }) => assert.equal(await manager.count("order"), 0)));
}

main();
