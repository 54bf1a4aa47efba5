package cost

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
)

func TestACancelledStreamPaysWhatItStatedAndAnEstimateForTheRest(t *testing.T) {
	const (
		opening = `{"type":"message_start","message":{"usage":{"input_tokens":20,"cache_read_input_tokens":90000,"output_tokens":1}}}`
		delta   = `{"type":"content_block_delta","delta":{"text":"yes"}}`
		chat    = `{"choices":[{"delta":{"content":"yes"}}]}`
		running = `{"choices":[{"delta":{"content":"yes"}}],"usage":{"prompt_tokens":70,"completion_tokens":800}}`
	)
	for _, tc := range []struct {
		name, body            string
		after                 time.Duration
		maxOutput, unreported int64
		want                  [3]int64 // input, cached input, output
	}{
		{"a stated prompt", sse(opening, delta), time.Second, 0, 0, [3]int64{20, 90_000, 500}},
		{"nothing stated", sse(chat), time.Second, 0, 0, [3]int64{100_000, 0, 500}},
		{"an answer after long reasoning", sse(chat), 2 * time.Minute, 0, 0, [3]int64{100_000, 0, 3000}},
		{"but at most max_tokens", sse(chat), 2 * time.Minute, 2000, 0, [3]int64{100_000, 0, 2000}},
		{"a stalled provider", sse(opening), 2 * time.Minute, 0, 0, [3]int64{20, 90_000, 500}},
		{"a running total", sse(running), 2 * time.Minute, 0, 0, [3]int64{70, 0, 800}},
		{"the operator's minimum", sse(opening, delta), time.Second, 0, 8000, [3]int64{20, 90_000, 7980}},
	} {
		b := &Bill{
			Tickets: []enforce.Ticket{{Limiter: limiter(bucket, 1)}},
			Tariffs: []*Tariff{NewTariff(Rule{Cost: 1000, Max: bucket, Estimate: ByModel, Measure: Tokens, Unreported: tc.unreported})},
		}
		call := &b.Call
		call.Request = &llm.Request{API: llm.Chat, Prompt: 100_000, MaxOutput: tc.maxOutput}
		b.Admit(start, 0)
		m := b.Meters[0]
		m.Head(http.StatusOK, headerFor(tc.body))
		m.Write([]byte(tc.body))
		m.Progress(start + int64(tc.after))
		m.End(start+int64(time.Hour), Ending{Sent: true})
		if u := call.Usage; [3]int64{u.Input, u.CachedInput, u.Output} != tc.want || !u.Estimated {
			t.Errorf("%s: got %+v, want an estimate of %v", tc.name, u, tc.want)
		}
	}
}

func TestACancelledStreamPaysForItsForecast(t *testing.T) {
	const chat = `{"choices":[{"delta":{"content":"yes"}}]}`
	forecast := llm.Forecast{Cached: 98_000, Output: 800, PerToken: 10 * time.Millisecond}
	for name, tc := range map[string]struct {
		body       string
		stream     bool
		wantOutput int64
	}{
		"text after two seconds": {sse(chat), true, 200},
		"no text for an hour":    {"", true, 800},
		"no stream":              {"", false, 800},
	} {
		b := &Bill{Tickets: []enforce.Ticket{{Limiter: limiter(bucket, 1)}}, Tariffs: []*Tariff{byModel(bucket)}}
		call := &b.Call
		call.Request = &llm.Request{API: llm.Chat, Stream: tc.stream, Prompt: 100_000, Forecast: forecast}
		b.Admit(start, 0)
		m := b.Meters[0]
		m.Head(http.StatusOK, headerFor(tc.body))
		m.Write([]byte(tc.body))
		m.Progress(start + int64(2*time.Second))
		m.End(start+int64(time.Hour), Ending{Sent: true})
		if u := call.Usage; u.Input != 2000 || u.CachedInput != 98_000 || u.Output != tc.wantOutput || !u.Estimated || m.Paid() < 100_000 {
			t.Errorf("%s: paid %d for %+v, want all of the prompt, and %d of output", name, m.Paid(), u, tc.wantOutput)
		}
	}
}

// cancel returns the usage of a stream that sends each event at its time, and is cancelled after ten seconds.
func cancel(req *llm.Request, events map[time.Duration]string) llm.Usage {
	b := &Bill{Tickets: []enforce.Ticket{{Limiter: limiter(bucket, 1)}}, Tariffs: []*Tariff{byModel(bucket)}}
	call := &b.Call
	call.Request = req
	b.Admit(start, 0)
	m := b.Meters[0]
	m.Head(http.StatusOK, headerFor(sse("{}")))
	for _, at := range slices.Sorted(maps.Keys(events)) {
		m.Write([]byte(sse(events[at])))
		m.Progress(start + int64(at))
	}
	m.End(start+int64(10*time.Second), Ending{Sent: true})
	return call.Usage
}

