package holdfast_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

// In your program, these are cron.Job and cron.FuncJob of github.com/robfig/cron/v3.
type (
	Job     interface{ Run() }
	FuncJob func()
)

func (f FuncJob) Run() { f() }

// oncePer returns a cron.JobWrapper. Give each job its own name: cron.NewChain(oncePer(…)).Then(job).
func oncePer(locks *holdfast.Client, name string, interval time.Duration) func(Job) Job {
	return func(job Job) Job {
		return FuncJob(func() {
			_, err := locks.Once(context.Background(), name, interval, func(context.Context, *holdfast.Held) error {
				job.Run()
				return nil
			})
			if err != nil {
				log.Print(err)
			}
		})
	}
}

// A job wrapper for robfig/cron runs each tick on one machine.
func Example_cron() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()

	for hour := range 2 {
		for _, machine := range []string{"a", "b"} {
			report := FuncJob(func() { fmt.Println("hour", hour, "on", machine) })
			oncePer(cluster.Client(), "report", time.Hour)(report).Run()
		}
		cluster.Advance(time.Hour)
	}
	// Output:
	// hour 0 on a
	// hour 1 on a
}
