package holdfast.benchmark;

import static holdfast.testbed.Waiting.inThread;
import static java.time.Duration.ofSeconds;

import holdfast.testbed.Nodes;
import holdfast.testbed.Sandbox;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** Compares pairs of acquire and release with Curator. The threads share one client, and each has its own lock. */
public final class Benchmark {
    private static final int THREADS = 64;
    private static final Duration ROUND = ofSeconds(2);

    private Benchmark() {}

    private interface Pair {
        void run(int thread) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        try (var sandbox = new Sandbox();
                var nodes = new Nodes(3);
                var locks = nodes.client();
                var curator = CuratorFrameworkFactory.builder()
                        .connectString(Ensemble.start(sandbox))
                        .ensembleTracker(false)
                        .retryPolicy(new RetryOneTime(100))
                        .build()) {
            curator.start();
            curator.blockUntilConnected();
            var mutexes = IntStream.range(0, THREADS)
                    .mapToObj(i -> new InterProcessMutex(curator, "/bench" + i))
                    .toList();
            Pair ours = thread -> locks.lock("bench" + thread).close();
            Pair theirs = thread -> {
                mutexes.get(thread).acquire();
                mutexes.get(thread).release();
            };
            compare("warm-up", Integer.parseInt(args[0]), ours, theirs);
            compare("measured", Integer.parseInt(args[1]), ours, theirs);
        }
    }

    private static void compare(String phase, int rounds, Pair ours, Pair theirs) throws Exception {
        double[] ratios = new double[rounds];
        for (int round = 0; round < rounds; round++) {
            double holdfast = pairsPerSecond(ours);
            double curator = pairsPerSecond(theirs);
            ratios[round] = holdfast / curator;
            System.out.printf("%s: Holdfast %.0f pairs/s, Curator %.0f pairs/s%n", phase, holdfast, curator);
        }
        Arrays.sort(ratios);
        double median = (ratios[(rounds - 1) / 2] + ratios[rounds / 2]) / 2;
        System.out.printf("%s: median ratio %.2f (%.2f to %.2f)%n", phase, median, ratios[0], ratios[rounds - 1]);
    }

    private static double pairsPerSecond(Pair pair) throws Exception {
        long began = System.nanoTime();
        List<Future<Long>> threads = IntStream.range(0, THREADS)
                .mapToObj(thread -> inThread(() -> {
                    long count = 0;
                    while (System.nanoTime() - began < ROUND.toNanos()) {
                        pair.run(thread);
                        count++;
                    }
                    return count;
                }))
                .toList();
        long total = 0;
        for (Future<Long> thread : threads) {
            total += thread.get();
        }
        return total * 1e9 / (System.nanoTime() - began);
    }
}
