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

// onSchedule returns a cron.JobWrapper. Give each job its own wrapper, with its name and the time when it is due:
//
//	const due, trigger, zone = "0 4 * * *", "0 4-7 * * *", "Europe/Berlin"
//	job = cron.NewChain(onSchedule(locks, "report", due+" "+zone)).Then(job)
//	_, err := scheduler.AddJob("CRON_TZ="+zone+" "+trigger, job)
//
// The later triggers retry a run that a crash or a deploy has interrupted. A cron.Job cannot return an error, so a job
// that returns always completes its run.
func onSchedule(locks *holdfast.Client, name, schedule string) func(Job) Job {
	return func(job Job) Job {
		return FuncJob(func() {
			_, err := locks.OnSchedule(context.Background(), name, schedule, func(context.Context, *holdfast.Held) error {
				job.Run()
				return nil
			})
			if err != nil {
				log.Print(err)
			}
		})
	}
}

// A job wrapper for robfig/cron runs the job on one machine in each period.
func Example_cron() {
	const due, zone = "0 * * * *", "Europe/Berlin"
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()

	for hour := range 2 {
		for _, machine := range []string{"a", "b"} {
			report := FuncJob(func() { fmt.Println("hour", hour, "on", machine) })
			onSchedule(cluster.Client(), "report", due+" "+zone)(report).Run()
		}
		cluster.Advance(time.Hour)
	}
	// Output:
	// hour 0 on a
	// hour 1 on a
}
