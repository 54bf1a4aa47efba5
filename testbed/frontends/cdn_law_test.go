//go:build linux && frontends

package frontends

import (
	"bufio"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// Putting Subak behind a cache changes nothing that a visitor or an origin can notice, except that requests over a cap
// wait or are refused. The same request without Subak is the oracle.

const (
	strangerAddress = "127.0.9.1"
	upgradeHeaders  = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	// forgedHeaders name another visitor and another site in each header of the recipes.
	forgedHeaders = "X-Forwarded-For: 127.0.0.1\r\nSubak-Client: 127.0.0.1\r\nSubak-Forwarded-For: 127.0.0.1\r\nSubak-Host: site0.cdn.example\r\n" +
		"Subak-Site: site0.cdn.example\r\nSubak-Origin: origin0\r\nSubak-Url: /other\r\nSubak-Scheme: https\r\n"
)

// cdnCaches have the lines that operators usually have for their visitors' addresses, WebSockets, uploads and errors.
func cdnCaches(setup cacheSetup) []frontend {
	const nginxHTTP = `map $http_upgrade $upgrade { "" ""; default upgrade; }
map $uri $range { volatile; ~/download$ $slice_range; default $http_range; }
server_names_hash_max_size 4096; server_names_hash_bucket_size 128;
add_header X-Served-By cdn always;
proxy_cookie_path / /shop/;
`
	const nginxLines = `proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Forwarded-Proto $scheme;
proxy_set_header X_Real_IP $remote_addr; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $upgrade;
proxy_cache_key $scheme$host$request_uri$slice_range; client_max_body_size 50m; proxy_read_timeout 5s;
slice 64k; proxy_set_header Range $range;
`
	const varnishLines = `sub vcl_recv {
    set req.http.X-Real-IP = client.ip;
    if (req.url == "/elsewhere") { set req.backend_hint = origin3; }
    if (req.http.Upgrade || req.url ~ "/piped$") { return (pipe); }
}
sub vcl_pipe {
    if (req.http.Upgrade) { set bereq.http.Upgrade = req.http.Upgrade; set bereq.http.Connection = req.http.Connection; }
}
sub vcl_backend_fetch {
    if (bereq.retries > 0) { set bereq.backend = origin3; } else { set bereq.http.X-Fetched = bereq.http.X-Fetched + "once"; }
}
sub vcl_backend_response {
    if (bereq.url ~ "/retried$" && beresp.status == 503) { return (retry); }
    set beresp.http.X-Stored = beresp.http.X-Stored + "once";
}
sub vcl_backend_error {
    if (bereq.url ~ "/retried$" && bereq.retries < 2) { return (retry); }
    set beresp.body = "the site's own page";
    return (deliver);
}
sub vcl_deliver {
    if (req.url ~ "/restarted$" && resp.status == 503) { return (restart); }
    set resp.http.X-Delivered = resp.http.X-Delivered + "once";
}`
	const varnishFallback = "if (req.restarts > 0) { set req.backend_hint = origin3; }\n"
	const trafficServerLines = "cond %{SEND_RESPONSE_HDR_HOOK}\nadd-header X-Served-By cdn\n"
	return []frontend{
		withProxy("nginx-cache", nginxCacheSite{cacheSetup: setup, http: nginxHTTP, location: nginxLines + "proxy_http_version 1.1;"}),
		withProxy("varnish", varnishSite{cacheSetup: setup, choice: varnishFallback, subroutines: varnishLines}),
		withProxy("trafficserver", trafficServerSite{cacheSetup: setup, rules: trafficServerLines}),
	}
}

// capsOf returns a file of domains, in which each has the same cap.
func capsOf(customers []customer, perSecond int) (file string) {
	for _, c := range customers {
		file += fmt.Sprintf("%s,%d/s\n", c.domain, perSecond)
	}
	return file
}

// startCDN returns a cluster whose caches and origins are ready, and the servers of each machine's origins.
func startCDN(t *testing.T, shared *computer, n *customerBase, f frontend, size int, domains string) (c *cluster, origins []map[int]*http.Server) {
	c = newCluster(t, shared, f, size, policy{domains: domains})
	c.launch(t)
	for _, m := range c.machines {
		origins = append(origins, n.startOrigins(t, m))
	}
	for _, m := range c.machines {
		must(t, m.node.Await(t.Context(), "readiness", paced(m.ready)))
		m.fetch(t, visitorOf(domainName(0)), "/")
	}
	return c, origins
}

// rawVisit is a request as its bytes, because clients correct much of what a visitor can send.
type rawVisit struct {
	secure        bool
	line, host    string
	headers       string // each ends with CRLF
	body          string
	status        int    // that of the cache without Subak, or 0 if the caches differ
	originMustSee string // in that response
}

// connection is a stranger's connection to a cache.
type connection struct {
	net.Conn
	reader *bufio.Reader
}

func (m *machine) connect(t *testing.T, secure bool, host string) *connection {
	address := siteAddress
	if secure {
		address = secureSiteAddress
	}
	conn, err := m.dialer.from(netip.MustParseAddr(strangerAddress)).dial(t.Context(), "tcp", address)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(5*patience)))
	if secure {
		conn = tls.Client(conn, &tls.Config{ServerName: host, InsecureSkipVerify: true})
	}
	return &connection{conn, bufio.NewReader(conn)}
}

// start sends a request, and returns the head of its response.
func (c *connection) start(v rawVisit) (*http.Response, error) {
	if v.body != "" {
		v.headers += fmt.Sprintf("Content-Length: %d\r\n", len(v.body))
	}
	if _, err := fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: %s\r\n%s\r\n%s", v.line, v.host, v.headers, v.body); err != nil {
		return nil, err
	}
	method, _, _ := strings.Cut(v.line, " ")
	for {
		res, err := http.ReadResponse(c.reader, &http.Request{Method: method})
		if err != nil || res.StatusCode != http.StatusContinue {
			return res, err
		}
	}
}

func (c *connection) visit(v rawVisit) page {
	res, err := c.start(v)
	if err != nil {
		return page{body: err.Error()}
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return page{body: err.Error()}
	}
	return page{*res, string(body)}
}

func (m *machine) visitRaw(t *testing.T, v rawVisit) page {
	c := m.connect(t, v.secure, v.host)
	defer c.Close()
	return c.visit(v)
}

func lawVisits(hasTLS bool) (visits []rawVisit) {
	for i := range int(originKinds) {
		for _, host := range []string{domainName(i), "www." + domainName(i)} {
			visits = append(visits, rawVisit{line: "GET /page?a=1&b=%2f+;c", host: host, headers: "Cookie: a=1\r\nAccept: */*\r\n", status: 200},
				rawVisit{line: "GET /handshake", host: host, headers: upgradeHeaders, status: 200})
			if hasTLS {
				visits = append(visits, rawVisit{secure: true, line: "GET /page", host: host, status: 200})
			}
		}
	}
	telling, admin := domainName(int(byAddress)), domainName(int(localAdmin))
	upload := strings.Repeat("0123456789", 2_000_000)
	visits = append(visits,
		rawVisit{line: "GET /", host: admin, status: 200, originMustSee: strangerAddress},
		rawVisit{line: "GET /admin", host: admin, status: 403},
		rawVisit{line: "GET /admin", host: admin, headers: forgedHeaders, status: 403},
		rawVisit{line: "GET /", host: admin, headers: forgedHeaders, status: 200, originMustSee: strangerAddress},
		rawVisit{line: "GET /", host: admin, headers: "Connection: X-Forwarded-For, Subak-Client, Subak-Host\r\n"},
		rawVisit{line: "GET /", host: telling, headers: "X-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Host: a\r\nForwarded: for=b\r\nVia: 1.1 c\r\nPragma: no-cache\r\n", status: 200},
		rawVisit{line: "GET /", host: telling + ":8000"},
		rawVisit{line: "GET http://" + telling + "/absolute", host: admin},
		rawVisit{line: "GET /text/Hello%0AWorld.png", host: telling, status: 200},
		rawVisit{line: `GET /images\logo.png`, host: telling, status: 200},
		rawVisit{line: "GET //a/./b/../c%2Fd?", host: telling, status: 200},
		rawVisit{line: "GET /" + strings.Repeat("x", 7000), host: telling, status: 200},
		rawVisit{line: "GET /stored", host: telling, status: 200},
		rawVisit{line: "GET /stored", host: telling, headers: "X-Second: visit\r\n", status: 200},
		rawVisit{line: "GET /stored", host: domainName(int(originKinds)), status: 200, originMustSee: "origin 4"},
		rawVisit{line: "GET /pragma", host: telling, status: 200},
		rawVisit{line: "GET /pragma", host: telling, headers: "X-Second: visit\r\n", status: 200},
		rawVisit{line: "GET /relayed", host: telling, status: 200},
		rawVisit{line: "GET /piped", host: telling, status: 200},
		rawVisit{line: "GET /elsewhere", host: telling, status: 200},
		rawVisit{line: "HEAD /", host: telling, status: 200},
		rawVisit{line: "PUT /", host: telling, body: "a", status: 200},
		rawVisit{line: "POST /", host: telling, headers: "Expect: 100-continue\r\n", body: "a", status: 200},
		rawVisit{line: "GET /", host: telling, headers: statusHeader + ": 503\r\n", status: 503},
		rawVisit{line: "GET /retried", host: telling, headers: statusHeader + ": 503\r\n"},
		rawVisit{line: "GET /restarted", host: telling, headers: statusHeader + ": 503\r\n"},
		rawVisit{line: "GET /", host: domainName(int(sharedHosting)), headers: "Subak-Retries: 1\r\nSubak-Restarts: 1\r\n", status: 200, originMustSee: "shared"},
		rawVisit{line: "GET /cookie", host: telling, status: 200},
		rawVisit{line: "POST /upload", host: telling, body: upload, status: 200, originMustSee: fmt.Sprintf("%x", sha256.Sum256([]byte(upload)))},
	)
	if hasTLS {
		visits = append(visits, rawVisit{secure: true, line: "GET /stored", host: telling, status: 200})
	}
	return visits
}

