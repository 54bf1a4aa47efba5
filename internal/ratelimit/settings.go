package ratelimit

// Settings are the choices that envoyproxy/ratelimit takes from its environment. The zero value
// has its defaults.
type Settings struct {
	// Shadow makes the overall code OK. Each descriptor keeps its own.
	Shadow bool
	// Quota puts every limit in quota mode.
	Quota bool
	// StopIncrement spares the other counters of a call that exceeds one.
	StopIncrement bool
	// Headers are added to responses, unless all names are empty.
	Headers Headers
	// Metadata adds the call and the metadata of the limits that it passed as dynamic metadata.
	Metadata bool
	// NearLimit is the part of a limit beyond which hits count as near it. 0 means 0.8.
	NearLimit float32
	// Prefix keeps these counts apart from those of doors with another prefix.
	Prefix string
	// NeedsDomain keeps the node unready while its configuration has no domain.
	NeedsDomain bool
	// StartsBare lets the node be ready before it has a configuration. Calls fail until then.
	StartsBare bool
	// CalendarMonth makes the unit month that of the calendar in UTC, instead of 30 days.
	CalendarMonth bool
	// RequestHeaders are like Headers, for the request that Envoy passes on.
	RequestHeaders Headers
	// UnitHeaders adds the limit and the remainder of each unit to responses.
	UnitHeaders bool
}

// Headers name the headers for the limit that is closest to being exceeded.
type Headers struct{ Limit, Remaining, Reset string }
