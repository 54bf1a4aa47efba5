package provider

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
)

const (
	// Word is text that counts as exactly one token in a prompt or a completion.
	Word = "the "
	// OutputHeader is a request header that sets the number of tokens that the mock model
	// generates. Without it, the model generates max_tokens, or defaultOutputTokens if the request
	// has no max_tokens.
	OutputHeader = "X-Output-Tokens"
	// ReasoningHeader is a request header that sets how many of the generated tokens are hidden
	// reasoning.
	ReasoningHeader = "X-Reasoning-Tokens"
	// Organization is the account's name in responses.
	Organization = "org-SimulatedAccount0123456789"

	defaultOutputTokens = 16
	// maxOutputTokens limits the length of a completion, as a model's context window does.
	maxOutputTokens = 1 << 20
	choicesMax      = 128
	// The text of a streamed response is split into streamChunks events, or more if one would exceed
	// chunkTokensMax.
	streamChunks, chunkTokensMax = 10, 25
)

// request holds the fields that the mock reads from a request to any of its APIs.
type request struct {
	Model    string
	System   any // a text, or a list of blocks
	Messages []message
	Tools    any
	Stream   bool
	N        int64

	// The Responses API has these in place of System and Messages.
	Instructions, Input any

	// Gemini has these.
	SystemInstruction struct{ Parts any }
	Contents          []struct{ Parts any }
	GenerationConfig  struct{ MaxOutputTokens int64 }

	MaxTokens           int64 `json:"max_tokens"`
	MaxCompletionTokens int64 `json:"max_completion_tokens"`
	MaxOutputTokens     int64 `json:"max_output_tokens"`
	StreamOptions       struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`

	// The remaining fields affect only the cache.
	CacheControl         any    `json:"cache_control"` // marks the last block
	PromptCacheOptions   object `json:"prompt_cache_options"`
	PromptCacheRetention any    `json:"prompt_cache_retention"`
	PromptCacheKey       any    `json:"prompt_cache_key"`
	ToolChoice           any    `json:"tool_choice"`
	OutputConfig         any    `json:"output_config"`
	ServiceTier          any    `json:"service_tier"`
	ParallelToolCalls    any    `json:"parallel_tool_calls"`
	ResponseFormat       any    `json:"response_format"`
	ReasoningEffort      any    `json:"reasoning_effort"`

	Speed, Thinking, Text, Verbosity, Reasoning any

	id string // the random part of the response's ID
}

type message struct{ Content any }

// dialect implements the wire format of one provider's API.
type dialect interface {
	keyOf(http.Header) string
	// setHeaders sets the rate limit headers of a response to an authenticated call.
	setHeaders(h http.Header, v *Verdict, now time.Time)
	// failure returns the body of an error.
	failure(status int, kind, message string, wait time.Duration) object
	completeBody(c Call) object
	// opening, piece and closing return the events of a stream.
	opening(c Call) string
	piece(text string, soFar Call) string
	closing(c Call) string
}

type object = map[string]any

// ServeHTTP serves OpenAI's chat completions and Responses APIs, Anthropic's messages API and Gemini's
// generateContent, under any path prefix.
func (a *Account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := request{id: rand.Text()}
	malformed := json.NewDecoder(r.Body).Decode(&q)
	c := q.call(r)
	text := q.prompt(c, a)
	c.Prompt = text.tokens()
	d, served := a.dialect(&q, r.URL.Path)
	fail := func(status int, kind, message string) { send(w, status, d.failure(status, kind, message, 0)) }
	switch key := d.keyOf(r.Header); {
	case a.Key != "" && key != a.Key:
		a.mu.Lock()
		a.totals.Unauthorized++
		a.mu.Unlock()
		fail(http.StatusUnauthorized, "invalid_api_key", "this key is not known here: "+key)
	case r.Method != http.MethodPost || !served:
		fail(http.StatusNotFound, "unknown_url", "there is no "+r.Method+" "+r.URL.Path)
	case malformed != nil || !q.hasMessages() || !c.hasValidMaxOutput():
		fail(http.StatusBadRequest, "invalid_value", "a call needs messages, and a valid max_tokens")
	default:
		if a.TenantOf != nil && !a.awaitTurn(r.Context(), a.TenantOf(r), c, text) {
			return
		}
		now := time.Now()
		a.readCache(now, &c, text)
		v := a.Admit(now, c)
		if v.State == Up {
			d.setHeaders(w.Header(), &v, now)
		}
		if !v.OK {
			status, kind, message := v.refusal()
			send(w, status, d.failure(status, kind, message, v.Wait))
			return
		}
		clock.Sleep(r.Context(), a.Latency+time.Duration(c.Prompt-c.Cached)*a.PerPromptToken)
		a.writeCache(now, c, text)
		if q.Stream {
			a.stream(w, r, d, c)
		} else {
			a.respond(w, r, d, c)
		}
	}
}

// hasMessages reports whether the request has a prompt in the form of any of the APIs.
func (q *request) hasMessages() bool { return len(q.Messages)+len(q.Contents) > 0 || q.Input != nil }

func (c Call) hasValidMaxOutput() bool {
	if c.MaxOutput == 0 {
		return !c.Anthropic // only Anthropic requires max_tokens
	}
	return c.MaxOutput > 0 && c.MaxOutput <= maxOutputTokens
}

// dialect returns the wire format of a path, and whether the mock serves that path.
func (a *Account) dialect(q *request, path string) (_ dialect, served bool) {
	switch _, _, ofGemini := geminiRoute(path); {
	case ofGemini:
		return gemini{q, a.CachedInEveryChunk}, true
	case strings.HasSuffix(path, "/messages"):
		return anthropic{q}, true
	case strings.HasSuffix(path, "/responses"):
		return responses{openAI{q}}, true
	}
	return openAI{q}, strings.HasSuffix(path, "/chat/completions")
}

func (q *request) call(r *http.Request) Call {
	c := Call{
		Model: q.Model, Anthropic: strings.HasSuffix(r.URL.Path, "/messages"), Choices: min(q.N, choicesMax),
		MaxOutput: cmp.Or(q.MaxCompletionTokens, q.MaxOutputTokens, q.MaxTokens, q.GenerationConfig.MaxOutputTokens),
	}
	if model, stream, ok := geminiRoute(r.URL.Path); ok {
		c.Model, c.Gemini, q.Stream = model, true, stream
	}
	c.Output = cmp.Or(c.MaxOutput, defaultOutputTokens)
	if n, err := strconv.ParseInt(r.Header.Get(OutputHeader), 10, 64); err == nil && n >= 0 {
		c.Output = min(n, cmp.Or(c.MaxOutput, maxOutputTokens))
	}
	if n, err := strconv.ParseInt(r.Header.Get(ReasoningHeader), 10, 64); err == nil && n >= 0 {
		c.Reasoning = min(n, c.Output)
	}
	c.Output *= c.choices()
	c.Reasoning *= c.choices()
	return c
}

func (v *Verdict) refusal() (status int, kind, message string) {
	switch {
	case v.State == Down:
		return http.StatusInternalServerError, "server_error", "the server has failed"
	case v.State == Spent:
		return http.StatusTooManyRequests, "insufficient_quota", "the account's quota is used up"
	case v.Wait == 0:
		return http.StatusTooManyRequests, "rate_limit_exceeded", "the request is too large for organization " + Organization + " on " + v.Exceeded + " per min"
	}
	return http.StatusTooManyRequests, "rate_limit_exceeded", "a limit is reached in organization " + Organization + " on " + v.Exceeded + " per min"
}

// respond generates the completion. If the client disconnects, the tokens generated until then are
// still charged.
func (a *Account) respond(w http.ResponseWriter, r *http.Request, d dialect, c Call) {
	clock.Sleep(r.Context(), time.Duration(c.Output/c.choices())*a.PerToken)
	a.finishServing(r, c)
	send(w, http.StatusOK, d.completeBody(c))
}

// stream is like respond, for a streamed response.
func (a *Account) stream(w http.ResponseWriter, r *http.Request, d dialect, c Call) {
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	emit := func(events string) {
		if events != "" {
			fmt.Fprint(w, events)
			_ = http.NewResponseController(w).Flush() // a disconnected client is detected through the context
		}
	}
	emit(d.opening(c))
	all, reasoning := c.Output/c.choices(), c.Reasoning/c.choices()
	c.Output, c.Reasoning = 0, 0
	for done := int64(0); done < all && r.Context().Err() == nil; {
		n := min(all-done, (all+streamChunks-1)/streamChunks, chunkTokensMax)
		hidden := min(max(reasoning-done, 0), n)
		clock.Sleep(r.Context(), time.Duration(n)*a.PerToken)
		done += n
		c.Reasoning += hidden * c.choices()
		a.generate(time.Now(), &c, n*c.choices())
		if n > hidden {
			emit(d.piece(strings.Repeat(Word, int(n-hidden)), c))
		}
	}
	a.finishServing(r, c)
	fmt.Fprint(w, d.closing(c))
}

func (a *Account) finishServing(r *http.Request, c Call) {
	c.Interrupted = r.Context().Err() != nil
	a.Finish(time.Now(), c)
	if a.OnServed != nil {
		a.OnServed(r, c)
	}
}

func send(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

// data formats o as the data line that ends a server-sent event.
func data(o object) string {
	text, _ := json.Marshal(o) // cannot fail: o contains only strings and numbers
	return "data: " + string(text) + "\n\n"
}

func number(n int64) string { return strconv.FormatInt(n, 10) }

// retryAfter sets the Retry-After header in whole seconds, rounded up, if wait is positive.
func retryAfter(h http.Header, wait time.Duration) {
	if wait > 0 {
		h.Set("Retry-After", number(wholeSeconds(wait)))
	}
}

func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }
