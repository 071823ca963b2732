import jakarta.persistence.LockModeType;
import jakarta.persistence.OptimisticLockException;
import jakarta.persistence.PersistenceException;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.hibernate.exception.ConstraintViolationException;
import org.hibernate.tool.schema.spi.SchemaManagementException;

/** Hibernate ORM with the dialect that it detects. The argument is the URL of an empty database. */
public class HibernateOrm extends HibernateEntities {
    static final Class<?>[] MODEL = {Author.class, Book.class, Tag.class, Sample.class, Payment.class, CardPayment.class};
    static String url;
    static SessionFactory factory;

    public static void main(String[] arguments) {
        url = arguments[0] + "&rewriteBatchedStatements=true&sessionVariables=innodb_snapshot_isolation=OFF";
        factory = open("create-only", MODEL);
        step("validate", () -> factory.getSchemaManager().validateMappedObjects());
        step("relations", HibernateOrm::relations);
        step("types", HibernateOrm::types);
        step("pagination", HibernateOrm::pagination);
        queries();
        step("optimistic locks", HibernateOrm::optimisticLocks);
        step("pessimistic locks", HibernateOrm::pessimisticLocks);
        step("bulk changes", HibernateOrm::bulkChanges);
        step("inheritance", HibernateOrm::inheritance);
        step("upsert", HibernateOrm::upsert);
        step("update", HibernateOrm::update);
        step("create", HibernateOrm::createAgain);
        finish();
    }

    static SessionFactory open(String action, Class<?>... entities) {
        Configuration configuration = new Configuration().addAnnotatedClasses(entities);
        configuration.setProperty("hibernate.connection.url", url).setProperty("hibernate.jdbc.batch_size", 20);
        configuration.setProperty("hibernate.hbm2ddl.auto", action).setProperty("hibernate.hbm2ddl.halt_on_error", true);
        return configuration.setProperty("hibernate.order_inserts", true).buildSessionFactory();
    }

    static String select(String hql) {
        List<Object[]> rows = factory.fromTransaction(session -> session.createSelectionQuery(hql, Object[].class).list());
        return rows.stream().map(Arrays::toString).collect(Collectors.joining());
    }

    static int change(String hql) {
        return factory.fromTransaction(session -> session.createMutationQuery(hql).executeUpdate());
    }

    static Author author(Session session, String name) {
        return session.createSelectionQuery("from Author where name = :name", Author.class).setParameter("name", name).getSingleResult();
    }

    static Author named(String name) {
        Author author = new Author();
        author.name = name;
        return author;
    }

    static void relations() {
        factory.inTransaction(session -> {
            Tag tag = new Tag();
            tag.label = "classic";
            for (String name : List.of("Ann", "Bob", "Cy")) {
                Author author = named(name);
                author.aliases.add(name + "!");
                for (int i = 10; i < 40; i++) {
                    Book book = new Book();
                    book.title = name + i;
                    book.price = BigDecimal.valueOf(i * 50, 2);
                    book.genre = Genre.values()[i % 2];
                    book.published = LocalDate.of(2024, 1, 1).plusDays(i);
                    book.author = author;
                    book.tags.addAll(i < 12 ? List.of(tag) : List.of());
                    author.books.add(book);
                }
                session.persist(author);
            }
        });
        factory.inTransaction(session -> {
            author(session, "Bob").books.removeIf(book -> book.title.compareTo("Bob20") >= 0);
            session.remove(author(session, "Cy"));
        });
        equal(select("select a.name, size(a.books), x from Author a join a.aliases x order by 1"), "[Ann, 30, Ann!][Bob, 10, Bob!]");
        var duplicate = fails(ConstraintViolationException.class, () -> factory.inTransaction(session -> session.persist(named("Ann"))));
        equal(duplicate.getKind(), ConstraintViolationException.ConstraintKind.UNIQUE);
    }

    static void types() {
        Sample sample = new Sample();
        sample.flag = true;
        sample.tiny = -3;
        sample.letter = 'ü';
        sample.single = 1.5f;
        sample.wide = 0.1;
        sample.moment = Instant.parse("2024-02-29T01:02:03.456789Z");
        sample.clock = LocalTime.of(23, 59, 58);
        sample.span = Duration.ofMillis(1500);
        sample.ordinal = Genre.POEM;
        sample.bytes = new byte[] {0, 39, -1};
        sample.story = "it's ".repeat(20_000);
        sample.document = "[1]";
        factory.inTransaction(session -> session.persist(sample));
        equal(factory.fromTransaction(session -> session.find(Sample.class, sample.id).values()), sample.values());
        equal(select("select count(*) from Sample where flag and ordinal = POEM"), "[1]");
    }

    static void pagination() {
        factory.inTransaction(session -> {
            var titles = session.createSelectionQuery("select title from Book order by price desc, title", String.class);
            equal(titles.getResultCount(), 40L);
            equal(titles.setFirstResult(19).setMaxResults(3).list(), List.of("Ann20", "Ann19", "Bob19"));
            var authors = session.createSelectionQuery("from Author a join fetch a.books order by a.name", Author.class);
            equal(authors.setFirstResult(1).setMaxResults(1).getSingleResult().books.size(), 10);
        });
    }

