package adapt

import (
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"
)

// jsonHeader takes names and values in turn.
func jsonHeader(pairs ...string) http.Header {
	h := http.Header{"Content-Type": {"application/json"}}
	for pair := range slices.Chunk(pairs, 2) {
		h.Set(pair[0], pair[1])
	}
	return h
}

// The cases follow the list at the top of response.go.
func TestOtherFormsOfThrottlingCountAsA429WithTheirDelay(t *testing.T) {
	const (
		gemini = `{"error":{"details":[{"@type":"QuotaFailure"},{"retryDelay":"37.5s"}]}}`
		aws    = "application/x-amz-json-1.0"
		// These stand for a response that is no 429.
		ignored, overloaded = -1, -2
	)
	window := func(remaining string, more ...string) http.Header {
		return jsonHeader(append(more, "X-RateLimit-Remaining", remaining, "X-RateLimit-Reset", "40")...)
	}
	for _, c := range []struct {
		name   string
		status int
		header http.Header
		body   string
		want   time.Duration
	}{
		{"403 with Retry-After", 403, jsonHeader("Retry-After", "30"), "", 30 * time.Second},
		{"403 with a used window", 403, window("0"), "", 40 * time.Second},
		{"429 with a used window", 429, window("0"), "", 40 * time.Second},
		{"a stated delay before the window's", 429, window("0", "Retry-After", "5"), "", 5 * time.Second},
		{"a header before the body", 429, jsonHeader("Retry-After", "5"), gemini, 5 * time.Second},
		{"an empty token bucket", 429, jsonHeader("X-RateLimit-Remaining-Requests", "0", "X-RateLimit-Reset-Requests", "1m0s"), "", 0},
		{"GitHub's secondary limit", 403, jsonHeader(), `{"message":"You have exceeded a secondary rate limit."}`, time.Minute},
		{"Azure", 429, jsonHeader("X-Ms-Retry-After-Ms", "1500"), "", 1500 * time.Millisecond},
		{"Gemini", 429, jsonHeader(), gemini, 37500 * time.Millisecond},
		{"Gemini's stream", 429, jsonHeader(), " [" + gemini + "]", 37500 * time.Millisecond},
		{"Telegram", 429, jsonHeader(), `{"parameters":{"retry_after":17}}`, 17 * time.Second},
		{"Matrix", 429, jsonHeader(), `{"error":"Too many requests","retry_after_ms":20000}`, 20 * time.Second},
		{"a 403 with a delay in its body", 403, jsonHeader(), gemini, 37500 * time.Millisecond},
		{"Gmail's project", 403, jsonHeader(), `{"error":{"errors":[{"reason":"rateLimitExceeded"}]}}`, 0},
		{"Gmail's user", 403, jsonHeader(), `{"error":{"errors":[{"reason":"userRateLimitExceeded"}]}}`, 0},
		{"AWS, in a header", 400, jsonHeader("X-Amzn-ErrorType", "ThrottlingException:http://example.com/"), "", 0},
		{"AWS, in the body", 400, jsonHeader("Content-Type", aws), `{"__type":"com.amazonaws#RequestLimitExceeded"}`, 0},
		{"a body that is not JSON", 429, jsonHeader("Content-Type", "text/xml"), gemini, 0},

		{"a 503 with a delay in its body", 503, jsonHeader(), gemini, overloaded},
		{"a plain 403", 403, jsonHeader(), `{"error":{"errors":[{"reason":"insufficientPermissions"}]}}`, ignored},
		{"a 403 with requests left", 403, window("4000"), "", ignored},
		{"another error of AWS", 400, jsonHeader("Content-Type", aws, "X-Amzn-ErrorType", "ValidationException"), "", ignored},
		{"a 400 that is not from AWS", 400, jsonHeader(), gemini, ignored},
		{"a 404", 404, jsonHeader("X-Amzn-ErrorType", "ThrottlingException"), gemini, ignored},
		{"a 404 with Retry-After", 404, jsonHeader("Retry-After", "30"), "", ignored},
	} {
		status, header, sent := c.status, map[string][]string(c.header), c.header.Clone()
		if NeedsBody(status, header, time.Time{}) {
			status, header = WithBody(status, header, []byte(c.body))
		}
		out := ReadResponse(status, header, time.Time{})
		got := out.Signals.RetryAfter
		switch {
		case out.Verdict != Throttled:
			got = ignored
		case !out.OverQuota:
			got = overloaded
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
		if !maps.EqualFunc(c.header, sent, slices.Equal) {
			t.Errorf("%s: the caller gets the headers %v", c.name, c.header)
		}
	}
}

func TestADelayOfZeroKeepsTheHeadersDelay(t *testing.T) {
	if got := ReadHeaders(WithDelay(jsonHeader("Retry-After", "30"), 0), time.Time{}).RetryAfter; got != 30*time.Second {
		t.Errorf("got %v, want the delay of the header", got)
	}
}

func TestABudgetForInputFollowsThatLimitAndTreatsTheOneOnOutputLikeRequests(t *testing.T) {
	quota := func(remaining int64) Quota { return Quota{Known: true, Limit: 100, Remaining: remaining} }
	s := Signals{Requests: quota(90), Tokens: quota(10), Input: quota(50), Output: quota(10)}
	s.Select(s.Input, s.Output)
	if s.Tokens != quota(50) || s.Requests != quota(10) {
		t.Errorf("got %+v", s)
	}
	s = Signals{Requests: quota(90), Tokens: quota(10)}
	s.Select(s.Input, s.Output)
	if s.Tokens != quota(10) || s.Requests != quota(90) {
		t.Errorf("with one limit for all tokens: got %+v", s)
	}
}

func TestTheLimitOnTokensIsTheOneWithTheLeastLeft(t *testing.T) {
	const prefix = "Anthropic-Ratelimit-"
	h := jsonHeader(prefix+"Input-Tokens-Limit", "1000", prefix+"Input-Tokens-Remaining", "200", prefix+"Output-Tokens-Limit", "100", prefix+"Output-Tokens-Remaining", "90")
	if s := ReadHeaders(h, time.Time{}); s.Tokens != s.Input || s.Input.Remaining != 200 || s.Output.Remaining != 90 {
		t.Errorf("got %+v", s)
	}
}

func TestOnlyAResponseWithoutAnErrorShowsThatTheOriginServes(t *testing.T) {
	for status, want := range map[int]Verdict{200: Served, 304: Served, 404: Nothing, 500: Nothing, 504: Throttled, 529: Throttled} {
		if got := ReadResponse(status, nil, time.Time{}).Verdict; got != want {
			t.Errorf("%d: got %v, want %v", status, got, want)
		}
	}
}
