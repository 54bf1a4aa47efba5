package cost

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// exchange is a request to a model with its response. It is charged under the default rule, which
// applies if a configuration sets only the measure.
type exchange struct {
	req             *llm.Request
	status          int // 0 means 200, and -1 means no response
	header          http.Header
	body            string
	whole, stranded bool
	maxCost         int64
	tariff          *Tariff
}

type result struct {
	Call
	reserved, paid int64
	outcome        Outcome
	cut            bool
}

func byModel(maxCost int64) *Tariff {
	return NewTariff(Rule{Cost: 1000, Max: maxCost, Estimate: ByModel, Measure: Tokens})
}

func (x exchange) run(piece int) (r result) {
	if x.maxCost == 0 {
		x.maxCost = bucket
	}
	if x.tariff == nil {
		x.tariff = byModel(x.maxCost)
	}
	if x.header == nil {
		x.header = headerFor(x.body)
	}
	if x.status == 0 {
		x.status = http.StatusOK
	}
	if x.req == nil {
		x.req = &llm.Request{API: llm.Chat, Prompt: 10}
	}
	l := limiter(bucket, 1)
	b := &Bill{Tickets: []enforce.Ticket{{Limiter: l, Request: enforce.Request{Tenant: 1 << 50}}}, Tariffs: []*Tariff{x.tariff}}
	b.Call = Call{Request: x.req, Interrupted: x.stranded}
	b.Admit(start, 0)
	m := b.Meters[0]
	r.reserved = bucket - l.Quota(start, 0).Tokens
	if x.status > 0 {
		m.Head(x.status, x.header)
	}
	for p := range slices.Chunk([]byte(x.body), piece) {
		m.Count(len(p))
		m.Write(p)
		r.cut = !m.Progress(start) || r.cut
	}
	_, r.outcome = m.End(start, Ending{Sent: true, Whole: x.whole})
	r.Call, r.paid = b.Call, bucket-l.Quota(start, 0).Tokens
	return r
}

func headerFor(body string) http.Header {
	switch {
	case strings.HasPrefix(body, "event"), strings.HasPrefix(body, "\xef\xbb\xbfdata"):
		return http.Header{"Content-Type": {"text/event-stream; charset=utf-8"}}
	case strings.HasPrefix(body, "\x00"):
		return http.Header{"Content-Type": {"application/vnd.amazon.eventstream"}}
	}
	return http.Header{}
}

// message returns a WebSocket text frame as a server sends it.
func message(text string) string {
	switch n := len(text); {
	case n < 126:
		return string([]byte{0x81, byte(n)}) + text
	case n < 1<<16:
		return string(binary.BigEndian.AppendUint16([]byte{0x81, 126}, uint16(n))) + text
	default:
		return string(binary.BigEndian.AppendUint64([]byte{0x81, 127}, uint64(n))) + text
	}
}

