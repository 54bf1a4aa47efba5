package adapttest

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// RefusalsForAPause is how many refusals in a row start a pause.
const RefusalsForAPause = 3

// Effect is what a series of refusals does to a budget's rate.
type Effect string

// The effects.
const (
	Ignored   Effect = "ignored"
	Throttles Effect = "throttles"
	Pauses    Effect = "pauses"
)

// Refusal is a third party's error, and the effect that it must have.
type Refusal struct {
	Name   string
	Want   Effect
	Status int
	Header http.Header
	Body   string
}

// Check fails the test unless the state shows the refusal's effect.
func (r Refusal) Check(t testing.TB, s adapt.State) {
	t.Helper()
	got := Ignored
	if s.Factor == 0 {
		got = Pauses
	} else if s.Throttled > 0 {
		got = Throttles
	}
	if got != r.Want {
		t.Errorf("%s: got %q, want %q: %+v", r.Name, got, r.Want, s)
	}
}

// Refusals returns errors in the forms that real APIs use. Their times are relative to their Date header.
func Refusals() []Refusal {
	const gemini = `{"error":{"code":429,"message":"You exceeded your current quota.","status":"RESOURCE_EXHAUSTED","details":[
		{"@type":"type.googleapis.com/google.rpc.QuotaFailure","violations":[{"quotaValue":"10"}]},
		{"@type":"type.googleapis.com/google.rpc.RetryInfo","retryDelay":"37.5s"}]}}`
	date := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	reset := fmt.Sprint(date.Unix() + 40)
	json := func(pairs ...string) http.Header {
		h := http.Header{"Content-Type": {"application/json; charset=UTF-8"}, "Date": {date.Format(http.TimeFormat)}}
		for i := 0; i < len(pairs); i += 2 {
			h.Set(pairs[i], pairs[i+1])
		}
		return h
	}
	return []Refusal{
		{"the standard", Pauses, 429, json("Retry-After", "30"), `{}`},
		{"GitHub's secondary limit", Pauses, 403, json("Retry-After", "30", "X-RateLimit-Remaining", "4000", "X-RateLimit-Reset", reset), `{}`},
		{"GitHub's secondary limit without a header", Pauses, 403, json(), `{"message":"You have exceeded a secondary rate limit."}`},
		{"GitHub's primary limit", Pauses, 403, json("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", reset), `{}`},
		{"GitHub's primary limit as a 429", Pauses, 429, json("X-RateLimit-Remaining", "0", "X-RateLimit-Reset", reset), `{}`},
		{"Okta", Pauses, 429, json("X-Rate-Limit-Remaining", "0", "X-Rate-Limit-Reset", reset), `{}`},
		{"Azure", Pauses, 429, json("X-Ms-Retry-After-Ms", "30000"), `{}`},
		{"Gemini", Pauses, 429, json(), gemini},
		{"Gemini's stream", Pauses, 429, json(), "[" + gemini + "\n]"},
		{"Gemini, compressed", Pauses, 429, json("Content-Encoding", "gzip"), compressed(gemini)},
		{"Telegram", Pauses, 429, json(), `{"ok":false,"error_code":429,"parameters":{"retry_after":17}}`},
		{"Matrix", Pauses, 429, json(), `{"errcode":"M_LIMIT_EXCEEDED","error":"Too many requests","retry_after_ms":20000}`},

		{"Gmail", Throttles, 403, json(), `{"error":{"code":403,"errors":[{"domain":"usageLimits","reason":"userRateLimitExceeded"}]}}`},
		{"AWS, in a header", Throttles, 400, json("X-Amzn-ErrorType", "ThrottlingException:http://example.com/"), `{}`},
		{"AWS, in the body", Throttles, 400, json("Content-Type", "application/x-amz-json-1.0"), `{"__type":"com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException"}`},
		{"an empty token bucket", Throttles, 429, json("X-RateLimit-Remaining-Requests", "0", "X-RateLimit-Reset-Requests", "1m0s"), `{}`},
		{"a negative delay", Throttles, 429, json(), strings.Replace(gemini, "37.5s", "-5s", 1)},
		{"a truncated body", Throttles, 429, json(), gemini[:40]},

		{"a plain 403", Ignored, 403, json(), `{"error":{"code":403,"errors":[{"reason":"insufficientPermissions"}]}}`},
		{"a 403 with quota left", Ignored, 403, json("X-RateLimit-Remaining", "4000", "X-RateLimit-Reset", reset), `{"message":"Resource not accessible by integration"}`},
		{"a plain 400", Ignored, 400, json("X-Amzn-ErrorType", "ValidationException"), `{}`},
		{"a 404 with a delay", Ignored, 404, json("Retry-After", "30"), gemini},
	}
}

func compressed(text string) string {
	var out strings.Builder
	z := gzip.NewWriter(&out)
	_, _ = io.WriteString(z, text) // writing to memory cannot fail
	_ = z.Close()
	return out.String()
}
