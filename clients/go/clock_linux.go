package holdfast

import (
	"syscall"
	"time"
	"unsafe"
)

// systemClock is CLOCK_BOOTTIME. Unlike Go's monotonic clock, it runs while the machine is suspended.
func systemClock() clock {
	if _, errno := bootTime(); errno != 0 {
		return portableClock()
	}
	return func() time.Duration {
		now, _ := bootTime()
		return now
	}
}

func bootTime() (time.Duration, syscall.Errno) {
	const clockBoottime = 7
	var now syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano()), errno
}
