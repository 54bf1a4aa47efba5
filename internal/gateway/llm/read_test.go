package llm

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

const chat = "POST /v1/chat/completions"

// read calls Read on a request built from "METHOD TARGET", a body and header lines.
func read(line, body string, header ...string) (Request, error) {
	method, target, _ := strings.Cut(line, " ")
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for _, field := range header {
		name, value, _ := strings.Cut(field, ": ")
		r.Header.Add(name, value)
	}
	return Read(r, []byte(body))
}

const isForm = "Content-Type: multipart/form-data; boundary=b"

// form builds a multipart body. The arguments alternate between a part's Content-Disposition
// parameters and its content.
func form(parts ...string) (body string) {
	for i := 0; i < len(parts); i += 2 {
		body += "--b\r\nContent-Disposition: form-data; " + parts[i] + "\r\n\r\n" + parts[i+1] + "\r\n"
	}
	return body + "--b--\r\n"
}

func TestReadExtractsTheModelAndLimits(t *testing.T) {
	for _, tc := range []struct {
		line, body, header string
		want               Request
	}{
		{chat, ` {"model":"a\/b","max_tokens":100,"max_completion_tokens":2e2,"n":3,"stream":null} `, "Content-Type: application/json; charset=UTF-8", Request{API: Chat, Model: "a/b", MaxOutput: 600, Choices: 3}},
		{chat, `{"metadata":{"model":"x","Model":"y"},"model":"a","max_tokens":-1,"models":[]}`, "Content-Type: application/x-www-form-urlencoded", Request{API: Chat, Model: "a"}},
		{"POST /v1/responses", `{"model":"a","background":true,"max_output_tokens":9}`, "", Request{API: Responses, Model: "a", Background: true, MaxOutput: 9}},
		{"POST /v1/messages?beta=true", `{"model":"a","stream":true}`, "", Request{API: Messages, Model: "a", Stream: true}},
		{"POST /openai/deployments/d/chat/completions", `{"model":"a"}`, "", Request{API: Chat, Model: "d", Provider: Azure}},
		{"POST /v1beta/models/g:streamGenerateContent", `{"model":"models/g","generation_config":{"maxOutputTokens":5,"candidate_count":2}}`, "", Request{API: Gemini, Model: "g", Stream: true, MaxOutput: 10, Choices: 2}},
		{"POST /v1/projects/p/publishers/anthropic/models/c@1:rawPredict", `{}`, "", Request{API: Messages, Model: "c@1"}},
		{"POST /model/arn:aws:bedrock:profile%2Fx/converse-stream", `{"inferenceConfig":{"maxTokens":5}}`, "", Request{API: Bedrock, Provider: Amazon, Model: "arn:aws:bedrock:profile/x", Stream: true, MaxOutput: 5}},
		{"POST /v1/engines/e/embeddings", `{}`, "", Request{API: Embeddings, Model: "e"}},
		{"POST /api/chat", `{"model":"a:8b","options":{"num_predict":7}}`, "", Request{Model: "a:8b", MaxOutput: 7}},
		{"POST /v1/audio/transcriptions", form(`name="file"; filename="a"`, "sound", `name="model"`, "w"), isForm, Request{Model: "w"}},
		{"GET /v1/realtime?model=r", "", "Upgrade: websocket", Request{API: Session, Model: "r", Stream: true}},
		{"GET /v1/responses?model=cheap", "", "Upgrade: websocket", Request{API: Session, Stream: true}},
		{"GET /v1/models", "", "Upgrade: h2c", Request{Free: true}},
		{"GET /v1/responses/r1", "", "", Request{Free: true}},
		{"GET /v1beta/models/g:generateContent", `{}`, "X-HTTP-Method-Override: POST", Request{API: Gemini, Model: "g"}},
		{"DELETE /v1/chat/completions", `{"model":"a"}`, "X-Method-Override: post", Request{API: Chat, Model: "a"}},
		{"GET /v1/chat/completions", `{"model":"a"}`, "", Request{API: Chat, Model: "a"}},
		{"POST /deployments/d/chat/completions", `{"model":"a"}`, "", Request{API: Chat, Model: "d", Provider: Azure}},
		{"POST /g:generateContent", `{}`, "", Request{API: Gemini, Model: "g"}},
		{"POST /v1/messages/count_tokens", `{"model":"a"}`, "", Request{Free: true, Model: "a"}},
		{"POST /v1beta/models/g:countTokens", `{}`, "", Request{Free: true, Model: "g"}},
		{"POST /v1/chat/completions;/count_tokens", `{"model":"a"}`, "", Request{Model: "a"}},
		{"POST /v1/chat/completions%3F/files", `{"model":"a"}`, "", Request{Model: "a"}},
	} {
		got, err := read(tc.line, tc.body, tc.header)
		got.Prompt = 0
		got.EscapeBytes = 0
		got.Media = (Media{})
		if err != nil || got != tc.want {
			t.Errorf("%s %s: %+v, %v", tc.line, tc.body, got, err)
		}
	}
}

