import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.FutureTask;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** Load generator on Apache Curator's InterProcessMutex. benches/peers/src/official.rs describes the protocol. */
public final class CuratorLoad {
    private volatile boolean started;
    private volatile boolean stopped;

    public static void main(String[] args) throws Exception {
        var in = new Scanner(System.in);
        while (in.hasNext()) {
            new CuratorLoad().measure(
                    in.next().split(","), in.next(), in.nextInt(), in.nextInt(), in.nextInt(), in.nextInt());
            System.out.println("closed");
        }
    }

    private void measure(String[] addresses, String prefix, int clients, int locks, int warmUpMs, int measuredMs)
            throws Exception {
        var sessions = new ArrayList<CuratorFramework>();
        var loops = new ArrayList<FutureTask<List<Long>>>();
        for (int number = 0; number < clients; number++) {
            var address = addresses[number % addresses.length];
            // Disabling the ensemble tracker keeps the client connected to the given server.
            var session = CuratorFrameworkFactory.builder()
                    .connectString(address).ensembleTracker(false).retryPolicy(new RetryOneTime(100)).build();
            session.start();
            sessions.add(session);
            var mutex = new InterProcessMutex(session, "/" + prefix + number % locks);
            loops.add(new FutureTask<>(() -> loop(mutex)));
        }
        for (var session : sessions) session.blockUntilConnected();
        loops.forEach(loop -> new Thread(loop).start());
        Thread.sleep(warmUpMs);
        started = true;
        System.out.println("started");
        Thread.sleep(measuredMs);
        stopped = true;
        System.out.println("stopped");
        var latenciesUs = new ArrayList<List<Long>>();
        for (var loop : loops) latenciesUs.add(loop.get());
        System.out.println(latenciesUs);
        // ZooKeeper's client sleeps while it closes, so all close at the same time.
        var closing = sessions.stream().map(session -> new Thread(session::close)).toList();
        closing.forEach(Thread::start);
        for (var thread : closing) thread.join();
    }

    private List<Long> loop(InterProcessMutex mutex) throws Exception {
        var latenciesUs = new ArrayList<Long>();
        while (!stopped) {
            long begin = System.nanoTime();
            mutex.acquire();
            if (started && !stopped) latenciesUs.add((System.nanoTime() - begin) / 1000);
            mutex.release();
        }
        return latenciesUs;
    }
}
