package llm

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func conversationOf(team, body string) uint64 {
	body = strings.ReplaceAll(body, "LONG", strings.Repeat("word ", 1000))
	return Conversation(httptest.NewRequest("POST", "/v1/messages", nil), team, []byte(body))
}

func TestAllTurnsOfAConversationHaveOneHash(t *testing.T) {
	seen := map[uint64]bool{0: true}
	for _, turns := range [][2]string{
		{`{"prompt_cache_key":"k","input":"a"}`, `{"input":"b","prompt_cache_key":"k"}`},
		{`{"instructions":"LONG","input":"a","prompt_cache_key":null}`, `{"input":[{"role":"user","content":[{"type":"input_text","text":"a"}]},{"type":"reasoning"}],"instructions":"LONG"}`},
		{`{"system":"LONG","messages":[{"role":"user","content":[{"type":"text","text":"b","cache_control":{"type":"ephemeral","ttl":"1h"}}]}]}`,
			`{"system":[{"text":"x-anthropic-billing-header: 2"},{"text":"LONG"}],"messages":[{"content":"b", "role":"user"},{"role":"assistant","content":"x"}]}`},
		{`{"messages":[{"role":"system","content":"LONG"},{"role":"user","content":"c"}]}`, `{"messages":[{"role":"system","content":"LONG"},{"role":"user","content":"c"},{"role":"user","content":"x"}]}`},
		{`{"contents":[{"parts":[{"text":"LONG d"}]}]}`, `{"contents":[{"role":"user","parts":[{"text":"LONG d"}]},{"role":"model"}]}`},
	} {
		hash := conversationOf("search", turns[0])
		if seen[hash] || hash != conversationOf("search", turns[1]) || hash == conversationOf("support", turns[0]) {
			t.Errorf("%s has the hash %x, and its next turn %x", turns[0], hash, conversationOf("search", turns[1]))
		}
		seen[hash] = true
	}
	for _, body := range []string{``, `{"messages":[{"role":"user","content":"Hello"}]}`, `{"input":"LONG"`, `{"tools":"LONG"}`} {
		if conversationOf("search", body) != 0 {
			t.Errorf("%s counts as a conversation", body)
		}
	}
}

func FuzzConversation(f *testing.F) {
	f.Add(`{"system":[{"text":"s"}],"messages":[{"role":"user","content":"b"},1]}`)
	f.Fuzz(func(t *testing.T, body string) {
		if conversationOf("", body) != conversationOf("", " "+body) {
			t.Error("a space changes the conversation")
		}
	})
}
