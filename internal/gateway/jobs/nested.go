package jobs

import (
	"bytes"

	"github.com/subak-io/subak/internal/base/jsonscan"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// nestedReader reads each object at certain paths of a body as a separate response of a model.
type nestedReader struct {
	scan  jsonscan.Scanner
	roots []string
	// onValue may be nil. Its path is relative to the object.
	onValue func(path, head []byte)
	onEnd   func(*llm.ResponseReader)

	current *llm.ResponseReader // nil between objects
}

func (r *nestedReader) init() {
	r.scan.Found = r.found
	r.scan.Closed = r.closed
	r.scan.MaskDots = true
}

func (r *nestedReader) inside(path []byte) ([]byte, bool) {
	for _, root := range r.roots {
		if rest, ok := bytes.CutPrefix(path, []byte(root)); ok && (len(rest) == 0 || rest[0] == '.') {
			return rest, true
		}
	}
	return nil, false
}

func (r *nestedReader) found(path, head []byte, weight int64) {
	if path, _ = r.inside(path); len(path) == 0 || string(head) == "null" {
		return
	}
	if r.current == nil {
		r.current = llm.NewResponseReader(llm.LettersPerToken)
	}
	r.current.FoundIn(&r.scan, path, head, weight)
	if r.onValue != nil {
		r.onValue(path, head)
	}
}

func (r *nestedReader) closed(path []byte) {
	path, ok := r.inside(path)
	if !ok || r.current == nil {
		return
	}
	r.current.ClosedIn(path)
	if len(path) == 0 {
		r.onEnd(r.current)
		r.current = nil
	}
}
