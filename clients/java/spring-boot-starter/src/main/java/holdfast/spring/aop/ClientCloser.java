package holdfast.spring.aop;

import holdfast.client.Holdfast;
import holdfast.client.InMemoryCluster;
import java.util.Deque;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.support.MergedBeanDefinitionPostProcessor;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.core.PriorityOrdered;

/**
 * Closes the clients after the application's beans are destroyed. Spring cannot see that an executor's tasks need a
 * client, but it destroys beans in reverse order of creation, and a post-processor is among the first.
 */
final class ClientCloser implements MergedBeanDefinitionPostProcessor, PriorityOrdered, DisposableBean {
    private final Set<String> names = ConcurrentHashMap.newKeySet();
    private final Deque<AutoCloseable> newestFirst = new ConcurrentLinkedDeque<>();

    @Override
    public void postProcessMergedBeanDefinition(RootBeanDefinition definition, Class<?> type, String name) {
        boolean closesClient = type == Holdfast.class || type == InMemoryCluster.class;
        if (closesClient
                && definition.isSingleton()
                && Callbacks.destroyMethods(definition, type).equals(List.of("close"))) {
            definition.registerExternallyManagedDestroyMethod("close");
            names.add(name);
        }
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (names.contains(name) && bean instanceof AutoCloseable client) {
            newestFirst.addFirst(client);
        }
        return bean;
    }

    @Override
    public void destroy() throws Exception {
        for (AutoCloseable client : newestFirst) {
            client.close();
        }
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }
}