var ambiguous = []struct{ line, body, header, want string }{
	{chat, `{"model":"a","model":"b"}`, "", "twice"},
	{chat, `{"model":"a","Model":"b"}`, "", "for another"},
	{chat, `{"model":"a","mo_del":"b"}`, "", "for another"},
	{chat, `{"model":"a","\u006dodel":"b"}`, "", "without escapes"},
	{chat, `{"model":"a","ſtream":true}`, "", "ASCII"},
	{chat, `{"model":"a","models":["b"]}`, "", "only one model"},
	{chat, `{"model":["a"]}`, "", "a string"},
	{chat, `{"model":"a\u0000b"}`, "", "printable"},
	{chat, `{"model":" a"}`, "", "blanks"},
	{chat, `{"model":"` + strings.Repeat("a", 600) + `"}`, "", "at most 512"},
	{chat, `{"stream":"true"}`, "", "true or false"},
	{chat, `{"max_tokens":"9000"}`, "", "a number"},
	{chat, `{"stream_options":{"include_usage":true,"include_usage":false}}`, "", "twice"},
	{chat, `{"generationConfig":{},"generation_config":{}}`, "", "twice"},
	{chat, `{"model":"a"}{"model":"b"}`, "", "goes on"},
	{chat, "\xef\xbb\xbf{}", "", "byte order mark"},
	{chat, "{\x00}\x00", "", "not valid JSON"},
	{chat, "\xff\xfe{\x00}\x00", "", "UTF-8"},
	{chat, "{\"x\":\"\xe0\",\"model\":\"a\"}", "", "not valid JSON"},
	{chat, `{"model":"a"/*,"model":"b"*/}`, "", "at byte 12"},
	{chat, `{"x":` + strings.Repeat("[", 100_000), "", "nested"},
	{chat, `{}`, "Content-Type: application/json; charset=utf-7", "charset"},
	{chat, `{}`, "Content-Encoding: gzip", "compressed"},
	{chat, `{"x":"&model=b&"}`, "Content-Type: application/x-www-form-urlencoded", "as a form"},
	{chat + "?model=b", `{"model":"a"}`, "", "same model"},
	{chat + "?Model=a", `{"model":"a"}`, "", "one model clearly"},
	{"POST /v1beta/models/a:generateContent", `{"model":"models/b"}`, "", "same model"},
	{"POST /v1/projects/p/locations/l/endpoints/7:generateContent", `{"model":"b"}`, "", "same model"},
	{"POST /openai/Deployments/a/chat/completions", `{"model":"b"}`, "", "read differently"},
	{"POST /openai//deployments/a/chat/completions", `{"model":"b"}`, "", "read differently"},
	{"POST /openai/./deployments/a/chat/completions", `{"model":"b"}`, "", "read differently"},
	{"POST /openai/deployments//a/chat/completions", `{"model":"b"}`, "", "read differently"},
	{"POST /openai/deployments;x/a/chat/completions", `{"model":"b"}`, "", "read differently"},
	{"POST /v1beta/models/a%253AgenerateContent", `{"model":"b"}`, "", "read differently"},
	{"POST /model/a/converse/.", `{"model":"b"}`, "", "read differently"},
	{"POST /openai/deployments/a/../b/chat/completions", `{}`, "", "read differently"},
	{"POST /model/a%252F..%252Fb/converse", `{}`, "", "read differently"},
	{"GET /v1/realtime?model=a&m%6fdel=b", "", "Upgrade: websocket", "one model"},
	{chat, form(`name="model"`, "a", `name="model"`, "b"), isForm, "one model"},
	{chat, form(`name="x"; name*=UTF-8''y`, "a"), isForm, "one model"},
	{chat, form(`name="model"`, "a", `name="x"`, "\n"+form(`name="model"`, "b")), isForm, "one model"},
	{chat, `{"model":"b"}` + "\r\n" + form(`name="model"`, "a"), isForm, "one model"},
}

