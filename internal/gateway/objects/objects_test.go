package objects

import (
	"bytes"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

var (
	testKeys = &Keys{List: []*Key{NewKey([]byte("secret"))}}
	marked   = regexp.MustCompile(`<([^<>]*)>`)
	anyTag   = regexp.MustCompile(`[0-9a-f]{34}` + tagMark)
)

// tagged replaces each <ID> in text by the ID with a team's tag for backend 1.
func tagged(team string, f flags, text string) string {
	return marked.ReplaceAllStringFunc(text, func(id string) string {
		id = strings.Trim(id, "<>")
		return id + testKeys.tag(team, &ref{id: id, backend: 1, flags: f})
	})
}

func own(text string) string  { return tagged("a", isolated, text) }
func bare(text string) string { return marked.ReplaceAllString(text, "$1") }

func newCall() *Call { return &Call{Policy: &Policy{Isolate: true}, Keys: testKeys, Team: "a"} }

// run reads "METHOD TARGET BODY", and returns it as it would be forwarded, or the refusal's status.
func (c *Call) run(request string, patterns ...string) (forwarded string, status int) {
	words, h := append(strings.SplitN(request, " ", 3), ""), http.Header{}
	if strings.HasPrefix(words[2], "--") {
		h.Set("Content-Type", "multipart/form-data; boundary=BOUNDARY")
	}
	path, query, _ := strings.Cut(words[1], "?")
	path, no := c.ReadPath(words[0], path, func() []string { return patterns })
	if no == nil {
		query, no = c.ReadQuery(query)
	}
	body, n := []byte(words[2]), 0
	if no == nil {
		n, no = c.ReadBody(h, body)
	}
	if no != nil {
		return "", no.Status
	}
	return strings.TrimSuffix(words[0]+" "+strings.TrimSuffix(path+"?"+query, "?")+" "+string(body[:n]), " "), 0
}

// respond tags a response whole and byte by byte.
func (c *Call) respond(t testing.TB, body string) string {
	t.Helper()
	if !c.Rewrites() {
		return body
	}
	events := strings.Contains(body, "data:")
	whole, _ := io.ReadAll(c.Tag(strings.NewReader(body), 1, events))
	if split, _ := io.ReadAll(c.Tag(iotest.OneByteReader(strings.NewReader(body)), 1, events)); !bytes.Equal(whole, split) {
		t.Errorf("whole: %s\nsplit: %s", whole, split)
	}
	return string(whole)
}

func form(pairs ...string) string {
	var b strings.Builder
	w := multipart.NewWriter(&b)
	w.SetBoundary("BOUNDARY")
	for pair := range slices.Chunk(pairs, 2) {
		if pair[0] == "file" {
			part, _ := w.CreateFormFile("file", "in.jsonl")
			io.WriteString(part, pair[1])
		} else {
			w.WriteField(pair[0], pair[1])
		}
	}
	w.Close()
	return b.String()
}

func batchOf(lines string) string { return "POST /v1/files " + form("file", lines, "purpose", "batch") }

var references = []string{
	`DELETE /v1/files/<file-1>`,
	`GET /openai/files/<file-1>/content?api-version=1`,
	`GET /openai/v1/responses/<resp_1>/input_items?limit=2&after=<msg_1>`,
	`GET /v1/vector_stores/<vs_1>/files/<file-1>`,
	`GET /v1/messages/batches/<msgbatch_1>/results?beta=true`,
	`GET /v1/realtime?call_id=<rtc_1>`,
	`DELETE /v1/models/<ft:gpt:org::1>`,
	`POST /v1/responses {"previous_response_id": "<resp_1>", "previous_response_id": "<resp_2>"}`,
	`POST /v1/responses {"Previous_Re\u017fponse_\u0049D":"<resp_1>","conversation":"<conv_1>","model":"<ft:gpt:org::1>"}`,
	`POST /v1/responses {"conversation":{"id":"<conv_1>"},"input":[{"id":"<msg_1>"},{"content":[{"text":"\\","file_id":"<file-1>"}]}]}`,
	`POST /v1/responses {"tools":[{"vector_store_ids":["<vs_1>","<vs_2>"]},{"container":{"file_ids":["<file-1>"]}},{"container":"<cntr_1>"}]}`,
	`POST /v1/responses {"prompt":{"id":"<pmpt_1>","variables":{"metadata":{"file_id":"<file-1>"},"file_id":"text"}}}`,
	`POST /v1/responses/input_tokens {"input":[{"id":"<msg_1>"}]}`,
	`POST /openai/deployments/d/chat/completions {"messages":[{"audio":{"id":"<audio_1>"},"content":[{"file":{"file_id":"<file-1>"}}]}]}`,
	`POST /v1/messages {"container":{"id":"<container_1>","skills":[{"skill_id":"pptx"},{"skill_id":"<skill_1>"}]},"thread":{"previous_message_id":"<msg_1>"}}`,
	`POST /v1/messages/batches {"requests":[{"custom_id":"1","params":{"messages":[{"content":[{"source":{"file_id":"<file_1>"}}]}]}}]}`,
	`POST /v1beta/models/g:generateContent {"cachedContent":"<cachedContents/1>","contents":[{"parts":[{"file_data":{"fileUri":"<files/1>"}}]}]}`,
	`POST /v1/fine_tuning/jobs {"training_file":"<file-1>"}`,
	`POST /v1/images/edits {"previous_request_id":"<req_1>","options":{"previousTurnIds":["<turn_1>"]}}`,
	`POST /v1/images/edits ` + form("prompt", "a cat", "previous_request_id", "<req_1>"),
	`POST /v1/uploads/<upload_1>/complete {"part_ids":["<part_1>"]}`,
	`POST /v1/videos/edits ` + form("prompt", "{a cat", "video[id]", "<video_1>", "input_reference", `{"file_id":"<file-1>"}`),
	batchOf(`{"url":"/v1/responses","body":{"input":[{"id":"<msg_1>"}]}}` + "\r\n\n" + `{"body":{"previous_response_id":"<resp_1>"}}`),
}

func TestEachReferenceNeedsTheTeamsOwnTag(t *testing.T) {
	for _, request := range references {
		checkReferences(t, request)
	}
}

// checkReferences checks that each <ID> in a request passes with the team's tag, and with no other.
func checkReferences(t *testing.T, request string) {
	t.Helper()
	if got, status := newCall().run(own(request)); got != bare(request) {
		t.Errorf("%s\nis forwarded as %s (%d)", request, got, status)
	}
	for _, id := range marked.FindAllString(request, -1) {
		for _, wrong := range []string{bare(id), tagged("b", isolated, id), tagged("a", 0, id), bare(id) + anyTag.FindString(own("<other>"))} {
			changed := own(strings.Replace(request, id, wrong, 1))
			if _, status := newCall().run(changed); status != 404 {
				t.Errorf("%s gets %d", changed, status)
			}
			lenient := Call{Policy: &Policy{}, Keys: &Keys{}}
			if got, _ := lenient.run(changed); got != bare(request) {
				t.Errorf("without isolation, %s\nis forwarded as %s", changed, got)
			}
		}
	}
}

func TestInferenceAndUserDataPassUnchanged(t *testing.T) {
	for _, request := range []string{
		`POST /v1/responses {"metadata":DATA,"input":"<file-1>","tools":[{"parameters":DATA},{"container":"auto"}],"text":{"format":{"schema":DATA}},"previous_response_id":null}`,
		`POST /v1/messages {"messages":[{"content":[{"id":"toolu_1","input":DATA}]}],"tools":[{"input_schema":DATA,"input_examples":[DATA]}]}`,
		`POST /api/v1/chat/completions/ {"messages":[{"tool_calls":[{"id":"c1"}],"content":[{"image_url":{"url":"https://example.com/a"}}]}],"top_p":1e-1}`,
		`POST /v1/projects/p/locations/l/publishers/google/models/g@1:streamGenerateContent?alt=sse {"contents":[{"parts":[{"functionResponse":{"response":DATA}},{"functionCall":{"args":DATA}}]}]}`,
		`POST /model/arn%3Aaws%3Abedrock%3Aprofile%2Fclaude/converse {"messages":[{"content":[{"toolUse":{"input":DATA}}]}]}`,
		`POST /v2/chat {"documents":[DATA]}`, `POST /api/chat {"format":DATA}`, `POST /completion {}`, `POST /v1beta/openai/embeddings {}`,
		`GET /v1/models/gpt-5`, `GET /v1/models?after_id=claude`, `POST /v1/files ` + form("purpose", "user_data", "file", "DATA"),
	} {
		request = own(strings.ReplaceAll(request, "DATA", `{"id":"x","file_id":"file-2","deep":[{"file_id":"<file-1>"}]}`))
		if got, status := newCall().run(request); got != request {
			t.Errorf("%s\nis forwarded as %s (%d)", request, got, status)
		}
	}
}

func TestWhatCannotBeCheckedIsRefused(t *testing.T) {
	const post = "POST /v1/responses "
	for request, want := range map[string]int{
		post + `{} {}`: 400, post + `{/**/}`: 400, post + `{'a':1}`: 400, post + "\ufeff{}": 400, post + `{"a":"`: 400,
		post + strings.Repeat("[", 300) + strings.Repeat("]", 300): 400,
		post + `{"previous_response_id":7}`:                        404, post + `{"request_id":"file-1"}`: 404,
		post + `{"input":[{"content":[{"file_url":"gs://bucket/a"}]}]}`: 404,
		post + form("a", "b") + "rest":                                  400, post + form("a", "\n--BOUNDARY\n"): 400,
		"GET /v1/models?a=1;b=2": 400, "POST /v1/files?$httpMethod=GET": 400, "DELETE /v1/models/gpt-5": 404,
		"GET /v1/models/..%2Ffiles": 403, "GET /v1//files": 403, "GET /v1/models/../files": 403, "GET /v1/Files": 403,
		batchOf(`{"url":"/v1/organization/invites"}`): 403, batchOf("{\"metadata\":\r{}\r}"): 400, batchOf("{\n}"): 400,
		own(`POST /v1/batches {"input_file_id":"<file-1>"}`): 400,
	} {
		if _, status := newCall().run(request); status != want {
			t.Errorf("%s gets %d, want %d", request, status, want)
		}
	}
	for _, h := range []http.Header{
		{"Content-Encoding": {"gzip"}}, {"Content-Type": {"application/json; charset=utf-7"}},
		{"Content-Type": {"application/x-www-form-urlencoded"}}, {"Content-Type": {"application/json", "text/plain"}},
	} {
		if _, no := newCall().ReadBody(h, []byte(`{"a":"&file_id=1&"}`)); no == nil {
			t.Errorf("%v passes", h)
		}
	}
}

func TestOnlyARuleThatNamesARouteOpensIt(t *testing.T) {
	for _, c := range []struct {
		request, pattern string
		want             int
	}{
		{"GET /v1/organization/users", "", 403}, {"GET /v1/organization/users", "/*", 403}, {"GET /v1/organization/users", "/v1/*", 403},
		{"GET /openai/v1/evals", "/openai/*", 403}, {"POST /v1/realtime/client_secrets", "/v1/realtime*", 403},
		{"GET /v1/files", "/v1/files", 403}, {"GET /v1/responses", "/v1/responses", 403}, {"GET /v1/files/file-1", "/v1/files/*", 404},
		{"GET /v1/evals/eval_1", "/v1/evals*", 0}, {`POST /v1/evals {"file_id":"file-1"}`, "/v1/evals", 404},
		{"POST /v1beta/models/veo:predictLongRunning", "/v1beta/models/*", 403},
		{"POST /v1beta/models/veo:predictLongRunning", "/v1beta/models/*:predictLongRunning", 0},
		{"GET /v1/files/file-1/content", "/v1/files/file-1", 0}, {`POST /v1/responses {"model":"ft:a"}`, "ft:a", 0},
		{`POST /v1/batches {"input_file_id":"file-1"}`, "/v1/files/file-1", 404},
	} {
		call := newCall()
		call.Share(c.pattern)
		if _, status := call.run(c.request, c.pattern); status != c.want {
			t.Errorf("%+v: got %d", c, status)
		}
	}
}

var responses = [][2]string{
	{`POST /v1/responses {}`, `{"id": "<resp_1>","metadata":{"id":"x","file_id":"x"},"model":"ft:x","instructions":"\\\",\"id\":\"x\\","tools":[{"parameters":{"file_id":"x"}}],
		"output":[{"id":"<msg_1>","arguments":{"id":"x"},"content":[{"text":"file-1","annotations":[{"file_id":"<cfile_1>","container_id":"<cntr_1>"}]}]},{"id":"<fc_1>","call_id":"c"}]}`},
	{`POST /v1/responses {}`, "event: a\r\ndata: {\"response\":\r\ndata: {\"id\":\"<resp_1>\"}}\r\n\r\n: {\"id\":\"x\"}\n\ndata: {\"cut\n\ndata:{\"item_id\":\"<msg_1>\",\"delta\":\"x\"}\n\ndata: [DONE]\n\n"},
	{`GET /v1/conversations/<conv_1>/items`, `{"data":[{"id":"<msg_1>","result_files":["x"]}],"last_id":"<msg_1>"}`},
	{`POST /v1/chat/completions {"tools":[{"type":"function"}]}`, `{"id":"chatcmpl-1"}`},
	{`POST /v1/chat/completions {"store":true}`, `{"id":"<chatcmpl-1>","choices":[{"message":{"tool_calls":[{"id":"x"}]}}]}`},
	{`POST /v1/chat/completions {"store":true,"request_id":"x"}`, `{"id":"x"}`},
	{`POST /v1/messages {"tools":[{"type":"code_execution"}]}`, `{"container":{"id":"<container_1>","skills":[{"skill_id":"pptx"}]},
		"content":[{"id":"x","input":{"file_id":"x"}},{"content":{"content":[{"file_id":"<file_1>"}]}}]}`},
	{`GET /v1/files/<file-1>/content`, `{"id":"x","response":{"body":{"id":"x"}}}`},
	{`GET /v1/fine_tuning/jobs/<ftjob-1>`, `{"id":"<ftjob-1>","fine_tuned_model":"<ft:gpt:org::1>","result_files":["<file-1>","<file-2>"]}`},
	{`POST /v1beta/cachedContents {}`, `{"name":"<cachedContents/1>","displayName":"x"}`},
}

func TestOnlyTheProvidersIDsAreTagged(t *testing.T) {
	for _, pair := range responses {
		checkTags(t, pair[0], pair[1])
	}
}

// checkTags checks that each <ID> in a response gets the team's tag, and that nothing else changes.
func checkTags(t *testing.T, request, response string) {
	t.Helper()
	c := newCall()
	c.run(own(request))
	if got := c.respond(t, bare(response)); got != own(response) {
		t.Errorf("%s:\n got %s\nwant %s", request, got, own(response))
	}
}

// The provider repeats a request's items and tools, so each ID that is tagged there must be checked.
func TestNoRepeatedPositionEscapesTheCheck(t *testing.T) {
	var visit func(p *position, body string)
	visit = func(p *position, body string) {
		if _, status := newCall().run("POST /v1/responses " + strings.Replace(body, "@", `"file-1"`, 1)); p.holds != nothing && status != 404 {
			t.Errorf("%s gets %d", body, status)
		}
		for name, inner := range p.members {
			visit(inner, strings.Replace(body, "@", `{"`+name+`":@}`, 1))
		}
	}
	visit(layoutOf.items.members["data"], `{"input":[@]}`)
	visit(layoutOf.response.members["response"].members["tools"], `{"tools":[@]}`)
	visit(layoutOf.chat.members["container"], `{"container":@}`)
	visit(layoutOf.response.members["interaction"], `@`)
	visit(layoutOf.response.members["prompt_cache_options"], `{"prompt_cache_options":@}`)
}

func TestABatchFromUploadToResults(t *testing.T) {
	step := func(request, response string) string {
		c := newCall()
		if _, status := c.run(request); status != 0 {
			t.Fatalf("%s gets %d", request, status)
		}
		return c.respond(t, response)
	}
	var file, batch map[string]string
	json.Unmarshal([]byte(step(batchOf(`{"url":"/v1/embeddings"}`), `{"id":"file-1"}`)), &file)
	json.Unmarshal([]byte(step(`POST /v1/batches {"input_file_id":"`+file["id"]+`"}`, `{"id":"batch_1"}`)), &batch)
	json.Unmarshal([]byte(step("GET /v1/batches/"+batch["id"], `{"input_file_id":"file-1","output_file_id":"file-2"}`)), &batch)
	lines := strings.Repeat(`{"id":"req","custom_id":"file-9","response":{"body":{"id":"<resp_1>"}}}`+"\n", 2)
	if got := step("GET /v1/files/"+batch["output_file_id"]+"/content", bare(lines)); got != own(lines) || batch["input_file_id"] != file["id"] {
		t.Errorf("the batch of %v is %v, with the results %s", file, batch, got)
	}
}

func TestWithoutIsolationTagsAreIssuedOnlyIfNeeded(t *testing.T) {
	for _, several := range []bool{false, true} {
		c := Call{Policy: &Policy{Several: several}, Keys: testKeys}
		c.run("POST /v1/responses {}")
		if got := c.respond(t, `{"id":"resp_1"}`); anyTag.MatchString(got) != several {
			t.Errorf("several %v: %s", several, got)
		}
	}
}

func TestTheFormatOfATagNeverChanges(t *testing.T) {
	if got := own("<file-1>"); got != "file-1000000000000000101eab750c19d48ab405bac01" {
		t.Errorf("the ID is %s", got)
	}
}

func TestASessionsMessagesAreCheckedWhole(t *testing.T) {
	mask := []byte{1, 2, 3, 4}
	for message, passes := range map[string]bool{
		`{"response_id":"resp_1","item":{"id":"mine"},"response":{"conversation":"none"}}`: true,
		`{"type":"conversation.item.create","previous_item_id":"item_1"}`:                  true,
		`{"audio":"` + strings.Repeat("A", 70_000) + `"}`:                                  true,
		`{"session":{"prompt":{"id":"pmpt_1"}}}`:                                           false, `{"file_id":"file-1"}`: false, `not JSON`: false,
	} {
		first, ping := frameOf(1, []byte(message[:5]), mask), frameOf(9, nil, mask)
		first[0] &^= finalBit
		var got bytes.Buffer
		_, err := io.Copy(newCall().CheckSession(&got), iotest.OneByteReader(bytes.NewReader(slices.Concat(first, ping, frameOf(0, []byte(message[5:]), mask)))))
		want := ping
		if passes {
			want = slices.Concat(ping, frameOf(1, []byte(message), mask))
		}
		if (err == nil) != passes || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%.80s: %d bytes pass, and the error is %v", message, got.Len(), err)
		}
	}
}

