package cost

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	buckets "github.com/subak-io/subak/enforce/bucket"
)

const (
	start  = int64(time.Hour) // a time by which all token buckets are full
	bucket = 1_000_000
)

func limiter(perSecond, largest int64) *enforce.Limiter {
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1, Clients: -1, LargestCost: largest}, 0)
	r := allocator.Rate(perSecond) * allocator.Unit
	l.Schedule().Set(0, []buckets.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r}}})
	return l
}

// admitted submits a request and returns its meter, or nil if the request is refused.
func admitted(now int64, l *enforce.Limiter, t *Tariff, tenant uint64, bodyBytes int64) *Meter {
	b := Bill{Tickets: []enforce.Ticket{{Limiter: l, Request: enforce.Request{Tenant: tenant}}}, Tariffs: []*Tariff{t}}
	b.Admit(now, bodyBytes)
	return b.Meters[0]
}

func sse(data ...string) string {
	return "event: x\ndata: " + strings.Join(data, "\n\nevent: x\ndata: ") + "\n\n"
}

// framed encodes the payloads as an AWS event stream, without valid checksums.
func framed(payloads ...string) string {
	const headers = "\x0b:event-type\x07\x00\x02{\""
	var b []byte
	for _, p := range payloads {
		b = binary.BigEndian.AppendUint32(b, uint32(16+len(headers)+len(p)))
		b = binary.BigEndian.AppendUint32(b, uint32(len(headers)))
		b = append(b, "crc1"+headers+p+"crc2"...)
	}
	return string(b)
}

func chunk(event string) string {
	return `{"p":"abc","bytes":"` + base64.StdEncoding.EncodeToString([]byte(event)) + `"}`
}

func text(bytes int) string {
	return `{"choices":[{"delta":{"content":"` + strings.Repeat("a", bytes) + `"}}],"usage":null}`
}

// choices returns a response with 30 input tokens and n choices of 400 bytes each.
func choices(n, output int, more string) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(`{"index":%d,"text":"%s"}`, i, strings.Repeat("a", 400))
	}
	return fmt.Sprintf(`{"choices":[%s],"usage":{"prompt_tokens":30,"completion_tokens":%d}%s}`, strings.Join(list, ","), output, more)
}

// completion returns one result of llama.cpp's own API.
func completion(index, input int) string {
	return fmt.Sprintf(`{"index":%d,"content":"%s","tokens_predicted":90,"tokens_evaluated":%d%s}`, index, strings.Repeat("a", 400), input, timings)
}

const (
	timings      = `,"timings":{"predicted_n":90}`
	chatUsage    = `{"choices":[],"usage":{"prompt_tokens":30,"completion_tokens":12,"total_tokens":42,"prompt_tokens_details":{"cached_tokens":9}}}`
	messageStart = `{"type":"message_start","message":{"usage":{"input_tokens":25,"cache_creation_input_tokens":5,"cache_read_input_tokens":900,"output_tokens":1}}}`
	messageText  = `{"type":"content_block_delta","delta":{"type":"text_delta","text":"Hello"}}`
	messageUsage = `{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":12}}`
	compacted    = `{"usage":{"input_tokens":30,"output_tokens":12,"iterations":[{"input_tokens":500,"output_tokens":8},{"input_tokens":30,"output_tokens":12}]}}`
	bedrockUsage = `{"metrics":{"latencyMs":9},"usage":{"inputTokens":25,"cacheWriteInputTokens":5,"cacheReadInputTokens":900,"outputTokens":12,"totalTokens":942}}`
	geminiFirst  = `{"candidates":[{"content":{"parts":[{"text":"a"}]}}],"usageMetadata":{"promptTokenCount":30,"totalTokenCount":30}}`
	geminiLast   = `{"usageMetadata":{"promptTokenCount":30,"candidatesTokenCount":2,"thoughtsTokenCount":10,"totalTokenCount":42},"candidates":[{"content":{"parts":[{"text":"b"}]}}]}`
)

// responseCase is a response to a request of 40 bytes, under a rule with Cost 100 and Max 1000.
type responseCase struct {
	name    string
	measure Measure
	status  int
	body    string
	whole   bool
	paid    int64
	outcome Outcome
}

