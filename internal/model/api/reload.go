package api

import "time"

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
	// NeedRestart lists changed settings that take effect only after a restart.
	NeedRestart []string `json:"need_restart,omitempty"`
}