func FuzzRequest(f *testing.F) {
	for _, request := range references {
		words := append(strings.SplitN(request, " ", 3), "")
		f.Add(own(words[1]), own(words[2]))
		f.Add(bare(words[1]), bare(words[2]))
	}
	f.Add("/v1/responses", `{"input":[{"id":"a","role":"user","id":"b"}]}`)
	f.Fuzz(func(t *testing.T, target, body string) {
		newCall().run("POST " + target + " " + body)
		(&Call{Policy: &Policy{}, Keys: testKeys}).run("GET " + target + " " + body)
		newCall().CheckSession(io.Discard).Write([]byte(body))
		const post = "POST /v1/responses "
		got, status := newCall().run(post + body)
		var sent struct {
			Previous string `json:"previous_response_id"`
		}
		if json.Unmarshal([]byte(body), &sent) != nil {
			return
		}
		if status == 400 && len(body) < depthMax {
			t.Error("valid JSON is refused")
		}
		if status == 0 && (!json.Valid([]byte(got[len(post):])) || !isPublic(kindOther, sent.Previous) && !testKeys.parse("a", sent.Previous).own) {
			t.Errorf("forwarded as %s", got)
		}
	})
}

func FuzzResponse(f *testing.F) {
	for _, pair := range responses {
		f.Add(bare(pair[1]))
	}
	f.Fuzz(func(t *testing.T, body string) {
		c := newCall()
		c.run("POST /v1/responses {}")
		if got := c.respond(t, body); !strings.Contains(body, tagMark) && anyTag.ReplaceAllString(got, "") != body {
			t.Errorf("more than tags has changed: %s", got)
		}
	})
}

