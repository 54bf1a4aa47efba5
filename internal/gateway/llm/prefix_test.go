package llm

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func prefixesOf(t testing.TB, path, scope, body string) []Prefix {
	t.Helper()
	body = strings.NewReplacer("LONG", strings.Repeat("word ", 2000), "ELSE", strings.Repeat("else ", 2000)).Replace(body)
	req, err := Read(httptest.NewRequest("POST", path, nil), []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return req.Prefixes([]byte(scope), []byte(body))
}

// sharedTokens returns the tokens of the longest prefix of b that the call a has cached.
func sharedTokens(a, b []Prefix) (tokens int64) {
	for _, p := range b {
		if slices.ContainsFunc(a, func(other Prefix) bool { return other.Hash == p.Hash && other.Lifetime > 0 }) {
			tokens = p.Tokens
		}
	}
	return tokens
}

func TestTwoPromptsShareWhatAProviderWouldCache(t *testing.T) {
	const marked = `[{"type":"text","text":"LONG","cache_control":{"type":"ephemeral"}}]`
	// turn returns a call to Anthropic with a marker at its end.
	turn := func(settings, blocks string) string {
		return `{` + settings + `"cache_control":{},"system":` + marked + `,"messages":[{"content":[{"text":"LONG"}` + blocks + `]}]}`
	}
	for _, tc := range []struct {
		name, path, first, second string
		want                      int64 // each LONG is 2,500 tokens
	}{
		{
			"the marker moves, and the instructions come last", "/v1/messages",
			`{"messages":[{"role":"user","content":` + marked + `}],"system":[{"text":"x-anthropic-billing-header: 1"},{"text":"LONG"}],"max_tokens":5}`,
			`{"messages":[{"role":"user","content":"LONG"},{"role":"user","content":` + marked + `}],"system":[{"text":"x-anthropic-billing-header: 22"},{"text":"LONG"}],"max_tokens":9}`,
			5000,
		},
		{"Anthropic caches only on request", "/v1/messages", `{"system":"LONG"}`, `{"system":"LONG"}`, 0},
		{"another question in the same text", "/v1/chat/completions", `{"messages":[{"content":"LONG why?"}]}`, `{"messages":[{"content":"LONG ELSE"}]}`, 2500},
		{"a new tool", "/v1/responses", `{"input":"LONG","tools":[{"name":"a"}]}`, `{"input":"LONG","tools":[{"name":"b"}]}`, 0},
		{"another cache key", "/v1/responses", `{"input":"LONG","prompt_cache_key":"a"}`, `{"input":"LONG","prompt_cache_key":"b"}`, 0},
		{"new text in a key", "/v1/responses", `{"input":[{"LONG":1},"LONG"]}`, `{"input":[{"ELSE":1},"LONG"]}`, 0},
		{"new text in a type", "/v1/responses", `{"input":[{"type":"LONG"},"LONG"]}`, `{"input":[{"type":"ELSE"},"LONG"]}`, 0},
		{"new text in a marker", "/v1/responses", `{"input":["LONG"]}`, `{"input":[{"cache_control":"ELSE"},"LONG"]}`, 2500},
		{"new text as metadata", "/v1/responses", `{"input":["LONG"]}`, `{"input":["x-anthropic-billing-header: ELSE","LONG"]}`, 0},
		{"metadata at OpenAI", "/v1/responses", `{"input":["x-anthropic-billing-header: 1","LONG"]}`, `{"input":["x-anthropic-billing-header: 2","LONG"]}`, 0},
		{"a marker after the question", "/v1/messages", turn("", `,{"text":"why?"}`), turn("", `,{"text":"how?"}`), 2500},
		{"19 blocks later", "/v1/messages", turn("", ""), turn("", strings.Repeat(`,{"text":"a"}`, 19)), 5000},
		{"20 blocks later", "/v1/messages", turn("", ""), turn("", strings.Repeat(`,{"text":"a"}`, 20)), 2500},
		{"parallel tools", "/v1/messages", turn("", ""), turn("", strings.Repeat(`,{"type":"tool_use"}`, 30)+strings.Repeat(`,{"type":"tool_result"}`, 30)), 5000},
		{"a marker in a result", "/v1/messages", turn("", `,{"content":[{"cache_control":{}}]},{"text":"a"}`), turn("", `,{"content":[{}]},{"text":"b"}`), 5000},
		{"a marker as an argument", "/v1/messages", turn("", `,{"input":{"cache_control":{}}},{"text":"a"}`), turn("", `,{"input":{}},{"text":"b"}`), 2500},
		{"a null marker", "/v1/messages", turn("", `,{"cache_control":null},{"text":"a"}`), turn("", `,{"text":"b"}`), 2500},
		{"too many blocks", "/v1/responses", `{"input":"LONG"}`, `{"input":["LONG"` + strings.Repeat(`,{"a":1}`, prefixesMax) + `]}`, 0},
		{"Anthropic's tool_choice", "/v1/messages", turn("", ""), turn(`"tool_choice":{"type":"any"},`, ""), 2500},
		{"a first image", "/v1/messages", turn("", ""), turn("", `,{"type":"image"}`), 2500},
		{"citations", "/v1/messages", turn("", ""), turn("", `,{"type":"document","citations":{"enabled":true}}`), 0},
		{"no citations", "/v1/messages", turn("", ""), turn("", `,{"citations":null}`), 5000},
		{"a marker in a run", "/v1/messages", turn("", `,{"type":"tool_use","cache_control":{}},{"type":"tool_use"}`), turn("", `,{"type":"tool_use"}`), 5000},
		{"too many members", "/v1/responses", `{"input":"LONG"}`, `{` + strings.Repeat(`"a":1,`, prefixesMax) + `"input":"LONG"}`, 0},
		{"another setting", "/v1/responses", `{"input":"LONG","verbosity":"low"}`, `{"input":"LONG","reasoning_effort":"low"}`, 0},
		{"speed", "/v1/messages", turn("", ""), turn(`"speed":"fast",`, ""), 0},
		{"effort", "/v1/messages", turn("", ""), turn(`"output_config":{"effort":"max"},`, ""), 0},
		{"tools after the instructions", "/v1/messages", `{"system":` + marked + `,"tools":[{"name":"a"}]}`, `{"system":` + marked + `,"tools":[{"name":"b"}]}`, 0},
		{
			"Bedrock", "/model/m/converse", `{"toolConfig":{"tools":[{"toolSpec":"LONG"},{"cachePoint":{}}]},"system":[{"text":"LONG"}]}`,
			`{"toolConfig":{"tools":[{"toolSpec":"LONG"}]},"system":[{"text":"LONG"},{"cachePoint":{}}]}`, 2500,
		},
		{"OpenAI's tool_choice", "/v1/responses", `{"input":"LONG"}`, `{"input":"LONG","tool_choice":"none"}`, 2500},
		{"another tier", "/v1/responses", `{"input":"LONG"}`, `{"input":"LONG","service_tier":"flex"}`, 0},
		{"no parallel tools", "/v1/responses", `{"input":"LONG"}`, `{"input":"LONG","parallel_tool_calls":false}`, 0},
		{
			"only explicit breakpoints", "/v1/responses",
			`{"prompt_cache_options":{"mode":"explicit"},"input":[{"output":[{"text":"LONG","prompt_cache_breakpoint":{}},{"text":"LONG"}]}]}`,
			`{"input":[{"output":[{"text":"LONG","prompt_cache_breakpoint":{}},{"text":"LONG"}]}]}`, 2500,
		},
		{"Gemini", "/v1beta/models/m:generateContent", `{"contents":["LONG","why?"]}`, `{"contents":["LONG","ELSE"]}`, 2500},
		{"new text as Anthropic's metadata", "/v1/messages", turn("", ""), turn(`"system":[{"text":"x-anthropic-billing-header: ELSE"}],`, ""), 0},
		{"an argument named enabled", "/v1/messages", turn("", ""), turn("", `,{"input":{"enabled":true}}`), 5000},
		{"blocks of another type are no run", "/v1/messages", turn("", ""), turn("", strings.Repeat(`,{"type":"thinking"}`, 20)), 2500},
		{"nor are those with such a name", "/v1/messages", turn("", ""), turn("", strings.Repeat(`,{"name":"tool_use"}`, 20)), 2500},
		{"an argument's content has no blocks", "/v1/messages", turn("", ""), turn("", `,{"input":{"content":[`+strings.Repeat(`{},`, 30)+`{}]}}`), 5000},
		{"and no markers", "/v1/messages", turn("", `,{"input":{"content":[{"cache_control":{}}]}},{"text":"a"}`), turn("", `,{"input":{"content":[{}]}},{"text":"b"}`), 2500},
		{"a tool named text", "/v1/responses", `{"input":"LONG","tools":[{"name":"text"}]}`, `{"input":"LONG","tools":[{}]}`, 0},
		{"embeddings", "/v1/embeddings", `{"input":"LONG"}`, `{"input":"LONG"}`, 0},
	} {
		got := sharedTokens(prefixesOf(t, tc.path, "team", tc.first), prefixesOf(t, tc.path, "team", tc.second))
		if got > tc.want+30 || got < tc.want-prefixStep/LettersPerToken {
			t.Errorf("%s: %d tokens are shared, want %d", tc.name, got, tc.want)
		}
	}
	const path, body = "/v1/responses", `{"input":"LONG"}`
	if sharedTokens(prefixesOf(t, path, "one", body), prefixesOf(t, path, "other", body)) > 0 {
		t.Error("two scopes share a prefix")
	}
}

func TestAPromptIsCachedForAsLongAsItsRequestAsks(t *testing.T) {
	for members, want := range map[string]time.Duration{
		`"input":"LONG"`: 30 * time.Minute,
		`"input":[{"content":[{"text":"LONG","cache_control":{"ttl":"1h"}}]}]`:                                                                   time.Hour,
		`"input":"LONG","prompt_cache_retention":"in_memory"`:                                                                                    5 * time.Minute,
		`"input":"LONG","prompt_cache_options":{"ttl":"12h"}`:                                                                                    12 * time.Hour,
		`"input":[{"content":[{"text":"LONG","cache_control":{}}]}]`:                                                                             5 * time.Minute,
		`"prompt_cache_options":{"ttl":"12h","mode":"explicit"},"input":[{"content":[{"text":"LONG","prompt_cache_breakpoint":{"ttl":"30m"}}]}]`: 30 * time.Minute,
	} {
		var got time.Duration
		for _, p := range prefixesOf(t, "/v1/responses", "", "{"+members+"}") {
			got = max(got, p.Lifetime)
		}
		if got != want {
			t.Errorf("%s: got %v, want %v", members, got, want)
		}
	}
}

func TestOpenAIKeepsAPromptUpToItsEndWithoutAMarker(t *testing.T) {
	prefixes := prefixesOf(t, "/v1/responses", "", `{"input":"LONG"}`)
	if last := prefixes[len(prefixes)-1]; last.Anywhere || last.Lifetime == 0 {
		t.Errorf("got %+v", last)
	}
}

func FuzzPrefixes(f *testing.F) {
	f.Add(`{"type":"text","text":"a\n","cache_control":{"b":[1,true,null]}}`)
	f.Fuzz(func(t *testing.T, value string) {
		body := []byte(`{"input":[` + value + `,"` + strings.Repeat("word ", 1200) + `"],"tools":` + value + `}`)
		req, err := Read(httptest.NewRequest("POST", "/v1/responses", nil), body)
		if err != nil {
			return
		}
		last := int64(0)
		for _, p := range req.Prefixes(nil, body) {
			if p.Tokens < last || p.Tokens > req.Prompt {
				t.Fatalf("a prefix of %d tokens follows one of %d, in a prompt of %d", p.Tokens, last, req.Prompt)
			}
			last = p.Tokens
		}
	})
}

func BenchmarkPrefixes(b *testing.B) {
	body := []byte(`{"input":"` + strings.Repeat(`\tif err != nil { return err }\n`, 20_000) + `"}`)
	req := Request{API: Responses, Prompt: 150_000}
	b.SetBytes(int64(len(body)))
	for b.Loop() {
		req.Prefixes(nil, body)
	}
}