func TestUsageIsSplitByKindOfToken(t *testing.T) {
	type used = llm.Usage
	const cohere = `{"billed_units":{"input_tokens":7,"output_tokens":11},"tokens":{"input_tokens":60.0,"output_tokens":12}}`
	const cachedChat = `"usage":{"prompt_tokens":100,"completion_tokens":12,"total_tokens":112,"prompt_tokens_details":{"cached_tokens":64}}`
	for _, tc := range []struct {
		name, body string
		spent      int64
		want       used
	}{
		{
			"chat", `{"model":"m-2026","service_tier":"Flex","usage":{"prompt_tokens":100,"completion_tokens":50,"total_tokens":150,` +
				`"prompt_tokens_details":{"cached_tokens":20,"audio_tokens":30,"cache_write_tokens":5},"completion_tokens_details":{"reasoning_tokens":10,"audio_tokens":15}}}`,
			150, used{Model: "m-2026", Tier: "flex", Input: 45, CachedInput: 20, CacheWrite: 5, AudioInput: 30, Output: 35, AudioOutput: 15, Reasoning: 10},
		},
		{
			"the tier that was used, not the one asked for", sse(`{"response":{"service_tier":"auto"}}`, `{"response":{"service_tier":"default","usage":{"input_tokens":3,"output_tokens":4}}}`),
			7, used{Tier: "default", Input: 3, Output: 4},
		},
		{
			"writes by lifetime", `{"usage":{"input_tokens":5,"cache_read_input_tokens":900,"cache_creation_input_tokens":70,"output_tokens":12,` +
				`"cache_creation":{"ephemeral_5m_input_tokens":30,"ephemeral_1h_input_tokens":40},"server_tool_use":{"web_search_requests":2}}}`,
			87, used{Input: 5, CachedInput: 900, CacheWrite: 30, CacheWriteHour: 40, Output: 12, Searches: 2},
		},
		{
			"steps that read a cache", `{"usage":{"input_tokens":3,"output_tokens":2,"iterations":[{"input_tokens":1,"cache_read_input_tokens":500,"output_tokens":8},{"input_tokens":3,"output_tokens":2}]}}`,
			14, used{Input: 4, CachedInput: 500, Output: 10},
		},
		{
			"Bedrock's lifetimes", `{"usage":{"inputTokens":5,"cacheWriteInputTokens":70,"cacheDetails":[{"inputTokens":40,"ttl":"1h"},{"ttl":"5m","inputTokens":30}],"outputTokens":1}}`,
			76, used{Input: 5, CacheWrite: 30, CacheWriteHour: 40, Output: 1},
		},
		{
			"a gateway that says it twice", `{"usage":{"prompt_tokens":100,"completion_tokens":12,"total_tokens":112,"cache_read_input_tokens":64,"cache_creation_input_tokens":6,"prompt_tokens_details":{"cached_tokens":64}}}`,
			112, used{Input: 30, CachedInput: 64, CacheWrite: 6, Output: 12},
		},
		{
			"Gemini's modalities", `{"modelVersion":"g","usageMetadata":{"promptTokenCount":100,"cachedContentTokenCount":50,"candidatesTokenCount":30,"thoughtsTokenCount":9,"totalTokenCount":139,"trafficType":"ON_DEMAND_FLEX",` +
				`"promptTokensDetails":[{"modality":"TEXT","tokenCount":60},{"tokenCount":40,"modality":"AUDIO"}],"cacheTokensDetails":[{"modality":"AUDIO","tokenCount":15}],"candidatesTokensDetails":[{"modality":"IMAGE","tokenCount":28}]}}`,
			139, used{Model: "g", Tier: "flex", Input: 25, CachedInput: 50, CachedAudio: 15, AudioInput: 25, Output: 11, ImageOutput: 28, Reasoning: 9},
		},
		{
			"Gemini lowers the prompt", sse(`{"usageMetadata":{"promptTokenCount":170,"totalTokenCount":170}}`, `{"usageMetadata":{"promptTokenCount":80,"candidatesTokenCount":11,"totalTokenCount":91}}`),
			91, used{Input: 80, Output: 11},
		},
		{
			"Gemini's last event leaves out a part", sse(`{"usageMetadata":{"promptTokenCount":9,"candidatesTokenCount":21,"totalTokenCount":30}}`, `{"usageMetadata":{"promptTokenCount":80,"thoughtsTokenCount":11,"totalTokenCount":91}}`),
			91, used{Input: 80, Output: 11, Reasoning: 11},
		},
		{"Gemini fills a cache", `{"name":"c","usageMetadata":{"totalTokenCount":900}}`, 900, used{Input: 900}},
		{"Ollama had the prompt", `{"response":"a","done":true,"eval_count":12}`, 12, used{Output: 12}},
		{"parts above their whole", `{"usage":{"prompt_tokens":10,"completion_tokens":1,"prompt_tokens_details":{"cached_tokens":8,"cache_write_tokens":8}}}`, 11, used{CachedInput: 8, CacheWrite: 2, Output: 1}},
		{"reasoning only in the total", `{"usage":{"prompt_tokens":5,"completion_tokens":2,"total_tokens":37}}`, 37, used{Input: 5, Output: 32, Reasoning: 30}},
		{"Groq", `{"x_groq":{"id":"r"},` + cachedChat + `}`, 48, used{Input: 36, CachedInput: 64, Output: 12}},
		{"not Groq", `{` + cachedChat + `}`, 112, used{Input: 36, CachedInput: 64, Output: 12}},
		{"DeepSeek", `{"usage":{"prompt_tokens":9,"prompt_cache_hit_tokens":8,"completion_tokens":1}}`, 10, used{Input: 1, CachedInput: 8, Output: 1}},
		{"Cohere", `{"usage":` + cohere + `}`, 72, used{Input: 7, Output: 11}},
		{"Cohere's stream", sse(`{"type":"message-end","delta":{"usage":` + cohere + `}}`), 72, used{Input: 7, Output: 11}},
		{"Cohere's first API", `{"event_type":"text-generation","text":"a"}` + "\n" + `{"response":{"meta":` + cohere + `}}`, 72, used{Input: 7, Output: 11}},
		{"Cohere's embeddings", `{"embeddings":[[0.5]],"meta":{"billed_units":{"input_tokens":8}}}`, 8, used{Input: 8}},
		{"Voyage's embeddings", `{"data":[{"embedding":[0.5]}],"usage":{"total_tokens":8}}`, 8, used{Input: 8}},
		{"Vertex's embeddings", `{"predictions":[{"embeddings":{"statistics":{"token_count":3}}},{"embeddings":{"statistics":{"token_count":5}}}]}`, 8, used{Input: 8}},
		{"Titan's embeddings", `{"embedding":[0.5],"inputTextTokenCount":8}`, 8, used{Input: 8}},
		{"a byte order mark", "\xef\xbb\xbfdata: " + messageStart + "\n\n" + sse(messageUsage), 42, used{Input: 25, CachedInput: 900, CacheWrite: 5, Output: 12}},
	} {
		for _, piece := range []int{1, 7, 1 << 20} {
			if got := (exchange{body: tc.body, whole: true}).run(piece); got.Usage != tc.want || got.Spent != tc.spent || got.paid != tc.spent {
				t.Errorf("%s, in pieces of %d: paid %d, spent %d, want %d\n got %+v\nwant %+v", tc.name, piece, got.paid, got.Spent, tc.spent, got.Usage, tc.want)
			}
		}
	}
}

