package gate

import (
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/proxy"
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

// KeepsBodies reports whether the listener may buffer entire request bodies in memory. A reload
// that changes the result needs a new Server.
func (c Config) KeepsBodies() bool {
	return len(c.Backends) > 0 && (c.style() == answer.WithError || c.Wait > 0 || haveBudgets(c.Backends) ||
		slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Wait > 0 || haveBudgets(r.Backends) }))
}

// bodyModeOf returns the body handling that a request's charges and backends require.
func (g *Gate) bodyModeOf(c *call, charges []charging.Charge) bodyMode {
	switch {
	case c.Exempt || c.Denied:
	case c.countsTokens(charges) && g.prices() != nil:
		return bodyRequired
	case c.countsTokens(charges):
		return bodyParsed
	case c.Backends.Several && c.Backends.Charges != nil:
		return bodyBuffered
	}
	return bodyStreamed
}

// countsTokens reports whether any of charges, or any charge of the request's backends, is measured
// in model tokens.
func (c *call) countsTokens(charges []charging.Charge) bool {
	some := func(list []charging.Charge) bool { return slices.ContainsFunc(list, charging.Charge.CountsTokens) }
	return some(charges) || slices.ContainsFunc(c.Backends.Charges, some)
}

// readModelRequest parses the request as a call to a language model. It returns false if it has set
// c.Problem.
func (c *call) readModelRequest(p *proxy.Proxy, w http.ResponseWriter, r *http.Request, how bodyMode) bool {
	if how == bodyRequired && proxy.IsCall(r) {
		c.Parsed.Problem = "the limits here depend on the model, which cannot be read from a call of gRPC or Connect"
		return true
	}
	if mayBeUnbounded(r) {
		if llm.UsesNoTokens(r) { // for example, a file upload for the provider to store
			if ask, _ := llm.Read(r, nil); ask.Free {
				c.Parsed.LLM = new(ask)
			}
		}
		if c.Parsed.LLM != nil || how != bodyRequired {
			return true
		}
	}
	if !c.BufferBody(p, w, r) || how == bodyBuffered {
		return c.Problem == nil
	}
	ask, err := llm.Read(r, c.Body.Bytes())
	if err == nil {
		c.Parsed.LLM = &ask
	} else if how == bodyRequired {
		c.Parsed.Problem = err.Error()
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
