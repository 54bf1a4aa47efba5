package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

type route struct {
	path   string
	method string // GET includes HEAD
	scope  scope
	serve  http.HandlerFunc
}

func (s *Server) routes() []route {
	list := []route{
		{"/{$}", http.MethodGet, public, serveFile("index.html")},
		{"/ui/{file}", http.MethodGet, public, func(w http.ResponseWriter, r *http.Request) { serveFile(r.PathValue("file"))(w, r) }},
		{rootPath, http.MethodGet, public, s.serveRoot},
		{"/v1/status", http.MethodGet, private, s.serveStatus},
		{api.AccessPath, http.MethodGet, private, s.serveAccess},
		{"/v1/shares", http.MethodGet, private, s.serveShares},
		{"/v1/steering", http.MethodGet, private, s.serveSteering},
		{"/v1/events", http.MethodGet, private, s.serveEvents},
		{"/v1/history", http.MethodGet, private, s.serveHistory},
		{api.OverviewPath, http.MethodGet, private, s.serveOverview},
		{api.MatchesPath, http.MethodGet, private, s.serveMatches},
		{api.OverloadPath, http.MethodGet, private, s.serveOverload},
		{"/v1/explain", http.MethodGet, private, s.serveExplain},
		{"/v1/tenants", http.MethodGet, private, s.serveTenants},
		{api.UsagePath, http.MethodGet, private, s.serveUsage},
		{api.LossesPath, http.MethodGet, private, s.serveLosses},
		{api.AcceptLossesPath, http.MethodPost, private, s.serveAcceptLosses},
		{"/v1/freeze", http.MethodPost, private, s.serveFreeze(true)},
		{"/v1/unfreeze", http.MethodPost, private, s.serveFreeze(false)},
		{api.CorrectPath, http.MethodPost, private, s.serveCorrect},
		{"/v1/reach", http.MethodPost, private, s.serveReach},
		{"/v1/change", http.MethodGet, private, s.serveProgress},
		{applyPath, http.MethodPost, private, s.serveChange},
		{"/v1/promote", http.MethodPost, private, s.serveEndTrial(true)},
		{"/v1/abandon", http.MethodPost, private, s.serveEndTrial(false)},
		{"/healthz", http.MethodGet, probe, serveProbe(s.backend.Healthy)},
		{"/readyz", http.MethodGet, probe, serveProbe(s.backend.Ready)},
		{"/", http.MethodGet, public, serveNotFound},
	}
	list = slices.Concat(list, s.keyRoutes(), s.snapshotRoutes(), profileRoutes())
	if s.cfg.Gatherer != nil {
		// Compression is half the cost of a scrape and gains nothing on loopback.
		opts := promhttp.HandlerOpts{MaxRequestsInFlight: 4, DisableCompression: !s.address.exposed()}
		metrics := promhttp.HandlerFor(s.cfg.Gatherer, opts)
		list = append(list, route{"/metrics", http.MethodGet, private, metrics.ServeHTTP})
	}
	return list
}

// handler is the mux with the guard in front of every route.
func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	for _, r := range s.routes() {
		mux.Handle(r.path, s.guarded(r))
	}
	return mux
}

// guarded wraps a route's handler with the security headers, the authorization check, the method
// check and the body size limit.
func (s *Server) guarded(rt route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w.Header())
		if no := s.guard.check(r, rt.requiredScope()); no != nil {
			s.metrics.refused.WithLabelValues(no.reason).Inc()
			if no.status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", `Bearer realm="subak"`)
			}
			fail(w, no.status, no.text)
			return
		}
		if r.Method != rt.method && !(r.Method == http.MethodHead && rt.method == http.MethodGet) {
			w.Header().Set("Allow", rt.method)
			fail(w, http.StatusMethodNotAllowed, "use "+rt.method)
			return
		}
		maxBytes := int64(bodyBytesMax)
		if rt.path == applyPath {
			maxBytes = changeBytesMax
		} else if strings.HasPrefix(rt.path, api.KeyUsagePath) {
			maxBytes = api.KeyUsageBytesMax
		} else if strings.HasPrefix(rt.path, api.KeysPath) {
			maxBytes = keyBytesMax
		} else if strings.HasPrefix(rt.path, api.SnapshotPath) {
			maxBytes = math.MaxInt64 // a snapshot is streamed, so its size needs no limit
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxBytes)
		if rt.scope == private {
			s.conns.serveProtected(w, r, rt.serve)
		} else {
			rt.serve(w, r)
		}
	})
}

func (s *Server) serveShares(w http.ResponseWriter, _ *http.Request) {
	reply(w, http.StatusOK, s.backend.Shares())
}

// serveReach runs the reachability test. The route is a POST because the test sends packets.
func (s *Server) serveReach(w http.ResponseWriter, r *http.Request) {
	found, err := s.backend.Reach(r.Context())
	writeResult(w, found, err, http.StatusInternalServerError)
}

func (s *Server) serveSteering(w http.ResponseWriter, _ *http.Request) {
	view, err := s.backend.Steering()
	writeResult(w, view, err, http.StatusInternalServerError)
}

func (s *Server) serveHistory(w http.ResponseWriter, r *http.Request) {
	var budget string
	if !queryName(w, r, "budget", &budget) {
		return
	}
	past, ok := s.hub.history.of(budget)
	if !ok {
		fail(w, http.StatusNotFound, "no such budget")
		return
	}
	reply(w, http.StatusOK, past)
}