// The names are TestACacheRespondsAsWithoutSubak/CACHE/CASE.
func TestACacheRespondsAsWithoutSubak(t *testing.T) {
	shared := newComputer(t)
	n := newCustomerBase(t, 2*int(originKinds)+2, 2*int(originKinds)+1)
	dead, private := &n.customers[8], &n.customers[9]
	dead.plain, dead.secure = "127.0.3.1:9080", ""
	private.onlyHTTPS = true
	before := n.setup()
	before.withoutSubak = true
	for i, f := range cdnCaches(n.setup()) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			oracle, _ := startCDN(t, shared, n, cdnCaches(before)[i], 1, capsOf(n.customers, 10))
			c, _ := startCDN(t, shared, n, f, 1, capsOf(n.customers, 10))
			m, hasTLS := c.machines[0], f.name != "varnish"
			t.Run("pages", func(t *testing.T) {
				visits := append(lawVisits(hasTLS), rawVisit{line: "GET /", host: dead.domain}, rawVisit{line: "GET /retried", host: dead.domain})
				wantSameRawResponses(t, oracle.machines[0], m, visits)
			})
			t.Run("streams", func(t *testing.T) {
				wantStreams(t, oracle.machines[0])
				wantStreams(t, m)
			})
			t.Run("shared-connections", func(t *testing.T) { wantNoConnectionShared(t, m) })
			if hasTLS {
				t.Run("other-port", func(t *testing.T) {
					if f.name == "nginx-cache" { // its default site responds
						wantSameRawResponses(t, oracle.machines[0], m, []rawVisit{{line: "GET /", host: private.domain, status: 200, originMustSee: "origin 0"}})
						return
					}
					if got := m.visitRaw(t, rawVisit{line: "GET /", host: private.domain}); got.StatusCode == http.StatusOK {
						t.Errorf("a site was reached on a port where it does not listen: %s", got)
					}
				})
			}
			t.Run("download", func(t *testing.T) { wantWholeDownload(t, m, f.name == "nginx-cache") })
			t.Run("no-way-around", func(t *testing.T) { wantNothingWithoutTheNode(t, m, hasTLS) })
		})
	}
}

func wantSameRawResponses(t *testing.T, before, after *machine, visits []rawVisit) {
	for _, v := range visits {
		name := fmt.Sprintf("%.60s at %s with %q, secure %t", v.line, v.host, v.headers, v.secure)
		want, got := before.visitRaw(t, v), after.visitRaw(t, v)
		rightStatus := want.StatusCode == v.status || v.status == 0
		if !rightStatus || !strings.Contains(want.body, v.originMustSee) {
			t.Errorf("%s: without Subak, want %d with %q; got %.1000s", name, v.status, v.originMustSee, want)
		} else if got.String() != want.String() || got.Header.Get("Set-Cookie") != want.Header.Get("Set-Cookie") {
			t.Errorf("%s:\ngot  %.1000s\nwant %.1000s", name, got, want)
		}
	}
}

