package holdfast.spring.aop;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Prevents the commit of a transaction whose lock is lost. It listens to every transaction manager of the context. */
final class CommitGuard implements BeanPostProcessor, PriorityOrdered {
    /** Another post-processor may need a transaction manager, so this one comes first. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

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
        participant().orElseGet(Participant::register).add(hold);
    }

    private static Optional<Participant> participant() {
        return TransactionSynchronizationManager.getSynchronizations().stream()
                .filter(Participant.class::isInstance)
                .map(Participant.class::cast)
                .findFirst();
    }

    private static final class Listener implements TransactionExecutionListener {
        /** Joins only the holds of running methods. A suspended transaction checks its own holds when it commits. */
        @Override
        public void afterBegin(TransactionExecution transaction, @Nullable Throwable failure) {
            if (failure == null) {
                ThreadHolds.current().running().forEach(CommitGuard::joinTransaction);
            }
        }

        /** Spring skips a participant that joins during the callbacks before a commit. */
        @Override
        public void beforeCommit(TransactionExecution transaction) {
            if (transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
                participant().ifPresent(it -> it.beforeCommit(transaction.isReadOnly()));
            }
        }
    }

    /** The holds of one transaction. */
    private static final class Participant implements TransactionSynchronization {
        private final List<CountedHold> holds = new ArrayList<>();
        private final Set<CountedHold> verified = new HashSet<>();

        static Participant register() {
            var participant = new Participant();
            TransactionSynchronizationManager.registerSynchronization(participant);
            return participant;
        }

        void add(CountedHold counted) {
            if (!holds.contains(counted)) {
                holds.add(counted);
                counted.enter();
            }
        }

        @Override
        public void beforeCommit(boolean readOnly) {
            for (CountedHold counted : holds) {
                if (!readOnly && verified.add(counted)) {
                    counted.hold().verify();
                } else {
                    counted.hold().check();
                }
            }
        }

        @Override
        public void afterCompletion(int status) {
            for (int i = 0; i < holds.size(); i++) { // An iterator would need memory.
                release(holds.get(i));
            }
        }

        private static void release(CountedHold counted) {
            counted.leaveThread();
            try {
                counted.release();
            } catch (Throwable ignored) {
                // The transaction has ended. The client logs a loss, and finishes a release in the background.
            }
        }
    }
}
