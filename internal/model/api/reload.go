package api

import (
	"time"

	"github.com/subak-io/subak/internal/base/fault"
)

// Reload is the outcome of configuration reloads.
type Reload struct {
	// Watching is true if the node reloads automatically when its files change.
	Watching bool `json:"watching"`
	// Succeeded and Failed count reloads since startup. Time is when the last reload happened.
	Succeeded uint64    `json:"succeeded_total"`
	Failed    uint64    `json:"failed_total"`
	Time      time.Time `json:"time,omitzero"`
	// Problems has one line, with a fix, for each part of the file that was refused.
	Problems []string `json:"problems,omitempty"`
	// Faults has the parts of Problems.
	Faults []fault.Fault `json:"-"`
	// NeedRestart lists changed settings that take effect only after a restart.
	NeedRestart []string `json:"need_restart,omitempty"`
}

// Add adds problems.
func (r *Reload) Add(faults ...fault.Fault) {
	r.Problems, r.Faults = append(r.Problems, fault.Strings(faults)...), append(r.Faults, faults...)
}

// ChangedFile describes a configuration file that differs from the one on which the members last agreed.
type ChangedFile struct {
	// At lists the running nodes that have loaded the file, and Lacking the running members that have not.
	At      []string `json:"at"`
	Lacking []string `json:"lacking"`
}