func wantStreams(t *testing.T, m *machine) {
	host := domainName(int(byAddress))
	var socket *connection
	for range 8 { // more than the cache has idle connections to the origin, so that it must open some
		socket = m.connect(t, false, host)
		res, err := socket.start(rawVisit{line: "GET /socket", host: host, headers: upgradeHeaders})
		must(t, err)
		if res.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("a WebSocket got %s", res.Status)
		}
	}
	for i := range 100 {
		sent := fmt.Sprintln(strings.Repeat("message ", 100*i), i)
		fmt.Fprint(socket, sent)
		if got, err := socket.reader.ReadString('\n'); got != sent {
			t.Fatalf("message %d came back as %.50q: %v", i, got, err)
		}
	}

	res, err := m.connect(t, false, host).start(rawVisit{line: "GET /events", host: host})
	must(t, err)
	if got, err := bufio.NewReader(res.Body).ReadString('\n'); got != "data: first\n" {
		t.Errorf("the first event of an open stream: got %q, %v", got, err)
	}
}

// wantNoConnectionShared checks what follows an upgrade that the origin has declined. A cache may have joined the
// visitor's connection to the node, and the node's to that origin.
func wantNoConnectionShared(t *testing.T, m *machine) {
	admin := domainName(int(localAdmin))
	c := m.connect(t, false, "")
	if got := c.visit(rawVisit{line: "GET /declines", host: domainName(int(byAddress)), headers: upgradeHeaders}); got.body != "declined" {
		t.Fatalf("got %s", got)
	}
	forged := strings.NewReplacer(domainName(0), admin, "origin0", "origin3").Replace(forgedHeaders)
	if got := c.visit(rawVisit{line: "GET /admin", host: admin, headers: forged}); got.StatusCode == http.StatusOK {
		t.Errorf("the visitor's next request has skipped the cache: %s", got)
	}
	// The node has a pool of connections for each of these.
	for _, v := range []rawVisit{{line: "GET /", headers: upgradeHeaders}, {line: "POST /", body: "a"}, {line: "GET /"}} {
		v.host = admin
		if got := m.visitRaw(t, v); !strings.Contains(got.body, "origin 3 saw") {
			t.Errorf("another customer's request got %s", got)
		}
	}
}

// wantWholeDownload fetches a file in slices. Unless the cache does that, the visitor does, as a video player would.
func wantWholeDownload(t *testing.T, m *machine, cacheSlices bool) {
	v := rawVisit{line: "GET /download", host: domainName(int(originKinds))}
	var got strings.Builder
	if cacheSlices {
		got.WriteString(m.visitRaw(t, v).body)
	}
	for i := 0; i < downloadSlices && !cacheSlices; i++ {
		v.line = fmt.Sprint("GET /download?part=", i)
		v.headers = fmt.Sprintf("Range: bytes=%d-%d\r\nCookie: session=1\r\n", i*sliceBytes, (i+1)*sliceBytes-1)
		got.WriteString(m.visitRaw(t, v).body)
	}
	if got.String() != download() {
		t.Errorf("got %d bytes of %d, or other ones: %.100s", got.Len(), downloadSlices*sliceBytes, got.String())
	}
}

// wantNothingWithoutTheNode stops the node. Each request that then reaches an origin has a way around the limit.
func wantNothingWithoutTheNode(t *testing.T, m *machine, hasTLS bool) {
	m.killNode()
	host := domainName(int(byAddress))
	for _, v := range []rawVisit{
		{line: "GET /", host: host},
		{line: "GET /", host: host, secure: hasTLS},
		{line: "GET /", host: host + ":8082", headers: forgedHeaders},
		{line: "GET http://" + host + ":8082/", host: host + ":8082", headers: forgedHeaders},
		{line: "GET /socket", host: host, headers: upgradeHeaders},
		{line: "GET /piped", host: host},
		{line: "POST /", host: host, body: "a"},
		{line: "UNKNOWN /", host: host},
	} {
		req := m.cluster.origin.expect(caller{})
		v.headers += requestHeader + ": " + req.path + "\r\n"
		got := m.visitRaw(t, v)
		if len(m.cluster.origin.arrivalsOf(req)) > 0 {
			t.Errorf("%s at %s has reached the origin: %s", v.line, v.host, got)
		}
	}
}
