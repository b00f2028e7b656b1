//go:build !linux

package holdfast

func systemClock() clock { return portableClock() }
