package tokens

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// Provider enforces both limits by token buckets of a minute's size, with code of its own.
// It charges a call's whole cost on arrival, which is the worst case for the gateway. The
// zero value has full buckets.
type Provider struct {
	mu               sync.Mutex
	last             time.Time
	requests, tokens float64 // missing from the buckets
	refusals         int
}

func (p *Provider) admit(now time.Time, c call) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if minutes := now.Sub(p.last).Minutes(); minutes > 0 {
		p.last, p.requests, p.tokens = now, max(0, p.requests-minutes*RequestsPerMinute), max(0, p.tokens-minutes*TokensPerMinute)
	}
	if p.requests+1 > RequestsPerMinute || p.tokens+float64(c.tokens()) > TokensPerMinute {
		p.refusals++
		return false
	}
	p.requests, p.tokens = p.requests+1, p.tokens+float64(c.tokens())
	return true
}

func (p *Provider) refused() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refusals
}

// chatRequest is the part of OpenAI's chat request that matters here.
type chatRequest struct {
	Messages  []message `json:"messages"`
	MaxTokens int64     `json:"max_tokens"`
	Stream    bool      `json:"stream"`
	Options   struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options,omitzero"`
}

type message struct {
	Role    string `json:"role"`
	Content string `json:"content"`
}

const (
	word       = "the " // one token
	textEvent  = `data: {"choices":[{"index":0,"delta":{"content":"the "}}]}` + "\n\n"
	doneEvent  = "data: [DONE]\n\n"
	textEvents = 10
)

func (c call) usageEvent() string {
	return fmt.Sprintf(`data: {"choices":[],"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}}`+"\n\n",
		c.prompt, c.completion, c.tokens())
}

// ServeHTTP streams a chat completion. As with a reasoning model, the text shows little of
// the cost.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var chat chatRequest
	if json.NewDecoder(r.Body).Decode(&chat) != nil || len(chat.Messages) == 0 || chat.MaxTokens < 0 {
		http.Error(w, `{"error":{"type":"invalid_request_error"}}`, http.StatusBadRequest)
		return
	}
	c := call{int64(len(chat.Messages[0].Content) / len(word)), chat.MaxTokens}
	if !p.admit(time.Now(), c) {
		http.Error(w, `{"error":{"code":"rate_limit_exceeded"}}`, http.StatusTooManyRequests)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for range textEvents {
		fmt.Fprint(w, textEvent)
		if http.NewResponseController(w).Flush() != nil || !sleep(r.Context(), c.duration()/textEvents) {
			return
		}
	}
	if chat.Options.IncludeUsage {
		fmt.Fprint(w, c.usageEvent())
	}
	fmt.Fprint(w, doneEvent)
}
