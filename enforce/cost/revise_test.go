package cost

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/sharedbucket"
)

func billFor(l *enforce.Limiter, rule Rule, req *llm.Request) *Bill {
	b := &Bill{Tickets: []enforce.Ticket{{Limiter: l}}, Tariffs: []*Tariff{NewTariff(rule)}}
	b.Call.Request = req
	return b
}

// The prompt was estimated at 5,000 tokens. Other calls should not wait for the end of the stream to get them back.
func TestAStatedPromptReplacesItsEstimateWhileTheStreamRuns(t *testing.T) {
	for name, c := range map[string]struct {
		api   llm.API
		event string
		want  int64
	}{
		"stated":     {llm.Messages, `{"type":"message_start","message":{"usage":{"input_tokens":100,"output_tokens":1}}}`, 100},
		"not stated": {llm.Messages, `{"type":"ping"}`, 5000},
		"a session":  {llm.Session, `{"type":"message_start","message":{"usage":{"input_tokens":100,"output_tokens":1}}}`, 5000},
	} {
		b := billFor(limiter(bucket, 1), Rule{Cost: 10, Max: bucket, Estimate: ByModel, Measure: InputTokens}, &llm.Request{API: c.api, Prompt: 5000})
		b.Admit(start, 0)
		m, text := b.Meters[0], sse(c.event)
		m.Head(http.StatusOK, headerFor(text))
		m.Count(len(text))
		m.Write([]byte(text))
		m.Progress(start)
		if got := m.Paid(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// The limit is 1,000 tokens a minute, and the call is estimated at 1,500.
func TestACallIsNotRefusedForGoodBecauseOfAGuessAboutItsPrompt(t *testing.T) {
	for name, c := range map[string]struct {
		measure  Measure
		forecast llm.Forecast
		want     bool
	}{
		"no guess":           {InputTokens, llm.Forecast{}, false},
		"a small one":        {InputTokens, llm.Forecast{Added: 400}, false},
		"a large one":        {InputTokens, llm.Forecast{Added: 600}, true},
		"it may be cached":   {InputTokens, llm.Forecast{Unsure: true}, true},
		"a limit for output": {OutputTokens, llm.Forecast{Unsure: true, Output: 1500}, false},
	} {
		l := limiter(1000, 1)
		l.Savings().SetRoom(0, &sharedbucket.Capacity{Own: 1000e6, Parts: []int64{1000e6}})
		l.Savings().Advise(0, sharedbucket.Advice{Whole: 1000e6, Period: time.Minute, Most: 1000e6})
		b := billFor(l, Rule{Cost: 10, Max: bucket, Estimate: ByModel, Measure: c.measure}, &llm.Request{API: llm.Chat, Prompt: 1500, Forecast: c.forecast})
		if got := b.Admit(start, 0); got != c.want {
			t.Errorf("%s: got %+v", name, b.Tickets[0].Verdict())
		}
	}
}