    static void queries() {
        String[][] cases = {
            {"select genre, count(*), sum(price), avg(price) from Book group by genre having count(*) > 1 order by 1",
                "[NOVEL, 20, 215.00, 10.75][POEM, 20, 225.00, 11.25]"},
            {"select b.title from Book b join b.tags t where t.label ilike 'CLA%' and b.author.name = 'Bob' order by 1", "[Bob10][Bob11]"},
            {"select name from Author a where exists (from Book b where b.author = a and b.price > 15) and 'Ann!' member of aliases", "[Ann]"},
            {"select title from Book where price >= all (select price from Book)", "[Ann39]"},
            {"select upper(title) || '-' || str(length(title)), locate('n', title), substring(title, 2, 2), cast(price as Integer),"
                + " pad(title with 6 leading '*') from Book where title = 'Ann10'", "[ANN10-5, 2, nn, 5, *Ann10]"},
            {"select year(published), extract(day of week from published), published + 1 month, (published - date 2024-01-01) by day,"
                + " format(published as 'dd.MM.yyyy'), trunc(published, month) from Book where title = 'Ann10'",
                "[2024, 5, 2024-02-11, 10, 11.01.2024, 2024-01-01]"},
            {"select count(*) from Book where published < local date and local datetime > datetime 2024-01-01 00:00:00", "[40]"},
            {"select title, rank() over (partition by author.id order by price desc) from Book order by 2, 1 limit 2", "[Ann39, 1][Bob19, 1]"},
            {"select listagg(name, '/') within group (order by name desc), count(*) filter (where name like 'A%') from Author", "[Bob/Ann, 1]"},
            {"select name from Author intersect select left(title, 3) from Book where price > 15", "[Ann]"},
            {"with n as (select 1 as i union all select m.i + 1 as i from n m where m.i < 4) select sum(x.i) from n x", "[10]"},
            {"select a.name, top.title from Author a join lateral (select b.title as title from Book b where b.author = a"
                + " order by b.price desc limit 1) top order by 1", "[Ann, Ann39][Bob, Bob19]"},
            {"select title from Book where (title, price) in (('Ann10', 5), ('Ann11', 5)) and title is distinct from null"
                + " order by published nulls last", "[Ann10]"},
        };
        for (String[] each : cases) {
            step(each[0], () -> equal(select(each[0]), each[1]));
        }
    }

    static void optimisticLocks() {
        fails(OptimisticLockException.class, () -> factory.inTransaction(session -> {
            Author stale = author(session, "Ann");
            factory.inTransaction(other -> author(other, "Ann").royalties = 5);
            stale.royalties = 9;
        }));
        equal(select("select royalties from Author where name = 'Ann'"), "[5]");
    }

    static void pessimisticLocks() throws Exception {
        Long id = factory.fromTransaction(session -> author(session, "Ann").id);
        factory.inTransaction(session -> {
            session.find(Author.class, id, LockModeType.PESSIMISTIC_WRITE);
            fails(PersistenceException.class, () -> factory.inTransaction(
                other -> other.find(Author.class, id, LockModeType.PESSIMISTIC_WRITE, Map.of("jakarta.persistence.lock.timeout", 0))));
            factory.inTransaction(other -> {
                var free = other.createSelectionQuery("from Author", Author.class).setHibernateLockMode(org.hibernate.LockMode.UPGRADE_SKIPLOCKED);
                equal(free.getSingleResult().name, "Bob");
            });
        });
        factory.inTransaction(session -> equal(session.find(Author.class, id, LockModeType.PESSIMISTIC_READ).name, "Ann"));
        Runnable increments = () -> {
            for (int i = 0; i < 10; i++) {
                factory.inTransaction(session -> session.find(Author.class, id, LockModeType.PESSIMISTIC_WRITE).royalties++);
            }
        };
        var other = CompletableFuture.runAsync(increments);
        increments.run();
        other.get();
        equal(select("select royalties from Author where name = 'Ann'"), "[25]");
    }

    static void bulkChanges() {
        equal(change("update Book b set b.price = b.price * 2 where b.author.name = 'Bob'"), 10);
        equal(change("update versioned Author set royalties = 0"), 2);
        equal(change("delete from Book where title like '%11'"), 2);
        equal(change("delete from Book where author.id in (select id from Author where name = 'Ann') and price > 10"), 19);
        equal(change("insert into Tag (label) select name from Author"), 2);
        equal(select("select count(*), sum(price), (select count(*) from Tag) from Book"), "[19, 211.00, 3]");
    }

    /** Bulk changes of joined tables go through temporary tables. */
    static void inheritance() {
        factory.inTransaction(session -> {
            session.persist(new Payment());
            session.persist(new CardPayment());
        });
        equal(change("update CardPayment set amount = 7, card = 'visa' where amount = 0"), 1);
        equal(select("select amount, treat(p as CardPayment).card from Payment p where type(p) = CardPayment"), "[7, visa]");
        equal(change("delete from Payment where amount = 7"), 1);
        equal(select("select count(*) from Payment"), "[1]");
    }

    static void upsert() {
        Tag tag = new Tag();
        tag.id = 1000L;
        for (String label : List.of("first", "second")) {
            tag.label = label;
            factory.inStatelessTransaction(session -> session.upsert(tag));
        }
        change("insert into Tag (id, label) values (1000, '!') on conflict do update set label = label || excluded.label");
        equal(select("select label from Tag where id = 1000"), "[second!]");
    }

    static void update() {
        String definitions = definitions();
        open("update", MODEL).close();
        equal(definitions(), definitions);
        fails(SchemaManagementException.class, () -> open("validate", RankedTag.class));
        open("update", RankedTag.class).close();
        try (SessionFactory later = open("validate", RankedTag.class)) {
            equal(later.fromTransaction(session -> session.find(RankedTag.class, 1L).label), "classic");
        }
    }

    static String definitions() {
        return factory.fromTransaction(session -> session.doReturningWork(connection -> {
            StringBuilder all = new StringBuilder();
            for (String table : query(connection, "SHOW TABLES").split(";")) {
                all.append(query(connection, "SHOW CREATE TABLE " + table));
            }
            return all.toString();
        }));
    }

    static void createAgain() {
        open("create", MODEL).close();
        equal(select("select count(*) from Book"), "[0]");
    }
}
