package llm

import (
	"net/http"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// Repeatable reports whether a request may be sent again although a server may have processed it.
// That holds if it only fetches, or only asks a model for an answer. A batch, a fine-tuning job or a
// call that goes on in the background would exist twice. ask is nil if body has not been read.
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
		if req = &read; err != nil {
			return false
		}
	}
	// Without a model, a word such as messages may mean anything. A server of one model needs no name.
	return !req.Background && (req.Model != "" || strings.HasSuffix(r.URL.Path, "/chat/completions"))
}

// isOtherInferencePath knows the paths outside the APIs whose answer is all that a model makes.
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
