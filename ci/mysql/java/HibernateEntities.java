import jakarta.persistence.*;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.*;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.type.SqlTypes;

/** The model of {@link HibernateOrm}. */
class HibernateEntities extends Checks {
    enum Genre { NOVEL, POEM }

    @Entity(name = "Author")
    static class Author {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @Column(nullable = false, unique = true, length = 40) String name;
        @Version int version;
        int royalties;
        @OneToMany(mappedBy = "author", cascade = CascadeType.ALL, orphanRemoval = true) List<Book> books = new ArrayList<>();
        @ElementCollection Set<String> aliases = new HashSet<>();
    }

    @Entity(name = "Book")
    @Table(indexes = @Index(name = "by_title", columnList = "title"))
    static class Book {
        @Id @GeneratedValue(strategy = GenerationType.TABLE) Long id;
        String title;
        @Column(precision = 9, scale = 2) BigDecimal price;
        @Enumerated(EnumType.STRING) Genre genre;
        LocalDate published;
        @ManyToOne(fetch = FetchType.LAZY) Author author;
        @ManyToMany(cascade = CascadeType.PERSIST) Set<Tag> tags = new HashSet<>();
    }

    @Entity(name = "Tag")
    static class Tag {
        @Id @GeneratedValue Long id;
        String label;
    }

    /** A later version of {@link Tag}. */
    @Entity(name = "RankedTag")
    @Table(name = "Tag")
    static class RankedTag {
        @Id Long id;
        @Column(length = 300) String label;
        @Column(unique = true) Integer place;
    }

    @Entity(name = "Sample")
    static class Sample {
        @Id @GeneratedValue UUID id;
        boolean flag;
        byte tiny;
        char letter;
        float single;
        double wide;
        Instant moment;
        LocalTime clock;
        Duration span;
        @Enumerated Genre ordinal;
        byte[] bytes;
        @Lob @Column(length = 1 << 24) String story;
        @Column(columnDefinition = "json") @JdbcTypeCode(SqlTypes.LONGVARCHAR) String document;

        List<Object> values() {
            return List.of(id, flag, tiny, letter, single, wide, moment, clock, span, ordinal, Arrays.toString(bytes), story, document);
        }
    }

    @Entity(name = "Payment")
    @Inheritance(strategy = InheritanceType.JOINED)
    static class Payment {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        int amount;
    }

    @Entity(name = "CardPayment")
    static class CardPayment extends Payment {
        String card;
    }
}