func (s *Server) serveOverload(w http.ResponseWriter, r *http.Request) {
	var budget string
	switch {
	case !queryName(w, r, "budget", &budget):
	case s.cfg.Overload == nil:
		reply(w, http.StatusOK, api.Overload{List: []api.Overloaded{}})
	default:
		reply(w, http.StatusOK, s.cfg.Overload(r.Context(), budget))
	}
}

func (s *Server) serveExplain(w http.ResponseWriter, r *http.Request) {
	var budget, class, node string
	if !queryName(w, r, "budget", &budget) || !queryName(w, r, "class", &class) || !queryName(w, r, "node", &node) {
		return
	}
	if budget == "" || class == "" {
		fail(w, http.StatusBadRequest, "budget and class are required: use ?budget=B&class=C, and add &node=N for another node")
		return
	}
	e, err := s.backend.Explain(budget, class, node)
	writeResult(w, e, err, http.StatusInternalServerError)
}

func (s *Server) serveFreeze(on bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.backend.Freeze(on); err != nil {
			fail(w, http.StatusInternalServerError, err.Error())
			return
		}
		s.log.Warn("kill switch", "frozen", on, "from", r.RemoteAddr)
		s.hub.sampleSoon()
		reply(w, http.StatusOK, api.Frozen{Frozen: on})
	}
}

// serveEvents serves the event stream, which sends the history once and then the status at every
// sample. With ?budget=NAME, the per-node figures, loans and history cover only that budget. With
// ?limit=N, each status is a page of at most N budgets.
func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request) {
	sel, ok := selectionOf(w, r)
	if !ok {
		return
	}
	if r.Method == http.MethodHead {
		w.Header().Set("Content-Type", "text/event-stream")
		return
	}
	sub := s.hub.subscribe(sel)
	if sub == nil {
		w.Header().Set("Retry-After", "5")
		fail(w, http.StatusServiceUnavailable, fmt.Sprintf("%d event streams are open already", streamsMax))
		return
	}
	defer s.hub.unsubscribe(sub)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // or nginx delays events until its buffer is full
	control := http.NewResponseController(w)
	send := func(data []byte) bool {
		// One deadline per event, so that a client that stops reading is dropped.
		_ = control.SetWriteDeadline(time.Now().Add(writeTimeout))
		_, err := w.Write(data)
		return err == nil && control.Flush() == nil
	}
	if !send(s.firstFrames(sel)) {
		return
	}
	for {
		select {
		case <-r.Context().Done():
			// Only the server's end leaves a client to receive this. A stop can be over between two samples.
			send(frame("stopping", s.hub.millis(), struct{}{}))
			return
		case data, ok := <-sub.frames:
			if !ok || s.guard.check(r, private) != nil || !send(data) { // check again, because the client's token may have been revoked
				return
			}
		}
	}
}

// firstFrames returns the start of a new event stream: the reconnection delay, the history of the
// selected budget (or of all budgets), and the current status.
func (s *Server) firstFrames(sel selection) []byte {
	names := []string{sel.Budget}
	if sel.Budget == "" && !sel.paged {
		names = s.hub.history.names()
	}
	out := []byte("retry: 2000\n\n")
	for _, n := range names {
		if past, ok := s.hub.history.of(n); ok {
			out = append(out, frame("history", past.Millis[len(past.Millis)-1], past)...)
		}
	}
	millis, st := s.hub.millis(), s.hub.backend.status(sel)
	return append(out, frame("status", millis, sel.filter(&st))...)
}

// serveProbe responds with 200 or 503, and the reason as text.
func serveProbe(ask func() (bool, string)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		ok, reason := ask()
		status, word := http.StatusOK, "ok"
		if !ok {
			status, word = http.StatusServiceUnavailable, "not ok"
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.WriteHeader(status)
		if reason != "" {
			word += ": " + reason
		}
		fmt.Fprintln(w, word)
	}
}

func serveNotFound(w http.ResponseWriter, _ *http.Request) {
	fail(w, http.StatusNotFound, "no such page: the dashboard is at /, the figures at /v1/status")
}

// queryName reads a query parameter of bounded length into v. On failure it writes the error
// response and returns false.
func queryName(w http.ResponseWriter, r *http.Request, key string, v *string) bool {
	*v = r.URL.Query().Get(key)
	if len(*v) > nameBytesMax || strings.ContainsRune(*v, 0) {
		fail(w, http.StatusBadRequest, fmt.Sprintf("%s must be a name of at most %d bytes", key, nameBytesMax))
		return false
	}
	return true
}

// writeResult writes the value or the error that the backend returned. otherwise is the HTTP status
// for an unclassified error.
func writeResult(w http.ResponseWriter, value any, err error, otherwise int) {
	status := otherwise
	switch {
	case err == nil:
		reply(w, http.StatusOK, value)
		return
	case errors.Is(err, ErrNotFound):
		status = http.StatusNotFound
	case errors.Is(err, ErrInvalid):
		status = http.StatusBadRequest
	case errors.Is(err, ErrConflict):
		status = http.StatusConflict
	}
	body := api.Error{Error: err.Error()}
	if f := fault.Of(err); f.Fix != "" {
		body.Fault = f
	}
	reply(w, status, body)
}

// reply writes value as JSON, or a 500 when it cannot be encoded.
func reply(w http.ResponseWriter, status int, value any) {
	data, err := json.Marshal(value)
	if err != nil {
		status = http.StatusInternalServerError
		data, _ = json.Marshal(api.Error{Error: "encode: " + err.Error()})
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(data, '\n'))
}

func fail(w http.ResponseWriter, status int, text string) {
	reply(w, status, api.Error{Error: text})
}