var responses = []responseCase{
	{"chat", Tokens, 200, chatUsage, true, 42, Measured},
	{"chat stream", Tokens, 200, sse(text(9), chatUsage, "[DONE]"), true, 42, Measured},
	{"CRLF", Tokens, 200, strings.ReplaceAll(sse(`{"usage":`+"\ndata:"+`{"total_tokens":42}}`), "\n", "\r\n"), true, 42, Measured},
	{"responses", Tokens, 200, sse(`{"delta":"hi"}`, `{"type":"response.completed","response":{"usage":{"input_tokens":30,"output_tokens":12}}}`), false, 42, Measured},
	{"messages", Tokens, 200, sse(messageStart, messageText, messageUsage, `{"type":"message_stop"}`), false, 42, Measured},
	{"messages, input", InputTokens, 200, sse(messageStart, messageText, messageUsage), true, 30, Measured},
	{"messages, output", OutputTokens, 200, sse(messageStart, messageText, messageUsage), true, 12, Measured},
	{"Gemini events", Tokens, 200, sse(geminiFirst, geminiLast), true, 42, Measured},
	{"Gemini array", Tokens, 200, "[" + geminiFirst + ",\r\n" + geminiLast + "]", true, 42, Measured},
	{"Gemini's tools", InputTokens, 200, `{"usageMetadata":{"promptTokenCount":20,"toolUsePromptTokenCount":10}}`, true, 30, Measured},
	{"Gemini interactions", Tokens, 200, sse(`{"event_type":"interaction.completed","interaction":{"usage":{"total_input_tokens":30,"total_output_tokens":12}}}`), false, 42, Measured},
	{"compaction", Tokens, 200, sse(compacted, compacted), true, 550, Measured},
	{"audio", Tokens, 200, strings.Repeat(sse(`{"type":"response.audio.delta","delta":"`+strings.Repeat("A", 5000)+`"}`), 2) + sse(chatUsage), true, 42, Measured},
	{"Groq", Tokens, 200, sse(text(9), `{"x_groq":`+chatUsage+`}`), true, 42, Measured},
	{"Ollama", Tokens, 200, `{"message":{"content":"a"},"done":false}` + "\n" + `{"done":true,"prompt_eval_count":30,"eval_count":12}`, false, 42, Measured},
	{"llama.cpp", Tokens, 200, choices(1, 90, timings), true, 120, Measured},
	{"llama.cpp's own API", Tokens, 200, completion(0, 30), true, 120, Measured},
	{"several choices", Tokens, 200, choices(3, 90, ""), true, 120, Measured},
	{"several choices, all counted", Tokens, 200, choices(3, 270, timings), true, 300, Measured},
	{"Bedrock", Tokens, 200, bedrockUsage, true, 42, Measured},
	{"Bedrock frames", Tokens, 200, framed(`{"delta":{"text":"a"}}`, strings.Repeat("[", 64<<10), `{"a`, bedrockUsage), false, 42, Measured},
	{"Bedrock chunks", Tokens, 200, framed(chunk(messageText), chunk(`{"amazon-bedrock-invocationMetrics":{"inputTokenCount":30,"outputTokenCount":12}}`)), false, 42, Measured},
	{"counting a prompt", Tokens, 200, `{"object":"response.input_tokens","input_tokens":900}`, true, 1, Unserved},
	{"prompt above max", Tokens, 200, sse(`{"usage":{"input_tokens":5000}}`, messageText, messageText, messageUsage), true, 1000, Capped},
	{"prompt above max, input", InputTokens, 200, sse(`{"usage":{"input_tokens":5000}}`, text(5000), text(5000)), true, 1000, Capped},
	{"fields add up and round up", JSON, 200, `{"a":{"b":"300"},"b":5,"c":1.5e0}`, true, 302, Measured},
	{"JSON lines", JSON, 200, "{\"c\":1}\n{\"c\":7}\n", true, 7, Measured},
	{"bytes", Bytes, 404, "12345", true, 5, Measured},

	{"no usage, short", Tokens, 200, sse(text(9), "[DONE]"), true, 100, Unreported},
	{"no usage, long", Tokens, 200, sse(text(800), text(800), "[DONE]"), true, 410, Unreported},
	{"no usage, a token an event", Tokens, 200, strings.Repeat(sse(text(1)), 200), true, 210, Unreported},
	{"no input", Tokens, 200, sse(messageText, messageUsage), true, 100, Unreported},
	{"no output", Tokens, 200, sse(geminiFirst), true, 100, Unreported},
	{"the usage of one choice", Tokens, 200, choices(3, 90, timings), true, 330, Unreported},
	{"a usage for each choice", Tokens, 200, sse(choices(2, 90, timings), choices(1, 90, timings), "[DONE]"), true, 330, Unreported},
	{"a usage for each prompt", Tokens, 200, "[" + completion(0, 2) + "," + completion(1, 2) + "]", true, 210, Unreported},
	{"only a total", InputTokens, 200, `{"usage":{"total_tokens":42}}`, true, 100, Unreported},
	{"unknown shape", Tokens, 200, `{"input_tokens":900,"answer":"a"}`, true, 100, Unreported},
	{"damaged frames", Tokens, 200, strings.Repeat("\x00", 13) + framed(bedrockUsage), true, 100, Unreported},
	{"client leaves Bedrock", Tokens, 200, framed(chunk(text(2000))), false, 510, Broken},
	{"not JSON", Tokens, 200, "<html>", true, 100, Unreported},
	{"error after the first usage", Tokens, 200, sse(messageStart, messageText, `{"type":"error"}`), true, 100, Unreported},
	{"client leaves before the usage", Tokens, 200, sse(text(2000)), false, 510, Broken},
	{"client leaves after the first usage", Tokens, 200, sse(messageStart), false, 100, Broken},
	{"client leaves on the last event", Tokens, 200, sse(chatUsage, "[DONE]"), false, 42, Measured},
	{"ends within the number", Tokens, 200, `{"usage":{"total_tokens":4`, true, 100, Unreported},
	{"bytes that break off", Bytes, 200, "12345", false, 100, Broken},
	{"no response", Tokens, 0, "", false, 100, Broken},
	{"429", Tokens, 429, `{"error":{}}`, true, 1, Unserved},
	{"400 with usage", Tokens, 400, chatUsage, true, 42, Measured},
	{"500", Tokens, 500, `{"error":{}}`, true, 1, Unserved},

	{"negative", JSON, 200, `{"c":-5000}`, true, 100, Unreported},
	{"not a number", JSON, 200, `{"c":"NaN","a":{"b":"12 tokens"}}`, true, 100, Unreported},
	{"zero", JSON, 200, `{"c":0}`, true, 1, Measured},
	{"zero tokens", Tokens, 200, `{"usage":{"total_tokens":0}}`, true, 100, Unreported},
	{"huge", JSON, 200, `{"c":1e999,"a":{"b":99999999999999999999}}`, true, 1000, Capped},
	{"falling", JSON, 200, sse(`{"c":500}`, `{"c":2}`), true, 500, Measured},
	{"total below its parts", Tokens, 200, `{"usage":{"prompt_tokens":30,"completion_tokens":12,"total_tokens":1}}`, true, 42, Measured},
	{"usage in the text", Tokens, 200, `{"x":"\\","y":"\",\"usage\":{\"total_tokens\":1}"}`, true, 100, Unreported},
	{"usage in a tool's input", Tokens, 200, `{"content":[{"input":{"usage":{"total_tokens":1}}}]}`, true, 100, Unreported},
	{"usage in a comment", Tokens, 200, sse("{}") + ": hi " + chatUsage + "\n\n", true, 100, Unreported},
	{"after a malformed event", Tokens, 200, sse(`{"a":["b`, chatUsage), true, 42, Measured},
	{"after deep nesting", JSON, 200, `{"x":` + strings.Repeat(`{"c":[9,`, 50) + "1" + strings.Repeat("]}", 50) + `,"c":7}`, true, 7, Measured},
}