func TestAnIDThatNeedsEscapesIsNotPlain(t *testing.T) {
	for _, id := range []string{`a"b`, "a b", "a%2Fb", "a?b", "a#b", "a\nb"} {
		if plainID(id) {
			t.Errorf("%q counts as plain", id)
		}
	}
}

func TestAnIDInAnUnknownFieldNeedsTheTeamsOwnTag(t *testing.T) {
	for _, request := range []string{
		`POST /v1/responses {"style_reference":"<file-7Kq2mZ9xW4vB8nR3tY6pL1>","options":[{"memory_id":["<vs_68a1f0c2d3e4b5a6>"]}]}`,
		`POST /v1beta/models/g:generateContent {"styleGuide":"<files/abcdefghijkl>"}`,
		`POST /v1/images/edits ` + form("prompt", "a cat", "style", "<file-7Kq2mZ9xW4vB8nR3tY6pL1>"),
		`GET /v1/models?like=<resp_68a1f0c2d3e4b5a6>`,
	} {
		checkReferences(t, request)
	}
	if _, status := newCall().run(`POST /v1/responses {"style":"\u0066ile-7Kq2mZ9xW4vB8nR3tY6pL1"}`); status != 404 {
		t.Errorf("an ID with an escape gets %d", status)
	}
	const words = `POST /v1/responses {"mode":"file_descriptions","note":"see file-7Kq2mZ9xW4vB8nR3tY6pL1","prompt_cache_key":"conv_68a1f0c2d3e4b5a6"}`
	if got, status := newCall().run(words); got != words {
		t.Errorf("words are forwarded as %s (%d)", got, status)
	}
}
