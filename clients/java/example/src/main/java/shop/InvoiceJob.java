package shop;

import holdfast.client.Hold;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** A ShedLock job: all instances have the schedule, and one of them runs it. */
@Component
public class InvoiceJob {
    private final JdbcClient database;

    InvoiceJob(JdbcClient database) {
        this.database = database;
    }

    @Scheduled(cron = "${shop.invoice-cron}")
    @SchedulerLock(name = "invoice-job", lockAtLeastFor = "${shop.invoice-at-least}")
    public void invoices() {
        Hold hold = Hold.current();
        database.sql("INSERT INTO invoice_runs (owner, fence) VALUES (?, ?)")
                .params(hold.owner(), hold.fence())
                .update();
    }
}
