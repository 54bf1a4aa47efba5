package gate

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
)

// A backend may have its own rate limits, and report them in its response headers. This file merges
// those headers with the gate's. The client must never be shown more remaining quota than it really
// has, nor a set of headers that mixes the values of two different limits.

// The families of rate limit headers that together describe one limit. A backend's family is
// replaced entirely or not at all.
//
//nolint:gochecknoglobals // never change
var (
	draftFamily = []string{"Ratelimit", "Ratelimit-Policy", "Ratelimit-Limit", "Ratelimit-Remaining", "Ratelimit-Reset"}
	xFamily     = []string{
		"X-Ratelimit-Limit", "X-Ratelimit-Remaining", "X-Ratelimit-Reset", "X-Ratelimit-Reset-After", "X-Ratelimit-Retry-After",
		"X-Ratelimit-Used", "X-Ratelimit-Policy", "X-Ratelimit-Window", "X-Ratelimit-Resource", "X-Ratelimit-Bucket", "X-Ratelimit-Scope",
	}
)

// addQuotaBeside adds the gate's quota headers to a backend's response, unless the backend has
// refused the request or reports a tighter limit.
func addQuotaBeside(h http.Header, status int, fields answer.Fields, binding *keyapi.Result) {
	theirs := readRemainder(h)
	yields := refusedByLimit(h, status) || theirs.tighterThan(binding)
	policy, list := h["Ratelimit-Policy"], h["Ratelimit"]
	switch {
	case fields == answer.IETF && theirs.named: // the list format names each limit, so include both, the tighter one first
		binding.Answers.Tell(h, fields, binding.Limit)
		h["Ratelimit-Policy"], h["Ratelimit"] = inOrder(h["Ratelimit-Policy"], policy, yields), inOrder(h["Ratelimit"], list, yields)
	case !yields:
		if theirs.stated {
			removeFamily(h, fields)
		}
		binding.Answers.Tell(h, fields, binding.Limit)
	}
}

// refusedByLimit reports whether a backend's response says that one of its own limits has refused
// the request.
func refusedByLimit(h http.Header, status int) bool {
	const resourceExhausted = "8"
	switch status {
	case http.StatusTooManyRequests:
		return true
	case http.StatusForbidden, http.StatusServiceUnavailable: // without Retry-After, these may have other causes
		if h["Retry-After"] != nil {
			return true
		}
	}
	return len(h["Grpc-Status"]) > 0 && h["Grpc-Status"][0] == resourceExhausted
}

func inOrder(ours, theirs []string, theirsFirst bool) []string {
	if theirsFirst {
		ours, theirs = theirs, ours
	}
	return append(ours[:len(ours):len(ours)], theirs...)
}

func removeFamily(h http.Header, fields answer.Fields) {
	family := draftFamily
	if fields == answer.X {
		family = xFamily
	}
	for _, name := range family {
		delete(h, name)
	}
}

// remainder is the smallest remaining quota that a backend's response reports.
type remainder struct {
	stated   bool    // the response has at least one rate limit header
	named    bool    // RateLimit is a list of named limits
	requests float64 // +Inf if no header reports it
	reset    float64 // in seconds; 0 if not reported for that limit
}

// tighterThan reports whether the backend's limit has fewer requests left than the gate's. On a
// tie, the limit that resets later is the tighter one.
func (r *remainder) tighterThan(binding *keyapi.Result) bool {
	ours := float64(binding.Limit.Remaining / max(binding.Cost, 1))
	return r.requests < ours || r.requests == ours && r.reset > binding.Limit.Reset.Seconds()
}

// readRemainder reads RateLimit in all its drafts, and every field whose name has RateLimit or
// Rate-Limit and Remaining in it.
func readRemainder(h http.Header) remainder {
	r := remainder{requests: math.Inf(1)}
	for name, lines := range h {
		if !strings.Contains(name, "Ratelimit") && !strings.Contains(name, "Rate-Limit") {
			continue
		}
		r.stated = true
		if name != "Ratelimit" && !strings.Contains(name, "Remaining") {
			continue
		}
		for _, line := range lines {
			if name == "Ratelimit" {
				r.readList(line)
				continue
			}
			// Ignore a remaining count of model tokens, which cannot be compared with a count of
			// requests. Zero is the exception: no tokens left means no requests left.
			if left, ok := leadingNumber(line); ok && (left == 0 || !strings.Contains(name, "Tokens")) {
				reset, _ := leadingNumber(h.Get(strings.Replace(name, "Remaining", "Reset", 1)))
				r.record(left, reset)
			}
		}
	}
	return r
}

// readList reads `"name";r=5;t=30, ...`, or the older `limit=10, remaining=5, reset=30`.
func (r *remainder) readList(line string) {
	if strings.Contains(line, "remaining=") {
		r.readItem(line, ",")
		return
	}
	for item := range strings.SplitSeq(line, ",") {
		r.named = r.readItem(item, ";") || r.named
	}
}

func (r *remainder) readItem(item, separator string) (found bool) {
	var left, reset float64
	for parameter := range strings.SplitSeq(item, separator) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(parameter), "="); key {
		case "r", "a", "remaining":
			left, found = leadingNumber(value)
		case "t", "w", "reset":
			reset, _ = leadingNumber(value)
		}
	}
	if found {
		r.record(left, reset)
	}
	return found
}

// record keeps the given limit if it is the tightest so far. reset is a number of seconds, or a
// Unix time in seconds or milliseconds.
func (r *remainder) record(left, reset float64) {
	const unixSeconds, unixMilliseconds = 1e9, 1e12
	if reset >= unixMilliseconds {
		reset /= 1000
	}
	if reset >= unixSeconds {
		reset -= float64(time.Now().Unix())
	}
	if left = math.Floor(left); left < r.requests || left == r.requests && reset > r.reset {
		r.requests, r.reset = left, reset
	}
}

// leadingNumber parses the number before the first ; or , in text. A negative number means no
// limit, and yields false.
func leadingNumber(text string) (n float64, ok bool) {
	if end := strings.IndexAny(text, ";,"); end >= 0 {
		text = text[:end]
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || !(n >= 0) {
		return 0, false
	}
	return n, true
}
