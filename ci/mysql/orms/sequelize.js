// A project tracker on Sequelize, whose schema is kept by sync({ alter: true }).
const assert = require("node:assert/strict");
const { DataTypes: T, Op, Sequelize, Transaction, UniqueConstraintError, col, fn } = require("sequelize");
const { failure, step, target, upTo } = require("./scenario");

const db = new Sequelize(target.database, target.user, "", { dialect: "mysql", host: target.host, port: target.port, logging: false });
const User = db.define("User", {
  email: { type: T.STRING, allowNull: false, unique: true },
  name: { type: T.STRING(40), comment: "shown to others" },
  role: { type: T.ENUM("member", "admin"), defaultValue: "member" },
  active: { type: T.BOOLEAN, defaultValue: true },
  rate: { type: T.DECIMAL(10, 2), defaultValue: 0 },
  settings: T.JSON,
  born: T.DATEONLY,
  seen: T.DATE(3),
  avatar: T.BLOB,
  visits: { type: T.INTEGER.UNSIGNED, allowNull: false, defaultValue: 0 },
});
const Task = db.define(
  "Task",
  { title: { type: T.STRING, unique: "title_of_user" }, UserId: { type: T.INTEGER, unique: "title_of_user" }, hours: T.DOUBLE, notes: T.TEXT },
  { paranoid: true, version: true, indexes: [{ fields: ["hours"] }] },
);
const Team = db.define("Team", { id: { type: T.UUID, primaryKey: true, defaultValue: T.UUIDV4 }, name: T.STRING });
User.hasMany(Task);
Task.belongsTo(User);
User.belongsToMany(Team, { through: "Members" });
Team.belongsToMany(User, { through: "Members" });

const ANN = { role: "admin", active: false, rate: "12.50", settings: { theme: "dark", size: { font: 12 } }, born: "1990-05-17" };
Object.assign(ANN, { seen: new Date("2024-03-01T10:20:30.456Z"), avatar: Buffer.from([0, 255]) });

async function fill() {
  await db.sync();
  const team = await Team.create({ name: "core" });
  for (const at of upTo(5)) {
    const Tasks = upTo(3).map((nth) => ({ title: `task ${nth}`, hours: at + nth / 4 }));
    const user = await User.create({ email: `u${at}@example.com`, name: `user ${at}`, Tasks, ...(at === 1 ? ANN : {}) }, { include: Task });
    if (at % 2) await team.addUser(user);
  }
}

async function alter() {
  const before = await db.getQueryInterface().describeTable("Users");
  await db.sync({ alter: true });
  await db.sync({ alter: true });
  assert.deepEqual(await db.getQueryInterface().describeTable("Users"), before);
  assert.deepEqual((await User.findByPk(1, { attributes: Object.keys(ANN) })).get(), ANN);
  assert.deepEqual([await User.count(), await Task.count(), await (await Team.findOne()).countUsers()], [5, 15, 3]);
}

async function queries() {
  const include = [{ model: Task, where: { hours: { [Op.gt]: 2.5 } } }, Team];
  const { count, rows } = await User.findAndCountAll({ include, distinct: true, order: [["id", "DESC"]], limit: 3, offset: 1 });
  assert.deepEqual([count, rows.map((user) => [user.id, user.Tasks.length, user.Teams.length])], [4, [[4, 3, 0], [3, 3, 1], [2, 1, 0]]]);
  const longest = await User.findAll({ include: { model: Task, limit: 2, order: [["hours", "DESC"]] }, order: ["id"], limit: 2 });
  assert.deepEqual(longest.map((user) => user.Tasks.map((task) => task.hours)), [[1.75, 1.5], [2.75, 2.5]]);
  const sums = await Task.findAll({ attributes: ["UserId", [fn("sum", col("hours")), "sum"]], group: "UserId", order: ["UserId"], raw: true });
  assert.deepEqual(sums.map((row) => row.sum), upTo(5).map((at) => 3 * at + 1.5));
  assert.equal(await User.count({ where: { settings: { theme: "dark" }, "settings.size.font": { [Op.gte]: 12 } } }), 1);
  assert.equal(await User.count({ where: { createdAt: { [Op.gt]: new Date("2024-01-01") }, name: { [Op.regexp]: "[24]$" } } }), 2);
}

async function duplicates() {
  const single = await failure(User.create({ email: "u1@example.com" }));
  assert.ok(single instanceof UniqueConstraintError, single);
  assert.deepEqual(single.fields, { email: "u1@example.com" });
  assert.deepEqual(Object.keys((await failure(Task.create({ title: "task 1", UserId: 2 }))).fields), ["title", "UserId"]);
}

async function writes() {
  assert.equal((await User.upsert({ email: "u2@example.com", name: "second" }))[1], false);
  assert.equal((await User.upsert({ email: "u6@example.com", name: "sixth" }))[1], true);
  await User.bulkCreate([{ email: "u3@example.com", name: "third" }], { updateOnDuplicate: ["name"] });
  await User.bulkCreate([{ email: "u4@example.com", name: "ignored" }], { ignoreDuplicates: true });
  await db.transaction({ isolationLevel: Transaction.ISOLATION_LEVELS.READ_COMMITTED }, async (transaction) => {
    await (await User.findByPk(5, { transaction, lock: true })).update({ name: "fifth" }, { transaction });
    const undone = (inner) => User.update({ name: "lost" }, { where: {}, transaction: inner }).then(() => Promise.reject(new Error("undo")));
    assert.equal((await failure(db.transaction({ transaction }, undone))).message, "undo");
  });
  const names = (await User.findAll({ order: ["email"] })).map((user) => user.name);
  assert.deepEqual(names, ["user 1", "second", "third", "user 4", "fifth", "sixth"]);
  assert.deepEqual([await Task.destroy({ where: { UserId: 1 } }), await Task.count(), await Task.count({ paranoid: false })], [3, 12, 15]);
  await Promise.all(upTo(8).map(() => User.increment("visits", { where: { id: 1 } })));
  assert.equal((await User.findByPk(1)).visits, 8);
}

async function findOrCreate() {
  const results = await Promise.all(upTo(4).map(() => User.findOrCreate({ where: { email: "race@example.com" } })));
  assert.deepEqual([results.filter(([, created]) => created).length, await User.count({ where: { email: "race@example.com" } })], [1, 1]);
}

async function migrate() {
  const schema = db.getQueryInterface();
  await schema.addColumn("Teams", "size", { type: T.SMALLINT, allowNull: false, defaultValue: 3 });
  await schema.changeColumn("Teams", "size", { type: T.BIGINT, allowNull: false, defaultValue: 4 });
  await schema.renameColumn("Teams", "size", "seats");
  await schema.addConstraint("Teams", { type: "unique", fields: ["name"], name: "one_name" });
  assert.deepEqual((await schema.showIndex("Teams")).map((index) => index.name), ["PRIMARY", "one_name"]);
  await schema.removeConstraint("Teams", "one_name");
  assert.deepEqual(await db.query("SELECT name, seats FROM Teams", { plain: true }), { name: "core", seats: 3 });
  await schema.removeColumn("Teams", "seats");
  await schema.removeColumn("Tasks", "notes");
  await db.sync({ force: true });
  assert.equal(await User.count(), 0);
}

async function main() {
  for (const body of [fill, alter, queries, duplicates, writes, findOrCreate, migrate]) await step(body.name, body);
  await db.close();
}

main();
