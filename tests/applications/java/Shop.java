// Creates, validates, uses and drops a schema with Hibernate: Shop.java URL

import jakarta.persistence.*;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDate;
import java.util.*;
import org.hibernate.SessionFactory;
import org.hibernate.exception.ConstraintViolationException;
import org.hibernate.jpa.HibernatePersistenceConfiguration;

public class Shop {
    enum State { OPEN, PAID }

    @Entity(name = "Customer")
    public static class Customer {
        @Id @GeneratedValue Long id;
        @Column(unique = true, nullable = false, length = 40, comment = "As it is printed") String name;
        @Version int version;
        UUID token = UUID.randomUUID();
        LocalDate born = LocalDate.of(1990, 2, 3);
        boolean isActive = true;
        byte[] picture = {0, 1, -1};
        @ElementCollection Set<String> tags = new HashSet<>();
        @OneToMany(mappedBy = "customer", cascade = CascadeType.ALL) List<Purchase> purchases = new ArrayList<>();
    }

    @Entity(name = "Purchase")
    @Table(indexes = @Index(columnList = "state, placed"))
    @Inheritance(strategy = InheritanceType.JOINED)
    public static class Purchase {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @ManyToOne(optional = false) Customer customer;
        @Enumerated(EnumType.STRING) State state = State.OPEN;
        BigDecimal total;
        Instant placed = Instant.parse("2024-03-01T10:00:00.123456Z");
    }

    @Entity(name = "Gift")
    public static class Gift extends Purchase {
        String greeting = "Grüße";
    }

    static SessionFactory connect(String url, String action) {
        return new HibernatePersistenceConfiguration("shop").jdbcUrl(url)
            .managedClasses(Customer.class, Purchase.class, Gift.class)
            .property("hibernate.hbm2ddl.auto", action)
            .property("hibernate.hbm2ddl.halt_on_error", true)
            .property("hibernate.jdbc.batch_size", 10)
            .createEntityManagerFactory();
    }

    static Customer customer(String name) {
        var customer = new Customer();
        customer.name = name;
        customer.tags.add("new");
        for (var purchase : List.of(new Purchase(), new Gift())) {
            purchase.customer = customer;
            purchase.total = new BigDecimal("1.25").multiply(BigDecimal.valueOf(name.length()));
            customer.purchases.add(purchase);
        }
        return customer;
    }

    static void work(SessionFactory factory) {
        var ann = customer("Ann");
        // In MySQL, Hibernate draws a customer's id on a second connection. With Orion's one write lock, that works
        // only before the transaction's first write, as docs/use/mysql.md says.
        for (var customer : List.of(ann, customer("Bruno"))) {
            factory.inTransaction(session -> session.persist(customer));
        }
        try {
            factory.inTransaction(session -> session.persist(customer("Ann")));
            assert false : "the name is unique";
        } catch (ConstraintViolationException error) {
            assert error.getKind() == ConstraintViolationException.ConstraintKind.UNIQUE;
        }
        factory.inTransaction(session -> {
            var found = session.find(Customer.class, ann.id, LockModeType.PESSIMISTIC_WRITE);
            assert found.token.equals(ann.token) && found.born.equals(ann.born) && found.tags.equals(Set.of("new"));
            assert Arrays.equals(found.picture, ann.picture);
            assert found.purchases.getFirst().placed.equals(ann.purchases.getFirst().placed);
            found.name = "Anna";
        });
        try {
            factory.inTransaction(session -> session.merge(ann));
            assert false : "the version is old";
        } catch (OptimisticLockException expected) {
            // The transaction before has changed the row.
        }
        factory.inTransaction(session -> {
            var totals = "select sum(p.total) from Customer c join c.purchases p where year(p.placed) = 2024"
                + " and c.name ilike :name and c.isActive group by c.id order by 1 desc";
            var query = session.createQuery(totals, BigDecimal.class).setParameter("name", "%N%");
            assert query.setFirstResult(1).setMaxResults(1).getSingleResult().equals(new BigDecimal("7.50"));
            // A change to a hierarchy needs writes in WITH, or a temporary table.
            var pay = session.createMutationQuery("update Gift set state = PAID, greeting = 'Thanks' where total > 5");
            assert pay.executeUpdate() == 1;
            assert session.createMutationQuery("delete Purchase where state = PAID").executeUpdate() == 1;
            session.remove(session.find(Customer.class, ann.id));
            assert session.createQuery("select count(*) from Purchase", Long.class).getSingleResult() == 1;
        });
    }

    static void main(String[] arguments) {
        connect(arguments[0], "update").close();
        // The second update finds the schema in place.
        connect(arguments[0], "update").close();
        try (var factory = connect(arguments[0], "validate")) {
            work(factory);
            factory.getSchemaManager().truncate();
            factory.getSchemaManager().drop(false);
        }
    }
}
