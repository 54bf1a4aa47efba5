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
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// OpenAI's completion streams report their usage only if the request sets
// stream_options.include_usage, and the SDKs do not set it. With Terms.AskUsage, the gate sets it.
// The gate also removes the extra usage event from the response, because that event has no choices,
// and clients commonly read choices[0] of every event.

// requestUsage adds include_usage to the outgoing request, if a charge has AskUsage and the stream
// would otherwise report no usage.
func (m *Measurement) requestUsage() {
	i := slices.IndexFunc(m.meters, func(one chargeMeter) bool { return one.variable.terms.AskUsage })
	if m.llmRequest == nil || m.llmRequest.UsageSplice.Text == "" {
		return
	}
	change := m.llmRequest.UsageSplice
	if m.usageSkipped = i >= 0 && m.meters[i].variable.rejectsUsageOption.has(m.llmRequest.Model); i < 0 || m.usageSkipped {
		change = llm.Splice{} // undo any edit made for an earlier backend
	}
	m.usageRequested = m.x.Splice(change.At, change.Cut, change.Text) && change.Text != ""
}

// maxErrorBytes is how much of an error response is searched for "stream_options".
const maxErrorBytes = 4 << 10

// RetryWithoutUsageOption reports whether a backend rejected the stream_options field that the gate
// added, as Mistral and some older servers do. If so, it restores the client's original request so
// that it can be sent again.
func (m *Measurement) RetryWithoutUsageOption(res *http.Response) bool {
	if m == nil || !m.usageRequested || res == nil {
		return false
	}
	rejectedAsInvalid := res.StatusCode == http.StatusBadRequest || res.StatusCode == http.StatusUnprocessableEntity
	if !rejectedAsInvalid {
		return false
	}
	body := bufio.NewReaderSize(res.Body, maxErrorBytes)
	res.Body = proxy.WithReader(res.Body, body)
	if text, _ := body.Peek(maxErrorBytes); !bytes.Contains(text, []byte("stream_options")) || !m.x.Again() {
		return false
	}
	m.x.Splice(0, 0, "")
	m.usageRequested, m.usageSkipped = false, true
	return true
}

// updateUsageSupport records that a model rejects stream_options, so that later calls omit the
// field. The record is kept only as long as the model's responses report their usage even without
// the field. A client therefore cannot provoke an error that turns off usage reporting for other
// clients.
func (m *Measurement) updateUsageSupport(t *VariableCost, outcome cost.Outcome) {
	if m.usageSkipped && (outcome == cost.Measured || outcome == cost.Unreported) {
		t.rejectsUsageOption.set(m.llmRequest.Model, outcome == cost.Measured)
	}
}

// modelSet is a small, lossy set of model names. A hash collision evicts the earlier name.
type modelSet [64]atomic.Uint64

func (s *modelSet) has(name string) bool {
	hash := xxhash.Sum64String(name)
	return s[hash%uint64(len(s))].Load() == hash
}

func (s *modelSet) set(name string, in bool) {
	hash := xxhash.Sum64String(name)
	if in {
		s[hash%uint64(len(s))].Store(hash)
	} else {
		s[hash%uint64(len(s))].CompareAndSwap(hash, 0)
	}
}

func hideUsage(res *http.Response) {
	lines := bufio.NewScanner(res.Body)
	lines.Split(splitEventLines)
	res.Body = proxy.WithReader(res.Body, &usageFilter{lines: lines})
	res.ContentLength = -1
	res.Header.Del("Content-Length")
}

// usageFilter forwards an event stream, and drops events that contain only usage.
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

// splitEventLines is a bufio.SplitFunc that returns each line with its terminator (CR, LF or CRLF).
// It does not wait for an LF after a CR, and returns long lines in several parts.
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
