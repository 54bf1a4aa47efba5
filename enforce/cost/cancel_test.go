package cost

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/billstate"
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
			Charges: []enforce.Charge{{Limiter: limiter(bucket, 1)}},
			Tariffs: []*Tariff{NewTariff(Rule{Cost: 1000, Max: bucket, Estimate: ByModel, Measure: Tokens, Unreported: tc.unreported})},
		}
		call := billstate.CallOf(b)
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
