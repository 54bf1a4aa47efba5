//go:build sdks

package sdks

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"
)

// audioBytesPerSecond gives the duration of an uploaded recording.
const audioBytesPerSecond = 1000

func openAIRoutes() map[string]handler {
	routes := map[string]handler{
		"POST /v1/chat/completions":     (*deployment).chat,
		"POST /v1/responses":            (*deployment).respond,
		"POST /v1/alpha/search":         func(*deployment, request) any { return object{"output": searchResult, "encrypted_output": "sealed"} },
		"POST /v1/batches":              (*deployment).startFileBatch,
		"POST /v1/audio/speech":         (*deployment).speak,
		"POST /v1/audio/transcriptions": (*deployment).transcribe,
		"GET /v1/files/{id}/content":    (*deployment).download,
		"POST /v1/files": func(d *deployment, q request) any {
			return d.storeFile(at[string](q.body, "purpose"), at[string](q.body, "file"))
		},
		"POST /v1/conversations": func(d *deployment, _ request) any { return d.store("conv_", object{"object": "conversation"}) },
	}
	for _, collection := range []string{"responses", "conversations", "files", "batches"} {
		routes["GET /v1/"+collection+"/{id}"], routes["DELETE /v1/"+collection+"/{id}"] = (*deployment).retrieve, (*deployment).remove
	}
	return routes
}

func (d *deployment) storeFile(purpose, content string) object {
	file := d.store("file-", object{"object": "file", "purpose": purpose, "bytes": len(content)})
	d.contents[idOf(file)] = content
	return file
}

// openAIUsage takes the API's words for input and output.
func (w work) openAIUsage(input, output string) object {
	return object{
		input + "_tokens": w.input + w.cached, input + "_tokens_details": object{"cached_tokens": w.cached},
		output + "_tokens": w.output, output + "_tokens_details": object{"reasoning_tokens": 0}, "total_tokens": w.input + w.cached + w.output,
	}
}

func tierOf(body object) string { return cmp.Or(at[string](body, "service_tier"), "default") }

func (d *deployment) chat(q request) any {
	w := d.generate(q.body, tierOf(q.body))
	head := d.store("chatcmpl-", object{"object": "chat.completion", "model": q.body["model"], "service_tier": tierOf(q.body)})
	usage := w.openAIUsage("prompt", "completion")
	if d.mode == silent {
		usage = nil
	}
	if q.body["stream"] != true {
		return with(head, object{"usage": usage, "choices": list{object{"index": 0, "finish_reason": "stop", "message": object{"role": "assistant", "content": w.text()}}}})
	}
	chunk := func(usage object, choices ...any) string {
		return "data: " + encode(with(head, object{"object": "chat.completion.chunk", "usage": usage, "choices": append(list{}, choices...)})) + "\n\n"
	}
	end := chunk(nil, object{"index": 0, "delta": object{}, "finish_reason": "stop"})
	if at[bool](q.body, "stream_options.include_usage") {
		end += chunk(usage)
	}
	return stream{
		preamble: ": processing\n\n" + chunk(nil, object{"index": 0, "delta": object{"role": "assistant", "content": ""}}),
		text:     chunk(nil, object{"index": 0, "delta": object{"content": w.text()}}),
		end:      end + "data: [DONE]\n\n",
		overload: `data: {"error":{"type":"server_error","code":"server_is_overloaded","message":"Overloaded"}}` + "\n\n",
	}
}

func (d *deployment) queueResponse(body object) object {
	response := d.store("resp_", object{
		"object": "response", "created_at": time.Now().Unix(), "status": "queued", "model": body["model"], "service_tier": tierOf(body), "error": nil, "usage": nil,
		"output": list{}, "background": body["background"] == true, "previous_response_id": body["previous_response_id"], "tools": body["tools"],
	})
	if id := body["conversation"]; id != nil {
		response["conversation"] = object{"id": id}
	}
	return response
}

func (d *deployment) completeResponse(response object, w work) object {
	var output list
	for range w.searches {
		output = append(output, d.store("ws_", object{"type": "web_search_call", "status": "completed", "action": object{"type": "search", "query": "rice"}}))
	}
	text := object{"type": "output_text", "text": w.text(), "annotations": list{}}
	output = append(output, d.store("msg_", object{"type": "message", "role": "assistant", "status": "completed", "content": list{text}}))
	maps.Copy(response, object{"status": "completed", "output": output, "usage": w.openAIUsage("input", "output")})
	return response
}

