package llm

import "testing"

func TestARequestThatMayRunInferenceIsNeverFree(t *testing.T) {
	const body = `{"model":"a","input":"hello"}`
	for _, tc := range []struct {
		line, body string
		free       bool
	}{
		{"GET /v1/images/generations", body, false},
		{"GET /api/chat", body, false},
		{"GET /v1/Chat/Completions", body, false},
		{"GET /v1/chat/completions;x", body, false},
		{"HEAD /v1/audio/speech", body, false},
		{"OPTIONS /generate", body, false},
		{"DELETE /api/generate", body, false},
		{"GET /v1beta/models/g:generateContent?contents.parts.text=hello", "", false},
		{"GET /v1/completions?%24httpMethod=POST", "", false},
		{"GET /v1/completions?_method=POST", "", false},
		{"GET /v1/engines/e/completions/browser_stream?prompt=hello", "", false},
		{"POST /v1/chat/completions:files", body, false},
		{"POST /v1/chat/completions/files", body, false},
		{"POST /v1beta/models/g:generateContent/cancel", body, false},

		{"GET /v1/chat/completions?model=a&limit=5", "", true},
		{"GET /v1/models/ft:gpt-4o:org", "", true},
		{"GET /v1beta/files/f:download?alt=media", "", true},
		{"DELETE /v1/files/f", "{}", true},
		{"DELETE /api/delete", body, true},
		{"POST /v1/responses/input_tokens", body, true},
		{"POST /v1/responses/r1/cancel", "", true},
		{"POST /v1beta/batches/b:cancel", "", true},
	} {
		if req, _ := read(tc.line, tc.body); req.Free != tc.free {
			t.Errorf("%s %s: free is %v", tc.line, tc.body, req.Free)
		}
	}
}
