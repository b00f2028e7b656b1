package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of CPU times in /proc.
const clockTick = 10 * time.Millisecond

// procFields returns the words after prefix in a file under /proc. If they are missing, a measured process has died,
// which ends the case.
func procFields(file, prefix string) []string {
	content, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	_, rest, found := strings.Cut(string(content), prefix)
	if !found {
		log.Fatalf("%s does not contain %q; the process may have exited", file, prefix)
	}
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Fields(line)
}

// sum adds up numbers from /proc.
func sum(fields ...string) (total float64) {
	for _, field := range fields {
		value, err := strconv.ParseFloat(field, 64)
		if err != nil {
			log.Fatal(err)
		}
		total += value
	}
	return total
}

func cpuTime(pid int) time.Duration {
	fields := procFields(fmt.Sprintf("/proc/%d/stat", pid), ") ")
	user, system := fields[11], fields[12]
	return time.Duration(sum(user, system)) * clockTick
}

func residentBytes(pid int) float64 {
	return sum(procFields(fmt.Sprintf("/proc/%d/status", pid), "VmRSS:")[0]) * kib
}

// peakResidentBytes returns the most memory that a process had during work.
func peakResidentBytes(pid int, work func() error) (float64, error) {
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0); err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	return sum(procFields(fmt.Sprintf("/proc/%d/status", pid), "VmHWM:")[0]) * kib, nil
}

// socketBytes returns the size of the kernel's TCP buffers on the whole machine.
func socketBytes() float64 {
	return sum(procFields("/proc/net/sockstat", " mem ")[0]) * float64(os.Getpagesize())
}

// The generator limits a run if its core is this busy for this long. A shorter peak is expected when all clients
// connect together.
const (
	saturatedShare  = 0.9
	saturatedWindow = 2 * time.Second
)

// monitorCore measures this process's mean CPU use until the returned function is called. It also measures the peak of
// its whole core, which includes the kernel and other programs.
func monitorCore(core int) (stop func() cell) {
	type sample struct {
		at   time.Time
		idle time.Duration
	}
	take := func() sample {
		fields := procFields("/proc/stat", fmt.Sprintf("cpu%d ", core))
		idle, ioWait := fields[3], fields[4]
		return sample{time.Now(), time.Duration(sum(idle, ioWait)) * clockTick}
	}
	busy := func(from, to sample) float64 {
		return max(0, 1-float64(to.idle-from.idle)/float64(to.at.Sub(from.at)))
	}
	const samplesPerWindow = 4
	samples, ownBefore := []sample{take()}, cpuTime(os.Getpid())
	stopSampling := every(saturatedWindow/samplesPerWindow, func() { samples = append(samples, take()) })
	return func() cell {
		stopSampling()
		peak := busy(samples[0], take())
		for i := samplesPerWindow; i < len(samples); i++ {
			peak = max(peak, busy(samples[i-samplesPerWindow], samples[i]))
		}
		own := float64(cpuTime(os.Getpid())-ownBefore) / float64(time.Since(samples[0].at))
		c := text("Generator's CPU (its core's peak)", "%.0f%% (%.0f%%)", 100*own, 100*peak)
		if peak >= saturatedShare {
			c.Text += " **saturated**"
		}
		return c
	}
}
