package modelcall

import (
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// bodyMode says whether a request body must be buffered or parsed before the request is forwarded.
type bodyMode uint8

const (
	// bodyStreamed forwards the body as it arrives.
	bodyStreamed bodyMode = iota
	// bodyBuffered buffers the body, because it may have to be sent to a second backend.
	bodyBuffered
	// bodyParsed parses the body to estimate its cost or to modify it. A body that cannot be parsed
	// is forwarded unchanged.
	bodyParsed
	// bodyRequired parses the body to select a rule, a key limit or a price. A body that cannot be
	// parsed is refused.
	bodyRequired
)

// bodyModeOf returns the body handling that a request's charges and backends require.
func (c *Call) bodyModeOf(in *incoming.Request, charges []charging.Charge) bodyMode {
	switch {
	case in.Exempt || in.Denied:
	case countsTokens(in, charges) && c.prices() != nil:
		return bodyRequired
	case countsTokens(in, charges):
		return bodyParsed
	case in.Backends.Several && in.Backends.Charges != nil:
		return bodyBuffered
	}
	return bodyStreamed
}

// countsTokens reports whether any of charges, or any charge of the request's backends, is measured
// in model tokens.
func countsTokens(in *incoming.Request, charges []charging.Charge) bool {
	some := func(list []charging.Charge) bool { return slices.ContainsFunc(list, charging.Charge.CountsTokens) }
	return some(charges) || slices.ContainsFunc(in.Backends.Charges, some)
}

// readModelRequest parses the request as a call to a language model. It returns false if it has set
// in.Problem.
func (c *Call) readModelRequest(w http.ResponseWriter, r *http.Request, in *incoming.Request, how bodyMode) bool {
	if how == bodyRequired && proxy.IsCall(r) {
		in.Parsed.Problem = "the limits here depend on the model, which cannot be read from a call of gRPC or Connect"
		return true
	}
	if mayBeUnbounded(r) {
		if llm.UsesNoTokens(r) { // for example, a file upload for the provider to store
			if ask, _ := llm.Read(r, nil); ask.Free {
				c.request = new(ask)
				in.Parsed.Model = ask.Model
			}
		}
		if c.request != nil || how != bodyRequired {
			return true
		}
	}
	if !in.BufferBody(c.Proxy, w, r) || how == bodyBuffered {
		return in.Problem == nil
	}
	ask, err := llm.Read(r, in.Body.Bytes())
	if err == nil {
		c.request = &ask
		in.Parsed.Model = ask.Model
	} else if how == bodyRequired {
		in.Parsed.Problem = err.Error()
	}
	return true
}

// mayBeUnbounded reports whether the body may be a large file or the client's half of a
// bidirectional stream.
func mayBeUnbounded(r *http.Request) bool {
	if r.ContentLength >= 0 && r.ContentLength <= proxy.BodyMax {
		return false
	}
	kind, _, _ := strings.Cut(strings.ToLower(r.Header.Get("Content-Type")), ";")
	kind = strings.TrimSpace(kind)
	return kind != "" && kind != "application/json"
}
