package gate

import (
	"fmt"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/answer"
)

const (
	statusField   = "X-Subak-Status"   // the status a proxy should give the client
	decisionField = "X-Subak-Decision" // debug: why
)

// writeProblem sends an error response other than a rate limit refusal.
func (g *Gate) writeProblem(w http.ResponseWriter, r *http.Request, status int, detail string) {
	g.addOwn(w.Header(), r)
	g.style.ProblemTo(w, r, status, detail)
}

// refuse answers a request that was not admitted.
func (g *Gate) refuse(w http.ResponseWriter, r *http.Request, d decision) {
	switch {
	case d.problem != "":
		g.writeProblem(w, r, http.StatusBadRequest, d.problem)
		return
	case d.to == nil:
		g.writeProblem(w, r, http.StatusForbidden, "no rule matches this request")
		return
	}
	g.addOwn(w.Header(), r)
	g.debug(w.Header(), d)
	no := g.refusal(d)
	no.Request = r
	d.to.answers.Refuse(w, no)
}

// requestOrigin is the value of an added field that stands for the request's Origin.
const requestOrigin = "$http_origin"

// addOwn adds Config.AddHeaders to a response that the gate makes itself.
func (g *Gate) addOwn(h http.Header, r *http.Request) {
	for name, value := range g.added {
		if value[0] == requestOrigin {
			if value = r.Header["Origin"]; len(value) != 1 {
				continue
			}
		}
		h[name] = value[:1:1]
	}
}

// preflight reports whether a request is a CORS preflight.
func preflight(f *facts) bool {
	return f.method == http.MethodOptions && len(f.header["Origin"]) > 0 && len(f.header["Access-Control-Request-Method"]) > 0
}

func (g *Gate) refusal(d decision) answer.Refusal {
	r := answer.Refusal{
		Wait: d.to.limiter.StaggeredRetryAfter(d.now, d.request), Never: answer.Never(d.verdict.Reason), Fields: g.cfg.Headers,
	}
	if most := uint64(g.cfg.RetryJitter / time.Second); most > 0 && g.deps.Rand != nil {
		r.Jitter = time.Duration(g.deps.Rand()%(most+1)) * time.Second
	}
	if r.Fields != HeadersOff {
		r.Quota = d.to.limiter.QuotaRequest(d.now, d.request)
	}
	return r
}

// quota writes the quota fields of a request that was admitted.
func (g *Gate) quota(h http.Header, d decision) {
	if g.cfg.Headers != HeadersOff && d.to != nil {
		d.to.answers.Admit(h, g.cfg.Headers, d.to.limiter.QuotaRequest(d.now, d.request))
	}
}

func (g *Gate) debug(h http.Header, d decision) {
	if !g.cfg.Debug {
		return
	}
	if d.to == nil {
		h[decisionField] = []string{"reason=unknown"}
		return
	}
	h[decisionField] = []string{fmt.Sprintf("budget=%q, class=%q, cost=%d, reason=%s, from=%d",
		d.to.budget, d.to.class, d.cost, d.verdict.Reason, d.verdict.From)}
}
