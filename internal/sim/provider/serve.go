package provider

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	// Word is one token of a prompt or an answer.
	Word = "the "
	// OutputHeader lets a client say how many tokens the model has to say. Without it, the model
	// uses all of max_tokens, or says defaultOutputTokens.
	OutputHeader = "X-Output-Tokens"
	// Organization is the account's name in answers.
	Organization = "org-SimulatedAccount0123456789"

	defaultOutputTokens = 16
	// maxOutputTokens bounds an answer, as a model's context does.
	maxOutputTokens = 1 << 20
	// streamChunks is in how many events a stream's text comes.
	streamChunks = 10
)

// request is what matters of a chat completion or a message.
type request struct {
	Model    string
	System   content
	Messages []struct{ Content content }
	Stream   bool

	MaxTokens           int64 `json:"max_tokens"`
	MaxCompletionTokens int64 `json:"max_completion_tokens"`
	StreamOptions       struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`
}

// content is the number of tokens in a text or in a list of parts.
type content int64

// pictureTokens is what a part without text costs.
const pictureTokens = 765

func (c *content) UnmarshalJSON(data []byte) error {
	var parts []struct{ Text *string }
	if data[0] != '[' {
		parts = append(parts, struct{ Text *string }{new("")})
		if err := json.Unmarshal(data, parts[0].Text); err != nil {
			return err
		}
	} else if err := json.Unmarshal(data, &parts); err != nil {
		return err
	}
	for _, p := range parts {
		if p.Text == nil {
			*c += pictureTokens
		} else {
			*c += content((len(*p.Text) + len(Word) - 1) / len(Word))
		}
	}
	return nil
}

// dialect is how one provider speaks.
type dialect interface {
	keyOf(http.Header) string
	// setHeaders writes the headers of an answer to a known key.
	setHeaders(h http.Header, v *Verdict, now time.Time)
	// failure returns the body of an error.
	failure(status int, kind, message string) object
	completeBody(c Call) object
	// opening, piece and closing return the events of a stream.
	opening(c Call) string
	piece(text string) string
	closing(c Call) string
}

type object = map[string]any

// ServeHTTP answers OpenAI's chat completions and Anthropic's messages, below any path.
func (a *Account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q request
	malformed := json.NewDecoder(r.Body).Decode(&q)
	c := q.call(r)
	var d dialect = openAI{&q}
	if c.Anthropic {
		d = anthropic{&q}
	}
	fail := func(status int, kind, message string) { send(w, status, d.failure(status, kind, message)) }
	switch key := d.keyOf(r.Header); {
	case a.Key != "" && key != a.Key:
		a.mu.Lock()
		a.totals.Unauthorized++
		a.mu.Unlock()
		fail(http.StatusUnauthorized, "invalid_api_key", "this key is not known here: "+key)
	case r.Method != http.MethodPost || !c.Anthropic && !strings.HasSuffix(r.URL.Path, "/chat/completions"):
		fail(http.StatusNotFound, "unknown_url", "there is no "+r.Method+" "+r.URL.Path)
	case malformed != nil || len(q.Messages) == 0 || c.MaxOutput < 0 || c.MaxOutput > maxOutputTokens || c.Anthropic && c.MaxOutput == 0:
		fail(http.StatusBadRequest, "invalid_value", "a call needs messages, and a valid max_tokens")
	default:
		now := time.Now()
		v := a.Admit(now, c)
		if v.State == Up {
			d.setHeaders(w.Header(), &v, now)
		}
		if v.OK {
			a.respond(r.Context(), w, d, c, q.Stream)
		} else {
			fail(v.refusal())
		}
	}
}

func (q *request) call(r *http.Request) Call {
	c := Call{Anthropic: strings.HasSuffix(r.URL.Path, "/messages"), Prompt: int64(q.System), MaxOutput: cmp.Or(q.MaxCompletionTokens, q.MaxTokens)}
	for _, m := range q.Messages {
		c.Prompt += int64(m.Content)
	}
	c.Output = cmp.Or(c.MaxOutput, defaultOutputTokens)
	if n, err := strconv.ParseInt(r.Header.Get(OutputHeader), 10, 64); err == nil && n >= 0 {
		c.Output = min(n, cmp.Or(c.MaxOutput, maxOutputTokens))
	}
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

// respond produces the output. A client that leaves pays for what was produced until then.
func (a *Account) respond(ctx context.Context, w http.ResponseWriter, d dialect, c Call, stream bool) {
	if !stream {
		pause(ctx, time.Duration(c.Output)*a.PerToken)
		a.Finish(time.Now(), c)
		send(w, http.StatusOK, d.completeBody(c))
		return
	}
	w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	fmt.Fprint(w, d.opening(c))
	all := c.Output
	for c.Output = 0; c.Output < all && ctx.Err() == nil; {
		n := min(all-c.Output, (all+streamChunks-1)/streamChunks)
		_ = http.NewResponseController(w).Flush() // ctx tells of a client that is gone
		pause(ctx, time.Duration(n)*a.PerToken)
		fmt.Fprint(w, d.piece(strings.Repeat(Word, int(n))))
		c.Output += n
	}
	a.Finish(time.Now(), c)
	fmt.Fprint(w, d.closing(c))
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

func send(w http.ResponseWriter, status int, body object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

// data returns the last line of an event.
func data(o object) string {
	text, _ := json.Marshal(o) // strings and numbers only
	return "data: " + string(text) + "\n\n"
}

func number(n int64) string { return strconv.FormatInt(n, 10) }

// retryAfter is in whole seconds, rounded up.
func retryAfter(h http.Header, wait time.Duration) {
	if wait > 0 {
		h.Set("Retry-After", number(int64((wait+time.Second-1)/time.Second)))
	}
}
