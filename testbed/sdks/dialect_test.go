//go:build sdks

package sdks

import (
	"fmt"
	"strings"
)

// dialect is what the scenarios need to know about one SDK.
type dialect struct {
	routes map[string]handler
	// apis are the ways to get a completion. The first one also takes files, tools and batches.
	apis []completionAPI
	// These are the names of methods, and of the resource for batches.
	uploadFile, describeFile, downloadFile, batches string
	filePrefix, batchPrefix                         string
	filePart                                        func(id string) object
	// These are further fields of a request.
	fileFields, caching, stateless, webSearch object
	dearerModes                               []object
	// accountWide are methods that show or change what all teams share.
	accountWide []invocation
}

// completionAPI is a resource with the methods create and stream.
type completionAPI struct {
	resource, model     string
	messages, maxTokens string // fields of a request
	text                string // path in a response
}

const allowedOutput = 1000

func user(content any) object { return object{"role": "user", "content": content} }

func (a completionAPI) body(messages ...any) object {
	return object{"model": a.model, a.messages: messages, a.maxTokens: allowedOutput}
}

func (a completionAPI) create(args ...any) invocation { return invoke(a.resource+".create", args...) }

func (a completionAPI) stream(body object) invocation { return invoke(a.resource+".stream", body) }

// alternate streams every second call.
func (a completionAPI) alternate(i int, body object) invocation {
	if i%2 == 1 {
		return a.stream(body)
	}
	return a.create(body)
}

func dialectOf(sdk string) dialect {
	if sdk == "gemini" {
		return dialect{routes: geminiRoutes()}
	}
	if sdk == "anthropic" {
		return dialect{
			routes:     anthropicRoutes(),
			apis:       []completionAPI{{"messages", "model-anthropic", "messages", "max_tokens", "content.0.text"}},
			uploadFile: "files.upload", describeFile: "files.retrieveMetadata", downloadFile: "files.download", batches: "messages.batches",
			filePrefix: "file_", batchPrefix: "msgbatch_",
			filePart: func(id string) object {
				return object{"type": "document", "source": object{"type": "file", "file_id": id}}
			},
			caching:     object{"cache_control": object{"type": "ephemeral"}},
			webSearch:   object{"tools": list{object{"type": "web_search_20250305", "name": "web_search"}}},
			dearerModes: []object{{"speed": "fast"}, {"inference_geo": "us"}, {"speed": "fast", "inference_geo": "us"}},
			accountWide: []invocation{invoke("beta.files.list"), invoke("organization.users.list"), invoke("organization.apiKeys.list"), invoke("organization.users.remove", "user_1")},
		}
	}
	return dialect{
		routes: openAIRoutes(),
		apis: []completionAPI{
			{"responses", "model-openai", "input", "max_output_tokens", "output.0.content.0.text"},
			{"chat.completions", "model-openai", "messages", "max_tokens", "choices.0.message.content"},
		},
		uploadFile: "files.create", describeFile: "files.retrieve", downloadFile: "files.content", batches: "batches",
		filePrefix: "file-", batchPrefix: "batch_",
		filePart:    func(id string) object { return object{"type": "input_file", "file_id": id} },
		stateless:   object{"store": false},
		fileFields:  object{"purpose": "user_data"},
		webSearch:   object{"tools": list{object{"type": "web_search"}}},
		dearerModes: []object{{"service_tier": "priority"}, {"service_tier": "ultrafast"}},
		accountWide: []invocation{
			invoke("chat.completions.list"), invoke("vectorStores.list"), invoke("get", "/organization/costs"), invoke("delete", "/organization/users/user_1"),
		},
	}
}

// underRule is the SDKs' request option that selects one of the rules in additions.
func underRule(name string) object { return object{"headers": object{"X-Rule": name}} }

func (m *team) newFile(content string) string {
	m.t.Helper()
	return idOf(m.do(m.uploadFile, with(object{"file": upload{"notes.txt", content}}, m.fileFields)))
}

// question returns the body of a new call, with further fields.
func (m *team) question(more object) object { return with(m.apis[0].body(user(m.prompt(2000))), more) }

func (m *team) questionAbout(files ...string) object {
	var parts list
	for _, id := range files {
		parts = append(parts, m.filePart(id))
	}
	return m.apis[0].body(user(m.prompt(100)), user(parts))
}

// submit returns the call that sends a batch's requests: an upload for OpenAI, and the batch's
// creation for Anthropic.
func (m *team) submit(bodies ...object) invocation {
	var requests list
	var lines strings.Builder
	for i, body := range bodies {
		requests = append(requests, object{"custom_id": fmt.Sprint("r", i), "params": body})
		fmt.Fprintln(&lines, encode(object{"custom_id": fmt.Sprint("r", i), "method": "POST", "url": "/v1/responses", "body": body}))
	}
	if m.sdk == "anthropic" {
		return invoke("messages.batches.create", object{"requests": requests})
	}
	return invoke("files.create", object{"file": upload{"batch.jsonl", lines.String()}, "purpose": "batch"})
}

func batchFromFile(id string) invocation {
	return invoke("batches.create", object{"input_file_id": id, "endpoint": "/v1/responses", "completion_window": "24h"})
}

// prepareBatch returns the call that starts a batch.
func (m *team) prepareBatch(bodies ...object) invocation {
	m.t.Helper()
	if m.sdk == "anthropic" {
		return m.submit(bodies...)
	}
	return batchFromFile(idOf(m.must(m.submit(bodies...))))
}

// countResults downloads the results of a finished batch.
func (m *team) countResults(batch string) int {
	m.t.Helper()
	if m.sdk == "anthropic" {
		return strings.Count(encode(m.do("messages.batches.results", batch)), "custom_id")
	}
	return strings.Count(encode(m.do("files.content", at[string](m.do("batches.retrieve", batch), "output_file_id"))), "custom_id")
}

func speech() invocation {
	return invoke("audio.speech.create", object{"model": "model-speech", "voice": "alloy", "input": strings.Repeat("Grüße, \"水\"\n", 300)})
}

func transcription(format string) invocation {
	return invoke("audio.transcriptions.create", object{"file": upload{"talk.mp3", strings.Repeat("x", 600*audioBytesPerSecond)}, "model": "model-transcription", "response_format": format})
}
