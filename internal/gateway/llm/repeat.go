package llm

import (
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// Repeatable reports whether a request is safe to retry even if a server may have processed it.
// That is true of reads and of synchronous inference. Retrying a batch, a fine-tuning job or a
// background call would create a duplicate. req is nil if body has not been parsed yet.
func Repeatable(r *http.Request, req *Request, body []byte) bool {
	if methodoverride.Of(r.Header, r.URL.RawQuery) != nil {
		return false
	}
	if r.Method != http.MethodPost {
		return r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
	}
	api := routeAsWritten(r.URL.Path).api
	if api == Other && !isOtherInferencePath(r.URL.Path) {
		return false
	}
	if req == nil {
		read, err := Read(r, body)
		req = &read
		if err != nil {
			return false
		}
	}
	// If the request names no model, a path such as /messages may belong to an unrelated API, where
	// a retry is unsafe. Chat completions are the exception, because single-model servers require
	// no model name.
	return !req.Background && (req.Model != "" || strings.HasSuffix(r.URL.Path, "/chat/completions"))
}

// isOtherInferencePath recognizes inference endpoints that apiOf does not cover, and whose only
// effect is their response.
func isOtherInferencePath(path string) bool {
	dir, last := cutLast(strings.TrimSuffix(path, "/"))
	_, parent := cutLast(dir)
	switch parent + "/" + last {
	case "images/generations", "images/edits", "images/variations", "audio/speech", "audio/transcriptions", "audio/translations",
		"responses/compact", "api/chat", "api/generate", "v1/chat", "v2/chat", "v1/generate":
		return true
	}
	return strings.HasSuffix(last, ":predict")
}
