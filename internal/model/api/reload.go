package api

import "time"

// Reload is the outcome of configuration reloads.
type Reload struct {
	// Watching: the node reloads by itself when its files change.
	Watching bool `json:"watching"`
	// Succeeded and Failed count reloads since the start; Time is that of the last.
	Succeeded uint64    `json:"succeeded_total"`
	Failed    uint64    `json:"failed_total"`
	Time      time.Time `json:"time,omitzero"`
	// Problems has one line, with a fix, for each part of the file that was refused.
	Problems []string `json:"problems,omitempty"`
	// NeedRestart names the changed settings that are read at the start only.
	NeedRestart []string `json:"need_restart,omitempty"`
}
