//go:build unix

package holdfast

import "syscall"

// descriptorLimit returns how many files this process may open, within the range that the client plans with.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return descriptorsMax
	}
	return int(min(max(limit.Cur, descriptorsMin), descriptorsMax))
}
