//go:build !linux

package place

import (
	"errors"
	"time"
)

// Find returns a Place that pins no process, because pinning needs Linux.
func Find() Place { return Place{} }

// Pin always fails, because pinning needs Linux.
func Pin(string, string, []string) error {
	return errors.New("processes are bound to cores on Linux only")
}

// CPUTime returns 0 on systems other than Linux, so CPU expectations are reported as not measured.
func CPUTime(int) (time.Duration, error) { return 0, nil }
