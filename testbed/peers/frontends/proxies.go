package frontends

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/bare"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	proxyConns = 48
	// floodedLimit is the limit, in requests per second, of the case that measures refusals.
	floodedLimit = 5
)

// caddy has no built-in limiter, so it only forwards, or responds with a fixed 429.
var caddy = otherProxy{name: "caddy", main: "{\n admin off\n auto_https off\n}\n%s"}

// traffic is one kind of load under which the reverse proxy is compared with other proxies.
type traffic struct {
	id, what string
	target   drive.Target
	size     int           // of the backend's response body; 0 means small
	origin   *secureOrigin // nil for a plain backend
	tls      bool          // between the client and the proxy
	goal     float64       // for Subak's CPU time per request, as a multiple of nginx's; 0 means none

	pem []byte // with tls, the certificate and its key
}

// proxyCases compares the reverse proxy with nginx, HAProxy and Caddy. The cases without a goal
// show whether a gain for small requests is paid for elsewhere.
func (b *Bench) proxyCases() (cases []measure.Case) {
	small := drive.Target{Kind: drive.HTTP, Conns: proxyConns, Request: request(proxyPath)}
	flood, closing := small, small
	flood.Refusals = true
	closing.Reconnect, closing.Request = true, request(proxyPath, "Connection: close")
	multiplexed := drive.Target{Kind: drive.HTTP2, Conns: proxyConns / rpcStreams, Streams: rpcStreams, Method: proxyPath}
	for _, t := range []traffic{
		{id: "refused", what: "a refused GET", target: flood, goal: 1.1},
		{id: "forwarded", what: "a small GET", target: small, goal: 1.4},
		{id: "tls", what: "a small GET over TLS", target: small, tls: true},
		{id: "http2", what: "a small GET over HTTP/2 and TLS", target: multiplexed, tls: true},
		{id: "reconnect", what: "a small GET on a new connection", target: closing},
		{id: "large", what: "a GET of 1 MiB", target: small, size: 1 << 20},
	} {
		cases = append(cases, b.proxyCase(&t))
	}
	return append(cases, b.flood(), b.idle())
}

func (b *Bench) proxyCase(t *traffic) measure.Case {
	id := "proxies/" + t.id
	expectations := []measure.Expectation{
		atMost(id, t.what+": CPU beside nginx with limit_req", measure.CPU, t.goal),
		{ID: id + "-haproxy", What: "beside HAProxy with a stick table", Metric: measure.CPU, Other: 2, Sense: measure.NoBound},
		{ID: id + "-caddy", What: "beside Caddy without a limiter", Metric: measure.CPU, Other: 3, Sense: measure.NoBound},
	}
	if t.tls {
		t.useTLS()
	}
	c := b.frontendCase(id, fmt.Sprintf("reverse proxy: %s, %d in flight", t.what, proxyConns), t.target, expectations,
		contender{"subak run", t.startNode}, t.other(nginx, t.nginxSite), t.other(haproxy, t.haproxySite), t.other(caddy, t.caddySite))
	c.Batches = max(c.Batches/2, 1) // twice as many sides as usual
	if t.goal == 0 {
		c.Expectations[0], c.RoundsDivisor = reportOnly(expectations[0]), 3
	}
	if t.target.Refusals {
		for i := range c.Sides {
			c.Sides[i].Batch = requireRefusals(c.Sides[i].Batch)
		}
	}
	return c
}

// useTLS creates the ECDSA certificate that all proxies of the case share.
func (t *traffic) useTLS() {
	cert, key := rig.NewCertificate()
	t.tls = true
	t.target.Certificate = cert
	t.pem = slices.Concat(cert, key)
}

// nginxTLS returns the end of nginx's listen directive, and the directives for TLS.
func nginxTLS(pemFile string) string {
	return fmt.Sprintf(" ssl http2; ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites %s; ssl_certificate %[2]s; ssl_certificate_key %[2]s", drive.CipherSuite, pemFile)
}

// haproxyTLS returns the end of HAProxy's bind line.
func haproxyTLS(pemFile string) string {
	return fmt.Sprintf(" ssl alpn h2,http/1.1 ciphersuites %s crt %s", drive.CipherSuite, pemFile)
}

// nodeTLS returns the line that gives a node's listener TLS.
func nodeTLS(pemFile string) string {
	return fmt.Sprintf("    tls: {cert_file: %[1]q, key_file: %[1]q}\n", pemFile)
}

