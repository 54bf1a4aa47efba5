package sim

import (
	"fmt"
	"time"
)

// Violation is a failed check.
type Violation struct {
	Checker string // short name of the check that failed
	At      time.Duration
	Step    int64
	Detail  string
}

// String describes the violation, or says that there is none.
func (v *Violation) String() string {
	if v == nil {
		return "no violation"
	}
	return fmt.Sprintf("VIOLATION of %s at %v, step %d: %s", v.Checker, v.At, v.Step, v.Detail)
}
