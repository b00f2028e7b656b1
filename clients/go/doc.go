// Package holdfast takes locks from a Holdfast cluster, renews them in the background, and reports their loss through
// a context.
//
//	locks, err := holdfast.New()
//	if err != nil {
//		return err
//	}
//	defer locks.Close()
//
//	held, err := locks.Lock(ctx, "invoices/2026-11", holdfast.TTL(time.Minute), holdfast.Wait(10*time.Second))
//	if err != nil {
//		return err
//	}
//	defer held.Release(ctx)
//	return store(held.Context(), invoices, held.Fence())
//
// A process can be paused at any point and continue after its lease. So send the fence with every write, and let the
// store refuse a lower one.
//
// Package [holdfast.example/holdfast/holdfasttest] has a cluster in memory for unit tests.
package holdfast
