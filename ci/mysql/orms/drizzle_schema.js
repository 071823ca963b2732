// The tables of the Drizzle application. With SCHEMA_VERSION=2, those of its next release.
const { relations, sql } = require("drizzle-orm");
const t = require("drizzle-orm/mysql-core");

const next = process.env.SCHEMA_VERSION === "2";

const users = t.mysqlTable("users", {
  id: t.serial().primaryKey(),
  email: t.varchar({ length: 100 }).notNull().unique(),
  name: t.varchar({ length: next ? 80 : 40 }).notNull(),
  role: t.mysqlEnum(next ? ["reader", "author", "admin", "owner"] : ["reader", "author", "admin"]).notNull().default("reader"),
  active: t.boolean().notNull().default(true),
  balance: t.decimal({ precision: 10, scale: 2 }).notNull().default("0.00"),
  settings: t.json().default({}),
  bio: t.text().default("none"),
  born: t.date({ mode: "string" }),
  createdAt: t.timestamp("created_at").notNull().defaultNow(),
  updatedAt: t.timestamp("updated_at").notNull().defaultNow().onUpdateNow(),
  ...(next ? { karma: t.int().notNull().default(7) } : {}),
});

const posts = t.mysqlTable(
  "posts",
  {
    id: t.int().autoincrement().primaryKey(),
    authorId: t.bigint("author_id", { mode: "number", unsigned: true }).notNull().references(() => users.id, { onDelete: "cascade" }),
    title: t.varchar({ length: 100 }).notNull(),
    score: t.int().notNull(),
    doubled: t.int().generatedAlwaysAs(sql`(\`score\` * 2)`, { mode: "stored" }),
    ranking: t.int().generatedAlwaysAs(sql`(\`doubled\` + 1)`, { mode: "stored" }),
    published: t.datetime({ fsp: 3 }),
  },
  (table) => [t.index("by_author").on(table.authorId, table.score), ...(next ? [t.uniqueIndex("by_title").on(table.title)] : [])],
);

const comments = t.mysqlTable("comments", {
  id: t.int().autoincrement().primaryKey(),
  postId: t.int("post_id").notNull(),
  body: t.text().notNull(),
  votes: t.smallint().notNull(),
});

const samples = t.mysqlTable("samples", {
  id: t.int({ unsigned: true }).primaryKey(),
  tiny: t.tinyint(),
  medium: t.mediumint(),
  big: t.bigint({ mode: "bigint" }),
  single: t.float(),
  double: t.double(),
  letter: t.char({ length: 1 }),
  code: t.char({ length: 3 }).default("abc"),
  bytes: t.varbinary({ length: 8 }),
  story: t.mediumtext(),
  clock: t.time(),
  moment: t.datetime({ mode: "string" }),
  precise: t.timestamp({ fsp: 6, mode: "string" }),
  year: t.year(),
});

module.exports = {
  users,
  posts,
  comments,
  samples,
  names: t.mysqlView("names").as((query) => query.select({ name: users.name }).from(users)),
  usersRelations: relations(users, ({ many }) => ({ posts: many(posts) })),
  postsRelations: relations(posts, ({ one, many }) => ({
    author: one(users, { fields: [posts.authorId], references: [users.id] }),
    comments: many(comments),
  })),
  commentsRelations: relations(comments, ({ one }) => ({ post: one(posts, { fields: [comments.postId], references: [posts.id] }) })),
};
