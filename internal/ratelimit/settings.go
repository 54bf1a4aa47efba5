package ratelimit

// Settings holds the options that envoyproxy/ratelimit reads from environment variables. The zero
// value has that service's defaults.
type Settings struct {
	// Shadow forces the overall response code to OK. The codes of the descriptors are unaffected.
	Shadow bool
	// Quota puts every limit in quota mode.
	Quota bool
	// StopIncrement leaves a call's other counters unchanged if the call exceeds one of its limits.
	StopIncrement bool
	// Headers are added to responses, unless all names are empty.
	Headers Headers
	// Metadata adds Envoy dynamic metadata to each response. The metadata contains a copy of the
	// request, and the configured metadata of the limits that the request did not exceed.
	Metadata bool
	// NearLimit is the fraction of a limit above which hits count towards the near_limit metric. 0
	// means 0.8.
	NearLimit float32
	// Prefix is prepended to counter names, so that services with different prefixes count
	// separately.
	Prefix string
	// NeedsDomain keeps the node unready while its configuration has no domain.
	NeedsDomain bool
	// StartsBare lets the node be ready before it has a configuration. Calls fail until then.
	StartsBare bool
	// CalendarMonth makes the unit "month" a calendar month in UTC, instead of 30 days.
	CalendarMonth bool
	// RequestHeaders are like Headers, but are added to the request that Envoy forwards.
	RequestHeaders Headers
	// UnitHeaders adds response headers with the limit and the remaining count for each time unit.
	UnitHeaders bool
}

// Headers name the headers for the limit that is closest to being exceeded.
type Headers struct{ Limit, Remaining, Reset string }
