package holdfast_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

// The examples use a cluster in memory. A program calls holdfast.New instead.
func Example() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	ctx, locks := context.Background(), cluster.Client()

	held, err := locks.Lock(ctx, "invoices/2026-11", holdfast.TTL(time.Minute), holdfast.Wait(10*time.Second))
	if err != nil {
		panic(err)
	}
	defer held.Release(ctx)
	fmt.Println("storing with fence", held.Fence())

	cluster.Lose("invoices/2026-11")
	<-held.Context().Done()
	fmt.Println(context.Cause(held.Context()))
	// Output:
	// storing with fence 281474976710657
	// holdfast: lock "invoices/2026-11" is lost: an operator revoked it
}

func ExampleClient_TryLock() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	cluster.Hold("cache/rebuild", "host-b")

	_, err := cluster.Client().TryLock(context.Background(), "cache/rebuild")
	if busy, ok := errors.AsType[*holdfast.BusyError](err); ok {
		fmt.Println(busy.Holder.Owner, "is already rebuilding the cache")
	}
	// Output: host-b is already rebuilding the cache
}

func ExamplePermits() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	cluster.Hold("gpus", "host-b", holdfast.Permits(1, 4))

	train := func(_ context.Context, held *holdfast.Held) error {
		fmt.Println("training on GPU", held.Slots()[0])
		return nil
	}
	if err := cluster.Client().Do(context.Background(), "gpus", train, holdfast.Permits(1, 4)); err != nil {
		panic(err)
	}
	// Output: training on GPU 1
}

// A controller runs only while it leads, among processes in any number of Kubernetes clusters.
func ExampleClient_Campaign() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	ctx := context.Background()

	lead, err := cluster.Client().Campaign(ctx, "controller", "eu-west")
	if err != nil {
		panic(err)
	}
	defer lead.Release(ctx)
	startManager := func(ctx context.Context) {
		fmt.Println("reconciling")
		cluster.Lose("controller")
		<-ctx.Done()
	}
	startManager(lead.Context())
	fmt.Println("lost the lead:", errors.Is(lead.Err(), holdfast.ErrLost))
	// Output:
	// reconciling
	// lost the lead: true
}
