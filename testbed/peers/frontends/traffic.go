package frontends

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/bare"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	smallBody, largeBody = 1000, 20_000_000
	distantBody          = 12_000_000
	largeConns           = 4
)

// post builds an HTTP/1.1 request with a body of the given size.
func post(size int) []byte {
	head := request(proxyPath, "Content-Type: application/json", fmt.Sprint("Content-Length: ", size))
	return slices.Concat([]byte("POST"), bytes.TrimPrefix(head, []byte("GET")), bytes.Repeat([]byte("x"), size))
}

// browserFields returns what a browser adds to a page's request.
func browserFields() []string {
	return []string{
		"Accept-Encoding: gzip, deflate, br, zstd", "Accept-Language: en-GB,en;q=0.9,de;q=0.8", "Cache-Control: max-age=0", "Connection: keep-alive",
		"Cookie: session=" + strings.Repeat("s", 200) + "; consent=" + strings.Repeat("c", 200), "Referer: https://" + domain + "/search?q=items",
		`sec-ch-ua: "Chromium";v="140", "Not=A?Brand";v="24"`, "sec-ch-ua-mobile: ?0", `sec-ch-ua-platform: "Linux"`,
		"Sec-Fetch-Dest: document", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Site: same-origin", "Sec-Fetch-User: ?1", "Upgrade-Insecure-Requests: 1",
	}
}

// trafficCases compares the reverse proxy with nginx for the traffic that is not a small GET from a plain backend.
func (b *Bench) trafficCases() (cases []measure.Case) {
	http1 := func(conns int, request []byte) drive.Target {
		return drive.Target{Kind: drive.HTTP, Conns: conns, Request: request}
	}
	get := http1(proxyConns, request(proxyPath))
	chunked := get
	chunked.Chunked = true
	multiplexed := drive.Target{Kind: drive.HTTP2, Conns: proxyConns / rpcStreams, Streams: rpcStreams, Method: proxyPath, Body: make([]byte, smallBody)}
	for _, t := range []traffic{
		{id: "post", what: "a POST of 1 KB", target: http1(proxyConns, post(smallBody)), goal: 1.7},
		{id: "post-http2", what: "a POST of 1 KB over HTTP/2 and TLS", target: multiplexed, tls: true, goal: 1.7},
		{id: "https", what: "a small GET from an https:// backend", target: get, origin: &secureOrigin{}, goal: 1.7},
		{id: "https-http2", what: "the same if the backend offers HTTP/2", target: get, origin: &secureOrigin{http2: true}, goal: 1.7},
		{id: "browser", what: "a small GET with a browser's headers", target: http1(proxyConns, request(proxyPath, browserFields()...))},
		{id: "chunks", what: "a small GET whose response is in chunks", target: chunked},
		{id: "download", what: "a download of 20 MB", target: http1(largeConns, request(proxyPath)), size: largeBody},
		{id: "upload", what: "an upload of 20 MB", target: http1(largeConns, post(largeBody))},
	} {
		cases = append(cases, b.trafficCase(&t))
	}
	return append(cases, b.distant())
}

func (b *Bench) trafficCase(t *traffic) measure.Case {
	id := "traffic/" + t.id
	if t.tls {
		t.useTLS()
	}
	expectation := atMost(id, t.what+": CPU beside nginx with limit_req", measure.CPU, t.goal)
	c := b.frontendCase(id, fmt.Sprintf("reverse proxy: %s, %d in flight", t.what, t.target.Conns*max(t.target.Streams, 1)), t.target,
		[]measure.Expectation{expectation}, contender{"subak run", t.startNode}, t.other(nginx, t.nginxSite))
	c.Batches, c.RoundsDivisor = max(c.Batches/2, 1), 2
	if t.goal == 0 {
		c.Expectations[0], c.RoundsDivisor = reportOnly(expectation), 3
	}
	return c
}

// distant measures the time of a download from a distant backend, which flow control can limit.
func (b *Bench) distant() measure.Case {
	const id = "traffic/distant"
	from := func(http2 bool) *traffic {
		return &traffic{size: distantBody, origin: &secureOrigin{http2: http2, distant: true}}
	}
	both, plain := from(true), from(false)
	c := b.frontendCase(id, fmt.Sprintf("reverse proxy: a download of 12 MB from an https:// backend %v away", bare.RoundTrip),
		drive.Target{Kind: drive.HTTP, Request: request(proxyPath)}, []measure.Expectation{
			atMost(id, "12 MB from a distant backend that offers HTTP/2: time beside one that does not", measure.Nanos, 1.2),
			{ID: id + "-nginx", What: "beside nginx", Metric: measure.Nanos, Other: 2, Sense: measure.NoBound},
		}, contender{"subak run", both.startNode}, contender{"only HTTP/1.1", plain.startNode}, both.other(nginx, both.nginxSite))
	c.Show, c.Batches, c.RoundsDivisor = []measure.Metric{measure.Mid, measure.CPU}, 1, 3
	return c
}

// secureOrigin is an https:// backend. It is an nginx, whose certificate the proxies verify.
type secureOrigin struct {
	http2, distant bool

	addr, pemFile string // once it runs
}

// start starts the backend unless it runs, and makes it that of the next proxy.
func (o *secureOrigin) start(ctx context.Context, r *harness, size int) error {
	if o.addr != "" {
		r.backend = o.addr
		return nil
	}
	dir, err := os.MkdirTemp(r.rig.Dir, "")
	if err != nil {
		return err
	}
	body, file := strings.Repeat("x", size), filepath.Join(dir, "body")
	o.pemFile = filepath.Join(dir, "origin.pem")
	if err := errors.Join(os.WriteFile(o.pemFile, slices.Concat(rig.NewCertificate("origin")), 0o600), os.WriteFile(file, []byte(body), 0o600)); err != nil {
		return err
	}
	secure, respond := nginxTLS(o.pemFile), "return 200 "+body
	if !o.http2 {
		secure = strings.Replace(secure, " http2", "", 1)
	}
	if size > bare.SmallResponse { // too long for a directive
		respond = fmt.Sprintf("root %s; try_files /body =404", dir)
	}
	s, err := nginx.run(r, fmt.Sprintf("server { listen SITE%s; %s; }", secure, respond), true)
	if err == nil {
		err = s.awaitListening(ctx)
	}
	if err == nil && o.distant {
		s, err = r.baseline(ctx, "distant", s.addr)
	}
	o.addr, r.backend = s.addr, s.addr
	return err
}

// nginxForward is the constant of that name for this backend.
func (o *secureOrigin) nginxForward() string {
	return strings.Replace(nginxForward, "http://", "https://", 1) +
		fmt.Sprintf(" proxy_ssl_protocols TLSv1.3; proxy_ssl_verify on; proxy_ssl_trusted_certificate %s;", o.pemFile)
}