func TestACancelledStreamHasGeneratedAtTheFastestPaceThatIsKnown(t *testing.T) {
	text := func(tokens int) string {
		return `{"choices":[{"delta":{"content":"` + strings.Repeat("the ", tokens) + `"}}]}`
	}
	for name, tc := range map[string]struct {
		teams, span time.Duration // the team's time per token, and the stream's for its last 100 tokens
		choices     int64
		want        int64 // in ten seconds
	}{
		"the stream's own":     {0, time.Second, 0, 1000},
		"that of a slow model": {0, 4 * time.Second, 0, 250},
		"a slow team":          {30 * time.Millisecond, time.Second, 0, 1000},
		"sparse text":          {5 * time.Millisecond, 4 * time.Second, 0, 2000},
		"a burst":              {10 * time.Millisecond, time.Millisecond, 0, 1000},
		"none":                 {0, time.Millisecond, 0, 500},
		"two choices":          {0, time.Second, 2, 1000},
		"the same in a burst":  {10 * time.Millisecond, time.Millisecond, 2, 2000},
	} {
		req := &llm.Request{API: llm.Chat, Stream: true, Prompt: 100, Choices: tc.choices, Forecast: llm.Forecast{PerToken: tc.teams}}
		if got := cancel(req, map[time.Duration]string{10*time.Second - tc.span: text(5), 10 * time.Second: text(100)}); got.Output != tc.want {
			t.Errorf("%s: got %d tokens, want %d", name, got.Output, tc.want)
		}
	}
}

func TestOnlyTextShowsAStreamsPace(t *testing.T) {
	const opening = `{"type":"message_start","message":{"usage":{"input_tokens":100,"output_tokens":1}}}`
	delta := `{"type":"content_block_delta","delta":{"text":"` + strings.Repeat("the ", 100) + `"}}`
	req := &llm.Request{API: llm.Messages, Stream: true, Prompt: 100, Forecast: llm.Forecast{Cached: 90, Output: 2000}}
	if u := cancel(req, map[time.Duration]string{time.Second: opening, 9 * time.Second: delta, 10 * time.Second: delta}); u.Output != 1000 || u.CachedInput > 0 {
		t.Errorf("after hidden reasoning: got %+v", u)
	}
	req.Choices = 2
	if u := cancel(req, map[time.Duration]string{time.Second: opening}); u.Output != 1000 {
		t.Errorf("two choices without text: got %+v", u)
	}
}

func TestACancelledGeminiStreamPaysForItsForecastUnlessItHasShownItsCachedPart(t *testing.T) {
	const (
		text   = `{"candidates":[{"content":{"parts":[{"text":"yes"}]}}],"usageMetadata":{"promptTokenCount":100000}}`
		cached = `{"candidates":[{"content":{"parts":[{"text":"yes"}]}}],"usageMetadata":{"promptTokenCount":100000,"cachedContentTokenCount":50000}}`
		last   = `{"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":100000,"candidatesTokenCount":2}}`
	)
	for name, tc := range map[string]struct {
		first, second      string
		usuallyEarly       bool
		cached             int64
		stated, shownEarly bool
	}{
		"it may follow":            {first: text, second: text, cached: 98_000},
		"it is in the last chunk":  {first: text, second: cached, cached: 50_000, stated: true},
		"it is in every chunk":     {first: cached, second: cached, cached: 50_000, stated: true, shownEarly: true},
		"it would be in any chunk": {first: text, second: text, usuallyEarly: true, stated: true},
		"it precedes the prompt":   {first: `{"usageMetadata":{"cachedContentTokenCount":50000}}`, second: cached, cached: 50_000, stated: true},
		"the last chunk lacks it":  {first: text, second: last, stated: true},
	} {
		req := &llm.Request{API: llm.Gemini, Stream: true, Prompt: 99_000, Forecast: llm.Forecast{Cached: 98_000, CachedEarly: tc.usuallyEarly}}
		u := cancel(req, map[time.Duration]string{1: tc.first, 2: tc.second})
		if u.Prompt() != 100_000 || u.CachedInput != tc.cached || u.CacheStated() != tc.stated || u.CachedEarly != tc.shownEarly {
			t.Errorf("%s: got %+v", name, u)
		}
	}
}

func TestTheFirstEventOfAStreamCorrectsThePrompt(t *testing.T) {
	const opening = `{"type":"message_start","message":{"usage":{"input_tokens":20,"cache_read_input_tokens":90000,"cache_creation_input_tokens":9980,"output_tokens":1}}}`
	for cached, want := range map[int64]int64{0: 100_500, 99_000: 1500} {
		b := &Bill{Tickets: []enforce.Ticket{{Limiter: limiter(bucket, 1)}}, Tariffs: []*Tariff{byModel(bucket)}}
		b.Call.Request = &llm.Request{API: llm.Messages, Prompt: 100_000, Forecast: llm.Forecast{Cached: cached}}
		b.Admit(start, 0)
		m := b.Meters[0]
		reserved := m.Paid()
		m.Head(http.StatusOK, headerFor(sse(opening)))
		m.Write([]byte(sse(opening)))
		m.Progress(start)
		if reserved != want || m.Paid() != 10_500 {
			t.Errorf("reserved %d and then %d, want %d and 10500", reserved, m.Paid(), want)
		}
	}
}