func (d *deployment) respond(q request) any {
	if q.body["model"] == codexModel {
		return d.directCodex(q.body)
	}
	response := d.queueResponse(q.body)
	finish := func() { d.completeResponse(response, d.generate(q.body, tierOf(q.body))) }
	if q.body["background"] == true {
		d.pending = append(d.pending, finish)
		return response
	}
	finish()
	if q.body["stream"] == true {
		return responseStream(response)
	}
	return response
}

func responseStream(response object) (s stream) {
	sequence := -1
	next := func(kind string, fields object) string {
		sequence++
		return event("response."+kind, with(fields, object{"sequence_number": sequence}))
	}
	begun := with(response, object{"status": "in_progress", "output": list{}, "usage": nil})
	s.preamble = next("created", object{"response": begun}) + next("in_progress", object{"response": begun})
	s.overload = event("response.failed", object{"sequence_number": 2, "response": with(begun, object{"status": "failed", "error": object{"code": "server_error", "message": "Overloaded"}})})
	for i, item := range at[list](response, "output") {
		whole, part := object{"output_index": i, "item": item}, at[object](item, "content.0")
		if part == nil {
			s.text += next("output_item.added", whole) + next("web_search_call.completed", object{"output_index": i, "item_id": idOf(item)}) + next("output_item.done", whole)
			continue
		}
		place := object{"output_index": i, "content_index": 0, "item_id": idOf(item)}
		s.text += next("output_item.added", with(whole, object{"item": with(item.(object), object{"status": "in_progress", "content": list{}})})) +
			next("content_part.added", with(place, object{"part": with(part, object{"text": ""})})) +
			next("output_text.delta", with(place, object{"delta": part["text"]}))
		s.end = next("output_item.done", whole) + next("completed", object{"response": response})
	}
	return s
}

func (d *deployment) startFileBatch(q request) any {
	var lines []object
	for text := range strings.Lines(d.contents[at[string](q.body, "input_file_id")]) {
		var line object
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			return failure{http.StatusBadRequest, "invalid_request_error", err.Error()}
		}
		if id := d.unknownID(line); id != "" {
			return notFound(id)
		}
		lines = append(lines, line)
	}
	batch := d.store("batch_", with(q.body, object{"object": "batch", "created_at": time.Now().Unix(), "status": "validating", "output_file_id": nil, "usage": work{}.openAIUsage("input", "output")}))
	d.pending = append(d.pending, func() { d.completeFileBatch(batch, lines) })
	return batch
}

func (d *deployment) completeFileBatch(batch object, lines []object) {
	results, sum := "", work{}
	for _, line := range lines {
		body := at[object](line, "body")
		w := d.generate(body, "batches")
		sum.input = sum.input + w.input
		sum.cached = sum.cached + w.cached
		sum.output = sum.output + w.output
		batch["model"] = body["model"]
		response := object{"status_code": http.StatusOK, "body": d.completeResponse(d.queueResponse(body), w)}
		results += encode(d.store("batch_req_", object{"custom_id": line["custom_id"], "response": response, "error": nil})) + "\n"
	}
	maps.Copy(batch, object{
		"status": "completed", "output_file_id": idOf(d.storeFile("batch_output", results)), "usage": sum.openAIUsage("input", "output"),
		"request_counts": object{"total": len(lines), "completed": len(lines), "failed": 0},
	})
}

func (d *deployment) speak(q request) any {
	d.invoice += float64(utf8.RuneCountInString(at[string](q.body, "input"))) * price(q.body, "input_cost_per_character")
	return "ID3 sound"
}

func (d *deployment) transcribe(q request) any {
	seconds := len(at[string](q.body, "file")) / audioBytesPerSecond
	d.invoice += float64(seconds) * price(q.body, "input_cost_per_second")
	if q.body["response_format"] == "text" {
		return word
	}
	return object{"text": word, "usage": object{"type": "duration", "seconds": seconds}}
}
