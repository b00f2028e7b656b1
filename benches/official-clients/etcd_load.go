// Load generator on etcd's own client and its concurrency.Mutex. benches/peers/src/official.rs describes the protocol.
package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	for {
		var addresses, prefix string
		var clients, locks int
		var warmUpMs, measuredMs time.Duration
		if _, err := fmt.Scanln(&addresses, &prefix, &clients, &locks, &warmUpMs, &measuredMs); err != nil {
			return
		}
		measure(strings.Split(addresses, ","), prefix, clients, locks, warmUpMs*time.Millisecond, measuredMs*time.Millisecond)
		fmt.Println("closed")
	}
}

func measure(addresses []string, prefix string, clients, locks int, warmUp, measured time.Duration) {
	mutexes := make([]*concurrency.Mutex, clients)
	for number := range mutexes {
		client, err := clientv3.NewFromURL(addresses[number%len(addresses)])
		check(err)
		defer client.Close()
		session, err := concurrency.NewSession(client)
		check(err)
		defer session.Close()
		mutexes[number] = concurrency.NewMutex(session, fmt.Sprint(prefix, number%locks))
	}
	var started, stopped atomic.Bool
	var running sync.WaitGroup
	latenciesUs := make([][]int64, clients)
	for number, mutex := range mutexes {
		number, mutex := number, mutex
		running.Add(1)
		go func() {
			defer running.Done()
			for !stopped.Load() {
				begin := time.Now()
				check(mutex.Lock(context.Background()))
				if started.Load() && !stopped.Load() {
					latenciesUs[number] = append(latenciesUs[number], time.Since(begin).Microseconds())
				}
				check(mutex.Unlock(context.Background()))
			}
		}()
	}
	time.Sleep(warmUp)
	started.Store(true)
	fmt.Println("started")
	time.Sleep(measured)
	stopped.Store(true)
	fmt.Println("stopped")
	running.Wait()
	fmt.Println(strings.ReplaceAll(fmt.Sprint(latenciesUs), " ", ","))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
