package holdfasttest

// runKept is how long a completed run still rejects the late requests of earlier calls, in milliseconds.
const runKept = 75_000

// schedulePeriod is the period of an interval of a minute, which stands in for every cron schedule.
const schedulePeriod = 45_000

// A run is a lock's last completed run.
type run struct {
	owner string
	fence int64
	// until ends the period as counted from the grant. It applies if the run or the request has no call time.
	until             int64
	hasCallTime       bool
	coversCallsBefore int64
	keptUntil         int64
}

// An openPeriod is a period whose attempts have all ended without completing the run.
type openPeriod struct{ length, end int64 }

// periodEnd returns the end of the period that a grant belongs to. A period begins with the first call that gets the
// lock, even if that attempt fails.
func (t *table) periodEnd(a *attempt) int64 {
	if open := t.openPeriods[a.Name]; open.length == a.Once.Period && a.calledAt < open.end {
		return open.end
	}
	return a.calledAt + a.Once.Period
}

func (t *table) completeRun(a *attempt) {
	until := a.grantedAt + a.Once.Period
	t.runs[a.Name] = run{a.Owner, a.Fence, until, a.hasCallTime, max(a.grantedAt, a.periodEnd), max(until, t.now+runKept)}
	delete(t.openPeriods, a.Name)
	a.completed = true
}

// alreadyDone returns the error response if the last completed run covers the attempt, and nil otherwise.
func (t *table) alreadyDone(a *attempt) object {
	run, exists := t.runs[a.Name]
	began, end := a.arrivedAt, run.until
	if a.hasCallTime && run.hasCallTime {
		began, end = a.calledAt, run.coversCallsBefore
	}
	if !exists || a.Once.Period == 0 || began >= end || a.arrivedAt >= run.keptUntil {
		return nil
	}
	return object{"code": "already_done", "owner": run.owner, "fence": run.fence, "next_in_ms": max(0, end-t.now)}
}
