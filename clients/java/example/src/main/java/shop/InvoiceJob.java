package shop;

import holdfast.client.Holdfast;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A cron job: all instances have the schedule, and one of them runs it each time. */
@Component
public class InvoiceJob {
    private static final String CRON = "${shop.invoice-cron}";
    private static final String ZONE = "${shop.time-zone}";

    private final Holdfast locks;
    private final JdbcClient database;
    private final String schedule;

    InvoiceJob(Holdfast locks, JdbcClient database, @Value(CRON + " " + ZONE) String schedule) {
        this.locks = locks;
        this.database = database;
        this.schedule = schedule;
    }

    @Scheduled(cron = CRON, zone = ZONE)
    public void invoices() throws InterruptedException {
        locks.runOnce("invoice-job", schedule, held -> {
            database.sql("INSERT INTO invoice_runs (owner, fence) VALUES (?, ?)")
                    .params(held.owner(), held.fence())
                    .update();
        });
    }
}
