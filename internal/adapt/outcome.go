package adapt

import "time"

// Verdict is what an answer says about the origin's capacity.
type Verdict uint8

// The verdicts.
const (
	// Nothing is the verdict on a client's mistake, a bug, a refused connection, or a request
	// that its client gave up. Sending less would cure none of them.
	Nothing Verdict = iota
	Served
	// Throttled is also the verdict on a request that timed out.
	Throttled
)

// VerdictOf judges an HTTP status.
func VerdictOf(status int) Verdict {
	const badRequest, tooManyRequests, unavailable, gatewayTimeout, overloaded = 400, 429, 503, 504, 529
	switch status {
	case tooManyRequests, unavailable, gatewayTimeout, overloaded:
		return Throttled
	}
	if status < badRequest {
		return Served
	}
	return Nothing
}

// VerdictOfGRPC judges a gRPC status code.
func VerdictOfGRPC(code int) Verdict {
	const ok, deadlineExceeded, resourceExhausted, unavailable = 0, 4, 8, 14
	switch code {
	case ok:
		return Served
	case deadlineExceeded, resourceExhausted, unavailable:
		return Throttled
	}
	return Nothing
}

// Outcome is the end of one request.
type Outcome struct {
	Verdict Verdict
	// Latency is the time until the answer began.
	Latency time.Duration
	// Cost is what the budget was charged in the end, in whole units; for a throttled request,
	// what it was charged at first. 0 counts as 1.
	Cost int64
	// Who is the result of [Who], or 0 if requests cannot be told apart.
	Who   uint64
	Scope Scope
	// OverQuota says that a throttled request got a 429 or RESOURCE_EXHAUSTED. Other refusals and
	// time-outs are signs of overload, even if only one route has them.
	OverQuota bool
	Began     Mark
	Said      Said
}

// Who identifies a tenant and a model, either of which may be empty, alike on all nodes.
func Who(tenant, model string) uint64 {
	if tenant == "" && model == "" {
		return 0
	}
	// FNV-1a, with its high bits folded into the low ones that are used.
	const offset, prime = 14695981039346656037, 1099511628211
	h := uint64(offset)
	for _, s := range [...]string{tenant, "\x00", model, "\x00\x00\x00"} {
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * prime
		}
	}
	return h ^ h>>32
}

// Said is what an origin states with an answer. The zero value states nothing.
type Said struct {
	Requests, Tokens Quota
	RetryAfter       time.Duration
	// Utilization is that of an ORCA load report, with One for full load. [ReadHeaders] leaves
	// it to the caller, who knows which figure of the report counts.
	Utilization int64
}

// Quota is one of the origin's own limits.
type Quota struct {
	// Known says that Remaining was stated. The other figures are 0 if they were not.
	Known            bool
	Limit, Remaining int64
	// Reset is the time until all of Limit is back.
	Reset time.Duration
	// Fixed says that nothing comes back before Reset. Window is then the time between resets.
	Fixed  bool
	Window time.Duration
}
