package provider

import (
	"net/http"
	"strings"
	"time"
)

// levels yields the bucket state of the request limit and of the token limit, skipping those that
// the account does not have.
func (v *Verdict) levels(yield func(unit string, l Level) bool) {
	if v.Requests.Limit != 0 && !yield("requests", v.Requests) {
		return
	}
	if v.Tokens.Limit != 0 {
		yield("tokens", v.Tokens)
	}
}

type openAI struct{ *request }

func (openAI) keyOf(h http.Header) string {
	if key, ok := strings.CutPrefix(h.Get("Authorization"), "Bearer "); ok {
		return key
	}
	return h.Get("Api-Key") // the header that Azure OpenAI uses
}

func (openAI) setHeaders(h http.Header, v *Verdict, _ time.Time) {
	h.Set("Openai-Organization", Organization)
	h.Set("Openai-Processing-Ms", "1")
	for unit, l := range v.levels {
		h.Set("X-Ratelimit-Limit-"+unit, number(l.Limit))
		h.Set("X-Ratelimit-Remaining-"+unit, number(l.Remaining))
		h.Set("X-Ratelimit-Reset-"+unit, l.Full.Round(time.Millisecond).String())
	}
	retryAfter(h, v.Wait)
	if v.Wait > 0 {
		h.Set("Retry-After-Ms", number(v.Wait.Milliseconds()+1))
	}
}

func (openAI) failure(status int, kind, message string, _ time.Duration) object {
	class := kind
	if status < http.StatusTooManyRequests {
		class = "invalid_request_error"
	}
	return object{"error": object{"message": message, "type": class, "param": nil, "code": kind}}
}

func (o openAI) envelope(kind string, choices ...object) object {
	return object{"id": "chatcmpl-" + o.id, "object": kind, "created": 1, "model": o.Model, "choices": append([]object{}, choices...)}
}

func (openAI) withUsage(body object, c Call) object {
	usage := object{"prompt_tokens": c.Prompt, "completion_tokens": c.Output, "total_tokens": c.Prompt + c.Output}
	if c.Cached+c.Written > 0 {
		usage["prompt_tokens_details"] = cacheDetails(c)
	}
	if c.Reasoning > 0 {
		usage["completion_tokens_details"] = object{"reasoning_tokens": c.Reasoning}
	}
	body["usage"] = usage
	return body
}

func cacheDetails(c Call) object {
	details := object{"cached_tokens": c.Cached}
	if c.Written > 0 {
		details["cache_write_tokens"] = c.Written
		details["cache_write_tokens_details"] = object{"ttl_30m_tokens": c.Written - c.WrittenLong, "ttl_12h_tokens": c.WrittenLong}
	}
	return details
}

// choices returns as many equal choices as the request asks for.
func (o openAI) choices(field string, content object, finish any) (all []object) {
	for i := range min(max(o.N, 1), choicesMax) {
		all = append(all, object{"index": i, field: content, "finish_reason": finish})
	}
	return all
}

func (o openAI) completeBody(c Call) object {
	message := object{"role": "assistant", "content": c.text()}
	return o.withUsage(o.envelope("chat.completion", o.choices("message", message, "stop")...), c)
}

func (o openAI) chunk(delta object, finish any) string {
	return data(o.envelope("chat.completion.chunk", o.choices("delta", delta, finish)...))
}

func (o openAI) opening(Call) string { return o.chunk(object{"role": "assistant", "content": ""}, nil) }

func (o openAI) piece(text string, _ Call) string { return o.chunk(object{"content": text}, nil) }

func (o openAI) closing(c Call) string {
	events := o.chunk(object{}, "stop")
	if o.StreamOptions.IncludeUsage {
		events += data(o.withUsage(o.envelope("chat.completion.chunk"), c))
	}
	return events + "data: [DONE]\n\n"
}

// responses is OpenAI's Responses API. A response's only item is a message.
type responses struct{ openAI }

func (r responses) response(status string, output ...object) object {
	return object{"id": "resp_" + r.id, "object": "response", "created_at": 1, "model": r.Model, "status": status, "output": append([]object{}, output...), "usage": nil}
}

func (r responses) item(status, text string) object {
	content := []object{{"type": "output_text", "text": text, "annotations": []object{}}}
	return object{"id": "msg_" + r.id, "type": "message", "role": "assistant", "status": status, "content": content}
}

