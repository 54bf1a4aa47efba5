package gate

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/charging"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// bodyMode is what a request's body is needed for.
type bodyMode uint8

const (
	// bodyStreamed bodies are sent as they arrive.
	bodyStreamed bodyMode = iota
	// bodyBuffered bodies may have to go to a second backend.
	bodyBuffered
	// bodyParsed bodies give an estimate, or are changed. One that cannot be read is sent as it is.
	bodyParsed
	// bodyRequired bodies decide a rule, a key limit or a price. One that cannot be read is refused.
	bodyRequired
)

// KeepsBodies reports whether the listener may hold whole bodies in memory. A reload that changes
// this needs a new Server.
func (c Config) KeepsBodies() bool {
	return len(c.Backends) > 0 && (c.style() == answer.WithError || c.Wait > 0 || haveBudgets(c.Backends) ||
		slices.ContainsFunc(c.Rules, func(r Rule) bool { return r.Wait > 0 || haveBudgets(r.Backends) }))
}

// bodyModeOf returns what the charges and the backends of a call need of its body.
func (g *Gate) bodyModeOf(c *call, charges []charging.Charge) bodyMode {
	switch {
	case c.exempt || g.denies(c):
	case c.countsTokens(charges) && g.prices() != nil:
		return bodyRequired
	case c.countsTokens(charges):
		return bodyParsed
	case c.backends.several && c.backends.charges != nil:
		return bodyBuffered
	}
	return bodyStreamed
}

// countsTokens reports whether the charges of a call, or those of a backend, measure tokens.
func (c *call) countsTokens(charges []charging.Charge) bool {
	some := func(list []charging.Charge) bool { return slices.ContainsFunc(list, charging.Charge.CountsTokens) }
	return some(charges) || slices.ContainsFunc(c.backends.charges, some)
}

// bufferBody holds the request's body in memory until it is answered, and may wait for room. It may be
// called again. From then on, net/http notices if an HTTP/1 client hangs up.
func (c *call) bufferBody(p *proxy.Proxy, w http.ResponseWriter, r *http.Request) bool {
	if c.body == nil && c.problem == nil {
		c.body, c.problem = p.Keep(w, r, cmp.Or(c.request.Team, c.request.ClientName()))
		c.bodyRead = c.body != nil || c.problem != nil
	}
	return c.problem == nil
}

// readModelRequest finds what the request asks of a model. It reports false if it has set c.problem.
func (c *call) readModelRequest(p *proxy.Proxy, w http.ResponseWriter, r *http.Request, how bodyMode) bool {
	if how == bodyRequired && proxy.IsCall(r) {
		c.request.Problem = "the limits here depend on the model, which cannot be read from a call of gRPC or Connect"
		return true
	}
	if mayBeUnbounded(r) {
		if llm.UsesNoTokens(r) { // a file for the provider to store
			if ask, _ := llm.Read(r, nil); ask.Free {
				c.request.Ask = new(ask)
			}
		}
		if c.request.Ask != nil || how != bodyRequired {
			return true
		}
	}
	if !c.bufferBody(p, w, r) || how == bodyBuffered {
		return c.problem == nil
	}
	ask, err := llm.Read(r, c.body.Bytes())
	if err == nil {
		c.request.Ask = &ask
	} else if how == bodyRequired {
		c.request.Problem = err.Error()
	}
	return true
}

// mayBeUnbounded reports whether a body may be a large file or one half of a conversation.
func mayBeUnbounded(r *http.Request) bool {
	if r.ContentLength >= 0 && r.ContentLength <= proxy.BodyMax {
		return false
	}
	kind, _, _ := strings.Cut(strings.ToLower(r.Header.Get("Content-Type")), ";")
	kind = strings.TrimSpace(kind)
	return kind != "" && kind != "application/json"
}
