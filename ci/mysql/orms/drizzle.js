// A blog on Drizzle: drizzle-kit manages its schema, and its queries run in both modes of the MySQL driver.
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { asc, count, desc, eq, gt, inArray, sql, sum } = require("drizzle-orm");
const { drizzle } = require("drizzle-orm/mysql2");
const mysql = require("mysql2/promise");
const schema = require("./drizzle_schema");
const { failure, query, step, target, upTo } = require("./scenario");

const { users, posts, comments, samples } = schema;
// No order of these follows the ids.
const POSTS = upTo(120).map((id) => ({ id, authorId: 1 + (id % 3), title: `post ${(id * 53) % 127}`, score: (id * 37) % 121 }));
const COMMENTS = upTo(600).map((id) => ({ id, postId: 1 + (id % 120), body: `comment ${id}`, votes: (id * 211) % 601 }));

/** Runs drizzle-kit in the current directory and returns its output. It reports some errors only there. */
function kit(command, version, out = "migrations") {
  const config = { dialect: "mysql", schema: path.join(__dirname, "drizzle_schema.js"), out, verbose: true, dbCredentials: target };
  fs.writeFileSync("drizzle.config.json", JSON.stringify(config));
  const program = path.join(path.dirname(require.resolve("drizzle-kit")), "bin.cjs");
  const env = { ...process.env, SCHEMA_VERSION: version };
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, command], { env, encoding: "utf8", timeout: 300_000 });
  assert.ok(status === 0 && !/Error/.test(stdout + stderr), stdout + stderr);
  return stdout;
}

async function fill(db) {
  const rows = ["ann", "bob", "cy", "dee"].map((name) => ({ name, email: `${name}@example.com` }));
  assert.deepEqual(await db.insert(users).values(rows).$returningId(), upTo(4).map((id) => ({ id })));
  await db.insert(posts).values(POSTS);
  await db.insert(comments).values(COMMENTS);
}

async function nested(db) {
  const of = (user) => POSTS.filter((post) => post.authorId === user);
  const byScore = (user) => of(user).sort((a, b) => b.score - a.score);
  const ids = (rows) => rows.map((row) => row.id);
  const check = async (options, expected) => {
    const found = await db.query.users.findMany({ orderBy: asc(users.id), with: { posts: options } });
    assert.deepEqual(found.map((user) => ids(user.posts)), upTo(4).map((user) => ids(expected(user))));
    return found;
  };
  await check({ orderBy: desc(posts.score) }, byScore);
  await check({ orderBy: desc(posts.score), limit: 3 }, (user) => byScore(user).slice(0, 3));
  await check({ orderBy: desc(posts.score), limit: 4, offset: 5 }, (user) => byScore(user).slice(5, 9));
  await check({ columns: { id: true }, orderBy: asc(posts.title), limit: 5 }, (user) =>
    of(user).sort((a, b) => (a.title < b.title ? -1 : 1)).slice(0, 5),
  );
  await check({ where: gt(posts.score, 60), orderBy: [sql`${posts.score} % 2`, desc(posts.id)], limit: 30 }, (user) =>
    of(user).filter((post) => post.score > 60).sort((a, b) => (a.score % 2) - (b.score % 2) || b.id - a.id),
  );
  const inner = { comments: { orderBy: desc(comments.votes), limit: 2, offset: 1 }, author: { columns: { id: true } } };
  const deep = await check({ orderBy: desc(posts.score), limit: 6, with: inner }, (user) => byScore(user).slice(0, 6));
  for (const post of deep.flatMap((user) => user.posts)) {
    const expected = COMMENTS.filter((comment) => comment.postId === post.id).sort((a, b) => b.votes - a.votes);
    assert.deepEqual([post.comments, post.author.id, post.ranking], [expected.slice(1, 3), post.authorId, 2 * post.score + 1]);
  }
  const first = await db.query.users.findFirst({ where: eq(users.name, "bob"), with: { posts: { orderBy: desc(posts.score), limit: 1 } } });
  assert.deepEqual(ids(first.posts), ids(byScore(2).slice(0, 1)));
}

async function values(db) {
  const sample = { id: 4e9, tiny: -5, medium: 70000, big: 2n ** 52n + 1n, single: 1.5, double: 0.1, letter: "x", code: "abc", bytes: "ab" };
  Object.assign(sample, { story: "ünï 😀", clock: "12:30:00", moment: "2024-02-29 10:00:00", precise: "2024-02-29 10:00:00.123456", year: 2024 });
  await db.insert(samples).values({ ...sample, code: undefined });
  assert.deepEqual(await db.select().from(samples), [sample]);
  const settings = { theme: "dark", tags: ["a", 1, null] };
  await db.update(users).set({ settings, role: "admin", active: false, balance: "12.50", born: "1990-05-17" }).where(eq(users.id, 1));
  const published = new Date("2024-03-01T10:20:30.456Z");
  await db.update(posts).set({ published }).where(eq(posts.id, 3));
  const post = await db.query.posts.findFirst({ where: eq(posts.id, 3), with: { author: true } });
  const { author } = post;
  assert.deepEqual([post.published, author.settings, author.role, author.active], [published, settings, "admin", false]);
  assert.deepEqual([Number(author.balance), author.born, author.createdAt.getFullYear() > 2023], [12.5, "1990-05-17", true]);
  const dark = await db.select({ balance: users.balance }).from(users).where(sql`${users.settings}->>'$.theme' = 'dark'`);
  assert.deepEqual(dark, [{ balance: "12.50" }]);
}

