package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// pinnedCommand prepares a process that runs on one core and dies with this one.
//
// The process gets its own session, and so its own scheduler autogroup. The kernel then divides a core equally between
// processes instead of threads, so a node cannot get more CPU time by starting more threads.
func pinnedCommand(ctx context.Context, core int, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, "taskset", append([]string{"--cpu-list", strconv.Itoa(core)}, args...)...)
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	command.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "HOLDFAST_") || strings.HasPrefix(variable, "OTEL_")
	})
	command.Stderr = os.Stderr
	return command
}

// selfCommand prepares another process of this program.
func selfCommand(ctx context.Context, core int, role string, args ...string) *exec.Cmd {
	command := pinnedCommand(ctx, core, append([]string{os.Args[0]}, args...)...)
	command.Env = append(command.Env, roleVariable+"="+role)
	return command
}

func runCommand(name string, args ...string) error {
	if output, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, output)
	}
	return nil
}

// chooseCores returns the first and the last core that this process may use.
func chooseCores() (generator, nodes int, err error) {
	list := procFields("/proc/self/status", "Cpus_allowed_list:")[0]
	cores := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == '-' })
	if len(cores) < 2 {
		return 0, 0, errors.New("only one core is available, but the clients and the nodes need one each")
	}
	return int(sum(cores[0])), int(sum(cores[len(cores)-1])), nil
}

// startBusyLoops slows down the nodes until ctx ends.
func startBusyLoops(ctx context.Context, o options) error {
	if enabled, _ := os.ReadFile("/proc/sys/kernel/sched_autogroup_enabled"); string(enabled) != "1\n" {
		log.Print("kernel.sched_autogroup_enabled is off, so a node with several busy threads gets more than its share")
	}
	for range o.BusyLoops {
		if err := pinnedCommand(ctx, o.NodeCore, "sh", "-c", "while :; do :; done").Start(); err != nil {
			return err
		}
	}
	return nil
}