func TestTheBudgetPaysTheProviderCountAndTheCallerTheActualUsage(t *testing.T) {
	const body = `{"usage":{"input_tokens":100,"output_tokens":20}}`
	openAI := http.Header{"Openai-Processing-Ms": {"9"}}
	bedrock := func(model string) llm.Request {
		return llm.Request{API: llm.Bedrock, Provider: llm.Amazon, Model: model}
	}
	for name, tc := range map[string]struct {
		ask            llm.Request
		header         http.Header
		reserved, paid int64
	}{
		"OpenAI keeps max_tokens":    {llm.Request{API: llm.Chat}, openAI, 4000, 4000},
		"a server like it does not":  {llm.Request{API: llm.Chat}, nil, 4000, 120},
		"Azure keeps the sum":        {llm.Request{API: llm.Chat, Provider: llm.Azure}, nil, 4090, 4100},
		"Anthropic reserves nothing": {llm.Request{API: llm.Messages}, nil, 590, 120},
		"nor does Gemini":            {llm.Request{API: llm.Gemini}, nil, 590, 120},
		"Bedrock gives back":         {bedrock("amazon.nova-pro-v1:0"), nil, 4090, 120},
		"Claude 3.5 on Bedrock":      {bedrock("anthropic.claude-3-5-haiku-20241022-v1:0"), nil, 4090, 120},
		"Claude 4.5 on Bedrock":      {bedrock("us.anthropic.claude-sonnet-4-5-20250929-v1:0"), nil, 4090, 200},
		"Claude 4.8 on Bedrock":      {bedrock("global.anthropic.claude-opus-4-8"), nil, 4090, 400},
		"Claude 5 on Bedrock":        {bedrock("us.anthropic.claude-sonnet-5"), nil, 4090, 300},
	} {
		tc.ask.Prompt, tc.ask.MaxOutput = 90, 4000
		if got := (exchange{req: &tc.ask, header: tc.header, body: body, whole: true}).run(9); got.reserved != tc.reserved || got.paid != tc.paid || got.Spent != 120 {
			t.Errorf("%s: reserved %d, paid %d, spent %d; want %d, %d, 120", name, got.reserved, got.paid, got.Spent, tc.reserved, tc.paid)
		}
	}
}

