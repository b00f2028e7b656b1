package shop;

import holdfast.client.Hold;
import holdfast.spring.Locked;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** Changes each order under its own lock. */
@Service
public class Orders {
    private static final System.Logger LOG = System.getLogger(Orders.class.getName());

    private final JdbcClient database;

    Orders(JdbcClient database) {
        this.database = database;
    }

    @Locked("order/#{#id}")
    @Transactional
    public void ship(long id) throws InterruptedException {
        Hold hold = Hold.current();
        LOG.log(System.Logger.Level.INFO, "Waiting for the parcel of order " + id);
        awaitParcel(id);
        // Ends a frozen holder's transaction. It must exceed any pause between statements, or a slow API call fails.
        database.sql("SET LOCAL idle_in_transaction_session_timeout = '60s'").update();
        // The database rejects this if the process has paused, and a newer holder has written meanwhile.
        database.sql("SELECT holdfast_guard(?, ?)")
                .params(hold.name(), hold.fence())
                .query()
                .listOfRows();
        database.sql("UPDATE orders SET shipped_by = ? WHERE id = ?")
                .params(hold.owner(), id)
                .update();
    }

    /** Simulates slow work, during which you can kill or pause the instance. */
    private void awaitParcel(long id) throws InterruptedException {
        while (!database.sql("SELECT packed FROM orders WHERE id = ?")
                .param(id)
                .query(Boolean.class)
                .single()) {
            Thread.sleep(200);
        }
    }
}
