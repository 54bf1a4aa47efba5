package dropin

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/stats"
)

const indexPage = `/metrics: metrics for Prometheus
/rlconfig: the limits in force
/stats: counters of each limit
`

// ports holds the HTTP ports for debugging and for Prometheus. Neither accepts requests that change
// state.
type ports struct {
	debug, scrape port
	path          string        // URL path of the metrics on the Prometheus port
	mapper        *stats.Mapper // nil for the default names
	unmapped      bool          // the mapper's file is missing
}

type port struct {
	listener net.Listener // nil if the port is disabled
	server   http.Server
}

func (p *ports) open(s *envSettings) (err error) {
	if p.debug.listener, err = net.Listen("tcp", s.Debug); err != nil {
		return listenError("DEBUG_HOST or DEBUG_PORT", err)
	}
	m := s.Prometheus
	if m == nil {
		return nil
	}
	p.mapper, err = stats.NewMapper(m.MapperFile, m.Millis)
	// Envoy Gateway mounts this file from an optional ConfigMap, so it may be missing.
	if p.unmapped = errors.Is(err, fs.ErrNotExist); p.unmapped {
		p.mapper, err = stats.NewMapper("", m.Millis)
	}
	if err != nil {
		return fmt.Errorf("PROMETHEUS_MAPPER_YAML: %w", err)
	}
	p.path = m.Path
	if p.scrape.listener, err = net.Listen("tcp", m.Address); err != nil {
		return listenError("PROMETHEUS_ADDR", err)
	}
	return nil
}

func listenError(variable string, err error) error {
	if config.ListenFix(err) == "" {
		return fmt.Errorf("%s: %w", variable, err)
	}
	return config.ListenError(variable, err)
}

func (p *ports) serve(running *sync.WaitGroup, service *ratelimit.Service, node prometheus.Gatherer, apart prometheus.Collector) {
	own := prometheus.NewRegistry()
	own.MustRegister(apart, service.Stats().Collector(p.mapper))
	metrics := promhttp.HandlerFor(prometheus.Gatherers{own, withoutServiceMetrics(node)}, promhttp.HandlerOpts{MaxRequestsInFlight: 4, ErrorHandling: promhttp.ContinueOnError})
	p.scrape.serve(running, map[string]http.Handler{p.path: metrics})
	p.debug.serve(running, map[string]http.Handler{
		"/": textHandler(func() string { return indexPage }), "/metrics": metrics, "/stats": service.Stats(),
		"/rlconfig": textHandler(func() string { return service.Tree().String() }),
	})
}

// withoutServiceMetrics filters the ratelimit_ metrics out of the node's registry. The service's
// own collector exports the same counts, so dashboards would otherwise count them twice.
func withoutServiceMetrics(node prometheus.Gatherer) prometheus.GathererFunc {
	return func() ([]*dto.MetricFamily, error) {
		all, err := node.Gather()
		return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool { return strings.HasPrefix(f.GetName(), "ratelimit_") }), err
	}
}

func textHandler(body func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, body()) // fails only if the client has disconnected
	})
}

func (p *port) serve(running *sync.WaitGroup, pages map[string]http.Handler) {
	if p.listener == nil {
		return
	}
	p.server.ReadTimeout = 10 * time.Second
	p.server.WriteTimeout = time.Minute
	p.server.IdleTimeout = 2 * time.Minute
	p.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page := pages[r.URL.Path]; page != nil {
			page.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	})
	running.Go(func() { _ = p.server.Serve(p.listener) }) // Serve retries temporary accept errors, and returns after close
}

func (p *ports) close() {
	for _, port := range []*port{&p.debug, &p.scrape} {
		if port.listener != nil {
			port.server.Close()
			port.listener.Close()
		}
	}
}
