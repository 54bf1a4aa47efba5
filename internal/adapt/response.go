package adapt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Origins have many ways to ask for fewer requests. This file maps them all to the standard one, a
// 429 with Retry-After:
//
//   - 403 with Retry-After (GitHub).
//   - 403 or 429 whose headers show a fixed window with no requests left (GitHub, Okta). The delay lasts until the reset.
//   - 403 or 429 whose message names a secondary rate limit (GitHub). The delay is one minute.
//   - The headers retry-after-ms and x-ms-retry-after-ms (OpenAI, Azure).
//   - retryDelay (Google), parameters.retry_after (Telegram) or retry_after_ms (Matrix) in the body.
//   - 403 with the reason rateLimitExceeded or userRateLimitExceeded (Google), which states no delay.
//   - 400 with an error type such as ThrottlingException (AWS), which states no delay.
//
// The proxy and httplimit.Transport supply a body only if it is JSON, plain or in gzip. A gRPC server states its delay
// in RetryInfo or grpc-retry-pushback-ms.

const (
	statusBadRequest      = 400
	statusForbidden       = 403
	statusTooManyRequests = 429
)

// ReadResponse returns the Verdict, OverQuota and Signals of an HTTP response. wall is as for
// [ReadHeaders].
func ReadResponse(status int, h map[string][]string, wall time.Time) Outcome {
	status = EquivalentStatus(status, h, wall)
	out := Outcome{Verdict: VerdictOf(status), OverQuota: status == statusTooManyRequests, Signals: ReadHeaders(h, wall)}
	if out.OverQuota {
		out.Signals.RetryAfter = out.Signals.closedFor()
	}
	return out
}

// closedFor returns the delay that a refusal states, or else the rest of a fixed window that is used
// up. The reset of a token bucket says nothing, because it serves again long before it is full.
func (s Signals) closedFor() time.Duration {
	if q := s.Requests; s.RetryAfter == 0 && q.Known && q.Fixed && q.Remaining == 0 {
		return q.Reset
	}
	return s.RetryAfter
}

// EquivalentStatus returns 429 for a response whose headers show a refusal by a rate limit, and
// otherwise status. GitHub refuses with 403, and AWS with 400.
func EquivalentStatus(status int, h map[string][]string, wall time.Time) int {
	switch {
	case status == statusForbidden && ReadHeaders(h, wall).closedFor() > 0:
	case status == statusBadRequest && awsThrottles(headers{all: h}.value("X-Amzn-Errortype")):
	default:
		return status
	}
	return statusTooManyRequests
}

// awsThrottles reports whether the type of an AWS error is one of throttling. A type can have a
// namespace before "#", and a URL after ":".
func awsThrottles(errorType string) bool {
	name, _, _ := strings.Cut(errorType, ":")
	switch name[strings.LastIndexByte(name, '#')+1:] {
	case "Throttling", "ThrottlingException", "TooManyRequestsException", "RequestLimitExceeded", "ProvisionedThroughputExceededException":
		return true
	}
	return false
}

// NeedsBody reports whether the body of a response may ask for fewer requests although its headers
// state no delay. It is true only for errors in JSON.
func NeedsBody(status int, h map[string][]string, wall time.Time) bool {
	format := "json"
	switch {
	case status == statusBadRequest:
		format = "x-amz-json"
	case status != statusForbidden && VerdictOf(status) != Throttled:
		return false
	}
	return strings.Contains(headers{all: h}.value("Content-Type"), format) && ReadResponse(status, h, wall).Signals.RetryAfter == 0
}

// WithBody returns a status and headers that also state what the body of an error does. It ignores a
// body that is incomplete or has an unknown form, and does not modify h.
func WithBody(status int, h map[string][]string, body []byte) (int, map[string][]string) {
	e := parseError(body)
	delay := e.delay()
	if VerdictOf(status) != Throttled && (delay > 0 || e.namesRateLimit()) {
		status = statusTooManyRequests
	}
	return status, WithDelay(h, delay)
}

// WithDelay returns a copy of the headers that states a delay, or h itself if that is not positive.
func WithDelay(h map[string][]string, delay time.Duration) map[string][]string {
	if delay <= 0 {
		return h
	}
	with := map[string][]string{}
	maps.Copy(with, h)
	with["Retry-After-Ms"] = []string{strconv.FormatInt(delay.Milliseconds(), 10)}
	return with
}

// errorBody has the fields in which APIs describe a refusal by a rate limit.
type errorBody struct {
	Error struct { // Google
		Details []struct {
			RetryDelay string `json:"retryDelay"` // of a google.rpc.RetryInfo
		} `json:"details"`
		Errors []googleError `json:"errors"`
	} `json:"error"`
	Parameters struct { // Telegram
		RetryAfter json.Number `json:"retry_after"`
	} `json:"parameters"`
	RetryAfterMs json.Number `json:"retry_after_ms"` // Matrix
	Message      string      `json:"message"`        // GitHub
	Type         string      `json:"__type"`         // AWS
}

type googleError struct {
	Reason string `json:"reason"`
}

// parseError skips the fields that have another type than expected.
func parseError(body []byte) errorBody {
	var list [1]errorBody // Gemini's streaming methods send their error in a list
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) {
		_ = json.Unmarshal(body, &list)
	} else {
		_ = json.Unmarshal(body, &list[0])
	}
	return list[0]
}

func (e *errorBody) delay() time.Duration {
	for _, detail := range e.Error.Details {
		if d, ok := decimal(strings.TrimSuffix(detail.RetryDelay, "s"), time.Second); ok {
			return d
		}
	}
	if strings.Contains(e.Message, "secondary rate limit") {
		return time.Minute // what GitHub's documentation asks for if no header states a time
	}
	seconds, _ := decimal(e.Parameters.RetryAfter.String(), time.Second)
	milliseconds, _ := decimal(e.RetryAfterMs.String(), time.Millisecond)
	return cmp.Or(seconds, milliseconds)
}

func (e *errorBody) namesRateLimit() bool {
	return awsThrottles(e.Type) || slices.ContainsFunc(e.Error.Errors, func(g googleError) bool {
		return g.Reason == "rateLimitExceeded" || g.Reason == "userRateLimitExceeded"
	})
}
