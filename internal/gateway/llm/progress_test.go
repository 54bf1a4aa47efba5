package llm

import (
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/apierror"
)

func progressOf(text string, step int) *Progress {
	p := new(Progress)
	for piece := range slices.Chunk([]byte(text), step) {
		p.Write(piece)
	}
	p.Scan(nil, true)
	return p
}

func TestWhichEventsAreOutputAndWhichAreErrors(t *testing.T) {
	check := func(output bool, fault apierror.Fault, events ...string) {
		for _, event := range events {
			for _, end := range []string{"\n", "\r\n", "\r"} {
				if p := progressOf(strings.ReplaceAll("\ufeff"+event+"\n\n: ping\n", "\n", end), 1); p.Output != output || p.Fault != fault {
					t.Errorf("%s: output %t, fault %d", event, p.Output, p.Fault)
				}
			}
		}
	}
	check(false, apierror.NoFault, ": wait", " ", "id: 1\nretry: 5\ndata", "data: ", "event: ping\ndata: {}", `data: {"type":"message_start","message":{"usage":{"output_tokens":1}}}`,
		`data: {"type":"response.created","response":{"error":null,"metadata":{"error":"x"}}}`, `data: {"type":"response.output_item.added","item":{"type":"reasoning"}}`,
		`data: {"type":"content_block_start","content_block":{"type":"text","text":""}}`, `data: {"choices":[],"prompt_filter_results":[{"prompt_index":0}]}`,
		`data: {"choices":[{"index":0,"delta":{"role":"assistant","content":"","refusal":null},"finish_reason":null}]}`)
	check(true, apierror.NoFault, "data: [DONE]", `data: {"type":"new"}`, `data: {"choices":[{"delta":{"content":"\"error\""}}]}`, `data: {"choices":[{"finish_reason":"stop"}]}`,
		`data: {"type":"response.output_item.added","item":{"type":"mcp_call"}}`, `data: {"candidates":[{"content":{"parts":[{"text":"a"}]}}]}`)
	check(false, apierror.ServerFault, "event: error", `data: {"error":"busy"}`, `data: {"type":"error","error":{"type":"overloaded_error"}}`,
		`data: {"error":{"type":"invalid_request_error","code":"server_is_overloaded"}}`, `data: {"type":"response.failed","response":{"error":{"code":"server_error"}}}`)
	check(false, apierror.CallerFault, `data: {"type":"error","code":"context_length_exceeded"}`, `data: {"error":{"code":400}}`, `data: {"response":{"error":{"code":"invalid_prompt"}}}`)
	check(false, apierror.NoCredit, `data: {"type":"error","error":{"code":"insufficient_quota"}}`)
	check(true, apierror.RateLimited, "data: 1\n\ndata: {\"error\":\ndata: {\"type\":\"rate_limit_error\"}}")
}

func FuzzProgress(f *testing.F) {
	f.Add("event: ping\r\ndata: {\"choices\":[{\"index\":0}]}\n\ndata: {\"error\":{\"code\":429}}")
	f.Fuzz(func(t *testing.T, text string) {
		if a, b := progressOf(text, 1), progressOf(text, len(text)+1); a.Output != b.Output || a.Fault != b.Fault || a.Began != b.Began {
			t.Errorf("in pieces: %+v; at once: %+v", a, b)
		}
	})
}

func TestOnlyAFirstEventThatIsAnErrorCounts(t *testing.T) {
	for text, want := range map[string]bool{
		"event: error\rdata: {}\r\r":                         true,
		"event: error\ndata: {\"type\":\"error\"}\n\n":       true,
		"\ufeffdata: {\"error\":\r\ndata: {\"code\":5}}\r\n": true,
		"data: {\"error\":null,\"choices\":[]}\n\n":          false,
		"data: {\"choices\":[{\"error\":1}]}\n\n":            false,
		"data: {\"text\":\"error\"}\n\nevent: error\n\n":     false,
		": error\n\n": false,
	} {
		var p Progress
		p.Write([]byte(text))
		p.Scan(nil, true)
		if got := p.Fault != apierror.NoFault && !p.Output; got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
