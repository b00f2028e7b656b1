package shop;

import holdfast.client.Holdfast;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A cron job that one instance runs each time it is due. The trigger fires more often, to retry a failed run. */
@Component
public class InvoiceJob {
    private static final System.Logger LOG = System.getLogger(InvoiceJob.class.getName());
    private static final String DUE = "${shop.invoice-due}";
    private static final String TRIGGER = "${shop.invoice-trigger}";
    private static final String ZONE = "${shop.time-zone}";

    private final Holdfast locks;
    private final JdbcClient database;
    private final String schedule;

    InvoiceJob(Holdfast locks, JdbcClient database, @Value(DUE + " " + ZONE) String schedule) {
        this.locks = locks;
        this.database = database;
        this.schedule = schedule;
    }

    @Scheduled(cron = TRIGGER, zone = ZONE)
    public void invoices() throws InterruptedException {
        boolean ran = locks.runOnce("invoice-job", schedule, held -> {
            database.sql("INSERT INTO invoice_runs (owner, fence) VALUES (?, ?)")
                    .params(held.owner(), held.fence())
                    .update();
        });
        LOG.log(System.Logger.Level.INFO, ran ? "Ran the invoice job" : "Skipped the invoice job");
    }
}
