package charging

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// OpenAI's completion streams report their usage only if the request sets
// stream_options.include_usage, and the SDKs do not. With Terms.AskUsage the gate sets it.
// It also removes the event that this adds, because that event has no choices, and clients
// commonly read choices[0] of every event.

// requestUsage changes the outgoing request, if a charge wants that and its stream needs it.
func (m *Measurement) requestUsage() {
	i := slices.IndexFunc(m.meters, func(one chargeMeter) bool { return one.variable.terms.AskUsage })
	if m.llmRequest == nil || m.llmRequest.UsageSplice.Text == "" {
		return
	}
	change := m.llmRequest.UsageSplice
	if m.usageSkipped = i >= 0 && m.meters[i].variable.rejectsUsageOption.has(m.llmRequest.Model); i < 0 || m.usageSkipped {
		change = llm.Splice{} // an earlier backend may have been asked
	}
	m.usageRequested = m.x.Splice(change.At, change.Cut, change.Text) && change.Text != ""
}

// maxErrorBytes is how much of an error is searched for the field's name.
const maxErrorBytes = 4 << 10

// RetryWithoutUsageOption reports whether a backend has refused the field that the gate added, as Mistral and some
// older servers do. The request is then ready to be sent again as the client wrote it.
func (m *Measurement) RetryWithoutUsageOption(res *http.Response) bool {
	if m == nil || !m.usageRequested || res == nil || res.StatusCode != http.StatusBadRequest && res.StatusCode != http.StatusUnprocessableEntity {
		return false
	}
	body := bufio.NewReaderSize(res.Body, maxErrorBytes)
	res.Body = readCloser{body, res.Body}
	if text, _ := body.Peek(maxErrorBytes); !bytes.Contains(text, []byte("stream_options")) || !m.x.Again() {
		return false
	}
	m.x.Splice(0, 0, "")
	m.usageRequested, m.usageSkipped = false, true
	return true
}

// updateUsageSupport spares later calls the refusal, but only while the model states its usage unasked. So
// no client can provoke an error that hides the usage of others.
func (m *Measurement) updateUsageSupport(t *VariableCost, outcome cost.Outcome) {
	if m.usageSkipped && (outcome == cost.Measured || outcome == cost.Unreported) {
		t.rejectsUsageOption.set(m.llmRequest.Model, outcome == cost.Measured)
	}
}

// modelSet is a small set of names. One that loses its slot to another is forgotten.
type modelSet [64]atomic.Uint64

func (s *modelSet) has(name string) bool {
	hash := xxhash.Sum64String(name)
	return s[hash%uint64(len(s))].Load() == hash
}

func (s *modelSet) set(name string, in bool) {
	if hash := xxhash.Sum64String(name); in {
		s[hash%uint64(len(s))].Store(hash)
	} else {
		s[hash%uint64(len(s))].CompareAndSwap(hash, 0)
	}
}

type readCloser struct {
	io.Reader
	io.Closer
}

func hideUsage(res *http.Response) {
	lines := bufio.NewScanner(res.Body)
	lines.Split(splitEventLines)
	res.Body = readCloser{&usageFilter{lines: lines}, res.Body}
	res.ContentLength = -1
	res.Header.Del("Content-Length")
}

// usageFilter passes on the lines of an event stream, but for an event with only the usage.
type usageFilter struct {
	lines *bufio.Scanner
	rest  []byte
}

func (f *usageFilter) Read(p []byte) (int, error) {
	for dropped := false; len(f.rest) == 0; {
		if !f.lines.Scan() {
			return 0, cmp.Or(f.lines.Err(), io.EOF)
		}
		f.rest = f.lines.Bytes()
		if dropped = onlyUsage(f.rest) || dropped && len(bytes.TrimSpace(f.rest)) == 0; dropped {
			f.rest = nil
		}
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

// splitEventLines returns each line with its end, which is CR, LF or both. It does not wait for the LF
// after a CR, and passes a long line on in parts.
func splitEventLines(data []byte, atEOF bool) (n int, line []byte, _ error) {
	const partBytes = 4 << 10
	switch end := bytes.IndexAny(data, "\r\n"); {
	case end >= 0 && bytes.HasPrefix(data[end:], []byte("\r\n")):
		n = end + 2
	case end >= 0:
		n = end + 1
	case len(data) >= partBytes || atEOF && len(data) > 0:
		n = len(data)
	default:
		return 0, nil, nil
	}
	return n, data[:n], nil
}

func onlyUsage(line []byte) bool {
	data, isData := bytes.CutPrefix(line, []byte("data:"))
	if !isData || !bytes.Contains(data, []byte(`"total_tokens"`)) {
		return false
	}
	var event struct {
		Choices []struct{}
		Usage   *struct{}
	}
	return json.Unmarshal(data, &event) == nil && len(event.Choices) == 0 && event.Usage != nil
}