async function queries(db, pool) {
  const page = db.select({ id: posts.id }).from(posts).orderBy(posts.id).limit(sql.placeholder("size")).offset(sql.placeholder("skip"));
  assert.deepEqual(await page.prepare().execute({ size: 2, skip: 10 }), [{ id: 11 }, { id: 12 }]);
  const [rows] = await pool.execute("SELECT id FROM posts ORDER BY id LIMIT ? OFFSET ?", ["2", "10"]);
  assert.deepEqual(rows, [{ id: 11 }, { id: 12 }]);
  const totals = await db
    .select({ posts: count(posts.id), score: sum(posts.score).mapWith(Number) })
    .from(users)
    .leftJoin(posts, eq(posts.authorId, users.id))
    .where(inArray(users.name, ["ann", "dee"]))
    .groupBy(users.id)
    .orderBy(users.id);
  const score = POSTS.filter((post) => post.authorId === 1).reduce((all, post) => all + post.score, 0);
  assert.deepEqual(totals, [{ posts: 40, score }, { posts: 0, score: null }]);
}

async function writes(db) {
  const duplicate = await failure(db.insert(users).values({ name: "x", email: "ann@example.com" }));
  assert.match(duplicate.cause.sqlMessage, /^Duplicate entry 'ann@example.com' for key '(users\.)?users_email_unique'$/);
  await db.insert(posts).values({ ...POSTS[0], score: 500 }).onDuplicateKeyUpdate({ set: { score: sql`values(${posts.score})` } });
  assert.deepEqual(await db.select({ ranking: posts.ranking }).from(posts).where(eq(posts.id, 1)), [{ ranking: 1001 }]);
  await db.transaction(async (outer) => {
    await outer.select().from(users).where(eq(users.id, 2)).for("update");
    await outer.update(users).set({ balance: sql`${users.balance} + 5` }).where(eq(users.id, 2));
    await failure(outer.transaction((inner) => inner.delete(users).where(eq(users.id, 4)).then(() => inner.rollback())));
  }, { isolationLevel: "read committed" });
  const balances = await db.select({ balance: users.balance }).from(users).orderBy(users.id);
  assert.deepEqual(balances.map((user) => user.balance), ["12.50", "5.00", "0.00", "0.00"]);
}

async function upgraded() {
  await query("UPDATE users SET role = 'owner', name = repeat('n', 80) WHERE id = 1");
  assert.deepEqual(await query("SELECT role, karma FROM users WHERE id = 1"), [{ role: "owner", karma: 7 }]);
  assert.equal((await failure(query("UPDATE posts SET title = 'same'"))).errno, 1062);
}

function pull() {
  kit("pull", "1", "pulled");
  const pulled = fs.readFileSync("pulled/schema.ts", "utf8");
  const columns = ["id: serial()", "id: int().autoincrement()", "tiny: tinyint()", "letter: char({ length: 1 })", "year: year()"];
  columns.push('timestamp("created_at"', "mysqlEnum(['reader','author','admin'])", 'index("by_author")', ".references(() => users.id");
  assert.deepEqual(columns.filter((text) => !pulled.includes(text)), [], pulled);
}

async function main() {
  const pool = mysql.createPool(target);
  const [db, planetscale] = ["default", "planetscale"].map((mode) => drizzle(pool, { schema, mode }));
  await step("push", () => kit("push", "1"));
  await step("insert", () => fill(db));
  await step("push without changes", () => assert.match(kit("push", "1"), /No changes detected/));
  await step("nested queries with LATERAL", () => nested(db));
  await step("nested queries with subqueries", () => nested(planetscale));
  await step("values", () => values(db));
  await step("queries", () => queries(db, pool));
  await step("writes", () => writes(db));
  await step("pull", pull);
  await step("migrations", async () => {
    await query("DROP VIEW IF EXISTS names");
    await query("DROP TABLE IF EXISTS comments, posts, samples, users");
    ["generate", "migrate"].forEach((command) => kit(command, "1"));
    await fill(db);
    ["generate", "migrate"].forEach((command) => kit(command, "2"));
    await upgraded();
  });
  await pool.end();
}

main();
