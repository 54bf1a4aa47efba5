package jobs

import "github.com/subak-io/subak/internal/gateway/llm"

// ResultReader reads the results of a batch, which have one line of JSON for each call.
type ResultReader struct{ nested nestedReader }

// NewResultReader returns a reader that calls visit for each successful call.
func NewResultReader(visit func(*llm.Tally)) *ResultReader {
	r := &ResultReader{nestedReader{roots: []string{".response.body", ".result.message"}, onEnd: func(response *llm.ResponseReader) {
		if !response.Failed() {
			t := response.Reported()
			t.Usage.Tier = BatchTier
			visit(&t)
		}
	}}}
	r.nested.init()
	return r
}

// Write reads the next piece of the body.
func (r *ResultReader) Write(p []byte) { r.nested.scan.Write(p) }

// Plausible reports whether the body so far has at least one line, and does not end inside a response.
func (r *ResultReader) Plausible() bool {
	return r.nested.scan.Documents > 0 && r.nested.current == nil
}
