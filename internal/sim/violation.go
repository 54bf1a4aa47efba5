package sim

import "time"

// Violation is a failed check.
type Violation struct {
	Checker string // short name of the check that failed
	At      time.Duration
	Step    int64
	Detail  string
}