func TestTheEstimateAdaptsToTheOutputAndTheProvider(t *testing.T) {
	x := exchange{tariff: byModel(bucket), body: chatUsage, whole: true, header: http.Header{"Azureml-Model-Session": {"d1"}}}
	first, trained := x.run(9).reserved, &llm.Request{API: llm.Chat, Prompt: 10, Forecast: llm.Forecast{Output: 12}}
	x.req = trained
	if second := x.run(9).reserved; first != 10+defaultOutput || second != 10+12 {
		t.Errorf("reserved %d and then %d", first, second)
	}
	x.req = &llm.Request{API: llm.Responses, Prompt: 3000, MaxOutput: 4000}
	if got := x.run(9).reserved; got != 7000 {
		t.Errorf("reserved %d at Azure, want 7000", got)
	}
	x.req = trained
	x.body = sse(text(4))
	x.whole = false
	if x.run(9).Spent != 10+defaultOutput {
		t.Error("cheap calls have lowered the price of hanging up")
	}
}

func TestAnErrorWithoutOutputCostsTheCallerNothing(t *testing.T) {
	const failure = `{"type":"error","error":{"type":"overloaded_error","message":"later"}}`
	const exception = "\x00\x00\x00\x2f\x00\x00\x00\x10crc1\x0f:exception-type" + `{"message":"x"}crc2`
	for name, tc := range map[string]struct {
		exchange
		spent  int64
		outage bool
	}{
		"500":                        {exchange{status: 500, body: failure, whole: true}, 0, true},
		"502 in HTML":                {exchange{status: 502, body: "<html>", whole: true}, 0, true},
		"504 without a body":         {exchange{status: 504, whole: true}, 0, true},
		"429":                        {exchange{status: 429, body: failure, whole: true}, 0, true},
		"400 is the caller's":        {exchange{status: 400, body: failure, whole: true}, 0, false},
		"only an error event":        {exchange{body: sse(failure)}, 0, true},
		"an error after the opening": {exchange{body: sse(messageStart, failure), whole: true}, 0, true},
		"Bedrock's exception":        {exchange{body: exception, whole: true}, 0, true},
		"the backend hangs up":       {exchange{status: -1, stranded: true}, 0, true},
		"and after the opening":      {exchange{body: sse(messageStart), stranded: true}, 0, true},
		"the client hangs up":        {exchange{status: -1}, 10 + defaultOutput, false},
		"an error after text":        {exchange{body: sse(text(400), failure), whole: true}, 110, false},
		"an error that has a usage":  {exchange{body: sse(`{"error":{"message":"x"},"usage":{"prompt_tokens":30,"completion_tokens":12}}`), whole: true}, 42, false},
		"error is null":              {exchange{body: `{"error":null,"answer":"a"}`, whole: true}, 10 + defaultOutput, false},
		"embeddings without a usage": {exchange{req: &llm.Request{API: llm.Embeddings, Prompt: 7}, body: `{"embeddings":[{"values":[1]}]}`, whole: true}, 7, false},
		"embeddings that break off":  {exchange{req: &llm.Request{API: llm.Embeddings, Prompt: 7}, body: `{"embeddings":[{"values":[1`, stranded: true}, 7, false},
		"queued without a bound":     {exchange{req: &llm.Request{API: llm.Responses, Prompt: 7, Background: true}, body: sse(`{"type":"response.created"}`)}, 7 + llm.BackgroundOutput, false},
		"work that is only queued":   {exchange{req: &llm.Request{API: llm.Responses, Prompt: 7, MaxOutput: 9000, Background: true}, body: `{"usage":null}`, whole: true}, 9007, false},
	} {
		got := tc.run(5)
		if used := got.Usage.Prompt() + got.Usage.Generated(); got.Spent != tc.spent || used != tc.spent || got.Outage != tc.outage {
			t.Errorf("%s: spent %d, used %d, outage %v; want %d, %v", name, got.Spent, used, got.Outage, tc.spent, tc.outage)
		}
	}
}

