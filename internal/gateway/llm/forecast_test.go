package llm

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// The cases follow the rules of each Provider in provider.go.
func TestACallReservesWhatItsProviderDoes(t *testing.T) {
	const prompt, cached, typical, most = 1000, 900, 50, 4000
	for _, c := range []struct {
		name     string
		api      API
		provider Provider
		want     int64
	}{
		{"OpenAI", Chat, OpenAI, most},
		{"Azure", Chat, Azure, prompt + most},
		{"Gemini", Gemini, 0, prompt + typical},
		{"Anthropic", Messages, 0, prompt - cached + typical},
		{"Bedrock", Bedrock, Amazon, prompt - cached + most},
	} {
		req := Request{API: c.api, Prompt: prompt, MaxOutput: most, Forecast: Forecast{Cached: cached}}
		if got := req.Reserved(c.provider, req.Input(), typical); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAProviderWritesUpToTheLastMarkerWhatItDoesNotRead(t *testing.T) {
	f := Forecast{Cached: 100}
	f.AddWrite(900, ShortLifetime)
	f.AddWrite(400, time.Hour)
	f.AddWrite(50, time.Hour)
	if f.Written != 800 || f.WrittenLong != 300 {
		t.Errorf("got %+v, want 800 written, of which 300 for long", f)
	}
}

func TestAnInterruptedStreamGetsTheForecastUntilItHasStatedItsCachedPart(t *testing.T) {
	const (
		text    = `data: {"candidates":[{"content":{"parts":[{"text":"a"}]}}]`
		plain   = text + `,"usageMetadata":{"promptTokenCount":1000}}` + "\n\n"
		hit     = text + `,"usageMetadata":{"promptTokenCount":1000,"cachedContentTokenCount":300}}` + "\n\n"
		last    = `data: {"candidates":[{"finishReason":"STOP"}],"usageMetadata":{"promptTokenCount":1000}}` + "\n\n"
		started = `data: {"type":"message_start","message":{"usage":{"input_tokens":1000}}}` + "\n\n"
	)
	likely, early := Forecast{Cached: 800}, Forecast{Cached: 800, CachedEarly: true}
	for _, c := range []struct {
		name, stream   string
		request        Request
		cached, counts int64 // the second is the input that counts against the rate limit
		showsEarly     bool
	}{
		{"Gemini may state it in its last chunk", plain + plain, Request{API: Gemini, Forecast: likely}, 800, 1000, false},
		{"but not if earlier streams stated it at once", plain, Request{API: Gemini, Forecast: early}, 0, 1000, false},
		{"it has sent that chunk", plain + last, Request{API: Gemini, Forecast: likely}, 0, 1000, false},
		{"it has stated it", hit, Request{API: Gemini, Forecast: likely}, 300, 1000, false},
		{"before the end", hit + hit + plain + last, Request{API: Gemini, Forecast: likely}, 0, 1000, true},
		{"no usage", "", Request{API: Gemini, Forecast: early}, 800, 1000, false},
		{"a forecast above the input", plain, Request{API: Gemini, Forecast: Forecast{Cached: 5000}}, 1000, 1000, false},
		{"Anthropic without usage", "", Request{API: Messages, Forecast: likely}, 800, 200, false},
		{"Anthropic has stated its input", started, Request{API: Messages, Forecast: likely}, 0, 1000, false},
	} {
		r := NewResponseReader(LettersPerToken)
		r.Head(http.StatusOK, http.Header{"Content-Type": {"text/event-stream"}})
		r.Write([]byte(c.stream))
		got := r.Estimate(1000)
		got.AssumeCached(&c.request)
		if u := got.Usage; u.CachedInput != c.cached || u.Prompt() != 1000 || got.Input != c.counts || u.CachedEarly != c.showsEarly {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestNoPrefixIsTooShortForACacheOrLongerThanItsPrompt(t *testing.T) {
	image := `"data":"` + strings.Repeat("iVBOR", 40_000) + `"`
	for path, body := range map[string]string{
		"/v1/messages":                     `{"cache_control":{},"messages":[{"content":[{"text":"a"},{` + image + `},{"text":"LONG"}]}]}`,
		"/v1beta/models/m:generateContent": `{"contents":["LONG"]}`,
	} {
		prefixes := prefixesOf(t, path, "", body)
		if len(prefixes) == 0 || prefixes[0].Tokens < cachedMin || prefixes[len(prefixes)-1].Tokens > 10_000 {
			t.Errorf("%s: got %+v", path, prefixes)
		}
	}
	if got := (&Request{API: Embeddings, Prompt: 2500}).Prefixes(nil, []byte(`{"input":"`+strings.Repeat("word ", 2000)+`"}`)); got != nil {
		t.Errorf("embeddings have the prefixes %+v", got)
	}
}