// requireRefusals fails a batch in which the server admitted more than its limit explains.
func requireRefusals(batch func(context.Context) (measure.Reading, error)) func(context.Context) (measure.Reading, error) {
	return func(ctx context.Context) (measure.Reading, error) {
		const burstSeconds = 3
		r, err := batch(ctx)
		if admitted := float64(r.Ops) - r.Value; err == nil && admitted > floodedLimit*(r.Elapsed.Seconds()+burstSeconds) {
			err = fmt.Errorf("%.0f of %d requests were admitted in %v", admitted, r.Ops, r.Elapsed)
		}
		return r, err
	}
}

func (t *traffic) limit() int {
	if t.target.Refusals {
		return floodedLimit
	}
	return unreachedLimit
}

// prepare starts the backend that all proxies of the case share, and writes the certificate.
func (t *traffic) prepare(ctx context.Context, r *harness) (pemFile string, err error) {
	pemFile = filepath.Join(r.rig.Dir, "site.pem")
	size := cmp.Or(t.size, bare.SmallResponse)
	if t.origin != nil {
		return pemFile, t.origin.start(ctx, r, size)
	}
	if r.backend != "" {
		return pemFile, nil
	}
	backend, err := r.baseline(ctx, "backend", "--size", strconv.Itoa(size), "--chunked="+strconv.FormatBool(t.target.Chunked))
	r.backend = backend.addr
	return pemFile, cmp.Or(err, os.WriteFile(pemFile, t.pem, 0o600))
}

func (t *traffic) startNode(ctx context.Context, r *harness) (server, error) {
	pemFile, err := t.prepare(ctx, r)
	if err != nil {
		return server{}, err
	}
	listener := proxyListener(r.backend)
	if t.origin != nil {
		listener, r.roots = strings.Replace(listener, "http://", "https://", 1), t.origin.pemFile
	}
	if t.tls {
		listener += nodeTLS(pemFile)
	}
	return r.nodeWithLimit(ctx, t.limit(), "", listener)
}

func (t *traffic) other(p otherProxy, site func(pemFile string) string) contender {
	return contender{p.name, func(ctx context.Context, r *harness) (server, error) {
		pemFile, err := t.prepare(ctx, r)
		if err != nil {
			return server{}, err
		}
		s, err := p.run(r, site(pemFile), false)
		if err != nil {
			return s, err
		}
		return s, s.awaitListening(ctx)
	}}
}

func (s server) awaitListening(ctx context.Context) error {
	return s.process.Await(ctx, "a connection", func() bool {
		conn, err := net.DialTimeout("tcp", s.addr, timeout)
		return err == nil && conn.Close() == nil
	})
}

// nginxSite turns off nginx's log line for each refusal and its temporary files for large
// bodies, because Subak writes neither.
func (t *traffic) nginxSite(pemFile string) string {
	var secure string
	if t.tls {
		secure = nginxTLS(pemFile)
	}
	forward := nginxForward
	if t.origin != nil {
		forward = t.origin.nginxForward()
	}
	if len(t.target.Request) > largeBody {
		forward += " client_max_body_size 0; proxy_request_buffering off;"
	}
	return fmt.Sprintf(`limit_req_zone $server_port zone=api:1m rate=%[1]dr/s;
limit_req_status 429;
limit_req_log_level info;
proxy_max_temp_file_size 0;
server {
    listen SITE%[2]s;
    location /api/ { limit_req zone=api burst=%[1]d nodelay; %[3]s }
}`, t.limit(), secure, forward)
}

func (t *traffic) haproxySite(pemFile string) string {
	var secure string
	if t.tls {
		secure = haproxyTLS(pemFile)
	}
	return fmt.Sprintf(`defaults
    mode http
    timeout connect 3s
    timeout client 50s
    timeout server 50s
listen web
    bind SITE%s
    stick-table type integer size 10 expire 10s store http_req_rate(1s)
    http-request track-sc0 int(1) if { path_beg /api/ }
    http-request deny deny_status 429 if { sc0_http_req_rate gt %d }
    http-reuse always
    server origin BACKEND
`, secure, t.limit())
}

func (t *traffic) caddySite(pemFile string) string {
	site := "reverse_proxy BACKEND {\n transport http {\n keepalive_idle_conns_per_host 64\n }\n }"
	if t.target.Refusals {
		site = `respond "Too Many Requests" 429`
	}
	if t.tls {
		site += fmt.Sprintf("\n tls %[1]s %[1]s", pemFile)
	}
	return fmt.Sprintf(":SITE_PORT {\n bind %s\n %s\n}\n", host, site)
}