func (r responses) completeBody(c Call) object {
	body := r.response("completed", r.item("completed", c.text()))
	body["usage"] = object{
		"input_tokens": c.Prompt, "input_tokens_details": cacheDetails(c),
		"output_tokens": c.Output, "output_tokens_details": object{"reasoning_tokens": c.Reasoning}, "total_tokens": c.Prompt + c.Output,
	}
	return body
}

func (r responses) opening(Call) string {
	return event("response.created", object{"response": r.response("in_progress")}) +
		event("response.output_item.added", object{"output_index": 0, "item": r.item("in_progress", "")})
}

func (r responses) piece(text string, _ Call) string {
	return event("response.output_text.delta", object{"item_id": "msg_" + r.id, "output_index": 0, "content_index": 0, "delta": text})
}

func (r responses) closing(c Call) string {
	return event("response.completed", object{"response": r.completeBody(c)})
}

type anthropic struct{ *request }

func (anthropic) keyOf(h http.Header) string { return h.Get("X-Api-Key") }

func (anthropic) setHeaders(h http.Header, v *Verdict, now time.Time) {
	h.Set("Anthropic-Organization-Id", Organization)
	set := func(unit string, l Level) {
		if l.Limit == 0 {
			return
		}
		if unit != "requests" {
			l.Remaining = (l.Remaining + 500) / 1000 * 1000 // Anthropic documents that it rounds to the nearest thousand
		}
		h.Set("Anthropic-Ratelimit-"+unit+"-Limit", number(l.Limit))
		h.Set("Anthropic-Ratelimit-"+unit+"-Remaining", number(l.Remaining))
		h.Set("Anthropic-Ratelimit-"+unit+"-Reset", now.Add(l.Full+time.Second-1).UTC().Format(time.RFC3339))
	}
	set("requests", v.Requests)
	set("tokens", Level{v.Tokens.Limit + v.Output.Limit, v.Tokens.Remaining + v.Output.Remaining, max(v.Tokens.Full, v.Output.Full)})
	if v.Output.Limit > 0 {
		set("input-tokens", v.Tokens)
		set("output-tokens", v.Output)
	}
	retryAfter(h, v.Wait)
}

func (anthropic) failure(status int, _, message string, _ time.Duration) object {
	kind := map[int]string{
		http.StatusBadRequest: "invalid_request_error", http.StatusUnauthorized: "authentication_error", http.StatusNotFound: "not_found_error",
		http.StatusTooManyRequests: "rate_limit_error", http.StatusInternalServerError: "api_error",
	}[status]
	return object{"type": "error", "error": object{"type": kind, "message": message}}
}

func (a anthropic) message(c Call, stop any, content ...object) object {
	usage := object{"input_tokens": c.Prompt - c.Cached - c.Written, "output_tokens": c.Output}
	if c.Cached+c.Written > 0 {
		usage["cache_read_input_tokens"], usage["cache_creation_input_tokens"] = c.Cached, c.Written
		usage["cache_creation"] = object{"ephemeral_5m_input_tokens": c.Written - c.WrittenLong, "ephemeral_1h_input_tokens": c.WrittenLong}
	}
	return object{
		"id": "msg_" + a.id, "type": "message", "role": "assistant", "model": a.Model, "content": append([]object{}, content...),
		"stop_reason": stop, "stop_sequence": nil, "usage": usage,
	}
}

func (a anthropic) completeBody(c Call) object {
	return a.message(c, "end_turn", object{"type": "text", "text": c.text()})
}

func event(kind string, body object) string {
	body["type"] = kind
	return "event: " + kind + "\n" + data(body)
}

func (a anthropic) opening(c Call) string {
	c.Output = min(c.Output, 1)
	return event("message_start", object{"message": a.message(c, nil)}) +
		event("content_block_start", object{"index": 0, "content_block": object{"type": "text", "text": ""}})
}

func (anthropic) piece(text string, _ Call) string {
	return event("content_block_delta", object{"index": 0, "delta": object{"type": "text_delta", "text": text}})
}

func (anthropic) closing(c Call) string {
	return event("content_block_stop", object{"index": 0}) +
		event("message_delta", object{"delta": object{"stop_reason": "end_turn", "stop_sequence": nil}, "usage": object{"output_tokens": c.Output}}) +
		event("message_stop", object{})
}
