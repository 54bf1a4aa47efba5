package gate

import (
	"bufio"
	"net"
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/shadowlog"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/accesslog"
)

// recorder wraps a ResponseWriter to capture the status, size and duration of the response for the
// access log.
type recorder struct {
	http.ResponseWriter
	began   time.Time
	status  int
	bytes   int64
	problem *proxy.Problem // set if the gate itself sent an error response
	ended   bool           // the handler returned normally; the proxy aborts a response by panicking
}

func (w *recorder) WriteHeader(status int) {
	if status >= http.StatusOK && w.status == 0 {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *recorder) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p)
	w.bytes += int64(n)
	return n, err
}

func (w *recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
	}
	return c, buffered, err
}

// Unwrap lets an http.ResponseController flush and set deadlines.
func (w *recorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// serveLogged calls serve and writes an access log entry for the request.
func (g *Gate) serveLogged(w http.ResponseWriter, r *http.Request, c *call) {
	rec := &recorder{ResponseWriter: w, began: time.Now()}
	defer g.logAccess(rec, r, c)
	g.serve(rec, r, c)
	rec.ended = true
}

func (g *Gate) logAccess(w *recorder, r *http.Request, c *call) {
	if c.wait.undecided { // its proxy sends it again
		return
	}
	e := accesslog.Entry{Listener: g.cfg.Name, Frontend: "proxy", Status: w.status, Bytes: w.bytes, Cut: !w.ended, Backend: c.backend}
	if g.isCheck(r) || len(g.cfg.Backends) == 0 {
		e.Frontend = "check"
	}
	c.explain(&e, w.problem)
	if c.bill.Prediction == nil && !g.deps.Access.Records(e.Decision, c.wait.took) {
		return
	}
	f := &c.Parsed
	if f.Method == "" { // the request was rejected before it was parsed
		f.Read(r, &g.trust)
	}
	e.Challenged = c.visitor.challenged
	e.Client = f.Client
	e.Method = f.Method
	e.Host = f.Host
	e.Path = f.Path
	if agents := r.Header["User-Agent"]; len(agents) > 0 {
		e.UserAgent = agents[0]
	}
	if parents := r.Header["Traceparent"]; len(parents) == 1 {
		e.Traceparent = parents[0]
	}
	e.Took, e.Waited = time.Since(w.began), c.wait.took
	e.Time = w.began.Add(e.Took)
	shadowlog.Write(g.deps.Access, &e, c.bill.Prediction)
}

// explain fills in the log entry's budget, class, tenant and cost, and the decision with its cause.
// problem may be nil.
func (c *call) explain(e *accesslog.Entry, problem *proxy.Problem) {
	e.Tenant = c.Parsed.Team
	if !c.bill.Free() {
		charge, ticket := c.bill.PrimaryForLog()
		e.Budget = charge.To.Budget
		e.Class = charge.To.Name
		e.Tenant = ticket.Request.Name
		e.Cost = ticket.Request.Cost
		if why := ticket.Cause(); why != cause.None && !c.keyRefused {
			e.Cause = why.String()
		}
	}
	c.keyCheck.Outcome().Log(e)
	e.Decision, e.Detail = accesslog.Refused, c.Parsed.Problem
	if problem != nil {
		e.Detail = problem.Detail
	}
	switch {
	case c.verdict == http.StatusOK && e.Cause == "":
		e.Decision = accesslog.Admitted
	case c.verdict == http.StatusOK:
		e.Decision = accesslog.Shadowed
	case c.verdict == http.StatusTooManyRequests, c.keyRefused:
	case c.verdict == http.StatusUnauthorized:
		e.Cause = accesslog.Unauthorized
	case c.verdict == http.StatusForbidden:
		e.Cause = accesslog.NoRule
	case problem != nil && problem.Retry:
		e.Cause = accesslog.Busy
	case c.model.Isolated:
		e.Cause = accesslog.Isolation
	default:
		e.Cause = accesslog.BadRequest
	}
}