func TestAStreamWithinMaxIsNotCutByAnEstimate(t *testing.T) {
	const events, maxCost = 1500, 3000
	for name, event := range map[string]func(i int) string{
		"escapes":  func(int) string { return `{"choices":[{"delta":{"content":"\u043f\u0440\u0438\u0432\u0435\u0442"}}]}` },
		"Cyrillic": func(int) string { return `{"choices":[{"delta":{"content":" привет"}}]}` },
		"in two fields": func(int) string {
			return `{"choices":[{"delta":{"reasoning":" because","reasoning_content":" because"}}]}`
		},
		"long tokens that each event counts": func(i int) string {
			return fmt.Sprintf(`{"choices":[{"delta":{"content":"%80s"}}],"usage":{"prompt_tokens":10,"completion_tokens":%d}}`, "", i+1)
		},
	} {
		var body strings.Builder
		for i := range events {
			body.WriteString(sse(event(i)))
		}
		body.WriteString(sse(`{"usage":{"prompt_tokens":10,"completion_tokens":1500}}`, "[DONE]"))
		if got := (exchange{body: body.String(), whole: true, maxCost: maxCost}).run(61); got.cut || got.paid != 1510 {
			t.Errorf("%s: cut %v, paid %d", name, got.cut, got.paid)
		}
	}
}

func TestASessionPaysForAllItsTurns(t *testing.T) {
	const done = `{"type":"response.done","response":{"usage":{"total_tokens":42,"input_tokens":30,"output_tokens":12,"output_token_details":{"audio_tokens":10}}}}`
	created, ping := message(`{"type":"response.created"}`), "\x89\x02{\""
	sound := message(`{"type":"response.output_audio.delta","delta":"` + strings.Repeat("A", 70_000) + `"}`)
	turn, inParts := created+sound+message(done), "\x01\x09"+done[:9]+ping+"\x80"+message(done[9:])[1:]
	for name, tc := range map[string]struct {
		body    string
		spent   int64
		outcome Outcome
	}{
		"three turns":             {turn + ping + turn + inParts, 126, Measured},
		"an error between them":   {turn + message(`{"type":"error"}`) + turn, 84, Measured},
		"Gemini's":                {strings.Repeat(message(`{"usageMetadata":{"promptTokenCount":30,"responseTokenCount":12}}`), 2), 84, Measured},
		"left within a turn":      {turn + created + message(`{"delta":"`+strings.Repeat("a", 4000)+`"}`), 42 + 30 + 1000, Broken},
		"compressed all the same": {"\xc1" + message(done)[1:], 10 + defaultOutput, Unreported},
	} {
		x := exchange{req: &llm.Request{API: llm.Session, Prompt: 10}, status: 101, header: http.Header{"Upgrade": {"WebSocket"}}, body: tc.body}
		for _, piece := range []int{1, 7, 1 << 20} {
			if got := x.run(piece); got.Spent != tc.spent || got.outcome != tc.outcome {
				t.Errorf("%s, in pieces of %d: spent %d, %v; want %d, %v", name, piece, got.Spent, got.outcome, tc.spent, tc.outcome)
			}
		}
	}
}

func FuzzModelResponses(f *testing.F) {
	for _, a := range responses {
		f.Add(a.body, false, uint8(2))
		f.Add(message(a.body), true, uint8(2))
	}
	f.Add(sse(`{"usage":{"total_tokens":50,"completion_tokens_details":{"reasoning_tokens":50}}}`, text(1)), false, uint8(0))
	f.Fuzz(func(t *testing.T, body string, session bool, piece uint8) {
		x := exchange{body: body, whole: true}
		if session {
			x.status, x.header = 101, http.Header{"Upgrade": {"websocket"}}
		}
		got, want := x.run(int(piece)+1), x.run(len(body)+1)
		u := got.Usage
		if u != want.Usage || got.Spent != want.Spent || got.Spent > got.paid ||
			min(u.Input, u.CachedInput, u.CacheWrite, u.CacheWriteHour, u.AudioInput, u.Output-u.Reasoning, u.Reasoning, u.AudioOutput, u.ImageOutput, got.Spent) < 0 {
			t.Errorf("in pieces %+v\nat once %+v", got, want)
		}
	})
}

func TestWorkThatCanBeFetchedLaterIsNoOutage(t *testing.T) {
	x := exchange{req: &llm.Request{API: llm.Responses, Prompt: 10, MaxOutput: 900, Background: true}, stranded: true, body: sse(`{"type":"response.created","response":{"id":"r"}}`)}
	if got := x.run(9); got.Outage || got.Spent != 910 {
		t.Errorf("a client that has the id spends %d; outage: %v", got.Spent, got.Outage)
	}
	x.status, x.body = -1, ""
	if !x.run(9).Outage {
		t.Error("a client that received no response was charged")
	}
}
