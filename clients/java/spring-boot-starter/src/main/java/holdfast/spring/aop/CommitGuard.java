package holdfast.spring.aop;

import holdfast.client.LockLostException;
import java.util.ArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Prevents the commit of a transaction whose lock is lost. It listens to every transaction manager of the context. */
final class CommitGuard implements BeanPostProcessor {
    @Override
    public Object postProcessBeforeInitialization(Object bean, String beanName) {
        if (bean instanceof ConfigurableTransactionManager manager && bean instanceof PlatformTransactionManager) {
            var listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
            listeners.add(new Listener());
            manager.setTransactionExecutionListeners(listeners);
        }
        return bean;
    }

    /** Keeps the hold until the end of the thread's transaction, if there is one. */
    static void joinTransaction(CountedHold hold) {
        if (!TransactionSynchronizationManager.isSynchronizationActive()
                || !TransactionSynchronizationManager.isActualTransactionActive()) {
            return;
        }
        if (participants().noneMatch(it -> it.counted().equals(hold))) {
            hold.enter();
            TransactionSynchronizationManager.registerSynchronization(new Participant(hold, new AtomicBoolean()));
        }
    }

    private static Stream<Participant> participants() {
        return TransactionSynchronizationManager.getSynchronizations().stream()
                .filter(Participant.class::isInstance)
                .map(Participant.class::cast);
    }

    private static final class Listener implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, @Nullable Throwable failure) {
            if (failure == null) {
                CountedHold.ofThread().forEach(CommitGuard::joinTransaction);
            }
        }

        /** Spring skips a participant that joins during the callbacks before a commit. */
        @Override
        public void beforeCommit(TransactionExecution transaction) {
            if (transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
                participants().forEach(it -> it.beforeCommit(transaction.isReadOnly()));
            }
        }
    }

    private record Participant(CountedHold counted, AtomicBoolean isVerified) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            if (readOnly || isVerified.getAndSet(true)) {
                counted.hold().check();
            } else {
                counted.hold().verify();
            }
        }

        @Override
        public void afterCompletion(int status) {
            counted.leaveThread();
            try {
                counted.release();
            } catch (LockLostException ignored) {
                // The transaction has ended, and the client has logged the loss.
            }
        }
    }
}