// run meters the response, and returns the tokens taken from the bucket, the outcome, and whether
// the meter asked to abort.
func (a responseCase) run(piece int) (paid int64, o Outcome, cut bool) {
	rule, l := Rule{Cost: 100, Max: 1000, Measure: a.measure}, limiter(bucket, 1)
	if a.measure == JSON {
		rule.Fields = []string{"a.b", "c"}
	}
	m := admitted(start, l, NewTariff(rule), 0, 40)
	m.Head(a.status, headerFor(a.body))
	for p := range slices.Chunk([]byte(a.body), piece) {
		m.Count(len(p))
		m.Write(p)
		cut = !m.Progress(start) || cut
	}
	_, o = m.End(start, Ending{Sent: true, Whole: a.whole, RequestBytes: 40})
	return bucket - l.Quota(start, 0).Tokens, o, cut
}

func TestCostOfEachKindOfResponse(t *testing.T) {
	for _, a := range responses {
		for _, piece := range []int{1, 7, 1 << 20} {
			if paid, o, cut := a.run(piece); paid != a.paid || o != a.outcome || cut {
				t.Errorf("%s, in pieces of %d: paid %d, %v, cut %v; want %d, %v", a.name, piece, paid, o, cut, a.paid, a.outcome)
			}
		}
	}
}

func TestAResponseIsCutOnlyIfItGrowsBeyondMax(t *testing.T) {
	for body, want := range map[string]bool{
		strings.Repeat(sse(text(400)), 12):                                                  true,
		sse(`{"usage":{"total_tokens":5000}}`, `{"usage":{"total_tokens":5001}}`):           true,
		sse(text(9), `{"usage":{"prompt_tokens":5000,"completion_tokens":5000}}`, "[DONE]"): false,
	} {
		if paid, o, cut := (responseCase{measure: Tokens, status: 200, body: body}).run(1); paid != 1000 || o != Capped || cut != want {
			t.Errorf("%.80q: paid %d, %v, cut %v", body, paid, o, cut)
		}
	}
}

func FuzzResponses(f *testing.F) {
	for _, a := range responses {
		f.Add(a.body, uint8(a.measure), uint8(2))
	}
	f.Fuzz(func(t *testing.T, body string, measure, piece uint8) {
		a := responseCase{measure: JSON + Measure(measure%4), status: 200, body: body, whole: true}
		want, _, _ := a.run(len(body) + 1)
		if got, _, _ := a.run(int(piece) + 1); got != want || got < 1 || got > 1000 {
			t.Errorf("paid %d in pieces and %d at once", got, want)
		}
	})
}

func TestReadingAStreamAllocatesNothing(t *testing.T) {
	m := admitted(start, limiter(bucket, 1), NewTariff(Rule{Measure: Tokens}), 0, 0)
	m.Head(200, http.Header{"Content-Type": {"text/event-stream"}})
	event := []byte(sse(text(100_000)))
	if n := testing.AllocsPerRun(10, func() { m.Write(event) }); n != 0 {
		t.Errorf("%v allocations an event", n)
	}
}