func TestAmbiguousRequestsAreRejected(t *testing.T) {
	for _, tc := range ambiguous {
		if got, err := read(tc.line, tc.body, tc.header); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s %.60q: %+v, %v; want %q", tc.line, tc.body, got, err, tc.want)
		}
	}
}

func TestAPromptCountsItsTextAndNotTheBytesOfItsMedia(t *testing.T) {
	blob := strings.Repeat("QUJD", 1<<20)
	for _, tc := range []struct {
		key, value string
		want       int64
	}{
		{"text", strings.Repeat("word", 1000), 1000},
		{"text", strings.Repeat("мира", 1000), 1000},
		{"text", strings.Repeat(`\u043c\u0438\u0440\u0430`, 1000), 1000},
		{"text", strings.Repeat("世界", 1000), 1000},
		{"text", blob, 1 << 20},
		{"data", strings.Repeat("a b ", 5000), 5000},
		{"url", "data:image/png;base64," + blob, 1500},
		{"data", "/9j/" + blob, 1500},
		{"data", "UklGRiQAAABXRUJQ" + blob, 1500},
		{"data", "UklGRiQAAABXQVZF" + blob, 5694},
		{"file_data", "data:application/pdf;base64," + blob, 5694},
	} {
		got, err := read(chat, `{"model":"a","messages":[{"`+tc.key+`":"`+tc.value+`"}]}`)
		if err != nil || got.Prompt < tc.want || got.Prompt > tc.want+3 {
			t.Errorf("%s %.30s: %d, %v; want %d", tc.key, tc.value, got.Prompt, err, tc.want)
		}
	}
}

func TestReadCopiesOnlyTheModel(t *testing.T) {
	r, body := httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil), []byte(`{"model":"gpt","max_tokens":5,"messages":[{"content":"a\n`+strings.Repeat("b", 1<<16)+`"}]}`)
	if n := testing.AllocsPerRun(5, func() { Read(r, body) }); n > 1 {
		t.Errorf("%v allocations", n)
	}
}

// Read must agree with both a case-sensitive and a case-insensitive JSON decoder, and the edit that
// requests usage must change nothing else in the body.
func FuzzReadAgreesWithEncodingJSON(f *testing.F) {
	for _, tc := range ambiguous {
		f.Add(tc.body[:min(len(tc.body), 500)])
	}
	for _, options := range []string{`"x":[-1.5e+3,true,{"y":"\u00e9\n é 12345678"}]`, `"stream_options":null`, `"stream_options":{ }`, `"stream_options":{"a":1}`, `"stream_options":{"include_usage":0}`} {
		f.Add(` {"model":"a","stream":true,"max_tokens":7,` + options + `}`)
	}
	r := httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil)
	f.Fuzz(func(t *testing.T, body string) {
		req, err := Read(r, []byte(body))
		valid := json.Valid([]byte(body)) && utf8.ValidString(body)
		if err != nil || body == "" {
			if valid && strings.Contains(err.Error(), "not valid JSON") && strings.Count(body, "[")+strings.Count(body, "{") < depthMax {
				t.Fatal(err)
			}
			return
		}
		var folded struct {
			Model     string
			Stream    bool
			MaxTokens float64 `json:"max_tokens"`
		}
		exact := decode(body)
		if err := json.Unmarshal([]byte(body), &folded); !valid || err != nil || folded.Model != req.Model || folded.Stream != req.Stream ||
			req.Model != "" && exact["model"] != req.Model || float64(req.MaxOutput) < min(folded.MaxTokens, outputMax) {
			t.Fatalf("%+v, but encoding/json has %+v, %v", req, folded, err)
		}
		if req.Stream {
			options, _ := exact["stream_options"].(map[string]any)
			if options == nil {
				options = map[string]any{}
			}
			options["include_usage"], exact["stream_options"] = true, options
		}
		if changed := body[:req.UsageSplice.At] + req.UsageSplice.Text + body[req.UsageSplice.At+req.UsageSplice.Cut:]; !reflect.DeepEqual(decode(changed), exact) {
			t.Fatalf("became %s", changed)
		}
	})
}

func decode(text string) (object map[string]any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	d.Decode(&object)
	return object
}

func BenchmarkRead(b *testing.B) {
	r, body := httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil), []byte(`{"model":"a","messages":[{"url":"data:image/png;base64,`+strings.Repeat("QUJD", 1<<20)+`"}]}`)
	b.SetBytes(int64(len(body)))
	for b.Loop() {
		Read(r, body)
	}
}
